/**
 * Tasks without an instance. Our rows may be older than the cluster, as after an import, so a
 * missing row is never a reason to kill: that takes a record of our own decision.
 */

import { isAway, isFinal, isTerminal } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../../../resources/roles.ts";
import { parentOf, parseTaskId, ROOT } from "../../model/ids.ts";
import { findOrphanedTask, isAbandoned, isTask, ownedOfStray } from "../facts/copies.ts";
import type { OrphanedTaskRow, SharedVolumeRow, StrayRow, Unstored } from "../rows/volumes.ts";
import { straysOf } from "../selectors.ts";
import { notify, type Turn, wakeWriters } from "../turn.ts";
import { askForRecords } from "./agent-sync.ts";
import { noteReleasedByTask, recordAbandoned } from "./transitions.ts";

export function unknownTask(turn: Turn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const id = status.task_id.value;
  const { specId: serviceId = ROOT, instanceId = id, incarnation = 0 } = parseTaskId(id) ?? {};
  const role = state.services.get(serviceId)?.spec.role ?? ANY_ROLE;
  const agentId = status.agent_id?.value ?? "";
  const task = { id, kind: "TASK", serviceId, agentId, role } as const;
  const wasAbandoned = [instanceId, id].some((key) => isAbandoned(state, key));
  const known = findOrphanedTask(state, id);
  if (isFinal(status.state)) noteReleasedByTask(state, instanceId, id);
  if (isTerminal(status.state) || isAway(status.state)) {
    if (isTerminal(status.state) && (wasAbandoned || state.strays.has(id))) {
      const ended = { serviceId, instanceId, state: status.state };
      notify(turn, [ownedOfStray(state, task)], { type: "UNKNOWN_TASK_ENDED", ...ended });
    }
    // When its agent returns, the next writer's offer may come before the news that it still runs.
    if (known?.writes?.length && status.state === "TASK_UNREACHABLE") return;
    state.session.ledger.forget(id);
    state.strays.delete(id);
    if (known) wakeWriters(turn, serviceId);
    return;
  }
  const instance = state.instances.get(instanceId);
  const isReplaced = instance && incarnation <= instance.incarnation && !state.strays.has(id);
  if (wasAbandoned || isReplaced || known?.isGivenUp) {
    // Until it has ended, it keeps the next exclusive writer from a shared volume.
    if (!state.strays.has(id) && state.index.sharedOfGroup.has(parentOf(serviceId)))
      addOrphanedTask(turn, { ...task, isGivenUp: true });
    state.session.ledger.kill(id);
    return;
  }
  if (state.strays.has(id)) return;
  const message = `Found the orphaned task ${id}, which belongs to no known instance. The task is left running. See: rimrock service orphans`;
  announceOrphan(turn, addOrphanedTask(turn, task), message);
  askForRecords(turn, agentId);
  turn.dirty.add(serviceId);
}

export function announceOrphan(turn: Turn, row: StrayRow | SharedVolumeRow, message: string): void {
  const id = row.kind === "SHARED" ? row.groupId : row.serviceId;
  const about = { id, message, ...ownedOfStray(turn.state, row) };
  turn.effects.push({ type: "ANNOUNCE", announcement: { type: "service.stray_found", ...about } });
}

export function addOrphanedTask(turn: Turn, task: Unstored<OrphanedTaskRow>): StrayRow {
  return turn.state.strays.put({ ...task, seq: turn.state.tables.newSeq(), sinceMs: turn.nowMs });
}

/** Its agent has reported the shared volumes that it writes to. */
export function noteWrites(turn: Turn, task: OrphanedTaskRow, writes: readonly string[]): void {
  turn.state.strays.put({ ...task, writes });
  wakeWriters(turn, task.serviceId);
}

export function killOrphanedTasks(turn: Turn, serviceId: string): void {
  for (const task of straysOf(turn.state, serviceId).filter(isTask))
    if (!task.isGivenUp) killOrphanedTask(turn, task);
}

export function killOrphanedTask(turn: Turn, { id }: OrphanedTaskRow): void {
  recordAbandoned(turn, id);
  turn.state.session.ledger.kill(id);
}
