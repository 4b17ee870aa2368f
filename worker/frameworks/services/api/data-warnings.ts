/** What a plan says about the data and backups that a change would hide or delete. */

import { IMAGE_VOLUMES } from "../../../protocol/project-files.ts";
import { instancesOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import { formatCount } from "../../../std/readable.ts";
import { maySee } from "../../core/rights.ts";
import type { ChangePlan, ServiceChange } from "../core/deploying/plan.ts";
import { entryBefore, storedVersions } from "../core/deploying/versions.ts";
import { isAbandoned } from "../core/facts/copies.ts";
import { findShared } from "../core/facts/shared-volumes.ts";
import type { Definition, Deployment } from "../core/rows.ts";
import { affectedIds, instancesOfService, ownedOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { instancesWithData } from "../core/volumes/own.ts";
import { backedUpVolumesOf, volumeNamesOf, withCurrentBackup } from "../model/backup.ts";
import { changeKind } from "../model/difference.ts";
import { parentOf } from "../model/ids.ts";
import { type Mount, mountLabel, mountsOf } from "../model/mounts.ts";
import type { ServicesVisit } from "./asking.ts";

const VOLUMES_NAMED = 3;

/** By service ID. */
export function dataWarnings(
  visit: ServicesVisit,
  plan: ChangePlan,
  {
    isRollBack,
    listVolumes,
  }: { isRollBack: boolean | undefined; listVolumes(): readonly Volume[] },
): ReadonlyMap<string, readonly string[]> {
  const state = visit.state();
  let unused: readonly UnusedVolume[] | undefined;
  function* warningsOf({ before, spec }: ServiceChange): Iterable<string> {
    if (spec === undefined || (before && !maySee(visit.caller, ownedOf(before)))) return;
    if (before) yield* mountWarnings(before.spec, spec);
    if (before && isRollBack) yield* downgradeWarnings(before.spec, spec);
    if (before) yield* scalingWarnings(state, before.spec, spec);
    const backedUp = before?.spec.rimrock.backup ? before.spec : lastBackedUp(visit, spec);
    if (backedUp) yield* backupWarnings(backedUp, spec);
    for (const mount of newVolumes(state, before?.spec, spec)) {
      unused ??= unusedVolumes(listVolumes(), plan).filter((it) => !isReplaced(state, it));
      yield* emptyWarnings(spec, mount, unused);
    }
  }
  return new Map(plan.services.map((it) => [it.id, [...new Set(warningsOf(it))]]));
}

/** What rolling back a running deployment would do to data. */
export function cancelWarnings(state: State, deployment: Deployment): readonly string[] {
  return affectedIds(deployment).flatMap((id) => {
    const now = state.services.get(id);
    if (now && mountsOf(now.spec).length === 0) return [];
    if (now && !instancesOfService(state, id).some((it) => it.revision === now.revision)) return [];
    const before = entryBefore<Definition>(state.cold.definitions, id, deployment.version);
    if (before === undefined) return [];
    const old = withCurrentBackup(before.spec, now?.spec);
    // A deleted service may have a successor under another name.
    const newer = now
      ? [now]
      : affectedIds(deployment).flatMap((it) => state.services.get(it) ?? []);
    const warnings = newer.flatMap(({ spec }) => [...downgradeWarnings(spec, old)]);
    if (now)
      warnings.push(
        ...mountWarnings(now.spec, old),
        ...scalingWarnings(state, now.spec, old),
        ...backupWarnings(now.spec, old),
      );
    return [...new Set(warnings)].map((it) => `${id}: ${it}`);
  });
}

function* mountWarnings(before: RunSpec, after: RunSpec): Iterable<string> {
  for (const old of mountsOf(before).filter((it) => it.isWritable || it.kind !== "host path")) {
    const paths = mountsOf(after).flatMap(({ key, path }) => (key === old.key ? path : []));
    if (paths.length === 0)
      yield `The ${mountLabel(old)} will no longer be mounted. Its data is kept, but the service will not see it.`;
    // That path stands for the image's VOLUMEs while they are unknown.
    else if (!paths.includes(old.path) && ![old.path, ...paths].includes(IMAGE_VOLUMES))
      yield `The ${mountLabel(old)} will be mounted at ${paths.join(" and ")}, so the service will not find its data at ${old.path}.`;
  }
}

function* downgradeWarnings(newer: RunSpec, old: RunSpec): Iterable<string> {
  const keys = mountsOf(old).map(({ key }) => key);
  const written = mountsOf(newer).filter((it) => it.isWritable && keys.includes(it.key));
  if (written.length === 0 || old.rimrock.step || changeKind(newer, old) !== "RESTART") return;
  for (const mount of written)
    yield `The ${mountLabel(mount)} is not rolled back, so the old version will start on data that a newer version may have written.`;
}

function* scalingWarnings(state: State, before: RunSpec, after: RunSpec): Iterable<string> {
  const count = instancesOf(after);
  if (count === 0 || count >= instancesOf(before)) return;
  const idle = instancesWithData(state, after.id).length - count;
  if (idle > 0)
    yield `The volumes of ${formatCount(idle, "instance")} are kept, ` +
      `but their data will not be served${after.rimrock.backup ? " or backed up" : ""} until you scale up again.`;
}

function* backupWarnings(before: RunSpec, after: RunSpec): Iterable<string> {
  const [old, next] = [before.rimrock.backup, after.rimrock.backup];
  if (old && !next)
    yield "This removes rimrock.backup, so the volumes will no longer be backed up.";
  if (!old || !next) return;
  if (next.repository !== old.repository)
    yield `The existing backups stay in ${old.repository}. Lists and restores will use only ${next.repository}.`;
  else if (next.keep < old.keep)
    yield `This lowers rimrock.backup.keep from ${old.keep} to ${next.keep}, so later backups will permanently delete the older ones beyond that number.`;
  for (const name of backedUpVolumesOf(before))
    if (!backedUpVolumesOf(after).includes(name))
      yield `The volume '${name}' will no longer be backed up, and its existing backups may be deleted as new ones replace them.`;
  if (old.command && !next.command)
    yield "This removes rimrock.backup.command, so new backups will not contain a fresh dump.";
}

/** Backups outlast their service and its `backup` field, and a new `keep` applies to them. */
function lastBackedUp(visit: ServicesVisit, { id, rimrock }: RunSpec): RunSpec | undefined {
  const { definitions } = visit.state().cold;
  for (const version of rimrock.backup ? storedVersions(definitions, id) : []) {
    const old = definitions.get(`${id} ${version}`);
    if (typeof old === "object" && old.spec.rimrock.backup && maySee(visit.caller, ownedOf(old)))
      return old.spec;
  }
  return undefined;
}

function newVolumes(state: State, before: RunSpec | undefined, spec: RunSpec): readonly Mount[] {
  return mountsOf(spec).filter(({ kind, name, key }) => {
    if (before && mountsOf(before).some((it) => it.key === key)) return false;
    return kind === "shared volume" ? !findShared(state, spec, name) : kind === "volume";
  });
}

/** `isLeft`: this plan takes away its last user. */
type UnusedVolume = Volume & { readonly isLeft: boolean };

function unusedVolumes(all: readonly Volume[], { services }: ChangePlan): readonly UnusedVolume[] {
  const names = new Map(services.map(({ id, spec }) => [id, spec ? volumeNamesOf(spec) : []]));
  return all.flatMap((volume) => {
    const { service, shared_by: users = [service], path, state } = volume;
    const isLeft = users.length > 0 && users.every((id) => names.get(id)?.includes(path) === false);
    return isLeft || (state !== "in-use" && state !== "creating") ? { ...volume, isLeft } : [];
  });
}

/** No new instance starts on such a copy. */
function isReplaced(state: State, { instance_id: id }: Volume): boolean {
  const row = state.strays.get(id);
  return row?.kind === "VOLUME" && !row.isKept && isAbandoned(state, id);
}

/** A rename keeps the volume's name or its group, or leaves the old volume in the same plan. */
function* emptyWarnings(
  spec: RunSpec,
  mount: Mount,
  unused: readonly UnusedVolume[],
): Iterable<string> {
  const group = parentOf(spec.id);
  // The plan says elsewhere whether it can reattach such a volume.
  const holder = mount.kind === "volume" ? spec.id : group;
  if (unused.some(({ service, path }) => service === holder && path === mount.name)) return;
  const earlier = unused.filter(({ service, shared_by, path, state, isLeft }) => {
    const isNear = (shared_by ? service : parentOf(service)) === group;
    if (shared_by && isNear && mount.name !== path && volumeNamesOf(spec).includes(path))
      return false;
    if (state === "detached") return false;
    return isLeft || path === mount.name || (isNear && state === "kept" && service !== spec.id);
  });
  const names = earlier.slice(0, VOLUMES_NAMED).map(({ name, service }) => `${name} of ${service}`);
  if (names.length > 0)
    yield `The ${mountLabel(mount)} starts empty. If this is a rename, the earlier data stays in ${names.join(", ")}; ` +
      "keep the old name, or copy the data with 'rimrock volume download' and 'rimrock volume upload'.";
}
