/**
 * RECONCILE, answered with updates that need no acknowledgement.
 *
 * Mesos' rules: An empty RECONCILE covers all of the framework's tasks that are neither completed
 * nor unreachable. A known task is reported in the state last sent to the framework, so one that
 * ended while its agent was away stays UNREACHABLE until its end is delivered. For an unknown task
 * the named agent decides: GONE if it is registered, UNREACHABLE or GONE_BY_OPERATOR if it is in
 * that state, otherwise UNKNOWN. Answers carry no `uuid`. A KILL of an unknown task gets the same
 * answer.
 */

import type { StreamId, TaskId } from "../../protocol/ids.ts";
import { keyOfSession } from "../../protocol/link/keys.ts";
import { KEY_REVOKED } from "../../protocol/link/peers.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { unreachable } from "../../std/assert.ts";
import { runsBatchWork, runsServices } from "../facts/framework.ts";
import { isAwaited } from "../facts/stale.ts";
import { executorOf } from "../facts/task.ts";
import type { FrameworkRow, TaskRow } from "../state/rows.ts";
import { taskKey } from "../state/tables.ts";
import { nanoseconds, type Turn, timestamp } from "../state/turn.ts";
import { lastStatus } from "./complete.ts";
import { sendUpdate } from "./update.ts";

export function reconcile(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallReconcile,
): void {
  const { connection } = framework;
  if (connection.state !== "CONNECTED") return;
  const asked = call.tasks ?? [];
  if (asked.length === 0) enqueueKnownTasks(turn, framework, connection.streamId);
  else enqueueAskedTasks(turn, connection.streamId, asked);
}

function enqueueKnownTasks({ state }: Turn, framework: FrameworkRow, streamId: StreamId): void {
  const taskIds = state.index
    .tasksOfFramework(framework.id)
    .filter((task) => !countsAsUnreachable(task))
    .map(({ id }) => id);
  if (taskIds.length === 0) return;
  // Merge with a queued request that has not been started.
  const line = state.outflow.waiting(streamId);
  const same = line.find((entry) => entry.type === "KNOWN_TASKS" && entry.next === 0);
  if (same?.type === "KNOWN_TASKS") same.taskIds = taskIds;
  else state.outflow.enqueue(streamId, { type: "KNOWN_TASKS", taskIds, next: 0 });
}

function enqueueAskedTasks(
  { state }: Turn,
  streamId: StreamId,
  asked: readonly scheduler.CallReconcileTask[],
): void {
  // Skip tasks whose answer is already queued.
  const coming = new Set<string>();
  for (const entry of state.outflow.waiting(streamId)) {
    if (entry.type !== "ASKED_TASKS") continue;
    for (const { taskId } of entry.tasks.slice(entry.next)) coming.add(taskId);
  }
  const tasks = asked
    .filter(({ task_id }) => !coming.has(task_id.value))
    .map(({ task_id, agent_id }) => ({ taskId: task_id.value, agentId: agent_id?.value }));
  if (tasks.length > 0) state.outflow.enqueue(streamId, { type: "ASKED_TASKS", tasks, next: 0 });
}

/** The answer for a task that was known when the framework asked. */
export function answerKnownTask(turn: Turn, framework: FrameworkRow, taskId: TaskId): void {
  const task = turn.state.tables.task.get(taskKey(framework.id, taskId));
  if (task !== undefined && !countsAsUnreachable(task)) answerKnown(turn, framework, task);
}

/** The answer for one task, known or not; also KILL's answer for an unknown task. */
export function reconcileTask(
  turn: Turn,
  framework: FrameworkRow,
  taskId: string,
  agentId: string | undefined,
): void {
  const task = turn.state.tables.task.get(taskKey(framework.id, taskId));
  if (task !== undefined) {
    answerKnown(turn, framework, task);
    return;
  }
  // As in Mesos after a failover, no answer is better than a wrong one; frameworks ask again.
  if (isAwaited(turn, agentId ?? "")) return;
  const facts = { task_id: { value: taskId }, agent_id: agentId ? { value: agentId } : undefined };
  answer(turn, framework, { ...facts, ...statusOfUnknown(turn, framework, agentId ?? "") });
}

/** Infers the state of an unknown task from its agent. */
function statusOfUnknown(
  turn: Turn,
  framework: FrameworkRow,
  agentId: string,
): Pick<mesos.TaskStatus, "state" | "reason" | "message" | "unreachable_time"> {
  const { agent: agents, goneAgent, credential, machine } = turn.state.tables;
  const agent = agents.get(agentId);
  if (agent === undefined) {
    // The update about the maintenance is sent only once, and without it a run would not requeue.
    if (
      runsBatchWork(framework) &&
      machine.rows().some((it) => it.removedAgents?.includes(agentId))
    ) {
      const message = "Reconciliation: Task's machine was taken down for maintenance";
      return { state: "TASK_LOST", reason: "REASON_AGENT_REMOVED", message };
    }
    if (!goneAgent.has(agentId)) {
      return { state: "TASK_UNKNOWN", message: "Reconciliation: Task is unknown" };
    }
    const message = "Reconciliation: Task's agent was marked gone by an operator";
    return { state: "TASK_GONE_BY_OPERATOR", message };
  }
  switch (agent.connection.state) {
    case "CONNECTED":
      return { state: "TASK_GONE", message: "Reconciliation: Task is unknown to the agent" };
    case "UNREACHABLE": {
      const keyId = runsServices(framework) && keyOfSession(agent.sessionId);
      const isRevoked = keyId && !credential.has(keyId);
      const message = isRevoked ? KEY_REVOKED : "Reconciliation: Task's agent is unreachable";
      const unreachable_time = nanoseconds(agent.connection.sinceMs);
      return { state: "TASK_UNREACHABLE", message, unreachable_time };
    }
    default:
      return unreachable(agent.connection);
  }
}

/** Reports the last state released to the framework, not a newer one that is still queued. */
function answerKnown(turn: Turn, framework: FrameworkRow, task: TaskRow): void {
  if (isAwaited(turn, task.agentId)) return;
  const isUnreachable = countsAsUnreachable(task);
  const known = lastStatus(task);
  const executorId = executorOf(task);
  // This may overtake the agent's update, and without its reason a drained run would not requeue.
  const isDrained = isTerminal(task.statusState) && known?.reason === "REASON_AGENT_DRAINING";
  // The same holds for the exit code and cause in a failure's message.
  const failure = task.statusState === "TASK_FAILED" && runsBatchWork(framework) && known?.message;
  answer(turn, framework, {
    reason: isDrained && runsBatchWork(framework) ? known.reason : undefined,
    task_id: { value: task.id },
    state: isUnreachable ? "TASK_UNREACHABLE" : task.statusState,
    message: isUnreachable
      ? "Reconciliation: Task is unreachable"
      : failure || "Reconciliation: Latest task state",
    agent_id: { value: task.agentId },
    executor_id: executorId && { value: executorId },
    healthy: known?.healthy,
    check_status: known?.check_status,
    rimrock: known?.rimrock,
    rimrock_preempted_by: known?.rimrock_preempted_by,
    container_status: known?.container_status,
    unreachable_time: known?.unreachable_time,
  });
}

/**
 * A task that ended while its agent was away stays unreachable until the update with its end is
 * delivered. If it seemed to run again, its framework might kill the successor.
 */
function countsAsUnreachable(task: TaskRow): boolean {
  if (task.unreachableMs !== undefined) return true;
  return isTerminal(task.state) && lastStatus(task)?.state === "TASK_UNREACHABLE";
}

function answer(turn: Turn, framework: FrameworkRow, facts: mesos.TaskStatus): void {
  sendUpdate(turn, framework, {
    ...facts,
    source: "SOURCE_MASTER",
    reason: facts.reason ?? "REASON_RECONCILIATION",
    timestamp: timestamp(turn),
  });
}
