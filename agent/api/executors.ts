/**
 * The agent's runs as Mesos shows them: frameworks, their executors, and those executors' tasks.
 *
 * The agent runs command tasks and task groups itself. Clients see one executor per command task,
 * and for a group the executor that its framework named.
 */

import type { FrameworkId } from "../../worker/protocol/ids.ts";
import { shownTaskInfo } from "../../worker/protocol/tasks/confidential.ts";
import { executorWithoutSecrets } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { pendingUpdate } from "../core/facts.ts";
import { EXECUTOR_SHUTDOWN_KEPT_MS } from "../core/limits.ts";
import {
  type CompletedRunRow,
  type ExecutorRow,
  executorContainer,
  type PendingUpdate,
  type RunRow,
} from "../core/rows.ts";
import type { AgentState } from "../core/state.ts";
import { decodeStored } from "../core/stored.ts";
import { namedUser } from "./places.ts";
import type { AgentView } from "./view.ts";

/** A TERMINATED task has ended, but its last update is not acknowledged yet. */
export type TaskStage = "QUEUED" | "LAUNCHED" | "TERMINATED" | "COMPLETED";

export interface ShownTask {
  readonly stage: TaskStage;
  readonly run: RunRow;
  readonly pending: PendingUpdate | undefined;
}

export interface ShownExecutor {
  readonly containerId: ContainerId;
  readonly agentId: string;
  readonly frameworkId: FrameworkId;
  readonly info: mesos.ExecutorInfo;
  readonly isCompleted: boolean;
  readonly tasks: readonly ShownTask[];
}

export interface ShownFramework {
  readonly info: mesos.FrameworkInfo;
  /** No part of it runs here any more. */
  readonly isCompleted: boolean;
  readonly executors: readonly ShownExecutor[];
}

/** Live and remembered frameworks, in order of arrival. */
export async function shownFrameworks(view: AgentView): Promise<readonly ShownFramework[]> {
  const executors = await shownExecutors(view);
  const byFramework = grouped(executors, ({ frameworkId }) => frameworkId);
  const shown: ShownFramework[] = [];
  for (const [id, ofFramework] of byFramework) {
    const row = view.state.framework.get(id) ?? (await view.history.framework(id));
    if (row === undefined) continue;
    const info = decodeStored("mesos.v1.FrameworkInfo", row.info);
    const isCompleted = ofFramework.every((executor) => executor.isCompleted);
    const executors = seenExecutors(view, info, ofFramework);
    if (executors !== undefined) shown.push({ info, isCompleted, executors });
  }
  return shown;
}

/** Undefined: the framework itself is hidden. */
function seenExecutors(
  { sees }: AgentView,
  { user, principal: owner }: mesos.FrameworkInfo,
  all: readonly ShownExecutor[],
): readonly ShownExecutor[] | undefined {
  if (sees === undefined) return all;
  if (!sees({ type: "VIEW_FRAMEWORK", user, owner })) return undefined;
  return all.flatMap((executor) => {
    const inherited = executor.info.command?.user || user;
    if (!sees({ type: "VIEW_EXECUTOR", user: inherited, owner })) return [];
    const tasks = executor.tasks.filter(({ run }) =>
      sees({ type: "VIEW_TASK", user: namedUser(run) || inherited, owner }),
    );
    return { ...executor, tasks };
  });
}

export function liveExecutors({ state }: AgentView): readonly ShownExecutor[] {
  const runs = grouped(state.run.values(), executorContainer);
  const groups = [...state.executor.values()].map((row) =>
    groupExecutor(row, {
      isCompleted: false,
      tasks: (runs.get(row.containerId) ?? []).map((run) => live(state, run)),
    }),
  );
  const commands = [...state.run.values()]
    .filter(({ parentId }) => parentId === undefined)
    .map((run) => commandExecutor(run, { isCompleted: false, tasks: [live(state, run)] }));
  return [...groups, ...commands];
}

async function shownExecutors(view: AgentView): Promise<readonly ShownExecutor[]> {
  // Capture the rows before reading from disk, so that the answer shows one moment.
  const lives = new Map(liveExecutors(view).map((each) => [each.containerId, each]));
  const ending = endingTasks(view.state, lives);
  const completed = [...view.state.completedRun.values()];
  const tasks = await Promise.all(completed.map((row) => completedTask(view, row)));
  const byExecutor = grouped([...tasks.flatMap((task) => task ?? []), ...ending], ({ run }) =>
    executorContainer(run),
  );
  const shown: ShownExecutor[] = [];
  for (const [containerId, ofExecutor] of byExecutor) {
    const alive = lives.get(containerId);
    if (alive !== undefined) {
      lives.set(containerId, { ...alive, tasks: [...alive.tasks, ...ofExecutor] });
      continue;
    }
    const isCompleted = !ofExecutor.some((task) => ending.includes(task));
    const executor = await leftExecutor(view, containerId, { isCompleted, tasks: ofExecutor });
    if (executor !== undefined) shown.push(executor);
  }
  return [...shown, ...lives.values()];
}

/** Group tasks that are still ending after their framework and executor rows were removed. */
function endingTasks(
  state: AgentState,
  lives: ReadonlyMap<ContainerId, ShownExecutor>,
): readonly ShownTask[] {
  const runs = [...state.run.values()].filter((run) => !lives.has(executorContainer(run)));
  return runs.map((run) => live(state, run));
}

/** Undefined if the task's file was lost in a machine crash. */
async function completedTask(
  view: AgentView,
  { containerId, isUnacknowledged, pending }: CompletedRunRow,
): Promise<ShownTask | undefined> {
  const run = await view.history.run(containerId);
  return run && { run, pending, stage: isUnacknowledged ? "TERMINATED" : "COMPLETED" };
}

/** An executor whose row has been removed. */
async function leftExecutor(
  { history }: AgentView,
  containerId: ContainerId,
  facts: Facts,
): Promise<ShownExecutor | undefined> {
  const [first] = facts.tasks;
  if (first?.run.parentId === undefined) return first && commandExecutor(first.run, facts);
  const row = await history.executor(containerId);
  return row && groupExecutor(row, facts);
}

function live(state: AgentState, run: RunRow): ShownTask {
  return { run, stage: liveStage(run), pending: pendingUpdate(state, run) };
}

function liveStage({ stage }: RunRow): TaskStage {
  if (stage.state === "ENDED") return "TERMINATED";
  const isQueued = ["FETCHING", "LAUNCHING", "LAUNCH_CANCELLED"].includes(stage.state);
  return isQueued ? "QUEUED" : "LAUNCHED";
}

type Facts = Pick<ShownExecutor, "isCompleted" | "tasks">;

function groupExecutor(row: ExecutorRow, facts: Facts): ShownExecutor {
  const { containerId, agentId, frameworkId } = row;
  const info = executorWithoutSecrets(decodeStored("mesos.v1.ExecutorInfo", row.info));
  return { containerId, agentId, frameworkId, info, ...facts };
}

function commandExecutor(run: RunRow, facts: Facts): ShownExecutor {
  const { containerId, agentId, frameworkId } = run;
  const info = executorWithoutSecrets(commandExecutorInfo(run));
  return { containerId, agentId, frameworkId, info, ...facts };
}

/**
 * The executor that Mesos generates for a command task, with Mesos' resource overhead
 * (semantics.md#commands).
 */
function commandExecutorInfo({ taskId, frameworkId, info }: RunRow): mesos.ExecutorInfo {
  const task = shownTaskInfo(decodeStored("mesos.v1.TaskInfo", info));
  const { command, resources, labels, discovery, container, kill_policy } = task;
  const { uris, user } = command ?? {};
  const grace = kill_policy?.grace_period;
  const allocation = resources?.[0]?.allocation_info;
  const scalar = (name: string, value: number): mesos.Resource => ({
    name,
    type: "SCALAR",
    scalar: { value },
    ...(allocation !== undefined && { allocation_info: allocation }),
  });
  return {
    executor_id: { value: taskId },
    framework_id: { value: frameworkId },
    command: {
      shell: false,
      value: "rimrock-agent",
      ...(uris !== undefined && { uris }),
      ...(user !== undefined && { user }),
    },
    resources: [scalar("cpus", 0.1), scalar("mem", 32)],
    name: `Command Executor (Task: ${taskId}) (Command: ${commandWords(command ?? {})})`,
    source: taskId,
    ...(labels !== undefined && { labels }),
    ...(discovery !== undefined && { discovery }),
    ...(container !== undefined && { container }),
    ...(grace !== undefined && { shutdown_grace_period: shutdownGrace(grace) }),
  };
}

/** The task's grace period plus the time that its executor needs. */
function shutdownGrace({ nanoseconds }: mesos.DurationInfo): mesos.DurationInfo {
  return { nanoseconds: nanoseconds + BigInt(EXECUTOR_SHUTDOWN_KEPT_MS) * 1_000_000n };
}

/** Longer commands are truncated, as in Mesos. */
const COMMAND_CHARACTERS = 15;

function commandWords({ shell, value, arguments: argv }: mesos.CommandInfo): string {
  if (shell ?? true) {
    const text = value ?? "";
    const cut = text.length > COMMAND_CHARACTERS ? `${text.slice(0, 12)}...` : text;
    return `sh -c '${cut}'`;
  }
  const text = `[${[value ?? "", ...(argv ?? [])].join(", ")}]`;
  return text.length > COMMAND_CHARACTERS ? `${text.slice(0, 13)}...]` : text;
}

function grouped<K, V>(values: Iterable<V>, keyOf: (value: V) => K): ReadonlyMap<K, readonly V[]> {
  const groups = new Map<K, V[]>();
  for (const value of values) {
    const group = groups.get(keyOf(value));
    if (group === undefined) groups.set(keyOf(value), [value]);
    else group.push(value);
  }
  return groups;
}
