/** The core's rows as answers. */

import type {
  JobAttempt,
  JobRun,
  JobRunState,
  JobState,
  ListedJob,
} from "../../../protocol/jobs/answers.ts";
import { formatCount } from "../../../std/readable.ts";
import { ALARMING } from "../core/endings.ts";
import { isAway } from "../core/entries.ts";
import { unreachableOf, unreachableOfJob } from "../core/outlook.ts";
import { attemptsOf } from "../core/progress.ts";
import {
  type Alarm,
  type Attempt,
  type EndedRun,
  isLive,
  isRunning,
  type JobRow,
  type LiveRun,
  lastAttemptOf,
  type Progress,
  type Rules,
  type Run,
} from "../core/rows.ts";
import { historyOf, whyAsleep, whyWaiting } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { wordsOf } from "../model/preview.ts";

const RUN_STATES: Readonly<Record<Run["state"], JobRunState>> = {
  WAITING: "waiting",
  RUNNING: "running",
  SUCCEEDED: "succeeded",
  FAILED: "failed",
  KILLED: "killed",
  SKIPPED: "skipped",
};
const CAUSES: Readonly<Record<Run["trigger"], JobRun["cause"]>> = {
  SCHEDULE: "schedule",
  PARENTS: "parents",
  HAND: "hand",
  RESTART: "hand",
  MARK: "hand",
};
const ALARMS: Readonly<Record<Exclude<Alarm, "failing" | "stuck">, string>> = {
  late: "A run did not start on time.",
  long: "A run took longer than alarms.longSeconds allows.",
  missed: "A scheduled run was skipped.",
  silent: "No run has succeeded within alarms.silentSeconds.",
};

/** The entries in which a failure's message is looked for. */
const LOOKED_BACK = 100;

export function timeOf(ms: number): string;
export function timeOf(ms: number | undefined): string | undefined;
export function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

export function stateOfRun(run: Run): JobRunState {
  return isRunning(run) ? "running" : RUN_STATES[run.state];
}

export function stateOf(state: State, job: JobRow): JobState {
  const live = state.liveRunsOf(job.name);
  const hasTask = live.some((run) => state.partsOf(run).some(isRunning));
  if (live.length > 0) return hasTask ? "running" : "waiting";
  if (job.paused) return "paused";
  if (job.counters.errorsSinceLastSuccess > 0) return "failing";
  if (job.nextDueMs !== undefined) return "scheduled";
  return job.rules.schedule ? "finished" : "idle";
}

export function whenInWords({ schedule, parents = [], when }: Rules): string {
  if (schedule) return wordsOf(schedule);
  return parents.length === 0
    ? "Manual (no schedule)"
    : `After ${parents.join(when === "any" ? " or " : " and ")}`;
}

export function listedJob(state: State, job: JobRow): ListedJob {
  const { name, role, rules, counters, paused } = job;
  const { description, labels } = state.definitionOf(name);
  const live = state.liveRunsOf(name);
  const waiting = live.filter((run) => !isRunning(run));
  const unreachable = unreachableOfJob(state, name);
  const [last] = historyOf(state, job, { limit: 1 });
  const isImpaired =
    job.alarms.length > 0 ||
    (last?.state === "SKIPPED" && ALARMING.includes(last.reason)) ||
    live.some((run) => run.progress?.failed || !state.partsOf(run).every(runsWell));
  return {
    name,
    state: stateOf(state, job),
    paused: paused !== undefined,
    role,
    description,
    labels,
    schedule: rules.schedule,
    parents: rules.parents,
    words: whenInWords(rules),
    next_due: paused ? undefined : timeOf(job.nextDueMs),
    last_run: last && shownRun(state, last),
    counts: {
      running: live.length - waiting.length,
      waiting: waiting.length,
      succeeded: counters.successCount,
      failed: counters.errorCount,
      failed_in_a_row: counters.errorsSinceLastSuccess,
    },
    unreachable,
    impaired: isImpaired || undefined,
    why:
      (live[0] && whyOf(state, live[0])) ??
      unreachable?.message ??
      paused?.message ??
      whyAsleep(state, job) ??
      troubleOf(state, job, last),
  };
}

function runsWell(run: LiveRun): boolean {
  return run.state === "RUNNING" && lastAttemptOf(run).startedMs !== undefined && run.failures < 2;
}

function troubleOf(state: State, job: JobRow, last: Run | undefined): string | undefined {
  const { alarms, counters } = job;
  const count = counters.errorsSinceLastSuccess;
  const sentences = alarms.flatMap((alarm) =>
    alarm === "failing" || alarm === "stuck" ? [] : ALARMS[alarm],
  );
  if (count > 0) {
    const isCounted = (run: Run): run is EndedRun =>
      run.state === "FAILED" && run.endedMs === counters.lastErrorMs;
    // Due times that were skipped while it ran have later entries.
    const entries =
      last && isCounted(last) ? [last] : historyOf(state, job, { limit: LOOKED_BACK });
    const failed = entries.find(isCounted);
    const ending = failed ? `: ${failed.message}` : ".";
    sentences.push(
      `${count > 1 ? `${formatCount(count, "run")} in a row` : "The last run"} failed${ending}`,
    );
  }
  return sentences.join(" ") || undefined;
}

export function shownRun(state: State, run: Run): JobRun {
  const ended = isLive(run) ? undefined : run;
  const stretch = ended?.stretch;
  const due = timeOf(run.dueMs);
  // A restart keeps the earlier attempts, but they do not count towards its duration.
  const { progress } = run;
  const attempts = attemptsOf(state, run);
  const own = attempts.filter(
    ({ launchedMs }) => run.trigger !== "RESTART" || launchedMs >= run.readyMs,
  );
  return {
    job: run.name,
    due,
    span: stretch && { first: due, last: timeOf(stretch.lastDueMs), count: stretch.count },
    state: stateOfRun(run),
    cause: CAUSES[run.trigger],
    by: run.by,
    late: run.isLate ?? false,
    started: timeOf(progress?.startedMs) ?? (own[0] && shownAttempt(own[0]).started),
    ended: timeOf(ended?.endedMs),
    exit_code: progress ? exitCodeOfAll(run, progress) : own.at(-1)?.exitCode,
    why: whyOf(state, run),
    input: run.input,
    instances: progress && {
      total: progress.instances,
      succeeded: progress.succeeded,
      failed: progress.failed,
      killed: progress.killed,
    },
    attempts: attempts.map(shownAttempt),
  };
}

function exitCodeOfAll(run: Run, { failure }: Progress): number | undefined {
  if (isLive(run)) return undefined;
  return run.state === "SUCCEEDED" ? 0 : failure?.exitCode;
}

function whyOf(state: State, run: Run): string | undefined {
  const last = run.attempts.at(-1);
  if (run.state === "WAITING") {
    const away = state.instancesOf(run).find(isAway);
    const why = whyWaiting(state, run);
    return away ? `${why} ${whyOf(state, away)}` : why;
  }
  if (run.state !== "RUNNING") return run.message;
  // A row of an earlier release gets its absence with the next update.
  if (isAway(run))
    return unreachableOf(state, { ...run, absence: run.absence ?? { sinceMs: run.readyMs } })
      ?.message;
  if (last?.state === "TASK_FINISHED")
    return "The command has exited; waiting for the asynchronous job to report its result.";
  return run.stop?.message;
}

function shownAttempt(attempt: Attempt): JobAttempt {
  return {
    number: attempt.number,
    instance: attempt.instance,
    task_id: attempt.taskId,
    framework_id: attempt.frameworkId,
    state: attempt.state,
    agent_id: attempt.site.agentId,
    hostname: attempt.site.hostname,
    spare: attempt.isSpare,
    started: timeOf(attempt.startedMs ?? attempt.launchedMs),
    ended: timeOf(attempt.endedMs),
    exit_code: attempt.exitCode,
    message: attempt.message,
  };
}
