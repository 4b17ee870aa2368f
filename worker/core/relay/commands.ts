/** Commands to agents, kept as rows until acknowledged, and their link messages. */

import type { AgentId, FrameworkId, TaskId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import { withoutTaskText } from "../../protocol/link/task-text.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { renderForDocuments } from "../../resources/render.ts";
import { assert, unreachable } from "../../std/assert.ts";
import { roughLength } from "../../std/rough-length.ts";
import { frameworkInfo } from "../facts/framework.ts";
import type { DrainConfig } from "../state/agent-service.ts";
import type { AgentCommand, CommandRow } from "../state/command-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { decodeStored, storedUuid } from "../state/stored.ts";
import { executorKey, taskKey } from "../state/tables.ts";
import { sendCommands, type Turn } from "../state/turn.ts";

/** Approximate characters per relay message; a call between objects is limited to 32 MiB. */
const COMMANDS_LENGTH_MAX = 8 * 1024 * 1024;
/** Longer launches travel decoded: escapes can make a text six times as long as its message. */
const TASK_TEXT_LENGTH_MAX = 256 * 1024;

/**
 * Stores a command and sends it if the agent is connected. It replaces an identical command or an
 * older RECONCILE_TASKS, so that repeats do not pile up while the agent is away.
 */
export function enqueueCommand(turn: Turn, agent: AgentRow, command: AgentCommand): void {
  const text = JSON.stringify(command);
  for (const row of turn.state.index.commandsOfAgent(agent.id)) {
    const isOlderList = command.type === "RECONCILE_TASKS" && row.command.type === command.type;
    if (!isOlderList && JSON.stringify(row.command) !== text) continue;
    turn.state.tables.command.delete(String(row.seq));
  }
  enqueueNumbered(turn, agent, command, newSeq(turn.state));
}

/** Enqueues under a given number, which a launch has already written into the task's row. */
export function enqueueNumbered(
  turn: Turn,
  agent: AgentRow,
  command: AgentCommand,
  seq: number,
): CommandRow {
  const row = turn.state.tables.command.put({ seq, agentId: agent.id, command });
  // Stay behind the commands that are already withheld.
  if (turn.state.withheldCommands.has(agent.id)) return row;
  const message = commandMessage(turn.state, row);
  if (message === undefined) return row;
  const isShort = roughLength(message.launch?.tasks) <= TASK_TEXT_LENGTH_MAX;
  const asText = isShort && turn.state.taskTextRelays.has(agent.relayId);
  sendCommands(turn, agent, [asText ? message : withoutTaskText(message)]);
  return row;
}

/** The unacknowledged commands that fit one relay message. Acknowledging them sends the rest. */
export function pendingCommands(state: MasterState, agentId: AgentId): readonly link.Command[] {
  state.withheldCommands.delete(agentId);
  const messages: link.Command[] = [];
  let length = 0;
  let lastSeq = 0;
  for (const row of state.index.commandsOfAgent(agentId)) {
    const stored = commandMessage(state, row);
    if (stored === undefined) continue;
    // The relay may have just restarted, as any release.
    const message = withoutTaskText(stored);
    length += roughLength(message);
    if (messages.length > 0 && length > COMMANDS_LENGTH_MAX) {
      state.withheldCommands.set(agentId, lastSeq);
      break;
    }
    messages.push(message);
    lastSeq = row.seq;
  }
  return messages;
}

/** Undefined if the command is obsolete because its subject is gone. */
function commandMessage(state: MasterState, row: CommandRow): link.Command | undefined {
  const { command } = row;
  const number = BigInt(row.seq);
  switch (command.type) {
    case "RUN_TASK": {
      const launch = runTaskMessage(state, command, row.seq);
      return (
        launch && {
          type: "RUN_TASK",
          number,
          launch,
          ...traceOf(state, command.frameworkId, command.taskId),
        }
      );
    }
    case "KILL_TASK": {
      const { frameworkId, taskId, run, gracePeriodNs, isPreemption } = command;
      const killPolicy =
        gracePeriodNs === undefined
          ? undefined
          : { grace_period: { nanoseconds: BigInt(gracePeriodNs) } };
      const kill_task = {
        framework_id: { value: frameworkId },
        task_id: { value: taskId },
        kill_policy: killPolicy,
        run_number: BigInt(run),
        ...(isPreemption && { is_preemption: true }),
      };
      return { type: "KILL_TASK", number, kill_task };
    }
    case "SHUTDOWN_FRAMEWORK": {
      const framework_id = { value: command.frameworkId };
      return { type: "SHUTDOWN_FRAMEWORK", number, shutdown_framework: { framework_id } };
    }
    case "UPDATE_FRAMEWORK": {
      const row = state.tables.framework.get(command.frameworkId);
      const framework = row && frameworkInfo(row);
      return framework && { type: "UPDATE_FRAMEWORK", number, update_framework: { framework } };
    }
    case "SHUTDOWN_EXECUTOR": {
      const framework_id = { value: command.frameworkId };
      const executor_id = { value: command.executorId };
      return {
        type: "SHUTDOWN_EXECUTOR",
        number,
        shutdown_executor: { framework_id, executor_id },
      };
    }
    case "RUN_TASK_GROUP": {
      const launch = runTaskGroupMessage(state, command, row);
      const trace = traceOf(state, command.frameworkId, command.taskIds[0]);
      return launch && { type: "RUN_TASK_GROUP", number, launch, ...trace };
    }
    case "APPLY_OPERATION": {
      const apply = applyOperationMessage(state, command);
      return apply && { type: "APPLY_OPERATION", number, apply_operation: apply };
    }
    case "DRAIN": {
      const config = drainConfigMessage(command.config);
      const uploads = command.config.byFleet && { report_uploads: true };
      return { type: "DRAIN", number, drain: { config, ...uploads } };
    }
    case "SHUTDOWN":
      return { type: "SHUTDOWN", number, shutdown: { message: command.message } };
    case "RECONCILE_TASKS": {
      const tasks = command.runs.map(({ frameworkId, taskId, run }) => ({
        framework_id: { value: frameworkId },
        task_id: { value: taskId },
        run_number: BigInt(run),
      }));
      return { type: "RECONCILE_TASKS", number, reconcile_tasks: { tasks } };
    }
    default:
      return unreachable(command);
  }
}

function traceOf(
  state: MasterState,
  frameworkId: FrameworkId,
  taskId: TaskId | undefined,
): Pick<link.Command, "traceparent"> {
  const traceparent = taskId && state.tables.task.get(taskKey(frameworkId, taskId))?.traceparent;
  return traceparent ? { traceparent } : {};
}

function runTaskMessage(
  state: MasterState,
  { frameworkId, taskId }: AgentCommand & { type: "RUN_TASK" },
  run: number,
): link.CommandLaunch | undefined {
  const framework = state.tables.framework.get(frameworkId);
  const task = state.tables.task.get(taskKey(frameworkId, taskId));
  if (framework === undefined || task === undefined || task.run !== run) return undefined;
  const body = state.cold.get("taskBody", task.seq);
  // A task adopted after the master lost its disk has no body; its agent has the launch.
  if (body === undefined) return undefined;
  return { framework: frameworkInfo(framework), tasks: [body] };
}

/** Undefined once any task of the group is gone, since the agent has then had the launch. */
function runTaskGroupMessage(
  state: MasterState,
  { frameworkId, executorId, taskIds }: AgentCommand & { type: "RUN_TASK_GROUP" },
  { seq, agentId }: CommandRow,
): link.CommandLaunch | undefined {
  const framework = state.tables.framework.get(frameworkId);
  const executor = state.tables.executor.get(executorKey(agentId, frameworkId, executorId));
  const tasks = taskIds.map((id) => state.tables.task.get(taskKey(frameworkId, id)));
  if (framework === undefined || executor === undefined) return undefined;
  const bodies: string[] = [];
  for (const task of tasks) {
    if (task?.run !== seq) return undefined;
    const body = state.cold.get("taskBody", task.seq);
    assert(body !== undefined, `task ${task.id} of ${frameworkId} has its body`);
    bodies.push(body);
  }
  return {
    framework: frameworkInfo(framework),
    executor: decodeStored("mesos.v1.ExecutorInfo", executor.info),
    tasks: bodies,
  };
}

function applyOperationMessage(
  state: MasterState,
  { uuid }: AgentCommand & { type: "APPLY_OPERATION" },
): link.CommandApplyOperation | undefined {
  const operation = state.tables.operation.get(uuid);
  const agent = state.tables.agent.get(operation?.agentId ?? "");
  if (operation === undefined || agent === undefined) return undefined;
  const { frameworkId } = operation;
  return {
    operation_uuid: storedUuid(uuid),
    framework_id: frameworkId === undefined ? undefined : { value: frameworkId },
    info: decodeStored("mesos.v1.Offer.Operation", operation.info),
    resources: renderForDocuments(agent.total),
  };
}

export function drainConfigMessage({ maxGracePeriodNs, markGone }: DrainConfig): mesos.DrainConfig {
  const grace =
    maxGracePeriodNs === undefined ? undefined : { nanoseconds: BigInt(maxGracePeriodNs) };
  return { max_grace_period: grace, mark_gone: markGone };
}
