/**
 * Executors. The built-in one of task groups (http-semantics 17.3) is not a process, for the agent
 * runs its tasks itself: it is a sandbox, a share of resources, and a life.
 *
 *   RUNNING ──(no container is left, and every end is 60 s old, or acknowledged 1 s ago)──▶ EXITED
 *   EXITED ──▶ reported
 *
 * A custom one is a program of its framework, in a container with the life of any other
 * (`container-life.ts`); it subscribes to the agent's executor API and is given tasks (7, 17.1).
 *
 * 1. An executor that RUNS is named at every registration. 2. Its exit is a row until the master
 * has answered a report with it. 3. The tasks of a custom one wait until it subscribes, and end
 * with it at the latest. 4. Its stream may break and come back at any time: only the process's end
 * is the executor's. 5. One whose framework is gone is forsaken: it stays until its container is
 * gone, and its exit is not reported.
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
  { frameworkId, info }: { readonly frameworkId: FrameworkId; readonly info: mesos.ExecutorInfo },
): ExecutorRow {
  const executorId = info.executor_id.value as ExecutorId;
  for (const row of [...state.executor.values()]) {
    if (row.frameworkId !== frameworkId || row.executorId !== executorId) continue;
    if (row.isForsaken === true) continue;
    if (row.stage === "RUNNING") return row;
    // The master will not be told that an executor has gone that lives again.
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
    ...(!isBuiltIn && { process: { state: "NEW" } }),
  });
}

/** Looks what is due of executors, and which of them have nothing left to do. */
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

/** What is due of it, or has become possible. */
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

/** Destroys one whose time is over, and else wakes the agent when it will be. */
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

/** As its tasks come and go. */
function setLimits(state: AgentState, context: StepContext, row: CustomExecutorRow): void {
  const { containerId } = row;
  const limits = resourceLimits(launchOf(state, row).task);
  const text = JSON.stringify(limits);
  if (state.executorLimits.get(containerId) === text) return;
  state.executorLimits.set(containerId, text);
  context.effects.push({ type: "UPDATE_LIMITS", containerId, limits });
}

/** As things stand; infinite while a task of it lives. */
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

/** As the master learns of them at a registration. */
export function runningExecutors(state: AgentState): readonly link.AgentExecutor[] {
  return [...state.executor.values()].flatMap(({ stage, isForsaken, frameworkId, info }) => {
    const executor = decodeStored("mesos.v1.ExecutorInfo", info);
    const isShown = stage === "RUNNING" && isForsaken !== true;
    return isShown ? [{ framework_id: { value: frameworkId }, executor }] : [];
  });
}

/** Those of a framework that is gone, or all: nobody wants to hear of them. */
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

/** After a restart of the agent, one that runs has a while to subscribe again. */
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

/** A word to its framework: best effort, as in Mesos. */
export function queueExecutorMessage(
  state: AgentState,
  { frameworkId, executorId }: CustomExecutorRow,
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
