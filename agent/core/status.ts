/**
 * Builds the TaskStatus for each event in a task's life (semantics.md#states,
 * semantics.md#commands).
 */

import type { FrameworkId } from "../../worker/protocol/ids.ts";
import { KNOWN } from "../../worker/protocol/known-messages.ts";
import { signalWords } from "../../worker/protocol/tasks/exit-code.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { unreachable } from "../../worker/std/assert.ts";
import {
  type ContainerTermination,
  describeTermination,
  type LimitReason,
} from "../containerizer/containerizer.ts";
import { amountWithoutVolumes } from "./amount.ts";
import { type ContainerOwner, customExecutor, isExecutor, networksOf, taskInfo } from "./facts.ts";
import { ipAddressOf, joinedNetworks } from "./networks.ts";
import { type ExecutorRow, isDown, type KillCause, type RunRow } from "./rows.ts";
import type { AgentState } from "./state.ts";
import { decodeStored } from "./stored.ts";

/** What differs between statuses; ids, time and uuid are filled in when the update is made. */
export type StatusFacts = Omit<mesos.TaskStatus, "task_id" | "agent_id" | "timestamp" | "uuid">;

/** Attributes a run's end to the drain, if the agent is draining. */
export function whileDraining<T extends StatusFacts>(state: AgentState, run: RunRow, facts: T): T {
  const drain = state.drain.get("drain");
  const killed = facts.state === "TASK_KILLED";
  if (drain === undefined || !(killed || facts.state === "TASK_KILLING")) return facts;
  const knowing = hasCapability(state, run.frameworkId, "PARTITION_AWARE");
  const gone = killed && drain.marksGone && knowing;
  const taskState = gone ? "TASK_GONE_BY_OPERATOR" : facts.state;
  return { ...facts, state: taskState, reason: "REASON_AGENT_DRAINING" };
}

export function hasCapability(
  state: AgentState,
  frameworkId: FrameworkId,
  capability: mesos.FrameworkInfoCapabilityType,
): boolean {
  return state.framework.get(frameworkId)?.capabilities.includes(capability) === true;
}

const PARENT_ENDED =
  "The task was killed because the agent's parent process (such as `rimrock start`) exited. " +
  "Launch the task again; tasks survive restarts only on an agent that is started separately.";
const AGENT_SHUTDOWN = "This agent was shut down, so its tasks were killed.";

/** Only partition-aware frameworks understand DROPPED and GONE; the others get LOST. */
function lostState(
  state: AgentState,
  frameworkId: FrameworkId,
  precise: "TASK_DROPPED" | "TASK_GONE",
): mesos.TaskState {
  return hasCapability(state, frameworkId, "PARTITION_AWARE") ? precise : "TASK_LOST";
}

export type StatusReason = Pick<StatusFacts, "reason" | "message">;

/** The task never ran, so its framework can safely launch it again. */
export function droppedStatus(
  state: AgentState,
  { frameworkId }: Pick<RunRow, "frameworkId">,
  why: StatusReason,
): StatusFacts {
  return { state: lostState(state, frameworkId, "TASK_DROPPED"), source: "SOURCE_AGENT", ...why };
}

/**
 * Mesos' default executor sends STARTING before it creates the containers, so the first task's
 * status has only the container's id. By the second task, the first container is starting.
 */
export function startingStatus(state: AgentState, run: RunRow): StatusFacts {
  const status = aliveStatus(state, run, "TASK_STARTING");
  if (run.parentId === undefined) return status;
  for (const { parentId, runNumber, seq } of state.run.values()) {
    if (parentId === run.parentId && runNumber === run.runNumber && seq < run.seq) return status;
  }
  return { ...status, ...container(state, run) };
}

/** The source is the executor, because the agent acts as one. */
export function aliveStatus(
  state: AgentState,
  run: RunRow,
  taskState: "TASK_STARTING" | "TASK_RUNNING" | "TASK_KILLING",
): StatusFacts {
  const { unreachable, launchWarning } = run;
  const warning =
    launchWarning === undefined ? run.warning : `${launchWarning} ${run.warning ?? ""}`.trim();
  const checks = checkStatus(run);
  return {
    state: taskState,
    source: "SOURCE_EXECUTOR",
    container_status: containerStatus(state, run),
    ...(run.healthy !== undefined && { healthy: run.healthy }),
    ...checks,
    ...((unreachable ?? launchWarning) !== undefined && {
      rimrock: { ...checks.rimrock, unreachable, warning },
    }),
  };
}

/** `data`: the output of `docker inspect`, which frameworks expect for Docker containers. */
export function runningStatus(
  state: AgentState,
  run: RunRow,
  data: Uint8Array | undefined,
): StatusFacts {
  const status = aliveStatus(state, run, "TASK_RUNNING");
  const [value] = (run.networks === undefined && run.ipAddresses) || [];
  return {
    ...status,
    ...(data !== undefined && { data }),
    ...(value !== undefined && {
      labels: { labels: [{ key: "Docker.NetworkSettings.IPAddress", value }] },
    }),
  };
}

/** Every status of a task with a check carries the check's status. */
function checkStatus(run: RunRow): Pick<StatusFacts, "check_status" | "rimrock"> {
  const { checkStatus, checkResults, gauges, restart } = run;
  const rimrock = (checkResults ?? gauges ?? restart) && {
    ...checkResults,
    ...(gauges && { gauges: { number: gauges.number, readings: gauges.readings } }),
    ...(restart && {
      restart: {
        count: restart.count,
        down: isDown(run) || undefined,
        policy_number: restart.policy.number,
        forgets_secrets: restart.forgetsSecrets,
        last_end: restart.lastEnd,
        ...(restart.policy.failure_mode !== undefined && { has_failure_mode: true }),
      },
    }),
  };
  return {
    ...(checkStatus && { check_status: decodeStored("mesos.v1.CheckStatusInfo", checkStatus) }),
    ...(rimrock && { rimrock }),
  };
}

/** `cause`: why the container was being killed; undefined = it ended by itself. */
export function endStatus(
  state: AgentState,
  run: RunRow,
  termination: ContainerTermination,
  cause: KillCause | undefined,
): StatusFacts {
  const status = { ...container(state, run), ...checkStatus(run) };
  switch (termination.kind) {
    case "EXITED":
    case "SIGNALED": {
      const message = commandMessage(taskInfo(state, run), termination);
      if (cause !== undefined) return { ...killedStatus(cause, message), ...status };
      const finished = termination.kind === "EXITED" && termination.code === 0;
      const taskState = finished ? "TASK_FINISHED" : "TASK_FAILED";
      const data = "data" in termination && { data: encodeUtf8(termination.data ?? "") };
      return { state: taskState, message, source: "SOURCE_EXECUTOR", ...data, ...status };
    }
    // Report the limit even during a kill: the framework may have to ask for more.
    case "LIMITED":
      return {
        state: "TASK_FAILED",
        message: termination.message,
        source: "SOURCE_AGENT",
        ...limitation(taskInfo(state, run), termination.reason),
        ...status,
      };
    case "NOT_STARTED":
      return launchFailedStatus(termination.message);
    // The exit code is lost. Mesos reports FAILED for an executor that died with its task (6.4).
    case "LOST":
      if (cause !== undefined) return { ...killedStatus(cause, termination.message), ...status };
      return { ...executorTerminated(termination.message), ...status };
    default:
      return unreachable(termination);
  }
}

export function launchFailedStatus(why: string): StatusFacts {
  return {
    state: "TASK_FAILED",
    message: `${KNOWN.launchFailed}${why}`,
    source: "SOURCE_AGENT",
    reason: "REASON_CONTAINER_LAUNCH_FAILED",
  };
}

/** The container was destroyed before RUNNING was reported. */
export function cancelledStatus(cause: KillCause): StatusFacts {
  if (cause !== "KILLED") return killedStatus(cause, "");
  return {
    state: "TASK_KILLED",
    message: "The task was killed while its container was being launched",
    source: "SOURCE_AGENT",
    reason: "REASON_TASK_KILLED_DURING_LAUNCH",
  };
}

/** The status of a run whose custom executor ended without sending a terminal update. */
export function executorEndStatus(
  state: AgentState,
  run: RunRow,
  { process }: ExecutorRow,
  termination: ContainerTermination,
): StatusFacts {
  const status = container(state, run);
  const cause = process !== undefined && "cause" in process ? process.cause : undefined;
  const agent = { source: "SOURCE_AGENT", ...status } as const;
  const { registrationMs } = state.facts.executorTimes;
  switch (cause) {
    case "REGISTRATION_TIMEOUT":
      return {
        ...agent,
        state: "TASK_FAILED",
        reason: "REASON_EXECUTOR_REGISTRATION_TIMEOUT",
        message: `Executor did not subscribe within ${registrationMs / 1_000} s`,
      };
    case "REREGISTRATION_TIMEOUT":
      return {
        ...agent,
        state: lostState(state, run.frameworkId, "TASK_GONE"),
        reason: "REASON_EXECUTOR_REREGISTRATION_TIMEOUT",
        message: "Executor did not subscribe again after the agent's restart",
      };
    case "AGENT_SHUTDOWN":
    case "PARENT_ENDED":
      return { ...killedStatus(cause, ""), ...status };
    case "ASKED":
    case "FRAMEWORK_SHUTDOWN":
    case undefined:
      break;
    default:
      return unreachable(cause);
  }
  if (termination.kind === "LIMITED" || termination.kind === "NOT_STARTED") {
    return endStatus(state, run, termination, undefined);
  }
  const message = `Executor terminated: ${describeTermination(termination)}`;
  return { ...executorTerminated(message), ...status };
}

/** The status of a run killed for `cause`. `how`: like "Command exited with …". */
function killedStatus(cause: KillCause, how: string): StatusFacts {
  switch (cause) {
    case "KILLED":
    case "FRAMEWORK_SHUTDOWN":
      return { state: "TASK_KILLED", message: how, source: "SOURCE_EXECUTOR" };
    case "UNHEALTHY":
      return { state: "TASK_KILLED", message: how, source: "SOURCE_EXECUTOR", healthy: false };
    case "MAX_COMPLETION_TIME":
      return {
        state: "TASK_FAILED",
        message: how,
        source: "SOURCE_EXECUTOR",
        reason: "REASON_MAX_COMPLETION_TIME_REACHED",
      };
    case "AGENT_SHUTDOWN":
      return executorTerminated(AGENT_SHUTDOWN);
    case "PARENT_ENDED":
      return executorTerminated(PARENT_ENDED);
    default:
      return unreachable(cause);
  }
}

/** Reports a starved task's end as a preemption, unless it succeeded or failed by itself. */
export function ifStarved<S extends StatusFacts>(run: RunRow, status: S): S {
  const isKilled = status.state === "TASK_KILLED" || status.reason === "REASON_EXECUTOR_TERMINATED";
  if (!run.isStarved || !isKilled) return status;
  return {
    ...status,
    state: "TASK_KILLED",
    message: "Preempted: the task ran on spare CPUs, and their owners kept using them",
    source: "SOURCE_AGENT",
    reason: "REASON_CONTAINER_PREEMPTED",
  };
}

function executorTerminated(message: string): StatusFacts {
  return {
    state: "TASK_FAILED",
    message,
    source: "SOURCE_AGENT",
    reason: "REASON_EXECUTOR_TERMINATED",
  };
}

function commandMessage(
  task: mesos.TaskInfo,
  termination: ContainerTermination & { readonly kind: "EXITED" | "SIGNALED" },
): string {
  if (termination.kind === "EXITED") {
    const what = task.container?.type === "DOCKER" ? "Container" : "Command";
    return `${what} ${KNOWN.exited}${termination.code}${termination.why ? `: ${termination.why}` : ""}`;
  }
  const dumped = (termination.waitStatus & 0x80) !== 0 ? " (core dumped)" : "";
  const { signal } = termination;
  return `Command ${KNOWN.signaled}${signalWords(signal)}${dumped}`;
}

/** Adds the container details that only the agent knows to a custom executor's status. */
export function entrustedStatus(
  state: AgentState,
  run: RunRow,
  status: mesos.TaskStatus,
): mesos.TaskStatus {
  const known = containerStatus(state, run);
  const { container_id, network_infos } = known;
  const executor = run.parentId && customExecutor(state, run.parentId);
  // Routers and DNS send traffic to these addresses, so the executor must not choose them.
  const isAssigned = executor && networksOf(state, executor).length > 0;
  const fixed = { container_id, ...(isAssigned && { network_infos }) };
  const container_status = { ...known, ...status.container_status, ...fixed };
  return ifStarved(run, { ...status, container_status });
}

/** Mesos' default executor reports an end after the container is gone, so only its id is left. */
function container(state: AgentState, run: RunRow): Pick<StatusFacts, "container_status"> {
  const isNested = run.parentId !== undefined && run.entrustedBy === undefined;
  if (isNested) return { container_status: { container_id: containerId(run) } };
  return { container_status: containerStatus(state, run) };
}

function containerStatus(state: AgentState, run: RunRow): mesos.ContainerStatus {
  const pid = pidOf(state, run);
  return {
    container_id: containerId(run),
    network_infos: cniNetworks(state, run) ?? [networkInfo(state, run)],
    ...(pid === undefined ? {} : { executor_pid: pid }),
  };
}

/** Undefined if the container is in none. A custom executor's tasks are in the executor's. */
export function cniNetworks(
  state: AgentState,
  owner: ContainerOwner,
): readonly mesos.NetworkInfo[] | undefined {
  const executorId = !isExecutor(owner) && owner.entrustedBy && owner.parentId;
  const holder = executorId ? customExecutor(state, executorId) : owner;
  return holder?.networks && joinedNetworks(networksOf(state, holder), holder.networks);
}

/** A Docker container with its own addresses is on the network that its task named, if any. */
function networkInfo(state: AgentState, run: RunRow): mesos.NetworkInfo {
  const { ipAddresses } = run;
  if (ipAddresses === undefined) {
    return { ip_addresses: [{ protocol: "IPv4", ip_address: state.facts.ip }] };
  }
  const [named] = taskInfo(state, run).container?.network_infos ?? [];
  return { ...named, ip_addresses: ipAddresses.map(ipAddressOf) };
}

function pidOf(state: AgentState, { pid, parentId, entrustedBy }: RunRow): number | undefined {
  if (parentId === undefined || entrustedBy === undefined) return pid;
  return state.executor.get(parentId)?.pid;
}

/** A custom executor's tasks are in its own container. */
function containerId(run: RunRow): mesos.ContainerID {
  const { containerId: value, parentId, entrustedBy } = run;
  if (parentId !== undefined && entrustedBy !== undefined) return { value: parentId };
  return parentId === undefined ? { value } : { value, parent: { value: parentId } };
}

const LIMITS = {
  MEMORY: { name: "mem", reason: "REASON_CONTAINER_LIMITATION_MEMORY" },
  DISK: { name: "disk", reason: "REASON_CONTAINER_LIMITATION_DISK" },
} as const;

/** Reports the amount that the task exceeded: its limit, or else its request. */
function limitation(task: mesos.TaskInfo, limit: LimitReason): Partial<StatusFacts> {
  if (limit === "GPU") return { reason: "REASON_CONTAINER_LIMITATION" };
  const { name, reason } = LIMITS[limit];
  const scalar = { value: task.limits?.[name]?.value ?? amountWithoutVolumes(task, name) };
  return { reason, limitation: { resources: [{ name, type: "SCALAR", scalar, role: "*" }] } };
}
