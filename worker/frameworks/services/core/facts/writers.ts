/**
 * What keeps an instance from starting on its volumes: a copy that may be stale, a pause, or
 * another exclusive writer. A service's own instances take turns through its upgrade strategy, so
 * that writer is of a deleted or renamed service, or an orphaned task.
 */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import {
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { parentOf } from "../../model/ids.ts";
import { memberInId } from "../rows/instance-facts.ts";
import type {
  OrphanedTaskRow,
  RecordRow,
  SharedVolumeRow,
  StandaloneRow,
} from "../rows/volumes.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, recordOf, rowsOf, straysOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import { isAbandoned, isTask, standaloneOf, strayTasksOn, volumeNameOf } from "./copies.ts";
import { needsRename, unfinishedOf, unfinishedText } from "./renames.ts";
import { instanceAdvice } from "./restore-advice.ts";
import {
  exclusivelyWritten,
  findShared,
  isOnLostAgent,
  sharedOfGroup,
  writtenNames,
  writtenVolumes,
} from "./shared-volumes.ts";

/** Why a waiting instance must not start on its volumes yet. */
export function whyBlocked(state: State, instance: InstanceRow, nowMs: number): string | undefined {
  if (state.recovery.size + state.volumeRecords.size === 0) return undefined;
  const { spec } = definitionOf(state, instance);
  if (!hasAnyVolume(spec)) return undefined;
  if (holdUntilMs(state) !== undefined) return HOLD_TEXT;
  const warning = whyMaybeStale(state, spec, instance, nowMs);
  if (warning) return warning;
  const linked = [instance, ...sharedVolumesOf(spec).map((it) => findShared(state, spec, it.name))]
    .flatMap(unfinishedOf)
    .find(({ back }) => needsRename(spec, back));
  if (linked) return unfinishedText(linked);
  for (const volume of exclusivelyWritten(state, spec)) {
    const writer = otherWriter(state, spec, volume);
    if (writer === undefined) continue;
    const isEnding = "goal" in writer || writer.isGivenUp || writer.serviceId === spec.id;
    return isEnding
      ? `Waiting for an instance of ${writer.serviceId} to stop writing to the shared volume '${volume.name}'.`
      : `An orphaned task of ${writer.serviceId} may be writing to the shared volume '${volume.name}'. ` +
          `Apply the current definitions again, or run: ${killCommand(writer)}`;
  }
  return undefined;
}

/** A pause stops only instances, so such a task would keep writing to the replaced copy. */
export function orphanRefusal(state: State, volume: SharedVolumeRow): string | undefined {
  if (isOnLostAgent(state, volume)) return undefined;
  const orphan = strayTasksOn(state, volume.agentId).find(
    (it) => !it.isGivenUp && it.writes?.includes(volume.id),
  );
  return (
    orphan &&
    `An orphaned task of ${orphan.serviceId} is writing to the shared volume '${volume.name}'. Stop it first: ${killCommand(orphan)}`
  );
}

/** The orphans of the service that have to end before the waiting instance can start. */
export function orphansInTheWay(
  state: State,
  instance: InstanceRow,
  nowMs: number,
): readonly OrphanedTaskRow[] {
  const { spec } = definitionOf(state, instance);
  if (exclusivelyWritten(state, spec).length === 0 || whyMaybeStale(state, spec, instance, nowMs))
    return [];
  return orphansOf(state, spec.id);
}

/** Services whose definitions name the volume share it on purpose. */
function otherWriter(
  state: State,
  spec: RunSpec,
  volume: SharedVolumeRow,
): InstanceRow | OrphanedTaskRow | undefined {
  const isPartner = (id: string): boolean => {
    const other = state.services.get(id)?.spec;
    return id !== spec.id && other !== undefined && writtenNames(other).includes(volume.name);
  };
  const instance = rowsOf(state.instances, state.index.instancesOfAgent.get(volume.agentId)).find(
    (it) =>
      it.launch &&
      it.serviceId !== spec.id &&
      !isPartner(it.serviceId) &&
      !definitionOf(state, it).oneOffOf &&
      writtenVolumes(state, definitionOf(state, it).spec).includes(volume),
  );
  // An agent of an earlier release does not report what its tasks write to.
  const mayWrite = ({ writes, serviceId }: OrphanedTaskRow): boolean =>
    writes?.includes(volume.id) ??
    (serviceId === spec.id ||
      (parentOf(serviceId) === volume.groupId && !state.services.has(serviceId)));
  return (
    instance ??
    strayTasksOn(state, volume.agentId).find((it) => mayWrite(it) && !isPartner(it.serviceId))
  );
}

function killCommand({ serviceId, id }: OrphanedTaskRow): string {
  return `rimrock service kill ${serviceId} ${id}`;
}

export const HOLD_TEXT = "Waiting for the agents to report which copy of each volume is current.";

export function holdUntilMs({ recovery }: State): number | undefined {
  return recovery.get(RECOVERY_KEY)?.holdUntilMs;
}

export function hasAnyVolume(spec: RunSpec): boolean {
  return isResident(spec) || sharedVolumesOf(spec).length > 0;
}

/** Asks a person to decide if an imported copy may be stale, and no record names another. */
function whyMaybeStale(
  state: State,
  spec: RunSpec,
  instance: InstanceRow,
  nowMs: number,
): string | undefined {
  const shared = sharedVolumesOf(spec).flatMap(({ name }) => findShared(state, spec, name) ?? []);
  for (const copy of [instance, ...shared]) {
    const row = recordOf(state, copy.id);
    if (!row?.isUnverified) continue;
    const { key, hostname, volumes: [first] = [] } = row.record;
    const name = `${instanceName({ id: key })}/${first?.path}`;
    if (row.isMissing)
      return (
        `Volume ${name} no longer exists on ${hostname}: it was deleted after the export. ` +
        `${instanceAdvice(state, spec, instance, nowMs)} If there is another copy, you can attach it. ` +
        `To start empty, stop the service and run: rimrock volume delete ${name}`
      );
    const rival = otherCopies(state, copy).find((it) => isUnexplained(state, row, it));
    if (rival)
      return (
        `Volume ${volumeNameOf(rival)} on ${rival.hostname} was created after the export, and may be a newer copy of ${name}. ` +
        `Delete it if it is not. To continue on it, run: rimrock volume attach ${volumeNameOf(rival)}`
      );
    // A full or drained agent makes no offer that would show its copy.
    const orphan =
      copy !== instance &&
      orphansOf(state, spec.id).find((it) => it.agentId !== row.record.agent_id);
    if (orphan)
      return `An orphaned task runs on another agent than ${name}, and may have a newer copy. See: rimrock service orphans`;
  }
  return undefined;
}

/** The service's orphaned tasks that are not being killed. */
export function orphansOf(state: State, serviceId: string): readonly OrphanedTaskRow[] {
  const tasks = straysOf(state, serviceId).filter(isTask);
  return tasks.filter((it) => !isAbandoned(state, it.id) && !it.isGivenUp);
}

function otherCopies(state: State, copy: InstanceRow | SharedVolumeRow): readonly StandaloneRow[] {
  if ("groupId" in copy)
    return sharedOfGroup(state, copy.groupId).filter(
      (it) => it.name === copy.name && it.role === copy.role,
    );
  return standaloneOf(state, copy.serviceId).filter(
    (it) => copy.member === undefined || copy.member === memberInId(it.id),
  );
}

/** An earlier release, of the control plane or of the agent, attaches copies without a record. */
function isUnexplained(state: State, { record }: RecordRow, copy: StandaloneRow): boolean {
  const importedMs = state.recovery.get(RECOVERY_KEY)?.lostTime?.toMs ?? Infinity;
  const wasFound = copy.owned === undefined && copy.sinceMs >= importedMs;
  if (!wasFound || isAbandoned(state, copy.id)) return false;
  return record.generation === 0 || state.volumeSyncs.has(copy.agentId);
}

/** A pause is a lease on the new rows, so the writers start again if the client dies. */
export const PAUSE_MS = 60_000;

/** While a copy is FILLING, the writers of the copy that it will replace are paused. */
export function pausedUntilMs(state: State, instance: InstanceRow): number {
  if (state.strays.size + state.sharedVolumes.size === 0) return 0;
  const { id, serviceId, reservation } = instance;
  const { spec } = definitionOf(state, instance);
  const own = reservation ? standaloneOf(state, serviceId) : [];
  const shared = sharedVolumesOf(spec).flatMap(({ name }) =>
    sharedOfGroup(state, parentOf(serviceId)).filter(
      (it) => it.role === spec.role && it.name === name,
    ),
  );
  const rows = [...own.filter(({ pause }) => pause?.instanceId === id), ...shared];
  return Math.max(0, ...rows.map(({ pause }) => pause?.untilMs ?? 0));
}
