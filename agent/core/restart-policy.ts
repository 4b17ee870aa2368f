/** Decides whether a run's end is held for a restart (semantics.md#restart-policies). */
import { GPU_FAILURE } from "../../worker/protocol/agents/gpu-attributes.ts";
import type { RestartPolicy } from "../../worker/protocol/rimrock/checks.ts";
import { referencesOf } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { type ContainerTermination, describeTermination } from "../containerizer/containerizer.ts";
import { heldEnd, isLive, type RestartState, type RunEnd, type RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { reportRunning } from "./updates.ts";

/** How long the framework has to acknowledge that a task is down. */
const ACKNOWLEDGEMENT_WAIT_MS = 3_000;
/** After a boot, the network may still be coming up. */
const BOOT_WAIT_MS = 10_000;
/** A task that has run for this long starts over with the shortest delay. */
const STABLE_MS = 60_000;
const DELAY_MAX_MS = 3_600_000;
const CONTACT_INTERVAL_MS = 3_600_000;
/** The tasks of a machine that was away for longer are probably outdated or deleted. */
const STALE_MS = 7 * 86_400_000;

export function restartState(
  { facts }: AgentState,
  task: mesos.TaskInfo,
  policy: RestartPolicy,
  before?: RestartState,
): RestartState {
  const forgetsSecrets = (!facts.keepsSecrets && referencesOf(task).length > 0) || undefined;
  return { count: 0, streak: 0, ...before, policy, forgetsSecrets };
}

/** An unknown mode, which a later release may send, counts as `never`. */
export function mayRestart({ restart }: RunRow): boolean {
  return (
    restart !== undefined &&
    !restart.isCancelled &&
    restart.count < (restart.policy.max_restarts ?? Infinity) &&
    ["crash", "always"].includes(modeOf(restart))
  );
}

function modeOf({ policy }: RestartState): string {
  return policy.failure_mode ?? policy.mode;
}

/** With `failure_mode`, such an end is final. */
export function isFinalSuccess({ restart }: RunRow, termination: ContainerTermination): boolean {
  const isSuccess = termination.kind === "EXITED" && termination.code === 0;
  return isSuccess && restart?.policy.failure_mode !== undefined;
}

export function cancelRestarts(state: AgentState, run: RunRow): RunRow {
  if (run.restart === undefined || run.restart.isCancelled || !isLive(run)) return run;
  return state.run.put({ ...run, restart: { ...run.restart, isCancelled: true } });
}

/** The run and the others of its pod, including those that have ended. */
export function groupOf(state: AgentState, run: RunRow): readonly RunRow[] {
  if (run.parentId === undefined) return [run];
  return [...state.run.values()].filter(
    ({ parentId, runNumber }) => parentId === run.parentId && runNumber === run.runNumber,
  );
}

/** Holds the end and reports the task as down. False: the end has to be reported. */
export function holdEnd(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  end: RunEnd,
): boolean {
  const { containerId, restart, stage } = run;
  if (restart === undefined || !mayHold(state, context, run, end)) return false;
  const { nowMs, isRecovery } = context;
  const startedMs = "startedMs" in stage ? stage.startedMs : nowMs;
  const streak = isRecovery || nowMs - startedMs >= STABLE_MS ? 0 : restart.streak;
  const isBoot = isRecovery && state.facts.hasMachineRestarted;
  // A task that was stopped for the restart of its pod adds no delay.
  const waitMs = end.cause === "KILLED" ? 0 : delayMs(restart.policy, streak);
  const dueMs = nowMs + (isBoot ? BOOT_WAIT_MS : waitMs);
  state.restartTimes.set(containerId, dueMs);
  state.runTimers.set(containerId, dueMs);
  if (heldEnd(run) !== undefined) return true;
  const held: RunRow = {
    ...run,
    stage: { state: "DESTROYING", cause: "UNHEALTHY", startedMs, held: end },
    restart: streak === restart.streak ? restart : { ...restart, streak },
  };
  const message = describeTermination(end.termination);
  reportRunning(state, context, held, { reason: "REASON_TASK_CHECK_STATUS_UPDATED", message });
  return true;
}

function mayHold(state: AgentState, context: StepContext, run: RunRow, end: RunEnd): boolean {
  const { stage, restart } = run;
  if (end.cause === "MAX_COMPLETION_TIME") return false;
  if (end.cause === undefined && isFinalSuccess(run, end.termination)) return false;
  // Its framework finds a machine with a healthy GPU.
  if (describeTermination(end.termination).includes(GPU_FAILURE)) return false;
  // An earlier release kills without setting `isCancelled`.
  if ("cause" in stage && stage.cause !== "UNHEALTHY") return false;
  if (end.termination.kind === "NOT_STARTED" && restart?.count === 0) return false;
  const group = groupOf(state, run);
  if (!group.filter(isLive).every((it) => mayRestart(it) && it.status !== undefined)) return false;
  if (!context.isRecovery) return true;
  // While no agent ran, an operator may have found the task dead and had it replaced.
  if (restart === undefined || modeOf(restart) !== "always") return false;
  const awayMs = context.wallMs - (state.agent.get("agent")?.contactMs ?? Number.NEGATIVE_INFINITY);
  // Machines without a hardware clock boot with the time that they saved within the last hour.
  const isRecent = -CONTACT_INTERVAL_MS <= awayMs && awayMs <= STALE_MS;
  return isRecent && !group.some((it) => it.restart?.forgetsSecrets);
}

function delayMs(policy: RestartPolicy, streak: number): number {
  const { backoff_seconds = 0, backoff_factor = 1, max_delay_seconds = Infinity } = policy;
  // Zero times an infinite growth is NaN.
  const seconds = Math.min(backoff_seconds * backoff_factor ** streak, max_delay_seconds) || 0;
  return Math.min(Math.max(Math.ceil(seconds * 1_000), ACKNOWLEDGEMENT_WAIT_MS), DELAY_MAX_MS);
}

/** Call it when the master has answered. It writes at most once an hour. */
export function noteContact(state: AgentState, { wallMs }: StepContext): void {
  const agent = state.agent.get("agent");
  if (agent === undefined) return;
  if (Math.abs(wallMs - (agent.contactMs ?? Infinity)) < CONTACT_INTERVAL_MS) return;
  if ([...state.run.values()].some(mayRestart)) state.agent.put({ ...agent, contactMs: wallMs });
}
