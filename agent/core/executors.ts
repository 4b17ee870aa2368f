/**
 * Executors. The built-in one of task groups is not a process: the agent
 * runs its tasks itself. It has only a sandbox, resources and these stages:
 *
 *   RUNNING ──(no container is left, and every end is 60 s old, or acknowledged 1 s ago)──▶ EXITED
 *   EXITED ──▶ reported
 *
 * A custom executor is a framework's program. Its container has the same life as a task's
 * (`container-life.ts`). It subscribes to the agent's executor API to receive tasks (7, 17.1).
 *
 * 1. Every registration lists the RUNNING executors.
 * 2. An exit stays a row until a report with it is answered.
 * 3. A custom executor's tasks wait until it subscribes, and never outlive it.
 * 4. Its stream may break and reopen at any time: the executor ends only with its process.
 * 5. If its framework is gone, it is forsaken: it stays until its container ends, and no exit is
 *    reported.
 *
 * Mesos' rules: The default executor runs each task in a nested container. A task that fails or is
 * killed takes its group along; one that finishes does not. After its last container the executor
 * waits up to a minute for acknowledgements, then exits.
 */
import type { ExecutorId, FrameworkId } from "../../worker/protocol/ids.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { unreachable } from "../../worker/std/assert.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { launchOf } from "./container-launch.ts";
import { beginLaunch, destroy, shutDownExecutor } from "./container-life.ts";
import { resourceLimits } from "./container-spec.ts";
import { executorUpdated, handOver, resumeEntrusted } from "./entrusted-runs.ts";
import { closeStream, sendToExecutor, subscribedEvent } from "./executor-events.ts";
import { type CustomExecutorRow, customExecutor, isEnding, liveRunsOf } from "./facts.ts";
import type { ExecutorInput } from "./input.ts";
import {
  EXECUTOR_ACKNOWLEDGEMENT_WAIT_MS,
  EXECUTOR_LINGER_MS,
  EXECUTOR_MESSAGES_BYTES,
} from "./limits.ts";
import type { ExecutorEndCause, ExecutorRow } from "./rows.ts";
import {
  type AgentState,
  newContainerId,
  newSeq,
  registeredAgent,
  type StepContext,
} from "./state.ts";
import { decodeStored } from "./stored.ts";

/** The running executor of this id that is not forsaken; a new one if there is none. */
export function executorFor(
  state: AgentState,
  context: StepContext,
  {
    frameworkId,
    info,
    traceparent,
  }: Pick<ExecutorRow, "frameworkId" | "traceparent"> & { readonly info: mesos.ExecutorInfo },
): ExecutorRow {
  const executorId = info.executor_id.value as ExecutorId;
  for (const row of [...state.executor.values()]) {
    if (row.frameworkId !== frameworkId || row.executorId !== executorId) continue;
    if (row.isForsaken === true) continue;
    if (row.stage === "RUNNING") return row;
    // The executor runs again, so its earlier exit must not be reported.
    state.executor.delete(row.containerId);
  }
  const seq = newSeq(state);
  const containerId = newContainerId(context, seq);
  const isBuiltIn = info.type === "DEFAULT";
  state.executorsToCheck.add(containerId);
  return state.executor.put({
    seq,
    containerId,
    agentId: registeredAgent(state).id,
    frameworkId,
    executorId,
    info: encodeJson("mesos.v1.ExecutorInfo", info),
    stage: "RUNNING",
    ...(traceparent && { traceparent }),
    ...(!isBuiltIn && { process: { state: "NEW" } }),
  });
}

/** Handles the executors' deadlines, and ends the executors that have nothing left to do. */
export function advanceExecutors(state: AgentState, context: StepContext): void {
  const { nowMs } = context;
  for (const containerId of state.executorsToCheck) {
    const executor = state.executor.get(containerId);
    if (executor?.stage !== "RUNNING") continue;
    const custom = customExecutor(state, containerId);
    if (custom !== undefined) {
      advanceCustom(state, context, custom);
      continue;
    }
    const endMs = endOf(state, containerId, nowMs);
    if (endMs <= nowMs) {
      state.executorEnds.delete(containerId);
      state.executor.put({ ...executor, stage: "EXITED" });
    } else if (endMs < Number.POSITIVE_INFINITY) {
      state.runTimers.set(containerId, endMs);
    }
  }
  state.executorsToCheck.clear();
}

/** Takes a custom executor's next step, if one is due. */
function advanceCustom(state: AgentState, context: StepContext, row: CustomExecutorRow): void {
  const { containerId, process } = row;
  switch (process.state) {
    case "NEW":
      beginLaunch(state, context, row);
      return;
    case "REGISTERING": {
      const deadline = { at: process.registerByMs, cause: "REGISTRATION_TIMEOUT" } as const;
      if (!destroyIfOverdue(state, context, row, deadline)) setLimits(state, context, row);
      return;
    }
    case "SUBSCRIBED": {
      const at = state.executorReturns.get(containerId);
      if (destroyIfOverdue(state, context, row, { at, cause: "REREGISTRATION_TIMEOUT" })) return;
      setLimits(state, context, row);
      if (!handOver(state, context, row)) return;
      state.executor.put({ ...row, process: { state: "SUBSCRIBED", isTried: true } });
      return;
    }
    case "TERMINATING":
      destroyIfOverdue(state, context, row, { at: process.destroyAtMs, cause: process.cause });
      return;
    case "FETCHING":
    case "LAUNCHING":
    case "LAUNCH_CANCELLED":
    case "DESTROYING":
      return;
    default:
      unreachable(process);
  }
}

/** Destroys the executor if its deadline has passed. Otherwise sets a timer for it. */
function destroyIfOverdue(
  state: AgentState,
  context: StepContext,
  row: CustomExecutorRow,
  { at, cause }: { readonly at: number | undefined; readonly cause: ExecutorEndCause },
): boolean {
  if (at === undefined) return false;
  if (at > context.nowMs) {
    state.runTimers.set(row.containerId, at);
    return false;
  }
  destroy(state, context, { ...row, process: { state: "DESTROYING", cause } });
  return true;
}

/** Resizes the executor's container as its tasks start and end. */
function setLimits(state: AgentState, context: StepContext, row: CustomExecutorRow): void {
  const { containerId } = row;
  const limits = resourceLimits(launchOf(state, row).task);
  const text = JSON.stringify(limits);
  if (state.executorLimits.get(containerId) === text) return;
  state.executorLimits.set(containerId, text);
  context.effects.push({ type: "UPDATE_LIMITS", containerId, limits });
}

/** When a built-in executor is due to end. Infinite while it has a live task. */
function endOf(state: AgentState, executor: ContainerId, nowMs: number): number {
  let endMs = Number.NEGATIVE_INFINITY;
  for (const run of state.run.values()) {
    if (run.parentId !== executor) continue;
    if (run.stage.state !== "ENDED") endMs = Number.POSITIVE_INFINITY;
    else endMs = Math.max(endMs, run.stage.endedMs + EXECUTOR_ACKNOWLEDGEMENT_WAIT_MS);
  }
  if (endMs > Number.NEGATIVE_INFINITY) {
    state.executorEnds.delete(executor);
    return endMs;
  }
  const lingersMs = state.executorEnds.get(executor) ?? nowMs + EXECUTOR_LINGER_MS;
  state.executorEnds.set(executor, lingersMs);
  return lingersMs;
}

/** The executors to list in a registration. */
export function runningExecutors(state: AgentState): readonly link.AgentExecutor[] {
  return [...state.executor.values()].flatMap(({ stage, isForsaken, frameworkId, info }) => {
    const executor = decodeStored("mesos.v1.ExecutorInfo", info);
    const isShown = stage === "RUNNING" && isForsaken !== true;
    return isShown ? [{ framework_id: { value: frameworkId }, executor }] : [];
  });
}

/** Ends the executors of one framework, or of all, without reporting their exits. */
export function forgetExecutors(
  state: AgentState,
  context: StepContext,
  frameworkId?: FrameworkId,
): void {
  for (const row of [...state.executor.values()]) {
    if (frameworkId !== undefined && row.frameworkId !== frameworkId) continue;
    const custom = customExecutor(state, row.containerId);
    if (custom !== undefined) {
      state.executor.put({ ...custom, isForsaken: true });
      shutDownExecutor(state, context, row.containerId, "FRAMEWORK_SHUTDOWN");
      continue;
    }
    state.executor.delete(row.containerId);
    state.executorEnds.delete(row.containerId);
    state.runTimers.delete(row.containerId);
  }
}

export function executorSubscribed(
  state: AgentState,
  context: StepContext,
  row: CustomExecutorRow,
  { connection, taskIds, updates }: ExecutorInput & { readonly type: "EXECUTOR_SUBSCRIBED" },
): void {
  const { containerId, process } = row;
  closeStream(state, context, containerId);
  state.executorStreams.set(containerId, connection);
  if (row.isForsaken === true || isEnding(row)) {
    sendToExecutor(state, context, containerId, { type: "SHUTDOWN" });
    closeStream(state, context, containerId);
    return;
  }
  state.executorReturns.delete(containerId);
  state.runTimers.delete(containerId);
  sendToExecutor(state, context, containerId, subscribedEvent(state, row));
  for (const status of updates) executorUpdated(state, context, containerId, status);
  resumeEntrusted(state, context, row, taskIds);
  const isTried = process.state === "SUBSCRIBED" && process.isTried;
  state.executor.put({ ...row, process: { state: "SUBSCRIBED", isTried } });
  const isNeeded = isTried || liveRunsOf(state, containerId).length > 0;
  if (isNeeded) state.executorsToCheck.add(containerId);
  else shutDownExecutor(state, context, containerId, "ASKED");
}

/** After the agent restarts, a running executor has a limited time to resubscribe. */
export function awaitReturn(state: AgentState, context: StepContext, row: CustomExecutorRow): void {
  const { containerId, process } = row;
  const returnMs = context.nowMs + state.facts.executorTimes.reregistrationMs;
  if (process.state === "SUBSCRIBED") state.executorReturns.set(containerId, returnMs);
  if (process.state === "REGISTERING") {
    const registerByMs = Math.max(process.registerByMs, returnMs);
    state.executor.put({ ...row, process: { state: "REGISTERING", registerByMs } });
  }
  state.executorsToCheck.add(containerId);
}

/** Queues a message to the executor's framework. Best effort, as in Mesos. */
export function queueExecutorMessage(
  state: AgentState,
  { frameworkId, executorId }: { readonly frameworkId: string; readonly executorId: string },
  data: Uint8Array,
): void {
  const ids = { framework_id: { value: frameworkId }, executor_id: { value: executorId } };
  const messages = [...state.executorMessages, { ...ids, data }];
  let bytes = messages.reduce((sum, message) => sum + message.data.length, 0);
  state.executorTraffic.messagesPassed++;
  while (bytes > EXECUTOR_MESSAGES_BYTES) {
    bytes -= messages.shift()?.data.length ?? 0;
    state.executorTraffic.messagesPassed--;
    state.executorTraffic.messagesDropped++;
  }
  state.executorMessages = messages;
}
