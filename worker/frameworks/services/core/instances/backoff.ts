/** What follows when a task ends by itself: a growing delay, and a stop if it has never worked. */

import { instancesOf, schedulingOf } from "../../../../protocol/services/run-spec.ts";
import { splitVersion } from "../../../../protocol/tasks/secrets.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { type FailedLaunch, withFailure } from "../../../../sdk/placement/failures.ts";
import { defined } from "../../../../std/assert.ts";
import { formatCount, formatSpan } from "../../../../std/readable.ts";
import { secretNamesOf } from "../../../task/secrets.ts";
import { hasClients } from "../../model/lifecycle.ts";
import { delayedUntilMs } from "../facts/queue.ts";
import { isServing, startedMsOf } from "../rows/instance-facts.ts";
import type {
  Definition,
  Failure,
  InstanceRow,
  Launch,
  TargetRow,
  Task,
  Version,
} from "../rows.ts";
import { definitionAt, instancesOfService, targetOf } from "../selectors.ts";
import { announce, type Turn } from "../turn.ts";
import { relapsesAfterCrash } from "./relapses.ts";

/** A failure after so long in service begins a new row of failures. */
export const STABLE_MS = 60_000;
/** Without it, a launch that the master refuses would be repeated as fast as offers come. */
const REFUSED_DELAY_MS = 1_000;
/** After so long without a failure, every agent is as good as any other again. */
const AVOIDED_MS = 600_000;

export function recordFailure(
  { state, nowMs }: Turn,
  instance: InstanceRow,
  task: Task,
  reason?: mesos.TaskStatus["reason"],
): void {
  const isAtLaunch = task.state === "TASK_ERROR" || reason === "REASON_CONTAINER_LAUNCH_FAILED";
  const { agentId, hostname } = defined(instance.site, "a launch has a site");
  const lastFailure = {
    instanceId: instance.id,
    taskId: task.id,
    state: task.state,
    message: task.message ?? "",
    agentId,
    hostname,
    version: instance.version,
    atMs: nowMs,
    isAtLaunch: isAtLaunch || undefined,
  };
  const target = targetOf(state, instance.serviceId);
  const { revision } = instance;
  const launches = withFailure(failedLaunches(target, revision, nowMs), agentId, task.message);
  // One crash after a long time says little about the agent, and a move would undo the spread.
  const failedOn = wasStable(instance, nowMs)
    ? target.failedOn
    : { revision, launches, lastMs: nowMs };
  // Users notice neither a worker that ends by design, nor a new version beside one that serves.
  const servesBeside = (matches: (it: InstanceRow) => boolean): boolean =>
    instancesOfService(state, target.id).some((it) => matches(it) && isServing(it));
  const isUnnoticed =
    (task.state === "TASK_FINISHED" &&
      wasStable(instance, nowMs) &&
      (!hasClients(definitionAt(state, target.id, instance.version).spec) ||
        servesBeside((it) => it.id !== instance.id))) ||
    (target.rollout !== undefined && servesBeside((it) => it.revision !== revision));
  // What has not started has not come back either, and is simply down.
  const relapses =
    isUnnoticed || isAtLaunch ? target.relapses : relapsesAfterCrash(target, instance, nowMs);
  state.targets.put({ ...target, lastFailure, failedOn, relapses });
}

/** The secret may be what they lacked. */
export function retryUsersOf({ state, dirty }: Turn, secret: string): void {
  for (const target of state.targets.rows().filter(({ backoff }) => backoff)) {
    const names = secretNamesOf(definitionAt(state, target.id, target.version).spec);
    if (!names.some((it) => splitVersion(it).name === secret)) continue;
    // The master's message may ask for what has just been done.
    const message = `Secret '${secret}' was missing or not allowed, and has been set since`;
    const { lastFailure: last } = target;
    const isNamed = ["'", "@"].some((end) => last?.message?.includes(`'${secret}${end}`));
    const isCause = last?.state === "TASK_ERROR" && isNamed;
    const lastFailure = isCause ? { ...last, message } : last;
    state.targets.put({ ...target, backoff: undefined, lastFailure });
    dirty.add(target.id);
  }
}

/** The failures that steer the revision's next launch. */
export function failedLaunches(
  { failedOn, backoff }: TargetRow,
  revision: Version,
  nowMs: number,
): readonly FailedLaunch[] {
  if (failedOn?.revision !== revision) return [];
  return nowMs < failedOn.lastMs + (backoff?.delayMs ?? 0) + AVOIDED_MS ? failedOn.launches : [];
}

/** An old revision must not hold up its replacement, so it gets a time of its own to retry at. */
export function backOff(turn: Turn, instance: InstanceRow, launch: Launch): number | undefined {
  const { state, nowMs } = turn;
  const target = targetOf(state, instance.serviceId);
  const definition = definitionAt(state, target.id, target.version);
  const { backoff, backoffFactor, maxLaunchDelay } = schedulingOf(definition.spec).backoff;
  const leastMs = launch.tasks.some((it) => it.state === "TASK_ERROR") ? REFUSED_DELAY_MS : 0;
  const bounded = (ms: number) =>
    Math.max(leastMs, Math.round(Math.min(ms, maxLaunchDelay * 1_000)));
  if (instance.revision !== definition.revision) {
    const growth =
      wasStable(instance, nowMs) || backoff === 0 ? 1 : backoffFactor ** (instance.incarnation - 1);
    return nowMs + bounded(backoff * 1_000 * growth);
  }
  const { failedMs = 0, delayMs: lastMs = 0 } = target.backoff ?? {};
  const grows = nowMs - failedMs - lastMs < maxLaunchDelay * 1_000;
  const delayMs = bounded(Math.max(grows ? lastMs * backoffFactor : 0, backoff * 1_000));
  countFailure(turn, instance, { definition, delayMs });
  return undefined;
}

/** A kill by a health check adds no delay, as in Marathon, but counts towards `crashLimit`. */
export function countUnhealthy(turn: Turn, instance: InstanceRow): void {
  const target = targetOf(turn.state, instance.serviceId);
  const definition = definitionAt(turn.state, target.id, target.version);
  if (instance.revision !== definition.revision || definition.spec.rimrock.crashLimit === 0) return;
  const delayMs = Math.max(0, delayedUntilMs(target) - turn.nowMs);
  countFailure(turn, instance, { definition, delayMs });
}

function countFailure(
  turn: Turn,
  instance: InstanceRow,
  { definition, delayMs }: { readonly definition: Definition; readonly delayMs: number },
): void {
  const { state, nowMs } = turn;
  const target = targetOf(state, instance.serviceId);
  if (target.backoff?.isCrashLoop) return;
  const { stagedMs } = defined(instance.launch, "a failure ends a launch");
  const { failures: before = 0, failedMs = 0, delayMs: lastMs = 0 } = target.backoff ?? {};
  const { maxLaunchDelay } = schedulingOf(definition.spec).backoff;
  // The time that a launch takes to fail is not a quiet time.
  const quietMs = stagedMs - delayedUntilMs(target);
  const isInRow =
    quietMs < Math.max(STABLE_MS, maxLaunchDelay * 1_000) && !wasStable(instance, nowMs);
  // Instances that were launched together count once, even if they are refused in that instant.
  const isRetry = lastMs > 0 ? stagedMs > failedMs : stagedMs >= failedMs;
  const counted = isInRow ? before + Number(isRetry) : 1;
  const failures = mayLackQuorum(turn, instance) ? 0 : counted;
  const { crashLimit } = definition.spec.rimrock;
  const isAtLimit = crashLimit > 0 && failures >= crashLimit;
  const isCrashLoop = isAtLimit && !hasWorked(turn, target, definition);
  const longestMs = Math.max(delayMs, Math.round(maxLaunchDelay * 1_000));
  const backoff = {
    failures,
    failedMs: nowMs,
    delayMs: isAtLimit ? longestMs : delayMs,
    isCrashLoop,
  };
  const isAlerting = isAtLimit || target.isAlerting;
  const delayed = state.targets.put({ ...target, backoff, isAlerting });
  if (isCrashLoop) announce(turn, definition, "service.crash_loop", crashLoopText(delayed));
  else if (isAtLimit && (before < crashLimit || !target.isAlerting)) {
    const count = `${formatCount(failures, "failure")} in a row${failureClause(target.lastFailure)}`;
    const text = `Crash loop: restarting every ${formatSpan(longestMs)} after ${count}.`;
    announce(turn, definition, "service.crash_loop", text);
  }
}

/** Then the cause is probably outside the service, such as a database that is down. */
function hasWorked({ state }: Turn, target: TargetRow, { revision }: Definition): boolean {
  const { id, provedVersion } = target;
  if (provedVersion === undefined) return false;
  const proved = definitionAt(state, id, provedVersion);
  return proved.revision === revision && instancesOf(proved.spec) > 0;
}

function wasStable(instance: InstanceRow, nowMs: number): boolean {
  return instance.launch?.isProved === true && nowMs - startedMsOf(instance) >= STABLE_MS;
}

/** A stop would keep the set from forming again when its machines return. */
function mayLackQuorum({ state }: Turn, { member, serviceId }: InstanceRow): boolean {
  if (member === undefined) return false;
  return instancesOfService(state, serviceId).some(
    ({ goal, lostSinceMs }) => goal === "RUNNING" && lostSinceMs !== undefined,
  );
}

export function crashLoopText({ id, backoff, lastFailure, rollout }: TargetRow): string {
  // A deployment fails instead, and is rolled back.
  const advice = rollout ? "" : ` Deploy a fix, or try again with: rimrock service restart ${id}`;
  const failures = formatCount(backoff?.failures ?? 0, "failure");
  return `Crash loop: stopped restarting after ${failures} in a row${failureClause(lastFailure)}.${advice}`;
}

export function failureClause(failure: Failure | undefined): string {
  if (failure === undefined) return "";
  const { state, hostname, message } = failure;
  return `. Last failure on ${hostname}: ${message.replace(/\.$/, "") || state}`;
}
