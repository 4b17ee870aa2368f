/** Brings stale rows up to what a registering agent reports. `reconcileRuns` adopts the rest. */

import type * as link from "../../protocol/link/messages.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { defined } from "../../std/assert.ts";
import { isStale } from "../facts/stale.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { keyOf, taskKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { completeTask, lastStatus, withStatus } from "../task/complete.ts";
import { sendUpdate } from "../task/update.ts";
import { loseExecutors } from "./executors.ts";
import { acknowledgeCommands } from "./reports.ts";

/** The seq counter must be above the agent's last command. */
export function catchUpAgent(turn: Turn, agent: AgentRow, request: link.RegisterRequest): void {
  const { tables, index } = turn.state;
  const lastCommand = Number(request.last_command ?? 0n);
  const runs = new Map(
    request.tasks?.map(({ task, run_number }) => [`${keyOfTask(task)}/${run_number}`, task.state]),
  );
  for (const task of index.tasksOfAgent(agent.id)) {
    // A launch from the past is never sent: the framework may have launched the task elsewhere.
    if (!task.isAdopted) tables.command.delete(String(task.run));
    const state = runs.get(`${keyOf.task(task)}/${task.run}`);
    if (state === undefined && task.run > lastCommand) dropTask(turn, task);
    else if (state === undefined) forgetTask(turn, task);
    else if (!isTerminal(state)) tables.task.put({ ...task, statusState: state });
  }
  loseExecutors(turn, agent);
  const { firstSeq } = defined(tables.cluster.get("cluster")?.renewal, "the store was renewed");
  acknowledgeCommands(turn, agent, Math.min(lastCommand, firstSeq - 1));
  // The agent would skip a number that was used in the lost time.
  for (const row of index.commandsOfAgent(agent.id)) {
    tables.command.delete(String(row.seq));
    tables.command.put({ ...row, seq: newSeq(turn.state) });
  }
}

/** Makes room for the reported runs whose task ids have earlier runs on stale agents. */
export function forgetEarlierRuns(turn: Turn, { tasks = [] }: link.RegisterRequest): void {
  const { tables } = turn.state;
  for (const { task, run_number } of tasks) {
    const known = tables.task.get(keyOfTask(task));
    if (known === undefined || known.run >= run_number) continue;
    if (isStale(defined(tables.agent.get(known.agentId), "a task has its agent")))
      forgetTask(turn, known);
  }
}

function keyOfTask({ framework_id, task_id }: link.AgentTask["task"]): string {
  return taskKey(framework_id.value, task_id.value);
}

/**
 * An agent keeps a run until the framework has acknowledged its end. A second end could make the
 * framework launch a finished task again, so none is sent.
 */
function forgetTask(turn: Turn, task: TaskRow): void {
  const message =
    "The task is no longer running, and its result is unknown: the cluster was restored to a time before the task exited";
  const gone = withStatus(turn, task, {
    state: "TASK_GONE",
    reason: "REASON_RECONCILIATION",
    message,
  });
  completeTask(turn, isTerminal(task.state) ? task : gone);
}

function dropTask(turn: Turn, task: TaskRow): void {
  const message =
    "The task never started: the cluster state was restored before the agent received the task";
  const dropped = withStatus(turn, task, {
    state: "TASK_DROPPED",
    reason: "REASON_RECONCILIATION",
    message,
  });
  const framework = defined(
    turn.state.tables.framework.get(task.frameworkId),
    "a task has its framework",
  );
  sendUpdate(turn, framework, defined(lastStatus(dropped), "a dropped task has a status"));
  completeTask(turn, dropped);
}
