/**
 * Keeps the exclusive writers of a volume apart. A service's own instances take turns through its
 * upgrade strategy. This covers the rest: deleted and renamed services, and orphaned tasks.
 */

import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { parentOf, parseTaskId } from "../../model/ids.ts";
import { memberInId } from "../instances/instances.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, recordOf, rowsOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { HOLD_TEXT, hasAnyVolume, holdUntilMs } from "./agent-sync.ts";
import type { SharedVolumeRow, StrayRow } from "./rows.ts";
import { exclusivelyWritten, findShared, sharedOfGroup, writtenNames } from "./shared-rows.ts";
import { strayTasksOn } from "./standalone.ts";

/** Why a waiting instance must not start on its volumes yet. */
export function whyBlocked(state: State, instance: InstanceRow): string | undefined {
  const isHeld = holdUntilMs(state) !== undefined;
  if (!isHeld && state.strays.size + state.sharedVolumes.size === 0) return undefined;
  const { spec } = definitionOf(state, instance);
  if (!hasAnyVolume(spec)) return undefined;
  if (isHeld) return HOLD_TEXT;
  const unexplained = orphanOnOtherCopy(state, spec, instance);
  if (unexplained)
    return (
      `The orphaned task ${unexplained.id} may be running on a newer copy of the volumes. ` +
      `To use that copy, find it with 'rimrock volume list', and run 'rimrock volume attach'. To use the attached one, run: ${killCommand(unexplained)}`
    );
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

/** The orphans of the service that have to end before the waiting instance can start. */
export function orphansInTheWay(state: State, instance: InstanceRow): readonly StrayRow[] {
  const { spec } = definitionOf(state, instance);
  if (exclusivelyWritten(state, spec).length === 0 || orphanOnOtherCopy(state, spec, instance))
    return [];
  return orphansOf(state, spec.id);
}

function orphansOf(state: State, serviceId: string): readonly StrayRow[] {
  return straysOf(state, serviceId).filter(
    (it) => it.kind === "TASK" && !it.isGivenUp && state.cold.abandoned.get(it.id) === undefined,
  );
}

/** Services whose definitions name the volume share it on purpose. */
function otherWriter(
  state: State,
  spec: RunSpec,
  volume: SharedVolumeRow,
): InstanceRow | StrayRow | undefined {
  const isPartner = (id: string): boolean => {
    const other = state.services.get(id)?.spec;
    return id !== spec.id && other !== undefined && writtenNames(other).includes(volume.name);
  };
  const instance = rowsOf(state.instances, state.index.instancesOfAgent.get(volume.agentId)).find(
    (it) =>
      it.launch &&
      it.serviceId !== spec.id &&
      !isPartner(it.serviceId) &&
      exclusivelyWritten(state, definitionOf(state, it).spec).includes(volume),
  );
  // An agent of an earlier release does not report what its tasks write to.
  const mayWrite = ({ writes, serviceId }: StrayRow): boolean =>
    writes?.includes(volume.id) ??
    (serviceId === spec.id ||
      (parentOf(serviceId) === volume.groupId && !state.services.has(serviceId)));
  return (
    instance ??
    strayTasksOn(state, volume.agentId).find((it) => mayWrite(it) && !isPartner(it.serviceId))
  );
}

/** The only sign of a move or restore that an earlier release made, or that no agent recorded. */
export function orphanOnOtherCopy(
  state: State,
  spec: RunSpec,
  instance: InstanceRow,
): StrayRow | undefined {
  const orphans = orphansOf(state, spec.id);
  if (orphans.length === 0) return undefined;
  const isInDoubt = (key: string): boolean => recordOf(state, key)?.isUnverified === true;
  const shared = sharedVolumesOf(spec)
    .flatMap(({ name }) => findShared(state, spec, name) ?? [])
    .filter(({ id }) => isInDoubt(id));
  return orphans.find(({ id, agentId, writes }) => {
    const key = parseTaskId(id)?.instanceId ?? id;
    const isSuccessor = instance.member === undefined || instance.member === memberInId(key);
    if (isInDoubt(instance.id) && isSuccessor && !recordOf(state, key)) return true;
    return shared.some((volume) =>
      sharedOfGroup(state, volume.groupId).some((copy) =>
        copy === volume
          ? copy.agentId !== agentId
          : copy.name === volume.name && (writes?.includes(copy.id) ?? copy.agentId === agentId),
      ),
    );
  });
}

function killCommand({ serviceId, id }: StrayRow): string {
  return `rimrock service kill ${serviceId} ${id}`;
}
