/**
 * Decides whether a service fails its users. `rimrock status` shows the stored problem, and its
 * changes are the events `service.down`, `service.degraded` and `service.up`, so the two agree.
 *
 * A timer runs only while a problem is about to be announced or to end. Neither a healthy service
 * nor a lasting outage wakes anything.
 */

import type { ProblemCode } from "../../../protocol/services/problems.ts";
import { instancesOf, tasksOf } from "../../../protocol/services/run-spec.ts";
import { isPartial } from "../../../sdk/views/service.ts";
import { least } from "../../../std/least.ts";
import { formatSpan } from "../../../std/readable.ts";
import { hasClients } from "../model/lifecycle.ts";
import { diagnose, problemText } from "./diagnosis.ts";
import { isRequiredTo } from "./facts/dependents.ts";
import { followsFleets } from "./facts/every-agent.ts";
import { linkFaults, requestFaults } from "./facts/signals.ts";
import { hasJustFailed, hasSurvivor, relapsingUntilMs, withRelapse } from "./instances/relapses.ts";
import { whyStuck } from "./instances/stuck.ts";
import { routineUntilMs } from "./instances/tend.ts";
import type { Replicas } from "./lifecycle/replicas.ts";
import { healthOf, isRunning, isServing } from "./rows/instance-facts.ts";
import type { Problem } from "./rows/problems.ts";
import type { InstanceRow, TargetRow } from "./rows.ts";
import { agentOf, definitionAt, isInformed } from "./selectors.ts";
import { COVER_MS, causeOf, coverOf, othersWith, uncover } from "./shared-causes.ts";
import type { State } from "./state.ts";
import { announce, type Turn } from "./turn.ts";

/** Long enough for a restart, or for a link to heal. */
const GRACE_MS = 30_000;
/** A problem that returns sooner is still the same one. */
const CALM_MS = 20_000;
/** A pool that starts from zero may wait for a new machine, and pull its image. */
const POOL_START_MS = 300_000;
/** Other services often wait only for the start of a one-shot, but few of those run longer. */
const ONE_SHOT_MAX_MS = 3_600_000;

/** How long a symptom must last to be announced. */
const ALERT_AFTER_MS: Readonly<Record<ProblemCode, number>> = {
  // These have taken a while to establish. News of the machine's other tasks follows soon.
  lost: 1_000,
  stuck: 1_000,
  crashing: 0,
  down: GRACE_MS,
  unhealthy: GRACE_MS,
  degraded: GRACE_MS,
  network: GRACE_MS,
  // A router's report outlasts the short interruption that may have caused it.
  requests_fail: GRACE_MS,
  requests_hang: GRACE_MS,
  requests_partial: GRACE_MS,
  // Planned work delays an alert, but a drain that leaves a database down is still an outage.
  interrupted: 75_000,
};

type Reviewed = Pick<TargetRow, "problem" | "relapses">;

/** Sends the events that are due, and returns what the caller must store in the target. */
export function reviewProblem(turn: Turn, replicas: Replicas): Reviewed {
  const { id, problem: old } = replicas.target;
  const reviewed = nextProblem(turn, replicas);
  if (old?.coversUntilMs && old.coversUntilMs !== reviewed.problem?.coversUntilMs)
    uncover(turn, id);
  return reviewed;
}

function nextProblem(turn: Turn, replicas: Replicas): Reviewed {
  const { state, nowMs } = turn;
  const { target, definition } = replicas;
  const { problem: old } = target;
  let { relapses } = target;
  // Otherwise a restart of the control plane could send alerts, or end them.
  if (!isInformed(state) && target.count > 0) return { problem: old, relapses };
  const code = symptomOf(state, replicas);
  if (code === undefined) return { problem: old && cleared(turn, replicas, old), relapses };
  // A check that fails and passes in turn ends no task, so nothing else counts it.
  if (code === "unhealthy" && (old?.code !== code || old.clearedMs !== undefined))
    relapses = withRelapse(target, nowMs);
  const type = isPartial(code) ? "service.degraded" : "service.down";
  // The outage must end, or it would hide the next one.
  const endsOutage = old?.announced === "service.down" && isPartial(code);
  const waitMs = Math.max(ALERT_AFTER_MS[code], endsOutage ? CALM_MS : 0);
  const cause = causeOf(state, replicas, code);
  const { sinceMs = nowMs, announced, coveredBy } = old ?? {};
  const coversUntilMs = cause?.text === old?.cause?.text ? old?.coversUntilMs : undefined;
  const problem = { code, sinceMs, announced, cause, coversUntilMs };
  if (announced === type) return { problem, relapses };
  // One that was covered is usually about to recover too.
  const alertMs = Math.min(old?.alertMs ?? Infinity, nowMs + (coveredBy ? GRACE_MS : waitMs));
  const mayBeCovered = !announced && (coveredBy !== undefined || nowMs >= alertMs);
  const first = mayBeCovered && coverOf(state, definition, { ...problem, coveredBy }, type);
  if (first) return { problem: { ...problem, coveredBy: first }, relapses };
  if (nowMs < alertMs) return { problem: { ...problem, alertMs }, relapses };
  if (endsOutage) announceEnd(turn, replicas, "is partly up again", nowMs - sinceMs);
  const others = cause ? othersWith(state, definition, cause) : [];
  announce(turn, definition, type, problemText(diagnose(state, replicas, problem), others));
  const untilMs = others.length > 0 ? nowMs + COVER_MS : undefined;
  return { problem: { ...problem, announced: type, coversUntilMs: untilMs }, relapses };
}

function cleared(turn: Turn, replicas: Replicas, old: Problem): Problem | undefined {
  const { target, all } = replicas;
  const { announced, sinceMs, clearedMs = turn.nowMs } = old;
  if (announced === undefined) return undefined;
  if (target.count > 0 && turn.nowMs < clearedMs + CALM_MS)
    return { ...old, alertMs: undefined, cause: undefined, coversUntilMs: undefined, clearedMs };
  const ifWanted = all.some(isServing) ? "is up again" : "has completed";
  const ifUnwanted = target.pool?.isOn ? "was scaled to zero" : "was stopped or deleted";
  announceEnd(turn, replicas, target.count > 0 ? ifWanted : ifUnwanted, clearedMs - sinceMs);
  return undefined;
}

function announceEnd(turn: Turn, { definition }: Replicas, phrase: string, afterMs: number): void {
  const text = `Service ${definition.id} ${phrase}, after ${formatSpan(afterMs)}.`;
  announce(turn, definition, "service.up", text);
}

/** When to review the problem again. Some are past, or infinite. */
export function problemTimesOf(
  state: State,
  target: TargetRow,
  replicas: Replicas,
): readonly number[] {
  if (target.problem === undefined) {
    const endMs =
      target.count > 0 || replicas.all.length > 0 ? startEndMs(state, target, replicas) : -Infinity;
    return endMs > -Infinity && !replicas.all.some(isServing) ? [endMs] : [];
  }
  const { alertMs = Infinity, clearedMs = Infinity } = target.problem;
  return [alertMs, clearedMs + CALM_MS, crashingUntilMs(target, replicas)];
}

/** `status` is never later than the alert, and is silent about a short planned interruption. */
export function shownProblemOf(state: State, id: string, nowMs: number): Problem | undefined {
  const problem = state.targets.get(id)?.problem;
  if (problem === undefined || problem.clearedMs !== undefined) return undefined;
  const isRoutine = problem.code === "interrupted" && nowMs < problem.sinceMs + GRACE_MS;
  return isRoutine && !problem.announced ? undefined : problem;
}

/** A failed step or one-off task is reported by its deployment or its command. */
function symptomOf(state: State, replicas: Replicas): ProblemCode | undefined {
  const { target, definition, all, pending, unsettled, nowMs } = replicas;
  const { spec } = definition;
  if (target.count === 0 || spec.rimrock.step || definition.oneOffOf) return undefined;
  const outage = all.some(isServing) ? undefined : outageOf(state, replicas);
  if (outage === "lost") return outage;
  const isRelapsing = outage !== "unhealthy" && nowMs < crashingUntilMs(target, replicas);
  const isCrashing = target.backoff?.isCrashLoop || isRelapsing;
  if (isCrashing && !hasSurvivor(target, all)) return "crashing";
  if (outage === "down") return outage;
  if (linkFaults(state, spec).length > 0) return "network";
  if (outage) return outage;
  const [requests] = requestFaults(state, target.id);
  if (requests) return requests.code === "REQUESTS_HANG" ? "requests_hang" : "requests_fail";
  if (unsettled.some((it) => whyStuck({ state, nowMs }, replicas, it))) return "stuck";
  // A new version that fails beside the old one fails its deployment instead.
  const judged = pending.filter((it) => !target.rollout || it.revision !== definition.revision);
  const fails = (it: InstanceRow) => isBroken(target, it) || failsChecks(it);
  if (isCrashing || judged.some(fails)) return "degraded";
  return requestFaults(state, target.id, "PART").length > 0 ? "requests_partial" : undefined;
}

/** For a service without a ready instance. Undefined if nobody can expect one yet, or anymore. */
function outageOf(state: State, replicas: Replicas): ProblemCode | undefined {
  const { target, all, pending, nowMs } = replicas;
  const wanted = all.filter(({ goal }) => goal === "RUNNING");
  // The loss of a temporary machine is routine, so it counts as an interruption at first.
  const isLost = (it: InstanceRow) =>
    it.lostSinceMs !== undefined && !it.isDrained && nowMs >= routineUntilMs(state, it);
  if (wanted.some(isLost)) return "lost";
  if (pending.some((it) => isBroken(target, it) || it.exit)) return "down";
  if (pending.some(failsChecks)) return "unhealthy";
  if (wanted.length > 0 && wanted.every(({ exit }) => exit))
    return isServer(state, replicas) ? "down" : undefined;
  const isOff = (it: InstanceRow) => it.lostSinceMs !== undefined && agentOf(state, it)?.fleetKind;
  if (followsFleets(state, target, replicas.definition.spec) && wanted.every(isOff))
    return undefined;
  const isStarting =
    (target.rollout && !hasServed(state, target)) || nowMs < startEndMs(state, target, replicas);
  return isStarting && !target.problem?.announced ? undefined : "interrupted";
}

/** A pool that wakes, and a daemon on machines that have just started, begin from nothing. */
function startEndMs(state: State, { pool }: TargetRow, { definition, all }: Replicas): number {
  const wanted = definition.spec.rimrock.everyAgent
    ? all.filter((it) => it.goal === "RUNNING")
    : [];
  const isOnFleets = wanted.every((it) => agentOf(state, it)?.fleetKind);
  const sinceMs = isOnFleets ? least(wanted.map((it) => it.sinceMs)) : undefined;
  return (sinceMs ?? pool?.wokeMs ?? -Infinity) + POOL_START_MS;
}

/** Its process has ended or is frozen, or nothing reaches it. */
function isBroken(target: TargetRow, instance: InstanceRow): boolean {
  if (isServing(instance) || instance.launch?.stop) return false;
  const tasks = instance.launch?.tasks ?? [];
  return hasJustFailed(target, instance) || tasks.some((it) => it.unreachable || it.restart?.down);
}

function failsChecks(instance: InstanceRow): boolean {
  return isRunning(instance) && healthOf(instance) === false;
}

/** Then even an exit with code 0 leaves clients without it. */
function isServer(state: State, { definition: { id, spec }, all }: Replicas): boolean {
  if (isRequiredTo(state, id, "completed")) return false;
  if (hasClients(spec) || tasksOf(spec).some(({ healthChecks }) => healthChecks > 0)) return true;
  const ranLong = all.some(({ exit }) => (exit?.ranMs ?? 0) >= ONE_SHOT_MAX_MS);
  return isRequiredTo(state, id, "healthy") || (ranLong && isRequiredTo(state, id, "started"));
}

function hasServed(state: State, { id, provedVersion, provedExit }: TargetRow): boolean {
  if (provedVersion === undefined || provedExit) return false;
  return instancesOf(definitionAt(state, id, provedVersion).spec) > 0;
}

/** The wait before `service.up` is part of the quiet time. */
function crashingUntilMs(target: TargetRow, { all }: Replicas): number {
  return relapsingUntilMs({ target, all }) - CALM_MS;
}
