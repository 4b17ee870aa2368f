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
    waiting: "waits to run",
    paused: "is paused",
    failing: failuresOf(job),
    scheduled: untilMs >= 1_000 ? `is due in ${formatSpan(untilMs)}` : "is due now",
    finished: "has no due time left",
    idle: job.parents?.length ? "runs after its parents" : "runs by hand",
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
  return by ?? { schedule: "its schedule", parents: "its parents", hand: "hand" }[cause];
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
    replace: "Kill the earlier run",
    allow: "Run both",
  };
  const misses = {
    latest: "Run the latest due time",
    all: "Run every due time",
    none: "Skip what was missed",
  };
  const causes = [
    alarms.failures && formatCount(alarms.failures, "failure"),
    alarms.lateSeconds && `${span(alarms.lateSeconds)} of delay`,
    alarms.longSeconds && `${span(alarms.longSeconds)} of running`,
    alarms.silentSeconds && `${span(alarms.silentSeconds)} without a success`,
  ];
  return {
    "If still running": job.schedule || job.parents ? overlaps[job.overlap] : undefined,
    "After an outage": job.schedule && misses[job.missed],
    Retries: retries > 0 ? `${retries}, the first after ${span(backoff.seconds) ?? "0 s"}` : "None",
    "Time limit": span(job.timeLimitSeconds),
    "Must start within": span(job.startDeadlineSeconds),
    "Allowed hours":
      hours &&
      [hours.days, `${hours.from}–${hours.to}`, hours.zone ?? job.schedule?.zone ?? "UTC"]
        .join(" ")
        .trim(),
    "Pauses after": failures ? `${formatCount(failures, "failure")} in a row` : undefined,
    "Alarm after": causes.filter(Boolean).join(", or "),
  };
}
