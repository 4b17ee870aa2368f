/**
 * The runs of custom executors. The agent hands them over, passes kills and updates on, and says
 * how they ended when their executor does not.
 *
 *   QUEUED ──(its executor is there)──▶ ENTRUSTED ──(terminal update, executor's end)──▶ ENDED
 *
 * 1. The only status that the agent adds to the executor's is a terminal one.
 * 2. An update is acknowledged to the executor once it is on disk, and again for every duplicate.
 */
import { isTerminal } from "../../worker/protocol/task-state.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeBase64 } from "../../worker/protocol/wire/base64.ts";
import { defined } from "../../worker/std/assert.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { complete } from "./completed.ts";
import { finish } from "./container-life.ts";
import { killEvent, launchEvent, launchGroupEvent, sendToExecutor } from "./executor-events.ts";
import { liveRunsOf } from "./facts.ts";
import { RECEIVED_UUIDS_MAX } from "./limits.ts";
import { type ExecutorRow, isAbandoned, isLive, isOfRun, type RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { droppedStatus, entrustedStatus, whileDraining } from "./status.ts";
import { putUpdate, withRepeatedStatus } from "./updates.ts";

/** Sends the queued tasks to a connected executor. Returns whether there were any. */
export function handOver(state: AgentState, context: StepContext, row: ExecutorRow): boolean {
  const { containerId } = row;
  if (!state.executorStreams.has(containerId)) return false;
  const queued = liveRunsOf(state, containerId).filter(({ stage }) => stage.state === "QUEUED");
  const groups = new Set<string>();
  for (const run of queued) {
    state.run.put({ ...run, stage: { state: "ENTRUSTED" } });
    if (run.entrustedBy === "LAUNCH") {
      sendToExecutor(state, context, containerId, launchEvent(state, run));
    } else if (!groups.has(run.runNumber)) {
      groups.add(run.runNumber);
      const group = queued.filter(({ runNumber }) => runNumber === run.runNumber);
      sendToExecutor(state, context, containerId, launchGroupEvent(state, row, group));
    }
  }
  return queued.length > 0;
}

/**
 * Reconciles with a subscribing executor: drops the tasks that it never received, and repeats
 * pending kills. `taskIds`: the tasks it has received that have no acknowledged update.
 */
export function resumeEntrusted(
  state: AgentState,
  context: StepContext,
  { containerId }: ExecutorRow,
  taskIds: readonly string[],
): void {
  for (const run of liveRunsOf(state, containerId)) {
    if (run.stage.state !== "ENTRUSTED" || isAbandoned(run)) continue;
    const { kill } = run.stage;
    if (run.status === undefined && !taskIds.includes(run.taskId)) {
      const reason = "REASON_AGENT_RESTARTED";
      const message =
        "The agent's connection to the task's executor was lost before the task was delivered";
      finish(state, context, run, droppedStatus(state, run, { reason, message }));
    } else if (kill !== undefined) {
      sendToExecutor(state, context, containerId, killEvent(run.taskId, kill));
    }
  }
}

/** Handles a custom executor's update. Drops an update for a task that it does not hold. */
export function executorUpdated(
  state: AgentState,
  context: StepContext,
  containerId: ContainerId,
  status: mesos.TaskStatus,
): void {
  const bytes = defined(status.uuid, "an executor's update has a uuid");
  const uuid = encodeBase64(bytes);
  const run = runOfUpdate(state, containerId, status.task_id.value);
  // Drop the update if the executor lacks the task, or another task's update has this uuid.
  const isNew = run !== undefined && !isKnown(state, run, uuid);
  if (run?.stage.state === "QUEUED" || (isNew && state.update.has(uuid))) {
    state.executorTraffic.updatesDropped++;
    return;
  }
  if (run === undefined) state.executorTraffic.updatesDropped++;
  if (isNew) {
    if (isAbandoned(run)) {
      if (isTerminal(status.state)) complete(state, run, context.nowMs);
    } else if (isLive(run)) {
      takeStatus(state, context, { run, uuid, status });
    }
  }
  const acknowledged = { task_id: status.task_id, uuid: bytes };
  sendToExecutor(state, context, containerId, { type: "ACKNOWLEDGED", acknowledged });
}

/** The task's live run, or else the last run that ended. */
function runOfUpdate(state: AgentState, executor: ContainerId, taskId: string): RunRow | undefined {
  const runs = [...state.run.values()].filter(
    (run) => run.parentId === executor && run.taskId === taskId,
  );
  return runs.find(isLive) ?? runs.at(-1);
}

function isKnown(state: AgentState, run: RunRow, uuid: string): boolean {
  if (run.receivedUuids?.includes(uuid) === true) return true;
  const update = state.update.get(uuid);
  return update !== undefined && isOfRun(update, run);
}

function takeStatus(
  state: AgentState,
  context: StepContext,
  update: { readonly run: RunRow; readonly uuid: string; readonly status: mesos.TaskStatus },
): void {
  const { run, uuid, status } = update;
  const whole = whileDraining(state, run, entrustedStatus(state, run, status));
  const timestamp = status.timestamp ?? context.wallMs / 1000;
  const text = putUpdate(state, context, run, { ...whole, timestamp });
  const received = [...(run.receivedUuids ?? []), uuid].slice(-RECEIVED_UUIDS_MAX);
  const next: RunRow = { ...withRepeatedStatus(run, text), receivedUuids: received };
  if (!isTerminal(whole.state)) {
    state.run.put(next);
    return;
  }
  state.run.put({ ...next, stage: { state: "ENDED", endedMs: context.nowMs } });
  if (run.parentId !== undefined) state.executorsToCheck.add(run.parentId);
}
