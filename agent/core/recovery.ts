/**
 * The first step of a process: reconciles the work directory with what the containerizer found,
 * after a crash between any two effects. An accepted task that was never launched is launched now,
 * unless its command may have run: a task without a restart policy runs at most once.
 */
import { REBOOTED_MESSAGE } from "../../worker/protocol/known-messages.ts";
import { unreachable } from "../../worker/std/assert.ts";
import type {
  ContainerRecord,
  ContainerTermination,
  Launched,
  RecoveredContainer,
} from "../containerizer/containerizer.ts";
import { startChecks } from "./checks.ts";
import {
  beginLaunch,
  containerEnded,
  containerStarted,
  finish,
  scheduleRun,
} from "./container-life.ts";
import { awaitReturn } from "./executors.ts";
import {
  type ContainerOwner,
  customExecutors,
  isExecutor,
  liveRunsOf,
  mayHaveContainer,
  stageOf,
} from "./facts.ts";
import { LAUNCHES_MAX } from "./limits.ts";
import { isFinalSuccess } from "./restart-policy.ts";
import { refreshPolicies } from "./restarts.ts";
import { isLive, isRestarting } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { droppedStatus } from "./status.ts";

export const NO_TRACE: ContainerTermination = {
  kind: "LOST",
  message: "the agent's container runtime has no record of the container",
  isUntraced: true,
};

/** The records of a start are not synced, so a power cut may leave them empty or missing. */
const POWER_CUT: ContainerTermination = {
  kind: "LOST",
  message: REBOOTED_MESSAGE,
};

const SHUT_DOWN: ContainerTermination = { kind: "LOST", message: "the machine was shut down" };

/** The containers to ask the containerizer about. */
export function containersToRecover(state: AgentState): readonly ContainerRecord[] {
  return [...customExecutors(state), ...state.run.values()].filter(mayHaveContainer);
}

/** `containers`: one entry for each of `containersToRecover`. */
export function recover(
  state: AgentState,
  context: StepContext,
  containers: readonly RecoveredContainer[],
): void {
  refreshPolicies(state, context);
  const found = new Map(containers.map((container) => [container.containerId, container]));
  for (const executor of customExecutors(state)) {
    recoverContainer(state, context, executor, found.get(executor.containerId));
  }
  for (const { containerId } of [...state.run.values()]) {
    // An earlier iteration may have changed this run by ending another in its group.
    const run = state.run.get(containerId);
    if (run === undefined || !isLive(run) || run.entrustedBy !== undefined) continue;
    recoverContainer(state, context, run, found.get(containerId));
  }
}

function recoverContainer(
  state: AgentState,
  context: StepContext,
  owner: ContainerOwner,
  found: RecoveredContainer | undefined,
): void {
  const { containerId, launches = 1 } = owner;
  const { state: stage } = stageOf(owner);
  if (stage === "NEW" || stage === "FETCHING") {
    beginLaunch(state, context, owner);
    return;
  }
  if (found?.state === "RUNNING") {
    resume(state, context, owner, found);
    return;
  }
  const recorded = found?.termination ?? NO_TRACE;
  const hadStarted = stage !== "LAUNCHING" && stage !== "LAUNCH_CANCELLED";
  const end =
    state.facts.hasMachineRestarted && hadStarted && !hasRun(recorded) ? POWER_CUT : recorded;
  const isFirstLaunch = stage === "LAUNCHING" && (isExecutor(owner) || !isRestarting(owner));
  const neverRan = isFirstLaunch && !hasRun(end);
  // A machine that lost its power may have lost the trace of a run with it.
  if (neverRan && !state.facts.hasMachineRestarted && launches < LAUNCHES_MAX) {
    context.effects.push({ type: "REMOVE", containerId });
    beginLaunch(state, context, { ...owner, launches: launches + 1 });
    return;
  }
  if (neverRan) dropUnlaunched(state, context, owner, end);
  // Most servers exit with 0 when their machine shuts down, and must start again all the same.
  const wasShutDown =
    state.facts.hasMachineRestarted && !isExecutor(owner) && isFinalSuccess(owner, end);
  containerEnded(state, context, containerId, wasShutDown ? SHUT_DOWN : end);
}

/** Whether its command ran, or may have. */
function hasRun(end: ContainerTermination): boolean {
  return end.kind === "LOST" ? end.isUntraced !== true : end.kind !== "NOT_STARTED";
}

/** Reports the tasks of a container that never ran as safe to launch again. */
function dropUnlaunched(
  state: AgentState,
  context: StepContext,
  owner: ContainerOwner,
  end: ContainerTermination,
): void {
  const [what, runs] = isExecutor(owner)
    ? ["executor", liveRunsOf(state, owner.containerId)]
    : ["task", [owner]];
  const why = "message" in end ? `: ${end.message}` : "";
  const reason = "REASON_AGENT_RESTARTED";
  const message = `The agent restarted before it had launched the ${what}${why}`;
  for (const run of runs)
    finish(state, context, run, droppedStatus(state, run, { reason, message }));
}

/** Repeats a pending TERMINATE or DESTROY, which the crash may have lost. */
function resume(
  state: AgentState,
  context: StepContext,
  owner: ContainerOwner,
  launched: Launched,
): void {
  const { containerId } = owner;
  const stage = stageOf(owner);
  switch (stage.state) {
    case "LAUNCHING":
    case "LAUNCH_CANCELLED":
      containerStarted(state, context, containerId, launched);
      return;
    case "DESTROYING":
      context.effects.push({ type: "DESTROY", containerId });
      return;
    case "RUNNING":
    case "KILLING":
    case "REGISTERING":
    case "SUBSCRIBED":
    case "TERMINATING":
      break;
    case "NEW":
    case "FETCHING":
    case "QUEUED":
    case "ENTRUSTED":
    case "ENDED":
      return;
    default:
      unreachable(stage);
  }
  if (isExecutor(owner)) {
    awaitReturn(state, context, owner);
    return;
  }
  scheduleRun(state, owner);
  startChecks(state, context, owner);
  if (stage.state === "KILLING" && !stage.isWarned)
    context.effects.push({ type: "TERMINATE", containerId });
}
