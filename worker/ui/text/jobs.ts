/** Words about jobs and their runs. */
import type { JobRun, JobRunState, JobState, ListedJob } from "../../protocol/jobs/answers.ts";
import type { Job } from "../../protocol/jobs/job.ts";
import { failuresOf } from "../../sdk/attention/jobs.ts";
import { formatCount, formatNumber, formatSpan } from "../../std/readable.ts";
import type { Mark } from "./states.ts";

export const jobMarks: Readonly<Record<JobState, Mark>> = {
  running: "running",
  waiting: "waiting",
  paused: "killed",
  failing: "failed",
  scheduled: "idle",
  finished: "done",
  idle: "idle",
};

export const runMarks: Readonly<Record<JobRunState, Mark>> = {
  waiting: "waiting",
  running: "running",
  succeeded: "done",
  failed: "failed",
  killed: "killed",
  skipped: "skipped",
};

export function jobVerdict(job: ListedJob, nowMs: number): string {
  const untilMs = Date.parse(job.next_due ?? "") - nowMs;
  const verdicts: Record<JobState, string> = {
    running: "is running",
    waiting: "has a pending run",
    paused: "is paused",
    failing: failuresOf(job),
    scheduled: untilMs >= 1_000 ? `runs next in ${formatSpan(untilMs)}` : "is about to run",
    finished: "has no more scheduled runs",
    idle: job.parents?.length ? "runs after its parent jobs" : "runs only when started manually",
  };
  return `${job.name} ${verdicts[job.state]}`;
}

export function runWord({ state, exit_code, late, span }: JobRun): string {
  if (span) return `${state} ${formatNumber(span.count)} times`;
  return (
    state + (state === "failed" && exit_code ? `: exit ${exit_code}` : "") + (late ? ", late" : "")
  );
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
    Instances: (job.each?.length ?? job.instances)?.toString(),
    "Parallel instances": job.parallel?.toString(),
    Priority: job.priority?.toString(),
    "Time limit": span(job.timeLimitSeconds),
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
