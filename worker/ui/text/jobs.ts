/** Words about jobs and their runs. */

import type { InstanceCounts, JobAttempt, JobRun, ListedJob } from "../../protocol/jobs/answers.ts";
import type { Job } from "../../protocol/jobs/job.ts";
import { type ProgressPart, stateMark, stateWord } from "../../sdk/views/states.ts";
import { formatCount, formatNumber, formatSpan } from "../../std/readable.ts";

/** A job that is running again after a failure has not recovered yet. */
export function failingFirst(jobs: readonly ListedJob[]): readonly ListedJob[] {
  const isFailing = ({ counts, paused }: ListedJob) => counts.failed_in_a_row > 0 && !paused;
  return jobs.toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a)));
}

/** A job's history does not say how many of the remaining instances are running. */
export function instanceParts(counts: InstanceCounts): readonly ProgressPart[] {
  const { total, succeeded, failed, killed } = counts;
  return [
    { mark: "failed", count: failed, label: "failed" },
    { mark: "killed", count: killed, label: "killed" },
    { mark: "done", count: succeeded, label: "succeeded" },
    { mark: "idle", count: total - succeeded - failed - killed, label: "remaining" },
  ];
}

/**
 * Newest first. Among several instances, those whose latest attempt has failed come before all
 * others, so the first entry is always the one whose log matters most.
 */
export function attemptsInOrder({ attempts, instances }: JobRun): readonly JobAttempt[] {
  const newestFirst = attempts.toReversed();
  if (instances === undefined) return newestFirst;
  const rankOf = (attempt: JobAttempt): number => {
    if (newestFirst.find(({ instance }) => instance === attempt.instance) !== attempt) return 2;
    return ["failed", "away"].includes(stateMark(attempt.state)) ? 0 : 1;
  };
  return newestFirst.toSorted((a, b) => rankOf(a) - rankOf(b));
}

export function runWord({ state, exit_code, late, span }: JobRun): string {
  if (span) return `${state} ${formatNumber(span.count)} times`;
  const code = state === "failed" && exit_code ? `: exit ${exit_code}` : "";
  return stateWord(state) + code + (late ? ", late" : "");
}

export function starterOf({ cause, by }: JobRun): string {
  return by ?? { schedule: "schedule", parents: "parent jobs", hand: "manual request" }[cause];
}

export function durationMsOf(
  { started, ended }: Pick<JobRun, "started" | "ended">,
  nowMs: number,
): number | undefined {
  return started
    ? Math.max(0, (ended ? Date.parse(ended) : nowMs) - Date.parse(started))
    : undefined;
}

export function durationOf(run: Pick<JobRun, "started" | "ended">, nowMs: number): string {
  const ms = durationMsOf(run, nowMs);
  return ms === undefined ? "" : formatSpan(ms);
}

/** `runs` are newest first. The due times that a pause or a long run skips must not hide it. */
export function mainRun(runs: readonly JobRun[]): JobRun | undefined {
  return (
    runs.find(({ state }) => state === "running") ??
    runs.findLast(({ state }) => state === "waiting") ??
    runs.find(({ state, cause }) => state !== "skipped" || cause !== "schedule") ??
    runs[0]
  );
}

/** The policies that apply to the job, by their headings. */
export function rulesOf(job: Job): Record<string, string | undefined> {
  const { retries, backoff, allowedHours: hours, alarms, pauseAfterFailures: failures } = job;
  const span = (seconds = 0) => (seconds > 0 ? formatSpan(seconds * 1_000) : undefined);
  const overlaps = {
    skip: "Skip the new run",
    queue: `Queue up to ${formatCount(job.queueLimit, "run")}`,
    replace: "Kill the previous run",
    allow: "Run both",
  };
  const misses = {
    latest: "Catch up the latest missed run",
    all: "Catch up every missed run",
    none: "Skip missed runs",
  };
  const causes = [
    alarms.failures && formatCount(alarms.failures, "failure"),
    alarms.lateSeconds && `${span(alarms.lateSeconds)} of start delay`,
    alarms.longSeconds && `${span(alarms.longSeconds)} of run time`,
    alarms.silentSeconds && `${span(alarms.silentSeconds)} without a success`,
  ];
  return {
    "If still running": job.schedule || job.parents ? overlaps[job.overlap] : undefined,
    "After an outage": job.schedule && misses[job.missed],
    Retries: retries > 0 ? `${retries}, the first after ${span(backoff.seconds) ?? "0 s"}` : "None",
    "Parallel instances": job.parallel?.toString(),
    Priority: job.priority?.toString(),
    "Time limit": span(job.timeLimitSeconds),
    "Max. failed instances": job.maxFailedInstances?.toString(),
    "If unreachable":
      job.unreachableSeconds === undefined
        ? undefined
        : `Starts elsewhere after ${span(job.unreachableSeconds) ?? "0 s"}`,
    "Must start within": span(job.startDeadlineSeconds),
    "Allowed hours":
      hours &&
      [hours.days, `${hours.from}–${hours.to}`, hours.zone ?? job.schedule?.zone ?? "UTC"]
        .join(" ")
        .trim(),
    "Pauses after": failures ? `${formatCount(failures, "failure")} in a row` : undefined,
    "Alert after": causes.filter(Boolean).join(", or "),
  };
}
