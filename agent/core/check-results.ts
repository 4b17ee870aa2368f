/** Judges the checks of a task with the `rimrock` field (semantics.md#several-checks). */
import type { CheckResults, HealthResult } from "../../worker/protocol/rimrock/checks.ts";
import { healthChecksOf } from "../../worker/protocol/task-checks.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { cutText } from "../../worker/std/cut-text.ts";
import { type CheckResult, isHealthy, type PlannedCheck } from "./check-plan.ts";

/** Most tasks fail a check or two while they start. Only a longer wait is worth an update. */
const QUIET_START_MS = 2_000;
const CAUSE_LENGTH = 256;

export interface Observation {
  readonly result: CheckResult;
  readonly runningMs: number;
  readonly wallMs: number;
  readonly latest: CheckResults;
  readonly reported: CheckResults;
}

export interface Judgement {
  readonly results: CheckResults;
  readonly action: "NONE" | "REPORT" | "KILL";
  readonly message?: string;
}

export function emptyResults(task: mesos.TaskInfo): CheckResults {
  const readiness = task.rimrock?.readiness_checks ?? [];
  return {
    health_checks: healthChecksOf(task).map(() => ({})),
    readiness_checks: readiness.map(({ name }) => ({ name, ready: false })),
    ...(readiness.length > 0 && { ready: false }),
  };
}

/** Undefined until one check has failed or all have passed. */
export function overallHealth({ health_checks = [] }: CheckResults): boolean | undefined {
  if (health_checks.some(({ healthy }) => healthy === false)) return false;
  return (health_checks.length > 0 && health_checks.every(({ healthy }) => healthy)) || undefined;
}

export function judgeHealth(
  { check, index, plan, ignoresHttp1xx, retries }: PlannedCheck & { readonly purpose: "HEALTH" },
  { result, runningMs, wallMs, latest, reported }: Observation,
): Judgement {
  if (ignoresHttp1xx && result.kind === "STATUS_CODE" && result.code < 200)
    return { results: latest, action: "NONE" };
  const before = latest.health_checks?.[index] ?? {};
  const updated = (fields: HealthResult): CheckResults => ({
    ...latest,
    health_checks: latest.health_checks?.with(index, { ...before, ...fields }),
  });
  const time = wallMs / 1_000;
  const health = isHealthy(result, check);
  if (health.ok) {
    const times = { first_success: before.first_success ?? time, last_success: time };
    const only_on_loopback = before.healthy ? before.only_on_loopback : result.isOnlyOnLoopback;
    const results = updated({ healthy: true, consecutive_failures: 0, ...times, only_on_loopback });
    return { results, action: before.healthy ? "NONE" : "REPORT" };
  }
  const cause = cutText(health.error, CAUSE_LENGTH);
  if (before.first_success === undefined && runningMs <= plan.graceMs) {
    const isKnown = reported.health_checks?.[index]?.last_failure_cause === cause;
    if (isKnown || runningMs < QUIET_START_MS) return { results: latest, action: "NONE" };
    const message = `Health check has not passed yet: ${cause}`;
    return { results: updated({ last_failure_cause: cause }), action: "REPORT", message };
  }
  const failures = (before.consecutive_failures ?? 0) + 1;
  if (before.healthy && failures < Math.min(retries, plan.failuresToKill))
    return { results: updated({ consecutive_failures: failures }), action: "NONE" };
  const results = updated({
    healthy: false,
    consecutive_failures: failures,
    last_failure: time,
    last_failure_cause: cause,
  });
  const message = `Health check failed (${failures} in a row): ${cause}`;
  if (failures >= plan.failuresToKill) return { results, action: "KILL", message };
  return { results, action: before.healthy === false ? "NONE" : "REPORT", message };
}

/** A new body alone is not a change: many bodies contain the time. */
export function judgeReadiness(
  { check, index }: PlannedCheck & { readonly purpose: "READINESS" },
  { result, runningMs, latest, reported }: Observation,
): Judgement {
  const { name, http } = check;
  const statuses = http.statuses?.length ? http.statuses : [200];
  const verdict = isHealthy(result, { http: { ...http, statuses } });
  const cause = verdict.ok ? undefined : cutText(verdict.error, CAUSE_LENGTH);
  const isAnswered = result.kind === "STATUS_CODE";
  const readiness_checks = (latest.readiness_checks ?? []).with(index, {
    name,
    ready: verdict.ok,
    ...(cause !== undefined && { last_failure_cause: cause }),
    ...(isAnswered &&
      result.content && { last_response: { status: result.code, ...result.content } }),
  });
  const ready = readiness_checks.every((each) => each.ready);
  const results = { ...latest, readiness_checks, ready };
  if (verdict.ok) return { results, action: "REPORT" };
  const isNew = reported.readiness_checks?.[index]?.last_failure_cause !== cause;
  const action = isNew && (isAnswered || runningMs >= QUIET_START_MS) ? "REPORT" : "NONE";
  return { results, action, message: `Readiness check '${name}' has not passed yet: ${cause}` };
}
