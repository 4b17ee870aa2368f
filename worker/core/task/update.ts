/**
 * Status updates: the framework gets them in order, each until it acknowledges it
 * (semantics.md#updates). The agent sends all it has, so an acknowledgement releases the next
 * update without a round trip. The rows are volatile: the agent resends them after a restart.
 *
 * For a framework that asks for it, the master itself acknowledges a TASK_STARTING that is already
 * outdated. The task's row records it like a delivered update.
 */

import { PREEMPTED_BY_OWNER } from "../../protocol/agents/spare.ts";
import type { TaskId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import { taskUseOf } from "../../protocol/link/usage.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { skipsStarting } from "../../protocol/tasks/skip-starting.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { hasSpare } from "../../resources/spare.ts";
import { assert } from "../../std/assert.ts";
import { isRegistered } from "../facts/agent.ts";
import { frameworkInfo } from "../facts/framework.ts";
import { shownState } from "../facts/task.ts";
import { KEPT_STATUS_LENGTH } from "../state/constants.ts";
import { countValidity } from "../state/counters.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { AgentRow, FrameworkRow, TaskRow, UpdateRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { taskKey } from "../state/tables.ts";
import { deferNews, sendCommands, sendEvent, type Turn } from "../state/turn.ts";
import {
  appendStatus,
  completeTask,
  decodeStatus,
  lastStatus,
  putTaskState,
  withShortStatuses,
} from "./complete.ts";

/** Agents retry after 10 s or more; an earlier copy only accompanies a new update. */
const REDELIVER_AFTER_MS = { min: 5_000, perQueuedUpdate: 10, max: 120_000 };
/** The total of tasks covers this many queued updates of a task, of this length. */
const PLAIN_UPDATES = { count: 4, length: 2_000 };
/** Acknowledged uuids that are remembered for each task, to recognize them in a stale report. */
const ACKNOWLEDGED_MAX = 100;

export function updatesReported(
  turn: Turn,
  agent: AgentRow,
  updates: readonly link.StatusUpdate[],
): void {
  const report: ReportProgress = {
    delivered: new Set(),
    deferred: new Set(),
    ends: new Map(),
    running: new Map(),
  };
  for (const { framework_id, status, run_number } of updates) {
    if (status.state === "TASK_RUNNING")
      report.running.set(taskKey(framework_id.value, status.task_id.value), run_number);
    if (!isTerminal(status.state)) continue;
    report.ends.set(taskKey(framework_id.value, status.task_id.value), status);
  }
  for (const update of updates) updateReported(turn, agent, update, report);
}

/** All by task key. */
interface ReportProgress {
  readonly delivered: Set<string>;
  /** An update was not queued, so the later ones must wait for the agent's retry too. */
  readonly deferred: Set<string>;
  /** Terminal statuses, collected first: an earlier update's `latest_state` may end the task. */
  readonly ends: Map<string, mesos.TaskStatus>;
  /** The run for which the report has a TASK_RUNNING. */
  readonly running: Map<string, link.StatusUpdate["run_number"]>;
}

function updateReported(
  turn: Turn,
  agent: AgentRow,
  update: link.StatusUpdate,
  { delivered, deferred, ends, running }: ReportProgress,
): void {
  const { status } = update;
  const uuid = status.uuid;
  const key = taskKey(update.framework_id.value, status.task_id.value);
  const task = turn.state.tables.task.get(key);
  const ours = task?.agentId === agent.id && BigInt(task.run) === update.run_number;
  countValidity(turn, "status_updates", ours);
  if (uuid === undefined) return;
  if (task === undefined || !ours) {
    // The run is completed: its framework has already acknowledged the update, or is gone.
    acknowledgeToAgent(turn, agent, update.framework_id.value, status.task_id.value, uuid);
    return;
  }
  const text = encodeBase64(uuid);
  const rows = turn.state.index.updatesOfTask(key);
  const known = rows.find((row) => row.uuid === text);
  if (turn.state.acknowledged.get(task.seq)?.split(",").includes(text)) {
    acknowledgeToAgent(turn, agent, task.frameworkId, task.id, uuid);
    return;
  }
  if (known === undefined) {
    if (rows.some((row) => isTerminal(row.state))) {
      // Nothing is delivered after a terminal update, so stop the agent's retries.
      acknowledgeToAgent(turn, agent, task.frameworkId, task.id, uuid);
      return;
    }
    const isRunning = running.get(key) === update.run_number;
    const isFirst = rows.length === 0 && !deferred.has(key);
    if (skipStarting(turn, task, update, { uuid: text, isFirst, isRunning })) {
      noteAcknowledged(turn, task, text);
      acknowledgeToAgent(turn, agent, task.frameworkId, task.id, uuid);
      return;
    }
    if (deferred.has(key) || !queueUpdate(turn, task, update, { uuid: text, ahead: rows.length })) {
      deferred.add(key);
      return;
    }
    // Apply the latest state now, to free an ended task's resources before the acknowledgement.
    const state = isTerminal(task.state) ? task.state : update.latest_state;
    const totals = totalsIn(update, task);
    if (task.state !== state || task.unreachableMs !== undefined || totals) {
      putTaskState(turn, { ...task, ...totals, state, unreachableMs: undefined }, ends.get(key));
    }
  }
  const [head] = turn.state.index.updatesOfTask(key);
  // A retry also redelivers an older update that the agent no longer has. A stale report may have
  // restored it after a master restart, and nothing else would resend it.
  const isRepeated = known !== undefined && !delivered.has(key);
  if (head === undefined || (head.uuid !== text && !isRepeated)) return;
  delivered.add(key);
  // Reports include all unacknowledged updates of a run; skip one that was just delivered.
  const sinceMs = turn.nowMs - (head.deliveredMs ?? Number.NEGATIVE_INFINITY);
  if (sinceMs < redeliverAfterMs(turn)) return;
  deliver(turn, head, known === undefined ? shownStatus(task, update) : undefined);
}

/**
 * While many updates are queued, a missing acknowledgement is probably just late. Each copy would
 * be acknowledged too, and so delay the others until they are repeated as well.
 */
function redeliverAfterMs({ state }: Turn): number {
  const { min, perQueuedUpdate, max } = REDELIVER_AFTER_MS;
  return Math.min(Math.max(state.tables.update.size * perQueuedUpdate, min), max);
}

/**
 * False if the update must be delivered. The task's statuses show which one has been skipped, so
 * a copy is recognized even after a restart.
 */
function skipStarting(
  turn: Turn,
  task: TaskRow,
  update: link.StatusUpdate,
  facts: { readonly uuid: string; readonly isFirst: boolean; readonly isRunning: boolean },
): boolean {
  const { status } = update;
  if (status.state !== "TASK_STARTING") return false;
  const framework = turn.state.tables.framework.get(task.frameworkId);
  if (framework === undefined || !skipsStarting(frameworkInfo(framework))) return false;
  const { uuid, isFirst, isRunning } = facts;
  const isRecorded = statusTexts(task).some((text) => text.includes(`"uuid":"${uuid}"`));
  if (isRecorded && task.statusUuid !== uuid) return true;
  // The statuses keep neither data nor long texts, so operators' streams would lose them.
  if (!isFirst || !isRunning || status.data !== undefined) return false;
  const text = statusText(task, update);
  if (text.length > KEPT_STATUS_LENGTH) return false;
  if (!isRecorded) recordStatus(turn, task, status, { uuid, text });
  return true;
}

/** Only the first totals of a task that has ended count. */
function totalsIn(
  { used, latest_state }: link.StatusUpdate,
  task: TaskRow,
): Pick<TaskRow, "used"> | undefined {
  return used && !task.used && isTerminal(latest_state) ? { used: taskUseOf(used) } : undefined;
}

/** False if the task's principal has used up its share. The agent keeps the update. */
function queueUpdate(
  turn: Turn,
  task: TaskRow,
  update: link.StatusUpdate,
  { uuid, ahead }: { readonly uuid: string; readonly ahead: number },
): boolean {
  const status = statusText(task, update);
  const { usage } = turn.state.index;
  const isPlain = ahead < PLAIN_UPDATES.count && status.length <= PLAIN_UPDATES.length;
  const chargedTo = isPlain ? undefined : { holder: usage.holderOf(task) };
  if (chargedTo && usage.holdings.refusal(chargedTo.holder, { updateBytes: status.length }))
    return false;
  turn.state.tables.update.put({
    seq: newSeq(turn.state),
    frameworkId: task.frameworkId,
    taskId: task.id,
    agentId: task.agentId,
    uuid,
    status,
    state: update.status.state,
    // A spread is several times slower if it adds fields, as the delivery would.
    deliveredMs: undefined,
    streamId: undefined,
    ...(chargedTo && { chargedTo }),
  });
  return true;
}

function statusText(task: TaskRow, update: link.StatusUpdate): string {
  return encodeJson("mesos.v1.TaskStatus", shownStatus(task, update));
}

function shownStatus(task: TaskRow, { status }: link.StatusUpdate): mesos.TaskStatus {
  // An agent cannot report in another agent's name.
  const agent_id = status.agent_id && { value: task.agentId };
  return withKiller(task, { ...status, agent_id });
}

function recordStatus(
  { state }: Turn,
  task: TaskRow,
  status: mesos.TaskStatus,
  { uuid, text }: { readonly uuid: string; readonly text: string },
): void {
  state.tables.task.put({
    ...withShortStatuses(state, appendStatus(task, status, text)),
    statusState: status.state,
    statusUuid: uuid,
  });
}

/**
 * Sends the update to its framework and records it in the task's row. `arrived`: the row's status,
 * if the caller still has it decoded.
 */
function deliver(turn: Turn, row: UpdateRow, arrived?: mesos.TaskStatus): void {
  const { tables } = turn.state;
  const key = taskKey(row.frameworkId, row.taskId);
  const task = tables.task.get(key);
  const framework = tables.framework.get(row.frameworkId);
  assert(task !== undefined && framework !== undefined, `update ${row.seq} has task and framework`);
  const { connection } = framework;
  const streamId = connection.state === "CONNECTED" ? connection.streamId : undefined;
  if (streamId !== undefined && turn.state.outflow.mustQueue(streamId)) {
    // A retry is already queued or delivered on this stream.
    if (row.streamId === streamId) return;
    tables.update.put({ ...row, deliveredMs: undefined, streamId });
    turn.state.outflow.enqueueNews(streamId, [row.taskId]);
    return;
  }
  const status = arrived ?? decodeStatus(row.status);
  if (task.statusUuid !== row.uuid)
    recordStatus(turn, task, status, { uuid: row.uuid, text: row.status });
  if (streamId === undefined) return;
  tables.update.put({ ...row, deliveredMs: turn.nowMs, streamId });
  // The agent may not have known the framework's current capabilities.
  sendUpdate(turn, framework, status);
}

/** Delivers the first unacknowledged update, unless this stream already has it. */
export function deliverNext(turn: Turn, { id, connection }: FrameworkRow, task: TaskRow): void {
  const [head] = turn.state.index.updatesOfTask(taskKey(id, task.id));
  if (head === undefined) return;
  const isSent = connection.state === "CONNECTED" && head.streamId === connection.streamId;
  if (!isSent || head.deliveredMs === undefined) deliver(turn, head);
}

/** ACKNOWLEDGE: the framework has the update; the agent may forget it and the next one follows. */
export function acknowledge(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallAcknowledge,
): void {
  const { tables, index } = turn.state;
  const taskId = call.task_id.value;
  const key = taskKey(framework.id, taskId);
  const task = tables.task.get(key);
  const uuid = encodeBase64(call.uuid);
  const agent = tables.agent.get(call.agent_id.value);
  const [head] = index.updatesOfTask(key);
  // After a restart the queue is empty, but the task's row has the last delivered uuid.
  const current = head === undefined ? task?.statusUuid === uuid : head.uuid === uuid;
  const isValid = current && agent !== undefined && task?.agentId === agent.id;
  countValidity(turn, "status_update_acknowledgements", isValid && isRegistered(agent));
  if (!isValid) return;
  acknowledgeToAgent(turn, agent, framework.id, taskId, call.uuid);
  if (isTerminal(head?.state ?? task.statusState)) {
    completeTask(turn, task);
    return;
  }
  if (head !== undefined) {
    noteAcknowledged(turn, task, uuid);
    tables.update.delete(String(head.seq));
  }
  deliverNext(turn, framework, task);
}

function noteAcknowledged({ state: { acknowledged } }: Turn, task: TaskRow, uuid: string): void {
  const earlier = acknowledged.get(task.seq)?.split(",") ?? [];
  acknowledged.set(task.seq, [...earlier.slice(1 - ACKNOWLEDGED_MAX), uuid].join());
}

/** Not stored: if this is lost, the agent retries and is acknowledged again. */
function acknowledgeToAgent(
  turn: Turn,
  agent: AgentRow,
  frameworkId: string,
  taskId: string,
  uuid: Uint8Array,
): void {
  const acknowledge = { framework_id: { value: frameworkId }, task_id: { value: taskId }, uuid };
  sendCommands(turn, agent, [{ type: "ACKNOWLEDGE", acknowledge }]);
}

const GROUNDS = {
  GUARANTEE: "work within another role's quota guarantee",
  PRIORITY: "work with a higher priority",
  SHARE: "work within another role's fair share",
  SPARE: "other work, because it ran on spare CPUs",
};

/** An executor may report a task that it has killed as failed. Only the master names a claim. */
function withPreemptor(task: TaskRow, status: mesos.TaskStatus): mesos.TaskStatus {
  const { preemption } = task;
  const { state, message, source, reason, rimrock_preempted_by: claimed } = status;
  const isStarved =
    state === "TASK_KILLED" && source === "SOURCE_AGENT" && reason === "REASON_CONTAINER_PREEMPTED";
  if (isStarved && preemption === undefined && hasSpare(task.resources))
    return { ...status, rimrock_preempted_by: PREEMPTED_BY_OWNER };
  const isCause =
    state === "TASK_KILLED" || (state === "TASK_FAILED" && preemption?.stage !== "NOTIFIED");
  if (preemption === undefined || !isCause)
    return claimed === undefined ? status : { ...status, rimrock_preempted_by: undefined };
  const how = message ? `: ${message}` : "";
  return {
    ...status,
    reason: "REASON_CONTAINER_PREEMPTED",
    message: `Preempted to make room for ${GROUNDS[preemption.ground]}${how}`,
    rimrock_preempted_by: preemption.alias ?? preemption.claimId,
  };
}

/** Names the operator or the claim. Mesos' nearest reason for an operator's kill is preemption. */
export function withKiller(task: TaskRow, status: mesos.TaskStatus): mesos.TaskStatus {
  const { killedBy } = task;
  if (killedBy === undefined || status.state !== "TASK_KILLED") return withPreemptor(task, status);
  const { principal } = killedBy;
  const who = principal === undefined ? "an operator" : `the operator '${principal}'`;
  const how = status.message ? `: ${status.message}` : "";
  return {
    ...status,
    reason: status.reason ?? "REASON_CONTAINER_PREEMPTED",
    message: `Killed by ${who}${how}`,
  };
}

/** Sends the task's next update, or the news that it is unreachable. */
export function sendNews(turn: Turn, framework: FrameworkRow, taskId: TaskId): void {
  const task = turn.state.tables.task.get(taskKey(framework.id, taskId));
  if (task === undefined) return;
  if (task.unreachableMs !== undefined) sendUnreachable(turn, framework, task);
  else deliverNext(turn, framework, task);
}

export function sendUnreachable(turn: Turn, framework: FrameworkRow, task: TaskRow): void {
  if (deferNews(turn, framework, task.id)) return;
  const status = lastStatus(task);
  if (status !== undefined) sendUpdate(turn, framework, status);
}

/** Sends a status update, with TASK_LOST in place of a state that the framework does not know. */
export function sendUpdate(turn: Turn, framework: FrameworkRow, status: mesos.TaskStatus): void {
  const state = shownState(framework, status.state);
  sendEvent(turn, framework, { type: "UPDATE", update: { status: { ...status, state } } });
}
