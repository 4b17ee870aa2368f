/**
 * Counts the writers of a database's directory. Its lock file does not work across containers, so
 * a second server destroys data, whether it is another instance or another service.
 */

import {
  DATA_DIRECTORIES,
  DATABASE_IMAGE,
  dataDirectoryIn,
  SERVER_PROGRAM,
} from "../../../../protocol/services/databases.ts";
import {
  constraintsOf,
  instancesOf,
  isPod,
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { isWithin } from "../../../../std/paths.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { parentOf } from "../../model/ids.ts";
import { type Mount, mountLabel, mountsOf } from "../../model/mounts.ts";
import { needsOf } from "../../model/needs.ts";
import type { TreeChange } from "../../model/tree.ts";
import { servicesMounting, siblingsOf } from "../facts/shared-volumes.ts";
import { imageNameOf, isAtMostOne, isDatabase } from "../rows/bounds.ts";
import type { State } from "../state.ts";

/** Where database images read their settings and first scripts. */
const SETUP = /^\/(?:etc|docker-entrypoint-initdb\.d)(?:\/|$)/;

/** Databases share such folders on purpose. */
const AUXILIARY = /dump|backup|archive|script|cert|ssl|conf|\/(?:logs?|run|tmp)(?:\/|$)/;
const USERS_COMPARED = 20;

type Change = Pick<TreeChange, "specs" | "removedSpecs">;

/** A writable mount, and the folder of its volume or host path that the program writes to. */
interface Written {
  readonly mount: Mount;
  readonly folder: string;
  /** A database is known to keep its data there. */
  readonly isData: boolean;
}

/** Two services of a group that may run one program on one folder. */
interface Pair {
  readonly spec: RunSpec;
  readonly other: RunSpec;
  readonly mount: Mount;
  /** Both start a database's server on it. */
  readonly isCertain: boolean;
  /** It is a Compose project's folder or a host path, and not a named volume. */
  readonly isFolder: boolean;
}

/** A message, if the change adds a writer to a database's directory. Existing writers may stay. */
export function databaseRefusal(state: State, change: Change): string | undefined {
  const pair = pairsAfter(state, change).find((it) => it.isCertain && isAdded(state, it));
  return instancesRefusal(state, change.specs) ?? (pair && pairText(pair));
}

/** By service ID: the second servers that stay, and the doubtful writers that are added. */
export function pairWarnings(state: State, change: Change): ReadonlyMap<string, string> {
  // A plan has another warning for the writers of a named volume.
  const pairs = pairsAfter(state, change).filter(
    (it) => it.isCertain || (it.isFolder && isAdded(state, it)),
  );
  return new Map(pairs.map((pair) => [pair.spec.id, pairText(pair)]));
}

/** A sentence, if an earlier release has accepted a second server on the service's directory. */
export function secondServerWarning(state: State, spec: RunSpec): string | undefined {
  if (instancesOf(spec) === 0 || !runsServer(spec)) return undefined;
  const [pair] = writtenBy(spec)
    .filter(({ isData }) => isData)
    .flatMap(({ mount: { kind, name } }) =>
      kind === "shared volume" ? servicesMounting(state, spec, name) : siblingsOf(state, spec),
    )
    .flatMap((other) => (instancesOf(other.spec) > 0 ? pairsOf(spec, other.spec) : []))
    .filter(({ isCertain }) => isCertain);
  return pair && pairText(pair);
}

function instancesRefusal(state: State, specs: readonly RunSpec[]): string | undefined {
  for (const spec of specs.filter(isDatabase)) {
    const { spec: stored, stoppedCount = 0 } = state.services.get(spec.id) ?? {};
    // A stopped service counts with the instances that starting it would bring back.
    const lastCount = (stored && instancesOf(stored)) || stoppedCount;
    const mostOf = (it: RunSpec) => (instancesOf(it) || lastCount) * (it.rimrock.pool?.max ?? 1);
    const mounts = jointMounts(spec).filter(({ path }) => mayHoldDatabase(spec, path));
    const allowed = (mount: Mount): number =>
      stored && isDatabase(stored) && jointMounts(stored).some(({ key }) => key === mount.key)
        ? mostOf(stored)
        : 0;
    const mount = mounts.find((it) => mostOf(spec) > Math.max(1, allowed(it)));
    if (mount)
      return (
        `${spec.id} is a database, and ${mostOf(spec)} instances of it would write to the ${mountLabel(mount)}, which destroys data. ` +
        "Keep it at one instance, give each instance a volume of its own, or mount this one read-only."
      );
  }
  return undefined;
}

/** With volumes of its own, a database uses mounts outside its data for dumps and the like. */
function mayHoldDatabase(spec: RunSpec, path: string): boolean {
  if (!isResident(spec)) return !SETUP.test(path);
  const chosen = isPod(spec) ? undefined : spec.env.PGDATA;
  const directories = typeof chosen === "string" ? [chosen] : DATA_DIRECTORIES;
  return directories.some((it) => isWithin(path, it) || isWithin(it, path));
}

/** The writable mounts in which several instances of the service would have the same files. */
export function jointMounts(spec: RunSpec): readonly Mount[] {
  const isSpread = (): boolean =>
    spec.rimrock.everyAgent ||
    (needsOf(spec).constraints ?? []).some(({ operator }) => operator === "UNIQUE");
  return mountsOf(spec).filter(
    ({ kind, isWritable }) =>
      isWritable && kind !== "volume" && (kind === "shared volume" || !isSpread()),
  );
}

/** Those of the changed services. */
function pairsAfter(state: State, { specs, removedSpecs }: Change): readonly Pair[] {
  const placesOf = (spec: RunSpec): readonly string[] =>
    instancesOf(spec) > 0
      ? writtenBy(spec).map(({ mount, folder }) => `${mount.key} ${folder}`)
      : [];
  const writers = specs.filter((it) => placesOf(it).length > 0);
  if (writers.length === 0) return [];
  const changed = new Set([...specs.map(({ id }) => id), ...removedSpecs]);
  const unchanged = [...new Set(writers.map(({ id }) => parentOf(id)))]
    .flatMap((group) => [...state.index.servicesOfGroup.get(group)])
    .flatMap((id) => (changed.has(id) ? [] : (state.services.get(id)?.spec ?? [])));
  // Comparing only the first users of one folder keeps the work linear in a large group.
  const users = new Map<string, RunSpec[]>();
  const all = [...unchanged, ...writers];
  for (const spec of [...all.filter(isDatabase), ...all.filter((it) => !isDatabase(it))])
    for (const place of new Set(placesOf(spec)))
      if (!users.get(place)?.push(spec)) users.set(place, [spec]);
  return writers.flatMap((spec) =>
    placesOf(spec)
      .flatMap((place) => users.get(place)?.slice(0, USERS_COMPARED) ?? [])
      .flatMap((other) => pairsOf(spec, other)),
  );
}

/** Starting a service that was stopped adds nothing. */
function isAdded({ services }: State, { spec, other, isCertain }: Pair): boolean {
  const [a, b] = [spec, other].map(({ id }) => {
    const stored = services.get(id);
    return stored && (instancesOf(stored.spec) || stored.stoppedCount) ? stored.spec : undefined;
  });
  return !(a && b && pairsOf(a, b).some((old) => old.isCertain || !isCertain));
}

function pairsOf(spec: RunSpec, other: RunSpec): readonly Pair[] {
  if (spec.id === other.id || parentOf(spec.id) !== parentOf(other.id)) return [];
  const isSameProgram = isSameJson(programOf(spec), programOf(other));
  // A tool for backups mounts the directory at the same path, but has an image of its own.
  const areServers =
    [spec, other].every(runsServer) && (isSameProgram || [spec, other].every(hasDatabaseImage));
  // Services with different constraints are usually on different machines.
  const isTogether = isSameJson(constraintsOf(spec), constraintsOf(other));
  return writtenBy(spec).flatMap(({ mount, folder, isData }) => {
    const isShared = mount.kind === "shared volume";
    const theirs = writtenBy(other).filter(
      (it) => it.mount.key === mount.key && it.folder === folder && (isShared || isTogether),
    );
    const isBothData = isData && theirs.some((it) => it.isData);
    if (!isBothData && !(isSameProgram && theirs.length > 0)) return [];
    const isFolder =
      !isShared || sharedVolumesOf(spec).some((it) => it.name === mount.name && it.noCopy);
    return { spec, other, mount, isFolder, isCertain: isBothData && areServers };
  });
}

/** A service that runs as a single copy may have a database in any of its mounts. */
function writtenBy(spec: RunSpec): readonly Written[] {
  if (isPod(spec) || !spec.container?.volumes.length) return [];
  const mounts = jointMounts(spec).filter(({ path }) => !SETUP.test(path));
  const whole = (mount: Mount): Written => ({ mount, folder: mount.subPath ?? "", isData: false });
  if (!isDatabase(spec)) return isAtMostOne(spec) && !spec.rimrock.step ? mounts.map(whole) : [];
  return mounts.flatMap((mount) => {
    const path = mount.path.replace(/\/$/, "");
    const directory = dataDirectoryIn(path, { image: imageNameOf(spec), chosen: spec.env.PGDATA });
    if (directory === undefined) return AUXILIARY.test(path) ? [] : whole(mount);
    const folder = (mount.subPath ?? "") + directory.slice(path.length);
    return { mount, folder: folder.replace(/^\//, ""), isData: true };
  });
}

function hasDatabaseImage(spec: RunSpec): boolean {
  return !isPod(spec) && DATABASE_IMAGE.test(imageNameOf(spec));
}

function programOf(spec: RunSpec): unknown {
  if (isPod(spec)) return spec.id;
  const entrypoint = spec.container?.docker?.parameters?.find(({ key }) => key === "entrypoint");
  return [imageNameOf(spec), entrypoint?.value, spec.cmd, spec.args];
}

/** With another command, the image is a client, such as a job that dumps the database. */
function runsServer(spec: RunSpec): boolean {
  if (isPod(spec) || !isDatabase(spec) || spec.rimrock.step) return false;
  const entrypoint = spec.container?.docker?.parameters?.find(({ key }) => key === "entrypoint");
  const first = entrypoint?.value || spec.cmd || spec.args?.[0];
  return first === undefined || SERVER_PROGRAM.test(first);
}

function pairText({ spec, other, mount, isCertain }: Pair): string {
  const advice = "Give one of them another volume or folder, or remove it.";
  return isCertain
    ? `${spec.id} and ${other.id} are databases that write to the same directory, mounted at ${mount.path}, which destroys data. ${advice}`
    : `${other.id} also writes to the folder that ${spec.id} mounts at ${mount.path}. ` +
        `If both run a database on it, including SQLite, that destroys data. ${advice}`;
}
