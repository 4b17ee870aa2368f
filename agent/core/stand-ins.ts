/**
 * Covers the time between a reported crash and the start of the next launch (decision 35). If the
 * control plane becomes unreachable then, the agent runs the ended task again as a *stand-in*.
 *
 * 1. The master never hears of a stand-in: it has no updates, and no registration lists it.
 * 2. It ends once its successor has started, and before any command that could conflict with it.
 */

import { VOLUME_SYNC } from "../../worker/protocol/agents/volume-sync.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { killRun } from "./container-life.ts";
import { taskGraceMs, taskInfo } from "./facts.ts";
import type { Input } from "./input.ts";
import { mayRestart } from "./restart-policy.ts";
import { restart } from "./restarts.ts";
import { type RunRow, volumeKey } from "./rows.ts";
import { type AgentState, newSeq, registeredAgent, type StepContext } from "./state.ts";
import { volumesOfTask } from "./volumes.ts";

/** The agent does not poll while it waits for the end, and must not become unreachable. */
const GRACE_MAX_MS = 30_000;

/** Call it before a held end is reported. A pod is left out, because its executor ends with it. */
export function keepStandby(state: AgentState, run: RunRow): void {
  const { containerId, parentId } = run;
  if (!run.restart?.policy.allows_stand_in || !mayRestart(run) || parentId !== undefined) return;
  state.standbys.set(containerId, { run, dueMs: state.restartTimes.get(containerId) ?? 0 });
}

/** The ended runs and stand-ins whose successors the host has to ask about. */
export function awaitingSuccessors(state: AgentState): readonly RunRow[] {
  const standIns = [...state.run.values()].filter(({ isStandIn }) => isStandIn);
  return [...Array.from(state.standbys.values(), ({ run }) => run), ...standIns];
}

export function hearOfSuccessor(
  state: AgentState,
  context: StepContext,
  { containerId, successor }: Input & { readonly type: "SUCCESSOR" },
): void {
  const standby = state.standbys.get(containerId);
  if (successor === "NOT_PENDING") end(state, context, containerId);
  else if (standby && standby.dueMs <= context.nowMs) startStandIn(state, context, standby.run);
}

function startStandIn(state: AgentState, context: StepContext, run: RunRow): void {
  const { containerId, agentId } = run;
  state.standbys.delete(containerId);
  if (state.exitWhenEmpty || agentId !== registeredAgent(state).id) return;
  // The row is still there if the end has not been acknowledged.
  const seq = state.run.get(containerId)?.seq ?? newSeq(state);
  state.completedRun.delete(containerId);
  restart(state, context, { ...run, seq, isStandIn: true });
}

/** Ends what conflicts with these commands. False: they have to wait for a stand-in's end. */
export function makeWayFor(
  state: AgentState,
  context: StepContext,
  commands: readonly link.Command[],
): boolean {
  const last = BigInt(registeredAgent(state).lastCommand);
  const fresh = commands.filter(({ number }) => number === undefined || number > last);
  const conflicting = awaitingSuccessors(state).filter((run) =>
    fresh.some(
      // Any launch may have been given a stand-in's memory or GPUs.
      (it) =>
        (run.isStandIn && it.type.startsWith("RUN_TASK")) || conflicts(it, taskInfo(state, run)),
    ),
  );
  for (const { containerId } of conflicting) end(state, context, containerId);
  return !conflicting.some(({ containerId }) => state.run.get(containerId)?.isStandIn);
}

function end(state: AgentState, context: StepContext, containerId: ContainerId): void {
  state.standbys.delete(containerId);
  const run = state.run.get(containerId);
  if (!run?.isStandIn) return;
  const graceMs = Math.min(taskGraceMs(taskInfo(state, run)), GRACE_MAX_MS);
  killRun(state, context, run, { cause: "KILLED", graceMs });
}

/** The master considers the task's ports and volumes free. */
function conflicts(command: link.Command, task: mesos.TaskInfo): boolean {
  const { type, run_task, run_task_group, kill_task, call, framework_message } = command;
  if (type === "DRAIN" || type === "SHUTDOWN_FRAMEWORK") return true;
  if (kill_task) return kill_task.task_id.value === task.task_id.value;
  const volumes = volumesOfTask(task).map(volumeKey);
  const isSync = framework_message?.executor_id.value === VOLUME_SYNC;
  if (type === "APPLY_OPERATION" || call?.volume || isSync) return volumes.length > 0;
  const launched = run_task ? [run_task.task] : (run_task_group?.task_group.tasks ?? []);
  const ports = [...launched, run_task?.task.executor, run_task_group?.executor].flatMap(portsOf);
  const instanceOf = ({ task_id }: mesos.TaskInfo): string => task_id.value.replace(/\.\d+$/, "");
  return (
    launched.some((it) => instanceOf(it) === instanceOf(task)) ||
    launched.flatMap((it) => volumesOfTask(it)).some((it) => volumes.includes(volumeKey(it))) ||
    portsOf(task).some((own) => ports.some((it) => it.begin <= own.end && own.begin <= it.end))
  );
}

function portsOf(holder?: Pick<mesos.TaskInfo, "resources">): readonly mesos.ValueRange[] {
  const ports = holder?.resources?.filter(({ name }) => name === "ports") ?? [];
  return ports.flatMap(({ ranges }) => ranges?.range ?? []);
}
