/** Marks a silent agent unreachable (semantics.md#lost-agents). Its tasks are not killed. */

import { isTerminal } from "../../protocol/task-state.ts";
import { rescindOffersOfAgent } from "../offer/offer.ts";
import { operationsUnreachable } from "../operation/feedback.ts";
import { removeFromRelay } from "../relay/assign.ts";
import { UNREACHABLE_AGENTS_MAX } from "../state/constants.ts";
import { count } from "../state/counters.ts";
import { type AgentRow, expectsTaskLost, type TaskRow } from "../state/rows.ts";
import { taskKey } from "../state/tables.ts";
import { nanoseconds, sendEvent, type Turn } from "../state/turn.ts";
import { putTaskState, withStatus } from "../task/complete.ts";
import { sendUnreachable } from "../task/update.ts";
import { loseExecutors } from "./executors.ts";
import { boundUnreachable } from "./remove.ts";

/** A restart loses undelivered updates, and an unreachable agent cannot resend them. */
export function reportUndeliveredEnds(turn: Turn): void {
  for (const agent of turn.state.tables.agent.values()) {
    if (agent.connection.state !== "UNREACHABLE") continue;
    for (const task of turn.state.index.tasksOfAgent(agent.id)) {
      if (task.unreachableMs === undefined) loseTask(turn, agent, task);
    }
  }
}

/** Reports the task unreachable unless its end is delivered or queued. A terminal state stays. */
function loseTask(turn: Turn, agent: AgentRow, task: TaskRow): void {
  const { tables, index } = turn.state;
  const ended = isTerminal(task.state);
  if (ended) {
    const updates = index.updatesOfTask(taskKey(task.frameworkId, task.id));
    const isDelivered =
      isTerminal(task.statusState) || updates.some(({ state }) => isTerminal(state));
    if (isDelivered) return;
  }
  const lost = withStatus(turn, task, {
    state: "TASK_UNREACHABLE",
    reason: "REASON_AGENT_REMOVED",
    message: `Agent ${agent.hostname} (${agent.id}) is unreachable`,
    unreachable_time: nanoseconds(turn.nowMs),
  });
  const state = ended ? task.state : lost.state;
  const row = putTaskState(turn, { ...lost, state, unreachableMs: turn.nowMs });
  const framework = tables.framework.get(task.frameworkId);
  if (framework === undefined) return;
  sendUnreachable(turn, framework, row);
  // The framework will relaunch the task elsewhere, so cancel a launch that is still pending.
  const wasHeardOf = task.statusState !== "TASK_STAGING" || task.isAdopted;
  if (!wasHeardOf && expectsTaskLost(framework)) tables.command.delete(String(row.run));
}

/** The relay has heard nothing from the agent's live session. */
export function agentSilent(turn: Turn, agent: AgentRow): void {
  const { tables } = turn.state;
  removeFromRelay(turn, agent);
  count(turn, "slave_removals");
  count(turn, "slave_removals/reason_unhealthy");
  count(turn, "slave_unreachable_scheduled");
  count(turn, "slave_unreachable_completed");
  tables.agent.put({ ...agent, connection: { state: "UNREACHABLE", sinceMs: turn.nowMs } });
  // Mesos' order: tasks, operations, offers, then FAILURE to all frameworks.
  for (const task of turn.state.index.tasksOfAgent(agent.id)) loseTask(turn, agent, task);
  operationsUnreachable(turn, agent);
  loseExecutors(turn, agent);
  rescindOffersOfAgent(turn, agent.id);
  for (const framework of tables.framework.values()) {
    sendEvent(turn, framework, { type: "FAILURE", failure: { agent_id: { value: agent.id } } });
  }
  boundUnreachable(turn, UNREACHABLE_AGENTS_MAX);
}
