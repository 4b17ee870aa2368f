/**
 * The master's commands. A command may arrive late or twice, so it must be safe to repeat. A
 * command that lacks the field for its type does nothing.
 */

import type { FrameworkId, TaskId } from "../../worker/protocol/ids.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeBase64 } from "../../worker/protocol/wire/base64.ts";
import { setGauges } from "./checks.ts";
import { complete } from "./completed.ts";
import { killRun, shutDownExecutor } from "./container-life.ts";
import type { ExitReason } from "./effect.ts";
import { sendToExecutor } from "./executor-events.ts";
import { forgetExecutors } from "./executors.ts";
import {
  type ContainerOwner,
  customExecutors,
  milliseconds,
  runOf,
  taskGraceMs,
  taskInfo,
} from "./facts.ts";
import { putFramework, runTask, runTaskGroup } from "./launch.ts";
import { EXECUTOR_SHUTDOWN_GRACE_MS, EXECUTOR_SHUTDOWN_KEPT_MS } from "./limits.ts";
import { applyOperation } from "./operations.ts";
import { releaseEnd, setRestartPolicy } from "./restarts.ts";
import { heldEnd, isAbandoned, isLive, isOfRun, type RunRow } from "./rows.ts";
import { signalTask } from "./signals.ts";
import { keepStandby } from "./stand-ins.ts";
import { type AgentState, newSeq, registeredAgent, type StepContext } from "./state.ts";
import { droppedStatus, type StatusReason } from "./status.ts";
import { decodeStored } from "./stored.ts";
import {
  addUpdate,
  dropUpdates,
  resumeUpdates,
  takeUpdate,
  type UpdateSubject,
} from "./updates.ts";
import { syncVolumeRecords } from "./volume-records.ts";

type Handler = (state: AgentState, context: StepContext, command: link.Command) => void;

const handlers: { readonly [T in link.CommandType]: Handler } = {
  UNKNOWN: () => {},
  RUN_TASK: runTask,
  RUN_TASK_GROUP: runTaskGroup,
  APPLY_OPERATION: applyOperation,
  DRAIN: startDrain,
  UPDATE_FRAMEWORK: updateFramework,
  KILL_TASK: killTask,
  ACKNOWLEDGE: acknowledge,
  RECONCILE_TASKS: reconcileTasks,
  SHUTDOWN_FRAMEWORK: shutdownFramework,
  SHUTDOWN_EXECUTOR: shutdownExecutor,
  FRAMEWORK_MESSAGE: messageToExecutor,
  RESUME_UPDATES: (state, context, { resume_updates }) => {
    if (resume_updates === undefined) return;
    resumeUpdates(state, context, frameworkIdOf(resume_updates.framework_id));
  },
  CALL: (_state, context, { call }) => {
    if (call === undefined) return;
    context.effects.push({ type: "CALL", callId: call.call_id, call });
  },
  SHUTDOWN: (state, context, { shutdown }) =>
    shutDown(state, context, { type: "MASTER_SHUTDOWN", message: shutdown?.message ?? "" }),
};

/** Ends the agent: at once after a SIGNAL, otherwise after its tasks and executors. */
export function shutDown(state: AgentState, context: StepContext, reason: ExitReason): void {
  if (reason.type === "SIGNAL") {
    context.effects.push({ type: "EXIT", reason });
    return;
  }
  state.exitWhenEmpty = reason;
  const cause = reason.type === "PARENT_ENDED" ? "PARENT_ENDED" : "AGENT_SHUTDOWN";
  const graceMs = cause === "PARENT_ENDED" ? 0 : undefined;
  for (const run of [...state.run.values()]) {
    killRun(state, context, run, { cause, graceMs, defaultGraceMs: EXECUTOR_SHUTDOWN_GRACE_MS });
  }
  for (const { containerId } of customExecutors(state)) {
    shutDownExecutor(state, context, containerId, cause);
  }
}

/** Runs the commands of one poll, skipping the numbers that have already run. */
export function runCommands(
  state: AgentState,
  context: StepContext,
  commands: readonly link.Command[],
): void {
  for (const command of commands) {
    const agent = registeredAgent(state);
    if (command.number !== undefined) {
      if (command.number <= BigInt(agent.lastCommand)) continue;
      state.agent.put({ ...agent, lastCommand: String(command.number) });
    }
    if (command.type === "RUN_TASK" || command.type === "RUN_TASK_GROUP") noteReactivation(state);
    handlers[command.type](state, context, command);
    if (state.exitWhenEmpty?.type === "MASTER_SHUTDOWN") return;
  }
}

/** Ignores an unknown framework, so that an update cannot revive it after its shutdown. */
function updateFramework(state: AgentState, _context: StepContext, command: link.Command): void {
  const info = command.update_framework?.framework;
  const id = info?.id && frameworkIdOf(info.id);
  if (info === undefined || id === undefined || !state.framework.has(id)) return;
  putFramework(state, id, info);
}

function killTask(state: AgentState, context: StepContext, command: link.Command): void {
  const kill = command.kill_task;
  if (kill === undefined) return;
  const subject = subjectOf(kill);
  const run = runOf(state, subject);
  if (run === undefined) {
    reportMissing(state, context, subject, {
      reason: "REASON_EXECUTOR_TERMINATED",
      message: `This agent has no task '${subject.taskId}' to kill`,
    });
    return;
  }
  const graceMs = milliseconds(kill.kill_policy?.grace_period);
  killRun(state, context, run, { cause: "KILLED", graceMs, isPreemption: kill.is_preemption });
}

function acknowledge(state: AgentState, context: StepContext, command: link.Command): void {
  if (command.acknowledge === undefined) return;
  const update = takeUpdate(state, encodeBase64(command.acknowledge.uuid));
  if (update === undefined) return;
  const run = runOf(state, update);
  if (run && heldEnd(run) && update.status === run.status) {
    keepStandby(state, run);
    releaseEnd(state, context, run);
  }
  if (run?.stage.state !== "ENDED") return;
  // The terminal update comes last, so this was it if no later update exists.
  const rest = [...state.update.values()].filter((row) => isOfRun(row, update));
  if (rest.every((row) => row.seq < update.seq)) complete(state, run, context.nowMs);
}

function reconcileTasks(state: AgentState, context: StepContext, command: link.Command): void {
  for (const key of command.reconcile_tasks?.tasks ?? []) {
    const subject = subjectOf(key);
    if (runOf(state, subject) !== undefined) continue;
    reportMissing(state, context, subject, {
      reason: "REASON_RECONCILIATION",
      message:
        "The agent does not have this task; the launch never arrived, or the agent's stored state was lost",
    });
  }
}

function shutdownFramework(state: AgentState, context: StepContext, command: link.Command): void {
  if (command.shutdown_framework === undefined) return;
  const frameworkId = frameworkIdOf(command.shutdown_framework.framework_id);
  abandon(state, context, (run) => run.frameworkId === frameworkId);
  dropUpdates(state, (row) => row.frameworkId === frameworkId);
  forgetExecutors(state, context, frameworkId);
  state.framework.delete(frameworkId);
}

function shutdownExecutor(state: AgentState, context: StepContext, command: link.Command): void {
  const shutdown = command.shutdown_executor;
  if (shutdown === undefined) return;
  const custom = customExecutors(state).find((row) => isOfExecutor(row, shutdown));
  if (custom !== undefined) {
    shutDownExecutor(state, context, custom.containerId, "ASKED");
    return;
  }
  for (const run of [...state.run.values()].filter((row) => isOfExecutor(row, shutdown))) {
    killRun(state, context, run, { cause: "KILLED", defaultGraceMs: shutdownGraceMs(state, run) });
  }
}

function isOfExecutor(row: ContainerOwner, ids: link.CommandShutdownExecutor): boolean {
  return row.frameworkId === ids.framework_id.value && row.executorId === ids.executor_id.value;
}

/** Best effort, as in Mesos: the message is dropped unless the executor has an open stream. */
function messageToExecutor(state: AgentState, context: StepContext, command: link.Command): void {
  const message = command.framework_message;
  if (message === undefined || syncVolumeRecords(state, context, message)) return;
  const id = customExecutors(state).find((row) => isOfExecutor(row, message))?.containerId;
  if (
    id === undefined &&
    (setGauges(state, context, message) ||
      setRestartPolicy(state, context, message) ||
      signalTask(state, context, message))
  ) {
    state.executorTraffic.messagesPassed++;
    return;
  }
  if (id === undefined || !state.executorStreams.has(id)) {
    state.executorTraffic.messagesDropped++;
    return;
  }
  sendToExecutor(state, context, id, { type: "MESSAGE", message: { data: message.data } });
  state.executorTraffic.messagesPassed++;
}

function shutdownGraceMs(state: AgentState, { parentId }: RunRow): number {
  const executor = parentId === undefined ? undefined : state.executor.get(parentId);
  if (executor === undefined) return EXECUTOR_SHUTDOWN_GRACE_MS;
  const info = decodeStored("mesos.v1.ExecutorInfo", executor.info);
  const graceMs = milliseconds(info.shutdown_grace_period);
  if (graceMs === undefined) return EXECUTOR_SHUTDOWN_GRACE_MS;
  return Math.max(graceMs - EXECUTOR_SHUTDOWN_KEPT_MS, 0);
}

/** Ends runs without reporting their ends. */
export function abandon(
  state: AgentState,
  context: StepContext,
  chooses: (run: RunRow) => boolean,
): void {
  const kill = { cause: "FRAMEWORK_SHUTDOWN", defaultGraceMs: EXECUTOR_SHUTDOWN_GRACE_MS } as const;
  for (const run of [...state.run.values()].filter(chooses)) {
    if (isLive(run)) killRun(state, context, run, kill);
    else complete(state, run, context.nowMs);
  }
}

/** Reports once that a run is unknown here. A completed run needs no report. */
function reportMissing(
  state: AgentState,
  context: StepContext,
  subject: UpdateSubject,
  why: StatusReason,
): void {
  const { runNumber } = subject;
  // Its RUN_TASK has a higher number than any command seen: it is still on its way.
  const agent = registeredAgent(state);
  if (BigInt(runNumber) > BigInt(agent.lastCommand)) return;
  for (const row of state.completedRun.values()) {
    if (isOfRun(row, subject) && row.agentId === agent.id) return;
  }
  for (const row of state.update.values()) if (isOfRun(row, subject)) return;
  addUpdate(state, context, subject, droppedStatus(state, subject, why));
}

// The master has validated the ids on the link, so they can be branded here.
function frameworkIdOf(id: mesos.FrameworkID): FrameworkId {
  return id.value as FrameworkId;
}

function subjectOf({ framework_id, task_id, run_number }: link.TaskKey): UpdateSubject {
  const taskId = task_id.value as TaskId;
  return { frameworkId: frameworkIdOf(framework_id), taskId, runNumber: String(run_number) };
}

/**
 * Draining (semantics.md#draining): the agent kills its tasks and accepts no new ones, until no run
 * is left and every update is acknowledged. The master decides whether to use the agent again.
 * `whileDraining` (status.ts) adjusts the updates in the meantime.
 */
function startDrain(state: AgentState, context: StepContext, command: link.Command): void {
  const config = command.drain?.config;
  if (config === undefined) return;
  const seq = state.drain.get("drain")?.seq ?? newSeq(state);
  state.drain.put({ seq, marksGone: config.mark_gone === true });
  if (command.drain?.report_uploads && command.number !== undefined)
    state.agent.put({ ...registeredAgent(state), reportsUploadsAfter: String(command.number) });
  const longestMs = milliseconds(config.max_grace_period);
  for (const run of [...state.run.values()]) {
    if (isAbandoned(run)) continue;
    // Without a maximum, a kill in progress keeps its grace period.
    const graceMs =
      longestMs === undefined ? undefined : Math.min(taskGraceMs(taskInfo(state, run)), longestMs);
    killRun(state, context, run, { cause: "KILLED", graceMs });
  }
}

/**
 * A task after the drain's last end shows that the master has reactivated the agent. An
 * acknowledgement may have been lost, and each dropped task would add an update to wait for.
 */
function noteReactivation(state: AgentState): void {
  if (!state.drain.has("drain")) return;
  const isDraining = [...state.run.values()].some((run) => isLive(run) && !isAbandoned(run));
  if (!isDraining) state.drain.delete("drain");
}

export function endDrain(state: AgentState): void {
  if (state.run.size === 0 && state.update.size === 0) state.drain.delete("drain");
}
