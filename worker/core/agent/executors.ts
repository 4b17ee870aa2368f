/** Custom and task group executors. A row holds resources from launch until the reported exit. */

import type { ExecutorId } from "../../protocol/ids.ts";
import { keyOfSession } from "../../protocol/link/keys.ts";
import type * as link from "../../protocol/link/messages.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { parseResources } from "../../resources/parse.ts";
import { executorOf } from "../facts/task.ts";
import { count, countValidity } from "../state/counters.ts";
import type { AgentRow, ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { executorKey, keyOf, taskKey } from "../state/tables.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

/** The agent repeats an exit until its report is answered. */
export function executorExited(turn: Turn, agent: AgentRow, exit: link.ExecutorExit): void {
  const { tables } = turn.state;
  count(turn, "messages_exited_executor");
  const [frameworkId, executorId] = [exit.framework_id.value, exit.executor_id.value];
  const row = tables.executor.get(executorKey(agent.id, frameworkId, executorId));
  if (row !== undefined && !isNeeded(turn, row)) tables.executor.delete(keyOf.executor(row));
  const framework = tables.framework.get(frameworkId);
  if (framework === undefined) return;
  const { executor_id, status } = exit;
  sendEvent(turn, framework, {
    type: "FAILURE",
    failure: { agent_id: { value: agent.id }, executor_id, status },
  });
}

/** Tasks end before their executor, so live tasks were launched since and will restart it. */
export function isNeeded(turn: Turn, executor: ExecutorName): boolean {
  return tasksIn(turn, executor).some(({ state }) => !isTerminal(state));
}

type ExecutorName = Pick<ExecutorRow, "agentId" | "frameworkId" | "id">;

function tasksIn(turn: Turn, { agentId, frameworkId, id }: ExecutorName): readonly TaskRow[] {
  return turn.state.index
    .tasksOfAgent(agentId)
    .filter((task) => task.frameworkId === frameworkId && executorOf(task) === id);
}

/**
 * Reconciles the executors named in a registration, after its tasks. The registration may be stale,
 * so adopt an unknown executor only if it has a task or its agent was lost (a custom executor
 * outlives its tasks). Remove an unnamed one only if it has no live or pending task.
 */
export function reconcileExecutors(
  turn: Turn,
  agent: AgentRow,
  { named, wasLost }: { readonly named: readonly link.AgentExecutor[]; readonly wasLost: boolean },
): void {
  const { tables, index } = turn.state;
  const alive = new Set<string>();
  for (const { framework_id, executor } of named) {
    const framework = tables.framework.get(framework_id.value);
    if (framework === undefined) continue;
    const key = executorKey(agent.id, framework.id, executor.executor_id.value);
    alive.add(key);
    const id = executor.executor_id.value as ExecutorId;
    const name = { agentId: agent.id, frameworkId: framework.id, id };
    const isKnown = tables.executor.has(key);
    const isNew = !isKnown && (wasLost || tasksIn(turn, name).length > 0);
    if (isNew) adopt(turn, agent, framework, executor);
  }
  for (const row of index.executorsOfAgent(agent.id)) {
    if (alive.has(keyOf.executor(row)) || isNeeded(turn, row) || hasPendingLaunch(turn, row))
      continue;
    tables.executor.delete(keyOf.executor(row));
  }
}

function adopt(
  turn: Turn,
  agent: AgentRow,
  framework: FrameworkRow,
  executor: link.AgentExecutor["executor"],
): void {
  const resources = parseResources(executor.resources);
  const role = executor.resources?.[0]?.allocation_info?.role ?? framework.roles[0] ?? "*";
  turn.state.tables.executor.put({
    seq: newSeq(turn.state),
    frameworkId: framework.id,
    id: executor.executor_id.value as ExecutorId,
    agentId: agent.id,
    info: encodeJson("mesos.v1.ExecutorInfo", executor),
    role,
    // A master validated these at launch.
    resources: resources.ok ? resources.value : [],
  });
}

/** Frees the executors' resources; the agent's next registration restores the rows. */
export function loseExecutors(turn: Turn, agent: AgentRow): void {
  for (const row of turn.state.index.executorsOfAgent(agent.id)) {
    if (!hasPendingLaunch(turn, row)) turn.state.tables.executor.delete(keyOf.executor(row));
  }
}

/** A launch that needs the executor has not been acknowledged. */
function hasPendingLaunch(turn: Turn, { agentId, frameworkId, id }: ExecutorRow): boolean {
  const { index, tables } = turn.state;
  return index.commandsOfAgent(agentId).some(({ command }) => {
    switch (command.type) {
      case "RUN_TASK_GROUP":
        return command.frameworkId === frameworkId && command.executorId === id;
      case "RUN_TASK": {
        const task = tables.task.get(taskKey(command.frameworkId, command.taskId));
        return task?.frameworkId === frameworkId && executorOf(task) === id;
      }
      default:
        return false;
    }
  });
}

/** Best effort, as in Mesos. */
export function messageFromExecutor(
  turn: Turn,
  agent: AgentRow,
  message: link.ExecutorMessage,
): void {
  const framework = turn.state.tables.framework.get(message.framework_id.value);
  const isConnected = framework?.connection.state === "CONNECTED";
  countValidity(turn, "executor_to_framework_messages", isConnected);
  if (framework === undefined || !mayAddress(turn, agent, framework)) return;
  const { executor_id, data } = message;
  sendEvent(turn, framework, {
    type: "MESSAGE",
    message: { agent_id: { value: agent.id }, executor_id, data },
  });
}

/** An authenticated agent may send data only to frameworks that run something on it. */
function mayAddress({ state: { index } }: Turn, agent: AgentRow, { id }: FrameworkRow): boolean {
  if (keyOfSession(agent.sessionId) === undefined) return true;
  const running = [...index.executorsOfAgent(agent.id), ...index.tasksOfAgent(agent.id)];
  return running.some(({ frameworkId }) => frameworkId === id);
}
