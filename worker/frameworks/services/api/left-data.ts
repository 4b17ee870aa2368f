/** Finds the mounts that a plan starts empty, and the renames that would give them earlier data. */

import { IMAGE_VOLUMES } from "../../../protocol/files/project-files.ts";
import { DATABASE_FILE_NAME } from "../../../protocol/services/databases.ts";
import { instancesOf, type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import {
  type LeftData,
  renameCommand,
  type VolumeRename,
} from "../../../protocol/services/volume-rename.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import { isWithin } from "../../../std/paths.ts";
import { maySee } from "../../core/rights.ts";
import type { ChangePlan, ServiceChange } from "../core/deploying/plan.ts";
import { isAbandoned } from "../core/facts/copies.ts";
import { isFilledBy, renamedText, renamesBack } from "../core/facts/renames.ts";
import { findShared } from "../core/facts/shared-volumes.ts";
import { isDatabase } from "../core/rows/bounds.ts";
import { stageOf } from "../core/rows/volumes.ts";
import { ownedOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { findCopy, pathsWithData } from "../core/volumes/rename.ts";
import { volumeNamesOf } from "../model/backup.ts";
import { parentOf, ROOT } from "../model/ids.ts";
import { type Mount, mountLabel, mountsOf } from "../model/mounts.ts";
import type { ServicesVisit } from "./asking.ts";
import { volumesBelow } from "./volumes.ts";

const VOLUMES_NAMED = 3;
/** Bounds the work for each mount, so that a plan's cost stays linear. */
const CANDIDATES_MAX = 10;
const VERSIONS_READ = 200;

interface Known extends Volume {
  /** This plan takes away its last user. */
  readonly isLeft: boolean;
  /** The parts of it that the plan's services mount, which are not another's earlier data. */
  readonly wantedFolders: readonly string[] | undefined;
}

interface Search {
  readonly state: State;
  /** The volumes under a heading of `headingsOf`. */
  find(heading: string): readonly Known[];
  /** The definitions that were stored for the group's services, also for deleted ones. */
  pastOf(groupId: string): readonly RunSpec[];
}

/** `folder`: the part of the volume that has the data. */
interface Earlier {
  readonly volume: Known;
  readonly folder: string | undefined;
  /** Where that was mounted, if not at the new mount's path. */
  readonly mountedAt?: string;
}

/** By service ID. */
export function leftDataOf(
  visit: ServicesVisit,
  plan: ChangePlan,
): ReadonlyMap<string, readonly LeftData[]> {
  const search = searchOf(visit, plan);
  const leftBy = ({ before, spec }: ServiceChange): readonly LeftData[] => {
    if (spec === undefined || (before && !maySee(visit.caller, ownedOf(before)))) return [];
    const backs = before ? renamesBack(search.state, before, spec) : [];
    const found = emptyMounts(search.state, before?.spec, spec).flatMap((mount) => {
      if (backs.some((it) => isFilledBy(it, mount))) return [];
      const earlier = earlierData(search, { before: before?.spec, spec }, mount);
      if (earlier.length === 0) return [];
      const inner = innerData(search, before?.spec, { spec, mount });
      // A database that starts between two renames would apply its journal to the wrong file.
      const advice =
        inner.length > 0
          ? `It is in several volumes. To keep using it, run "rimrock service stop ${spec.id}" before the renames, and start it after the last one. First run`
          : "To keep using it, run this before or after the change";
      return [described(spec, mount, earlier, advice), ...inner];
    });
    for (const back of instancesOf(spec) > 0 ? backs : []) {
      const warning = `The service starts without its data. ${renamedText(back)}`;
      found.push({ code: "DATA_LEFT_BEHIND", warning, renames: [back] });
    }
    return [...new Map(found.map((it) => [it.warning, it])).values()];
  };
  return new Map(plan.services.map((it) => [it.id, leftBy(it)]));
}

/** The outermost mounts of new volumes, and of new parts of the service's volumes. */
function emptyMounts(state: State, before: RunSpec | undefined, spec: RunSpec): readonly Mount[] {
  const [old, all] = [before ? mountsOf(before) : [], mountsOf(spec)];
  return all.filter((mount) => {
    const { kind, name, key, subPath } = mount;
    if (all.some((it) => covers(it, mount) && it.subPath !== subPath)) return false;
    if (old.some((it) => it.key === key)) return !old.some((it) => overlaps(it, mount));
    return kind === "shared volume" ? !findShared(state, spec, name) : kind === "volume";
  });
}

function covers(outer: Mount, { key, subPath = "" }: Mount): boolean {
  return outer.key === key && (!outer.subPath || isWithin(subPath, outer.subPath));
}

function overlaps(a: Mount, b: Mount): boolean {
  return covers(a, b) || covers(b, a);
}

/** What the service had at that path; otherwise a volume with that name, group or plan. */
function earlierData(
  search: Search,
  { before, spec }: { before: RunSpec | undefined; spec: RunSpec },
  mount: Mount,
): readonly Earlier[] {
  const [group, old, now] = [parentOf(spec.id), before ? mountsOf(before) : [], mountsOf(spec)];
  const sharedAs = (it: Mount | undefined): Known | undefined =>
    it?.kind === "shared volume" && it.key !== mount.key
      ? search.find(`at ${group} ${it.name}`).find((each) => each.state !== "detached")
      : undefined;
  const replaced = old.find((it) => it.path === mount.path);
  const volume = sharedAs(replaced);
  if (replaced && volume && (volume.isLeft || replaced.subPath))
    if (!now.some((it) => overlaps(it, replaced))) return [{ volume, folder: replaced.subPath }];
  if (old.some((it) => it.key === mount.key)) return [];
  // The image's VOLUMEs are unknown here, but a database has one.
  const keeper = !replaced && mount.isWritable && isDatabase(spec);
  const anonymous = keeper && sharedAs(old.find((it) => it.path === IMAGE_VOLUMES));
  if (anonymous) return [{ volume: anonymous, folder: mount.path.slice(1) }];
  // The plan says elsewhere whether it can reattach such a volume.
  const holder = mount.kind === "volume" ? spec.id : group;
  if (search.find(`at ${holder} ${mount.name}`).some(isUnused)) return [];
  const isStillMounted = ({ service, shared_by, path }: Volume): boolean =>
    service === (shared_by ? group : spec.id) &&
    path !== mount.name &&
    volumeNamesOf(spec).includes(path);
  const headings = [`left ${group}`, `named ${mount.name}`, `kept ${group}`, "left"];
  const candidates = [
    ...new Set(headings.flatMap((it) => search.find(it).slice(0, CANDIDATES_MAX))),
  ]
    .filter((it) => !isStillMounted(it))
    .flatMap((volume) => {
      const mounts = pastMounts(search, volume);
      const same = mounts.find(({ path }) => path === mount.path);
      // A volume for the image's unknown VOLUMEs has a layout that no other mount can use.
      if (!same && [mount, ...mounts].some(({ path }) => path === IMAGE_VOLUMES)) return [];
      // Equal names stand for equal layouts.
      const { subPath: folder } = volume.path === mount.name ? mount : (same ?? mounts[0] ?? {});
      if (volume.wantedFolders?.some((it) => isWithin(it, folder ?? it))) return [];
      const mountedAt = same ? undefined : mounts[0]?.path;
      return {
        volume,
        folder,
        mountedAt,
        score: Number(!!same) * 2 + Number(volume.path === mount.name),
      };
    });
  const best = Math.max(...candidates.map(({ score }) => score));
  return candidates.filter(({ score }) => score === best).slice(0, VOLUMES_NAMED);
}

/** The volumes that were mounted inside the replaced mount have a part of its data. */
function innerData(
  search: Search,
  before: RunSpec | undefined,
  { spec, mount }: { spec: RunSpec; mount: Mount },
): readonly LeftData[] {
  const old = before && mount.kind === "shared volume" ? mountsOf(before) : [];
  const outer = old.find(({ path }) => path === mount.path);
  const isInner = ({ key, path }: Mount): boolean =>
    key !== outer?.key &&
    isWithin(path, mount.path) &&
    !mountsOf(spec).some((it) => isWithin(path, it.path) && !isWithin(mount.path, it.path));
  // A rename replaces its folder, so deeper ones come later.
  const inner = (outer ? old.filter(isInner) : []).sort((a, b) => a.path.length - b.path.length);
  return inner.flatMap(({ name, path, subPath }) => {
    const volume = search.find(`at ${parentOf(spec.id)} ${name}`).find(({ isLeft }) => isLeft);
    // Another service of the plan may want it.
    if (volume === undefined || volume.wantedFolders) return [];
    const role = volume.role === spec.role ? undefined : spec.role;
    const to_folder = [mount.subPath ?? [], path.slice(mount.path.length + 1)].flat().join("/");
    const rename = { id: volume.name, name: mount.name, role, from_folder: subPath, to_folder };
    const warning = `The data of ${path} is in ${volume.name}. To keep using it too, then run: ${renameCommand(rename)}`;
    return { code: "DATA_LEFT_BEHIND", warning, renames: [rename] };
  });
}

function pastMounts({ state, pastOf }: Search, volume: Volume): readonly Mount[] {
  const { service, shared_by: users = [service], path } = volume;
  const current = users
    .slice(0, CANDIDATES_MAX)
    .flatMap((id) => state.services.get(id)?.spec ?? []);
  const specs = current.length > 0 || !volume.shared_by ? current : pastOf(service);
  return specs.flatMap(mountsOf).filter(({ name }) => name === path);
}

function described(
  spec: RunSpec,
  mount: Mount,
  earlier: readonly Earlier[],
  advice: string,
): LeftData {
  const group = parentOf(spec.id);
  const renames = earlier.map(({ volume, folder, mountedAt = "" }): VolumeRename => {
    const isOwn = mount.kind === "volume";
    // A database that was mounted as a single file goes into the folder that replaces that mount.
    const isFile = DATABASE_FILE_NAME.test(mountedAt) && !DATABASE_FILE_NAME.test(mount.path);
    const target = isFile
      ? [mount.subPath ?? [], mountedAt.split("/").at(-1)].flat().join("/")
      : mount.subPath;
    return {
      id: volume.name,
      name: mount.name,
      ...(isOwn ? { service: spec.id } : groupOf(volume) !== group && { group }),
      ...(volume.role !== spec.role && { role: spec.role }),
      ...((folder !== mount.subPath || !isUnused(volume) || volume.wantedFolders) && {
        from_folder: folder,
        to_folder: target,
      }),
    };
  });
  const names = earlier.map(({ volume }) => `${volume.name} of ${volume.service}`).join(", ");
  const warning =
    `The ${mountLabel(mount)} starts empty. If this is a rename, the earlier data stays in ${names}. ` +
    `${advice}: ${renames.map(renameCommand).join("; or: ")}`;
  return { code: "DATA_LEFT_BEHIND", warning, renames };
}

function searchOf(visit: ServicesVisit, { services }: ChangePlan): Search {
  const state = visit.state();
  const pasts = new Map<string, readonly RunSpec[]>();
  let index: Map<string, Known[]> | undefined;
  const build = (): Map<string, Known[]> => {
    const built = new Map<string, Known[]>();
    const mounts = new Map(services.map(({ id, spec }) => [id, spec ? mountsOf(spec) : []]));
    const wanted = new Map<string, string[]>();
    for (const { id, spec } of services)
      for (const { name, subPath = "" } of spec ? sharedVolumesOf(spec) : []) {
        const key = `${parentOf(id)} ${spec?.role} ${name}`;
        if (!wanted.get(key)?.push(subPath)) wanted.set(key, [subPath]);
      }
    for (const volume of volumesBelow(visit, ROOT).filter((it) => !isReplaced(state, it))) {
      const { service, shared_by: users = [service], path } = volume;
      const kind = volume.shared_by ? "shared volume" : "volume";
      const isOther = (it: Mount): boolean => it.kind !== kind || it.name !== path;
      const isLeft = users.length > 0 && users.every((id) => mounts.get(id)?.every(isOther));
      const wantedFolders = volume.shared_by && wanted.get(`${service} ${volume.role} ${path}`);
      const known = { ...volume, isLeft, wantedFolders };
      for (const heading of headingsOf(known))
        if (!built.get(heading)?.push(known)) built.set(heading, [known]);
    }
    return built;
  };
  return {
    state,
    find(heading) {
      index ??= build();
      return index.get(heading) ?? [];
    },
    pastOf(groupId) {
      const prefix = groupId === ROOT ? ROOT : `${groupId}/`;
      const read = () =>
        state.cold.definitions
          .entries({ prefix, order: "DESCENDING", limit: VERSIONS_READ })
          .flatMap(([, it]) => (it !== "DELETED" && parentOf(it.id) === groupId ? it.spec : []));
      const past = pasts.get(groupId) ?? read();
      pasts.set(groupId, past);
      return past;
    },
  };
}

function headingsOf(volume: Known): readonly string[] {
  const { service, path, state, isLeft } = volume;
  const at = `at ${service} ${path}`;
  if (!isUnused(volume) || state === "detached" || state === "creating") return [at];
  const group = groupOf(volume);
  const near = isLeft ? ["left", `left ${group}`] : state === "kept" ? [`kept ${group}`] : [];
  return [at, `named ${path}`, ...near];
}

function isUnused({ isLeft, state }: Known): boolean {
  return isLeft || (state !== "in-use" && state !== "creating");
}

function groupOf({ service, shared_by }: Volume): string {
  return shared_by ? service : parentOf(service);
}

/** No new instance starts on such a copy, or a rename has emptied the volume. */
function isReplaced(state: State, { instance_id: id, path }: Volume): boolean {
  const copy = findCopy(state, id);
  if (copy?.taken && !pathsWithData(state, copy).includes(path)) return true;
  const row = state.strays.get(id);
  return row?.kind === "VOLUME" && stageOf(row) !== "CURRENT" && isAbandoned(state, id);
}
