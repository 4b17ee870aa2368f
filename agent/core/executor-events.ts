/** The events that the agent sends to custom executors (api/executor-request.ts). */
import type { TaskId } from "../../worker/protocol/ids.ts";
import type * as executor from "../../worker/protocol/v1/executor.ts";
import { defined } from "../../worker/std/assert.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { taskInfo } from "./facts.ts";
import type { AskedKill, ExecutorRow, RunRow } from "./rows.ts";
import { type AgentState, registeredAgent, type StepContext } from "./state.ts";
import { decodeStored } from "./stored.ts";

/** Drops the event if no stream is open: the executor catches up when it subscribes. */
export function sendToExecutor(
  state: AgentState,
  context: StepContext,
  containerId: ContainerId,
  event: executor.Event,
): void {
  const connection = state.executorStreams.get(containerId);
  if (connection === undefined) return;
  context.effects.push({ type: "EXECUTOR_EVENT", containerId, connection, event });
}

export function closeStream(
  state: AgentState,
  context: StepContext,
  containerId: ContainerId,
): void {
  const connection = state.executorStreams.get(containerId);
  state.executorStreams.delete(containerId);
  if (connection === undefined) return;
  context.effects.push({ type: "CLOSE_EXECUTOR_STREAM", containerId, connection });
}

export function subscribedEvent(state: AgentState, row: ExecutorRow): executor.Event {
  const framework = defined(state.framework.get(row.frameworkId), "its framework is known");
  const agentId = registeredAgent(state).id;
  return {
    type: "SUBSCRIBED",
    subscribed: {
      executor_info: decodeStored("mesos.v1.ExecutorInfo", row.info),
      framework_info: decodeStored("mesos.v1.FrameworkInfo", framework.info),
      agent_info: { ...state.facts.agentInfo, id: { value: agentId } },
      container_id: { value: row.containerId },
    },
  };
}

export function launchEvent(state: AgentState, run: RunRow): executor.Event {
  return { type: "LAUNCH", launch: { task: taskInfo(state, run) } };
}

/** Every task of a group names its executor, as in Mesos. */
export function launchGroupEvent(
  state: AgentState,
  row: ExecutorRow,
  runs: readonly RunRow[],
): executor.Event {
  const info = decodeStored("mesos.v1.ExecutorInfo", row.info);
  const tasks = runs.map((run) => ({ ...taskInfo(state, run), executor: info }));
  return { type: "LAUNCH_GROUP", launch_group: { task_group: { tasks } } };
}

export function killEvent(taskId: TaskId, { graceMs }: AskedKill): executor.Event {
  const task_id = { value: taskId };
  if (graceMs === undefined) return { type: "KILL", kill: { task_id } };
  const grace_period = { nanoseconds: BigInt(Math.round(graceMs * 1e6)) };
  return { type: "KILL", kill: { task_id, kill_policy: { grace_period } } };
}
