/** Ends the launches that a disconnected agent never got, so that they can go elsewhere at once. */

import { defined } from "../../std/assert.ts";
import { executorOf } from "../facts/task.ts";
import type { AgentRow } from "../state/rows.ts";
import { executorKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { completeTask, lastStatus, withStatus } from "../task/complete.ts";
import { sendUpdate } from "../task/update.ts";
import { isNeeded } from "./executors.ts";

/** Returns the numbers whose commands are gone, which is the same for a repeated batch. */
export function dropUndelivered(
  turn: Turn,
  agent: AgentRow,
  numbers: readonly number[],
): readonly number[] {
  const { index, tables } = turn.state;
  const pending = new Set(numbers.filter((number) => tables.command.has(String(number))));
  const tasks = index
    .tasksOfAgent(agent.id)
    .filter(({ run, state }) => pending.has(run) && state === "TASK_STAGING")
    // The update is sent only once, so a disconnected framework keeps its launch.
    .filter(
      ({ frameworkId }) => tables.framework.get(frameworkId)?.connection.state === "CONNECTED",
    );
  for (const task of tasks) {
    const dropped = withStatus(turn, task, {
      state: "TASK_DROPPED",
      reason: "REASON_AGENT_DISCONNECTED",
      message: `Agent ${agent.hostname} (${agent.id}) disconnected before it received the task`,
    });
    const framework = defined(tables.framework.get(task.frameworkId), "a task has its framework");
    sendUpdate(turn, framework, defined(lastStatus(dropped), "a dropped task has a status"));
    completeTask(turn, dropped);
  }
  for (const task of tasks) {
    const key = executorKey(agent.id, task.frameworkId, executorOf(task) ?? "");
    const executor = tables.executor.get(key);
    // An executor whose row directly precedes the launch was created for it, and never started.
    const isUnstarted = executor?.seq === Math.min(task.seq, task.run) - 1;
    if (isUnstarted && !isNeeded(turn, executor)) tables.executor.delete(keyOf.executor(executor));
  }
  return numbers.filter((number) => !tables.command.has(String(number)));
}
