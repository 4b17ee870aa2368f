/** Finds signs that an imported copy is not the current one, where no record names another. */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { instanceAdvice } from "../backups/advice.ts";
import { memberInId } from "../instances/instances.ts";
import type { InstanceRow } from "../rows.ts";
import { recordOf, straysOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import type { RecordRow, SharedVolumeRow, StandaloneRow, StrayRow } from "./rows.ts";
import { findShared, sharedOfGroup } from "./shared-rows.ts";
import { volumeNameOf } from "./standalone.ts";

/** A message that asks a person to decide. */
export function whyInDoubt(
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
export function orphansOf(state: State, serviceId: string): readonly StrayRow[] {
  return straysOf(state, serviceId).filter(
    (it) => it.kind === "TASK" && state.cold.abandoned.get(it.id) === undefined && !it.isGivenUp,
  );
}

function otherCopies(state: State, copy: InstanceRow | SharedVolumeRow): readonly StandaloneRow[] {
  if ("groupId" in copy)
    return sharedOfGroup(state, copy.groupId).filter(
      (it) => it.name === copy.name && it.role === copy.role,
    );
  return straysOf(state, copy.serviceId).filter(
    (it) =>
      it.kind === "VOLUME" && (copy.member === undefined || copy.member === memberInId(it.id)),
  );
}

/** An earlier release, of the control plane or of the agent, attaches copies without a record. */
function isUnexplained(state: State, { record }: RecordRow, copy: StandaloneRow): boolean {
  const importedMs = state.recovery.get(RECOVERY_KEY)?.lostTime?.toMs ?? Infinity;
  const wasFound = copy.owned === undefined && copy.sinceMs >= importedMs;
  if (!wasFound || state.cold.abandoned.get(copy.id) !== undefined) return false;
  return record.generation === 0 || state.volumeSyncs.has(copy.agentId);
}
