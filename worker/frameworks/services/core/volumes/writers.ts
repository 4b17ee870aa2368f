/**
 * Keeps the exclusive writers of a volume apart. A service's own instances take turns through its
 * upgrade strategy. This covers the rest: deleted and renamed services, and orphaned tasks.
 */

import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { parentOf } from "../../model/ids.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { HOLD_TEXT, hasAnyVolume, holdUntilMs } from "./agent-sync.ts";
import { orphansOf, whyInDoubt } from "./doubts.ts";
import type { SharedVolumeRow, StrayRow } from "./rows.ts";
import { exclusivelyWritten, isOnLostAgent, writtenNames, writtenVolumes } from "./shared-rows.ts";
import { strayTasksOn } from "./standalone.ts";

/** Why a waiting instance must not start on its volumes yet. */
export function whyBlocked(state: State, instance: InstanceRow, nowMs: number): string | undefined {
  if (state.recovery.size + state.volumeRecords.size === 0) return undefined;
  const { spec } = definitionOf(state, instance);
  if (!hasAnyVolume(spec)) return undefined;
  if (holdUntilMs(state) !== undefined) return HOLD_TEXT;
  const doubt = whyInDoubt(state, spec, instance, nowMs);
  if (doubt) return doubt;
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
): readonly StrayRow[] {
  const { spec } = definitionOf(state, instance);
  if (exclusivelyWritten(state, spec).length === 0 || whyInDoubt(state, spec, instance, nowMs))
    return [];
  return orphansOf(state, spec.id);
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
      !definitionOf(state, it).oneOffOf &&
      writtenVolumes(state, definitionOf(state, it).spec).includes(volume),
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

function killCommand({ serviceId, id }: StrayRow): string {
  return `rimrock service kill ${serviceId} ${id}`;
}
