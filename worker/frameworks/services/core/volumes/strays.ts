/**
 * Tasks and volumes that no row explains. Our rows may be older than the cluster, as after a
 * restore, so a missing row is never a reason to kill or destroy: that takes a record of our own
 * decision.
 */

import { isAway, isTerminal } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../../../resources/roles.ts";
import type { Author } from "../../../core/contract.ts";
import type { Owned } from "../../../core/rights.ts";
import { parentOf, parseTaskId, ROOT } from "../../model/ids.ts";
import { askForRelease } from "../instances/instances.ts";
import type { InstanceRow } from "../rows.ts";
import { ownedOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { notify, type Turn, wakeGroup, wakeWriters } from "../turn.ts";
import { askForRecords } from "./agent-sync.ts";
import { recordAbandoned, recordWiped } from "./given-up.ts";
import type { SharedVolumeRow, StandaloneRow, StrayRow } from "./rows.ts";
import { deleteStandalone, groupOf, isShared } from "./standalone.ts";

export function unknownTask(turn: Turn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const id = status.task_id.value;
  const { specId: serviceId = ROOT, instanceId = id, incarnation = 0 } = parseTaskId(id) ?? {};
  const role = state.services.get(serviceId)?.spec.role ?? ANY_ROLE;
  const isAbandoned = [instanceId, id].some((key) => state.cold.abandoned.get(key) !== undefined);
  if (isTerminal(status.state) || isAway(status.state)) {
    if (isTerminal(status.state) && (isAbandoned || state.strays.has(id))) {
      const scopes = [ownedOfStray(state, { serviceId, role })];
      notify(turn, scopes, {
        type: "UNKNOWN_TASK_ENDED",
        serviceId,
        instanceId,
        state: status.state,
      });
    }
    const known = state.strays.get(id);
    // When its agent returns, the next writer's offer may come before the news that it still runs.
    if (known?.writes?.length && status.state === "TASK_UNREACHABLE") return;
    state.session.ledger.forget(id);
    state.strays.delete(id);
    if (known) wakeWriters(turn, serviceId);
    return;
  }
  const instance = state.instances.get(instanceId);
  const isReplaced = instance && incarnation <= instance.incarnation && !state.strays.has(id);
  const agentId = status.agent_id?.value ?? "";
  const task = { id, kind: "TASK", serviceId, agentId, role } as const;
  if (isAbandoned || isReplaced || state.strays.get(id)?.isGivenUp) {
    // Until it has ended, it keeps the next exclusive writer from a shared volume.
    if (!state.strays.has(id) && state.index.sharedOfGroup.has(parentOf(serviceId)))
      state.strays.put({
        ...task,
        seq: state.tables.newSeq(),
        sinceMs: turn.nowMs,
        isGivenUp: true,
      });
    state.session.ledger.kill(id);
    return;
  }
  if (state.strays.has(id)) return;
  noteStray(turn, task);
  askForRecords(turn, agentId);
  turn.dirty.add(serviceId);
}

/** A launch must not reuse the id of a stray task. */
export function nextIncarnation(state: State, instance: InstanceRow): number {
  let last = instance.incarnation;
  for (const id of state.index.straysOfService.get(instance.serviceId)) {
    if (id.startsWith(instance.id)) last = Math.max(last, parseTaskId(id)?.incarnation ?? 0);
  }
  return last + 1;
}

export function noteStray(turn: Turn, stray: Omit<StrayRow, "seq" | "sinceMs">): void {
  const { state } = turn;
  if (state.strays.has(stray.id)) return;
  state.strays.put({ ...stray, seq: state.tables.newSeq(), sinceMs: turn.nowMs });
  const message =
    stray.kind === "TASK"
      ? `Found the orphaned task ${stray.id}, which belongs to no known instance. The task is left running. See: rimrock service orphans`
      : `Found orphaned volumes of the unknown instance ${stray.id}. The volumes are kept. See: rimrock service orphans`;
  const about = { id: stray.serviceId, message, ...ownedOfStray(state, stray) };
  turn.effects.push({ type: "ANNOUNCE", announcement: { type: "service.stray_found", ...about } });
}

export function ownedOfStray(
  state: State,
  stray: Pick<StrayRow, "serviceId" | "role" | "owned"> | SharedVolumeRow,
): Owned {
  if (stray.owned !== undefined) return stray.owned;
  const service = "serviceId" in stray ? state.services.get(stray.serviceId) : undefined;
  return service?.spec.role === stray.role ? ownedOf(service) : { role: stray.role };
}

export function killStrayTasks(turn: Turn, serviceId: string): void {
  for (const stray of straysOf(turn.state, serviceId)) {
    if (stray.kind === "TASK" && !stray.isGivenUp) endStray(turn, stray, {});
  }
}

/** Kills the task, or destroys the volumes. */
export function endStray(turn: Turn, stray: StandaloneRow, author: Author): void {
  const { state } = turn;
  const { id, kind, agentId, role, pending } = stray;
  if (kind === "TASK") {
    recordAbandoned(turn, id);
    state.session.ledger.kill(id);
    return;
  }
  recordWiped(turn, id, author);
  deleteStandalone(state, stray);
  askForRelease(turn, { id, agentId, role, isSent: pending !== undefined });
  if (isShared(stray) || stray.pause) wakeGroup(turn, groupOf(stray));
  else turn.dirty.add(stray.serviceId);
}
