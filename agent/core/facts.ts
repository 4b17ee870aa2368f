/** Read-only queries on the tables. */
import type { FrameworkId, TaskId } from "../../worker/protocol/ids.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import type { NamedNetwork } from "../containerizer/network/spec.ts";
import { stopTimeoutMs } from "./docker-spec.ts";
import { KILL_GRACE_MS } from "./limits.ts";
import { namedNetworks } from "./networks.ts";
import {
  type ExecutorProcess,
  type ExecutorRow,
  isAbandoned,
  isLive,
  isOfRun,
  type PendingUpdate,
  type RunKey,
  type RunRow,
  type RunStage,
} from "./rows.ts";
import type { AgentState } from "./state.ts";
import { decodeStored } from "./stored.ts";

export function taskInfo(state: AgentState, { containerId, info }: RunRow): mesos.TaskInfo {
  return state.launchedTasks.get(containerId) ?? decodeStored("mesos.v1.TaskInfo", info);
}

/** Ignores abandoned runs. */
export function runOf(state: AgentState, key: RunKey): RunRow | undefined {
  for (const run of state.run.values()) if (isOfRun(run, key) && !isAbandoned(run)) return run;
  return undefined;
}

/** The task's live run. Ignores abandoned runs. */
export function liveRunOf(
  state: AgentState,
  frameworkId: FrameworkId,
  taskId: TaskId,
): RunRow | undefined {
  for (const run of state.run.values()) {
    const isSameTask = run.taskId === taskId && run.frameworkId === frameworkId;
    if (isSameTask && isLive(run) && !isAbandoned(run)) return run;
  }
  return undefined;
}

/** The frameworks that still have something here to report to the master. */
export function busyFrameworks(state: AgentState): ReadonlySet<FrameworkId> {
  const runs = [...state.run.values()].filter((run) => !isAbandoned(run));
  const executors = [...state.executor.values()].filter(({ isForsaken }) => isForsaken !== true);
  return new Set([...runs, ...executors].map(({ frameworkId }) => frameworkId));
}

/** The executor's live runs, oldest first. */
export function liveRunsOf(state: AgentState, executor: ContainerId): readonly RunRow[] {
  return [...state.run.values()].filter((run) => run.parentId === executor && isLive(run));
}

/** A custom executor that has not ended. */
export type CustomExecutorRow = ExecutorRow & { readonly process: ExecutorProcess };

/** The live custom executor with this container, if any. */
export function customExecutor(
  state: AgentState,
  containerId: ContainerId,
): CustomExecutorRow | undefined {
  const row = state.executor.get(containerId);
  return row !== undefined && isCustom(row) ? row : undefined;
}

export function customExecutors(state: AgentState): readonly CustomExecutorRow[] {
  return [...state.executor.values()].filter(isCustom);
}

function isCustom(row: ExecutorRow): row is CustomExecutorRow {
  return row.process !== undefined && row.stage === "RUNNING";
}

/** Whether the executor has stopped accepting tasks. */
export function isEnding({ process }: ExecutorRow): boolean {
  return process !== undefined && "cause" in process;
}

/** The executors whose exit has yet to be reported. */
export function exitedExecutors(state: AgentState): readonly ExecutorRow[] {
  return [...state.executor.values()].filter(({ stage }) => stage === "EXITED");
}

/** The oldest update of a run that is not acknowledged. */
export function pendingUpdate(state: AgentState, run: RunRow): PendingUpdate | undefined {
  for (const row of state.update.values()) {
    if (isOfRun(row, run)) return { state: row.state, uuid: row.uuid };
  }
  return undefined;
}

/** A task, or a custom executor that has not ended. */
export type ContainerOwner = RunRow | CustomExecutorRow;

export function isExecutor(owner: ContainerOwner): owner is CustomExecutorRow {
  return "process" in owner;
}

export function containerOwner(
  state: AgentState,
  containerId: ContainerId,
): ContainerOwner | undefined {
  return state.run.get(containerId) ?? customExecutor(state, containerId);
}

export function stageOf(owner: ContainerOwner): RunStage | ExecutorProcess {
  return isExecutor(owner) ? owner.process : owner.stage;
}

/** Whether recovery has to ask the containerizer about this owner. */
export function mayHaveContainer(owner: ContainerOwner): boolean {
  const isShared = !isExecutor(owner) && owner.entrustedBy !== undefined;
  return !isShared && !["NEW", "FETCHING", "ENDED"].includes(stageOf(owner).state);
}

/** The ContainerInfo that the framework gave, if any. */
export function containerOf(
  state: AgentState,
  owner: ContainerOwner,
): mesos.ContainerInfo | undefined {
  return isExecutor(owner)
    ? decodeStored("mesos.v1.ExecutorInfo", owner.info).container
    : taskInfo(state, owner).container;
}

/** The CNI networks of its container: its own, or else its executor's. */
export function networksOf(state: AgentState, owner: ContainerOwner): readonly NamedNetwork[] {
  const own = namedNetworks(containerOf(state, owner));
  const parentId = isExecutor(owner) || own.length > 0 ? undefined : owner.parentId;
  const executor = parentId === undefined ? undefined : state.executor.get(parentId);
  if (executor === undefined) return own;
  return namedNetworks(decodeStored("mesos.v1.ExecutorInfo", executor.info).container);
}

/** The time from SIGTERM to SIGKILL that a task was launched with (semantics.md#commands). */
export function taskGraceMs({ kill_policy, container }: mesos.TaskInfo): number {
  return milliseconds(kill_policy?.grace_period) ?? stopTimeoutMs(container) ?? KILL_GRACE_MS;
}

export function milliseconds(duration: mesos.DurationInfo | undefined): number | undefined {
  return duration === undefined ? undefined : Number(duration.nanoseconds) / 1e6;
}
