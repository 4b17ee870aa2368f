/** What a plan says about the data and backups that a change would hide or delete. */

import { IMAGE_VOLUMES } from "../../../protocol/files/project-files.ts";
import { instancesOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isWithin } from "../../../std/paths.ts";
import { formatCount } from "../../../std/readable.ts";
import { maySee } from "../../core/rights.ts";
import type { ChangePlan, ServiceChange } from "../core/deploying/plan.ts";
import { entryBefore, storedVersions } from "../core/deploying/versions.ts";
import type { Definition, Deployment } from "../core/rows.ts";
import { affectedIds, instancesOfService, ownedOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { jointMounts } from "../core/volumes/database-writers.ts";
import { instancesWithData } from "../core/volumes/own.ts";
import { backedUpVolumesOf, withCurrentBackup } from "../model/backup.ts";
import { changeKind } from "../model/difference.ts";
import { folderLabel, type Mount, mountLabel, mountsOf } from "../model/mounts.ts";
import { mostInstancesOf } from "../model/pool.ts";
import type { ServicesVisit } from "./asking.ts";

/** By service ID. */
export function dataWarnings(
  visit: ServicesVisit,
  plan: ChangePlan,
  { isRollBack }: { isRollBack: boolean | undefined },
): ReadonlyMap<string, readonly string[]> {
  const state = visit.state();
  function* warningsOf({ before, spec }: ServiceChange): Iterable<string> {
    if (spec === undefined || (before && !maySee(visit.caller, ownedOf(before)))) return;
    if (before) yield* mountWarnings(before.spec, spec);
    if (before && isRollBack) yield* downgradeWarnings(before.spec, spec);
    if (before) yield* scalingWarnings(state, before.spec, spec);
    if (before) yield* writerCountWarnings(before, spec);
    const backedUp = before?.spec.rimrock.backup ? before.spec : lastBackedUp(visit, spec);
    if (backedUp) yield* backupWarnings(backedUp, spec);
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
        ...writerCountWarnings(now, old),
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
  for (const mount of mountsOf(after)) {
    const [old] = mountsOf(before)
      .filter((it) => it.kind !== "host path" && isWithin(mount.path, it.path))
      .sort((a, b) => b.path.length - a.path.length);
    // The warnings above name a volume that leaves its path.
    if (!old || (old.path === mount.path && old.key !== mount.key)) continue;
    const shown = { ...old, subPath: (old.subPath ?? "") + mount.path.slice(old.path.length) };
    if (folderLabel(shown) !== folderLabel(mount))
      yield `${mount.path} will show ${folderLabel(mount, after)} instead of ${folderLabel(shown, before)}. ` +
        "The earlier files are kept, but the service will not find them there.";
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

function* writerCountWarnings(
  { spec, stoppedCount = 0 }: Definition,
  after: RunSpec,
): Iterable<string> {
  const count = mostInstancesOf(after);
  if (count <= 1) return;
  const wereSeveral = (mostInstancesOf(spec) || stoppedCount * (spec.rimrock.pool?.max ?? 1)) > 1;
  const has = (mounts: readonly Mount[], { key }: Mount) => mounts.some((it) => it.key === key);
  for (const mount of jointMounts(after).filter((it) => has(mountsOf(spec), it)))
    if (!wereSeveral || !has(jointMounts(spec), mount))
      yield `${after.rimrock.pool ? "Up to " : ""}${count} instances will write to the ${mountLabel(mount)} at once. ` +
        "That is safe for files such as uploads, but damages a database, including SQLite.";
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
