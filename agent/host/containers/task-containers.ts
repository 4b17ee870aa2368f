/** The containers of tasks and executors, as parents of clients' containers. */

import { type Confinement, confinementOf } from "../../../worker/protocol/tasks/isolation.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type {
  ContainerGroup,
  ContainerId,
  ContainerSpec,
  ResourceLimits,
  UserRange,
} from "../../containerizer/containerizer.ts";
import { frameworkOf } from "../../core/container-launch.ts";
import { DEFAULT_PATH, resourceLimits } from "../../core/container-spec.ts";
import { type ContainerOwner, customExecutor, mayHaveContainer } from "../../core/facts.ts";
import type { ExecutorRow, RunRow } from "../../core/rows.ts";
import { isSpare } from "../../core/spare.ts";
import type { AgentState } from "../../core/state.ts";
import { decodeStored } from "../../core/stored.ts";
import { volumesOf } from "../../core/volumes.ts";
import {
  type ContainerSpecs,
  groupNetwork,
  type TaskDefaults,
  userOf,
} from "../launch/container-specs.ts";
import { sandboxPath } from "../sandbox.ts";
import { volumeMounts } from "../volumes/volumes.ts";
import { attachedNameOf, isAttached } from "./attached-tasks.ts";
import type { ContainerChain } from "./client-container.ts";

/** The settings that a container inherits from its parent. */
export interface ParentContext {
  /** Undefined if the parent has no process, and so no namespaces or limits to join. */
  readonly inside: ContainerId | undefined;
  readonly environment: Readonly<Record<string, string>>;
  readonly user: string | undefined;
  /** The id range that `user` is mapped into, if there is a user namespace. */
  readonly users?: UserRange;
  readonly sandboxDirectory: string;
  readonly limits: ResourceLimits;
  readonly confinement?: Confinement;
  readonly isSpare?: boolean;
  /** The group to join if the parent has no process. */
  readonly group?: ContainerGroup;
  readonly network?: ContainerSpec["network"];
  /** The persistent volumes of that group. */
  readonly agentFolders?: ContainerSpec["agentFolders"];
  readonly volumes?: ContainerSpec["volumes"];
}

export type TaskContainer =
  | { readonly kind: "TASK"; readonly run: RunRow }
  /** A task group's built-in executor, or a custom one, which has a process. */
  | { readonly kind: "EXECUTOR"; readonly row: ExecutorRow };

export function findTaskContainer(
  state: AgentState,
  chain: ContainerChain,
): TaskContainer | undefined {
  const [first, second, ...rest] = chain;
  if (rest.length > 0) return undefined;
  for (const run of state.run.values()) {
    if (run.entrustedBy !== undefined) continue;
    const isSame =
      second === undefined
        ? run.parentId === undefined && run.containerId === first
        : run.parentId === first && run.containerId === second;
    if (isSame) return { kind: "TASK", run };
  }
  if (second !== undefined) return undefined;
  for (const row of state.executor.values()) {
    if (row.containerId === first) return { kind: "EXECUTOR", row };
  }
  for (const run of /^[\da-f]{64}$/.test(first ?? "") ? state.run.values() : []) {
    if (isAttached(run) && attachedNameOf(run.frameworkId, run.taskId) === first)
      return { kind: "TASK", run };
  }
  return undefined;
}

export function isAlive(container: TaskContainer): boolean {
  if (container.kind === "EXECUTOR") return container.row.stage === "RUNNING";
  const { stage } = container.run;
  return mayHaveContainer(container.run) && "startedMs" in stage;
}

/** The containerizer's id, if the container is alive and has processes. */
export function processesOf(container: TaskContainer): ContainerId | undefined {
  if (!isAlive(container)) return undefined;
  if (container.kind === "TASK") return container.run.containerId;
  const { process, containerId } = container.row;
  return process?.state === "SUBSCRIBED" ? containerId : undefined;
}

export interface ParentOptions {
  readonly state: AgentState;
  readonly specs: ContainerSpecs;
  readonly workDirectory: string;
  readonly taskDefaults: TaskDefaults;
  /** The id range for user namespaces, if enabled. Docker containers do not use it. */
  readonly users: UserRange | undefined;
}

export function parentContextOf(container: TaskContainer, options: ParentOptions): ParentContext {
  if (container.kind === "TASK") return insideOf(container.run, options);
  const { row } = container;
  const custom = customExecutor(options.state, row.containerId);
  if (custom?.process.state === "SUBSCRIBED") return insideOf(custom, options);
  const info = decodeStored("mesos.v1.ExecutorInfo", row.info);
  const framework = frameworkOf(options.state, row.frameworkId);
  const { workDirectory, users, taskDefaults } = options;
  const sandboxDirectory = sandboxPath(workDirectory, row);
  return {
    inside: undefined,
    environment: { PATH: DEFAULT_PATH },
    user: userOf({ framework, executor: { info } }, taskDefaults),
    users,
    sandboxDirectory,
    confinement: confinementOf(info),
    isSpare: isSpare(options.state, info),
    group: { id: row.containerId, sandboxDirectory },
    network: groupNetwork(options.state, row.containerId, info),
    ...volumeMounts(workDirectory, volumesOf(info.resources)),
    limits: limitsOf({ resources: info.resources }),
  };
}

function insideOf(owner: ContainerOwner, { specs, users }: ParentOptions): ParentContext {
  const { environment, user, sandboxDirectory, limits, docker, confinement, isSpare } =
    specs.of(owner);
  const around = { environment, user, sandboxDirectory, limits, confinement, isSpare };
  return { inside: owner.containerId, users: docker === undefined ? users : undefined, ...around };
}

/** The limits for resources that do not belong to a task. */
export function limitsOf(bounds: Pick<mesos.TaskInfo, "resources" | "limits">): ResourceLimits {
  const noId = { value: "" };
  return resourceLimits({ name: "", task_id: noId, agent_id: noId, ...bounds });
}
