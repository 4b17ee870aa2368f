/** What a service or an instance waits for, in one sentence. */

import { shortId } from "../../../protocol/ids.ts";
import type { ServiceState } from "../../../protocol/services/answers.ts";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import { cutText } from "../../../std/cut-text.ts";
import { firstLine } from "../../../std/first-line.ts";
import { formatNumber, formatSpan } from "../../../std/readable.ts";
import { unmetCondition } from "./deploying/conditions.ts";
import { isRequiredTo } from "./facts/dependents.ts";
import { homeText } from "./facts/home.ts";
import { delayedUntilMs, offerStatisticsOf } from "./facts/queue.ts";
import { instanceAdvice, instanceMove } from "./facts/restore-advice.ts";
import { HOLD_TEXT } from "./facts/writers.ts";
import { crashLoopText, failureClause } from "./instances/backoff.ts";
import { exitsOf, exitText, isFailure } from "./instances/exits.ts";
import { loanOf } from "./instances/loans.ts";
import { hasJustFailed, relapsingUntilMs } from "./instances/relapses.ts";
import { failedRunText, hasFailed } from "./instances/steps.ts";
import { instanceLabel, whyStuck } from "./instances/stuck.ts";
import { expungeMsOf } from "./instances/tend.ts";
import { launchMsOf, memberAhead, type Replicas, replicasOf } from "./lifecycle/replicas.ts";
import { hasVolumes, isDone, isRunning, isWaiting } from "./rows/instance-facts.ts";
import type { InstanceRow, Launch } from "./rows.ts";
import { agentOperand, isInformed, lockOf, pendingTargets } from "./selectors.ts";
import type { State } from "./state.ts";
import { whyNoVolumes } from "./volumes/shared.ts";

const CRASH_MESSAGE_MAX = 45;
const LAUNCH_MESSAGE_MAX = 95;

/** Undefined if it waits for nothing, or for an offer that fits. */
export function whyWaiting(state: State, serviceId: string, nowMs: number): string | undefined {
  const target = state.targets.get(serviceId);
  const lock = lockOf(state, serviceId);
  if (lock !== undefined && target?.rollout === undefined && target?.problem === undefined) {
    const ids = pendingTargets(state, lock.id).map(({ id }) => id);
    const others = `${ids.slice(0, 3).join(", ")}${ids.length > 3 ? " and other services" : ""}`;
    const later = lock.steps.slice(lock.step + 1);
    return later.some((step) => step.some(({ id }) => id === serviceId))
      ? `Waiting for ${others} to be deployed first.`
      : `Its own step is done; the deployment is still waiting for ${others}.`;
  }
  if (target === undefined) return undefined;
  if (target.awaits) return awaitingText(state, serviceId, target.awaits);
  if (target.backoff?.isCrashLoop) return crashLoopText(target);
  if (target.rollout?.isPaused)
    return `The canaries are ready. Run "rimrock service promote ${serviceId}" to continue, or "rimrock service cancel ${serviceId}" to roll back.`;
  const replicas = replicasOf(state, serviceId, nowMs);
  if (target.count > 0 && hasFailed(replicas.definition, target)) return failedRunText(target);
  const step = replicas.definition.spec.rimrock.step && replicas.fresh.find(isRunning);
  if (step) return `The step is running on ${step.site?.hostname}.${loanText(state, step)}`;
  const [unready] = replicas.pending.filter(({ exit }) => !exit);
  if (unready && replicas.pausedUntilMs(unready) > nowMs)
    return "Paused while its volumes are moved or restored.";
  if (unready && isWaiting(unready) && replicas.whyBlocked(unready) === HOLD_TEXT) return HOLD_TEXT;
  const ofVolumes = unready && whyNoVolumes(state, replicas.definition.spec, unready, nowMs);
  if (ofVolumes) return ofVolumes;
  const home = state.agents.get(replicas.home?.agentId ?? "");
  if (home?.isLost && unready && !unready.site)
    return (
      `It must run on agent ${home.hostname}, which is unreachable. ${homeText(state, replicas.definition.spec)}` +
      `If the machine is permanently down and powered off, run: rimrock agent gone ${agentOperand(state, home.agentId)}`
    );
  const stranded = replicas.keepsUnreachable ? replicas.stranded : [];
  const behind = [...replicas.fresh, ...replicas.leaving, ...stranded, ...replicas.old].filter(
    (it) => !isDone(it) && !it.exit,
  );
  if (behind.length === 0) {
    const exits = exitsOf(state, replicas.definition);
    const exit = exits.find(isFailure) ?? exits[0];
    if (exit) return exitText(serviceId, exit);
    if (target.rollout && isRequiredTo(state, serviceId, "completed"))
      return `Other services are waiting for it to exit.${loanText(state, replicas.fresh[0])}`;
  }
  // The other new instances wait for this loan, and not for an offer.
  const borrower = behind.find((it) => loanOf(state, it));
  const first = borrower ?? behind.find((it) => !it.site || !memberAhead(replicas, it));
  const why = first && whyAmongReplicas(state, replicas, first, nowMs);
  if (why !== undefined || isInformed(state) || (!first && !lock)) return why;
  return "The service scheduler is synchronizing task states with the master.";
}

/**
 * The first line for a service whose crashes matter more than what its next start waits for. It
 * must agree with `shown`, the service's state.
 */
export function crashLine(
  state: State,
  serviceId: string,
  nowMs: number,
  shown: ServiceState,
): string | undefined {
  const target = state.targets.get(serviceId);
  if (target?.lastFailure === undefined || target.awaits || target.count === 0) return undefined;
  const { lastFailure, backoff, relapses, problem } = target;
  const { all, pending, unsettled, definition } = replicasOf(state, serviceId, nowMs);
  if (definition.spec.rimrock.step || unsettled.some((it) => it.lostSinceMs !== undefined))
    return undefined;
  const isSeries = lastFailure.atMs >= (relapses?.lastMs ?? 0);
  const count = Math.max(backoff?.failures ?? 0, isSeries ? (relapses?.count ?? 0) : 0);
  const crashed = pending.find((it) => hasJustFailed(target, it) && !it.exit);
  const isCrashing = problem?.code === "crashing" && problem.clearedMs === undefined && isSeries;
  const message = firstLine(lastFailure.message).replace(/\.$/, "") || lastFailure.state;
  const cause = `on ${lastFailure.hostname}: ${cutText(message, CRASH_MESSAGE_MAX)}`;
  // The message is the cause, and often has the advice too.
  if (lastFailure.isAtLaunch && crashed && backoff && !backoff.isCrashLoop)
    return `It cannot start on ${lastFailure.hostname}: ${cutText(message, LAUNCH_MESSAGE_MAX)}.`;
  if (backoff?.isCrashLoop)
    return `It kept crashing (last ${cause}); it is no longer restarted, so deploy a fix.`;
  const hasRelapsed = isSeries && nowMs < relapsingUntilMs({ target, all }, 2);
  if (isCrashing || (crashed && count > 1) || (hasRelapsed && pending.length === 0))
    return shown === "running"
      ? `It is running again after repeated crashes (last ${cause}).`
      : `It keeps crashing (${formatNumber(count)} times, last ${cause}); see its logs.`;
  if (crashed?.launch && !isRunning(crashed))
    return `It is starting again after a crash (${cause}).`;
  return crashed && delayedUntilMs(target) > nowMs
    ? `It crashed (${cause}), and restarts after a delay.`
    : undefined;
}

/** Whether an instance waits for a decision about its machine or its data. */
export function needsOperator(state: State, serviceId: string, nowMs: number): boolean {
  if (!state.targets.has(serviceId)) return false;
  const replicas = replicasOf(state, serviceId, nowMs);
  const isHomeLost = state.agents.get(replicas.home?.agentId ?? "")?.isLost;
  return replicas.unsettled.some(
    (it) =>
      it.lostSinceMs !== undefined ||
      (isWaiting(it) &&
        (isHomeLost ||
          replicas.whyBlocked(it) ||
          whyNoVolumes(state, replicas.definition.spec, it, nowMs))),
  );
}

function awaitingText(state: State, id: string, awaited: string): string {
  const { services } = state;
  // A group among its dependencies may hold services that its owner cannot see.
  if (
    services.get(id)?.owner !== services.get(awaited)?.owner &&
    services.get(id)?.spec.role !== services.get(awaited)?.spec.role
  )
    return "Waiting for a dependency in another team to become ready.";
  if (services.get(awaited)?.spec.rimrock.step)
    return `Waiting for the step ${awaited} to complete. See: rimrock service show ${awaited}`;
  const { goal = "become ready" } = unmetCondition(state, id) ?? {};
  return `Waiting for its dependency ${awaited} to ${goal}. See: rimrock service show ${awaited}`;
}

/** As `whyWaiting`, with what the offers have shown. */
export function whyUnfinished(state: State, serviceId: string, nowMs: number): string {
  const why = whyWaiting(state, serviceId, nowMs) ?? offerStatisticsOf(state, serviceId).sentence;
  return why ?? "No suitable agent had enough free resources.";
}

/** As `whyWaiting`, for each of some instances of one service. */
export function whyInstancesWait(
  state: State,
  instances: readonly InstanceRow[],
  nowMs: number,
): readonly (string | undefined)[] {
  const replicas = instances[0] && replicasOf(state, instances[0].serviceId, nowMs);
  return instances.map((it) =>
    replicas && !isDone(it) ? whyAmongReplicas(state, replicas, it, nowMs) : undefined,
  );
}

/** For an instance whose agent an operator has taken out of service. */
export function pinnedText(state: State, instance: InstanceRow, agentState: string): string {
  const host = instance.site?.hostname;
  const pinned = `${instanceLabel(instance)} is pinned to agent ${host}${hasVolumes(instance) ? " by its volume" : ""}`;
  return `${pinned}, and that agent is ${agentState}. ${unpinText(state, instance, instance.site?.agentId ?? "")}`;
}

/** The ways to start an instance that needs an agent which is out of service. */
export function unpinText(
  state: State,
  instance: InstanceRow | undefined,
  agentId: string,
): string {
  const move = instance && instanceMove(state, instance);
  const run = move
    ? `To continue on another agent with the current data, run "${move}". To stay, run`
    : "Run";
  return `${run}: rimrock agent reactivate ${shortId(agentId)}`;
}

function whyAmongReplicas(
  state: State,
  replicas: Replicas,
  instance: InstanceRow,
  nowMs: number,
): string | undefined {
  const { site, launch, goal, exit } = instance;
  if (exit) return exitText(instance.serviceId, exit);
  const name = instanceLabel(instance);
  const stuck = whyStuck({ state, nowMs }, replicas, instance);
  if (stuck !== undefined) return stuck;
  if (instance.lostSinceMs !== undefined && goal === "RUNNING") {
    const leftMs = expungeMsOf(replicas, instance) - nowMs;
    if (leftMs <= 0)
      return `${name} on ${site?.hostname} is unreachable. The instance is removed once its replacement is running.`;
    const host = site?.hostname;
    if (instance.isDrained) return pinnedText(state, instance, "drained");
    const waits = `${name} is assigned to agent ${host}, which is unreachable`;
    const advice = instanceAdvice(state, replicas.definition.spec, instance, nowMs);
    return (
      `${waits}. ${advice ? `${advice} ` : ""}` +
      `The instance is replaced${hasVolumes(instance) ? ", with empty volumes," : ""} in ${formatSpan(leftMs)} unless the agent returns.`
    );
  }
  if (launch?.isPresumedLost && goal === "RUNNING")
    return `${name} on ${site?.hostname} is being replaced: its agent does not respond, and other machines cannot reach it.`;
  if (launch !== undefined) {
    const isRetry = !launch.stop && hasJustFailed(replicas.target, instance);
    const failure = isRetry ? failureClause(replicas.target.lastFailure) : "";
    return `${name} on ${site?.hostname} ${launchClause(instance, launch)}${failure}.${loanText(state, instance)}`;
  }
  if (!isWaiting(instance)) return `${name} is stopped; its volumes are kept on ${site?.hostname}.`;
  const blocked = replicas.whyBlocked(instance);
  if (blocked) return blocked;
  const delayMs = launchMsOf(replicas, instance) - nowMs;
  if (delayMs === Infinity) return crashLoopText(replicas.target);
  if (delayMs > 0 && nowMs + delayMs === instance.deferredUntilMs)
    return `An agent has just connected. Waiting ${formatSpan(delayMs)} for the unreachable ones before replacing their instances.`;
  if (delayMs > 0) {
    return `Restarting in ${formatSpan(delayMs)} (backoff)${failureClause(replicas.target.lastFailure)}.`;
  }
  const ahead = site && memberAhead(replicas, instance);
  return (
    ahead &&
    `${name} starts once member ${ahead.member} ${ahead.site ? "is ready" : "has been assigned to an agent"}.`
  );
}

function loanText(state: State, instance: InstanceRow | undefined): string {
  const loan = instance && loanOf(state, instance);
  if (loan === undefined) return "";
  const { borrower, lender } = loan;
  const from =
    lender?.serviceId === borrower.serviceId
      ? `instance ${instanceName(lender)} until one of the two stops`
      : `${lender?.serviceId ?? "another service"} until it exits`;
  return ` No agent has room, so it borrows the CPUs of ${from}.`;
}

function launchClause(instance: InstanceRow, { stop, tasks }: Launch): string {
  if (stop?.state === "DRAINING") return "is draining connections before it stops";
  if (stop !== undefined || tasks.some(({ state }) => state === "TASK_KILLING"))
    return "is stopping";
  if (!isRunning(instance)) return "is starting";
  const because = (cause: string | undefined) => (cause ? `: ${cause.replace(/\.$/, "")}` : "");
  // A frozen process also fails its health check, which says less.
  const cut = tasks.find((task) => task.unreachable)?.unreachable;
  if (cut) return `is not serving${because(cut)}`;
  const health = tasks.flatMap((task) => task.health).find(({ isAlive }) => !isAlive);
  if (health !== undefined) {
    const verb = health.isAlive === false ? "is failing" : "has not yet passed";
    return `${verb} its health check${because(health.lastFailureCause)}`;
  }
  const unready = tasks.find(({ isReady }) => !isReady);
  if (unready === undefined)
    return "has started, and must keep running briefly to count as healthy";
  return `is not ready${because(unready.readiness?.find(({ ready }) => !ready)?.last_failure_cause)}`;
}
