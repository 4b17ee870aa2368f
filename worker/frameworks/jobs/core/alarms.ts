/** The events of jobs. A job has one alert, which lasts until its last alarm has ended. */

import { formatSpan } from "../../../std/readable.ts";
import type { Announcement } from "../../core/contract.ts";
import type { JobsTurn } from "./kinds.ts";
import { ALARM_PAUSE_MS, COVER_MS, COVER_SEARCH_MAX } from "./limits.ts";
import {
  type Alarm,
  hasStarted,
  type JobRow,
  type Pause,
  type RunFacts,
  type RunName,
} from "./rows.ts";

/** A success that was itself late or long, or made another run miss, does not end these. */
const ABOUT_TIMING: readonly Alarm[] = ["late", "long", "missed"];

export function announce(
  { effects }: JobsTurn,
  { name, role, owner, user }: JobRow,
  type: Announcement["type"],
  message: string,
): void {
  effects.push({ type: "ANNOUNCE", announcement: { type, id: name, message, role, owner, user } });
}

export function raise(turn: JobsTurn, name: string, alarm: Alarm, message: string): void {
  const { state, nowMs } = turn;
  if (ABOUT_TIMING.includes(alarm)) state.changeJob(name, { troubledMs: nowMs });
  const job = state.job(name);
  const stands = job.alarms.includes(alarm);
  if (stands && nowMs < (job.announcedMs[alarm] ?? 0) + ALARM_PAUSE_MS) return;
  state.changeJob(name, {
    alarms: stands ? job.alarms : [...job.alarms, alarm],
    announcedMs: { ...job.announcedMs, [alarm]: nowMs },
  });
  announce(turn, job, `job.${alarm}`, message);
}

/** Whether another job's alert about the same secret reaches the people who see this job. */
export function isCovered({ state, nowMs }: JobsTurn, job: JobRow, secret: string): boolean {
  if (job.alarms.includes("failing")) return false;
  return state.jobs.someTroubled(
    COVER_SEARCH_MAX,
    (other) =>
      other.missingSecret === secret &&
      other.alarms.includes("failing") &&
      nowMs - (other.counters.lastErrorMs ?? 0) < COVER_MS &&
      other.role === job.role &&
      other.owner === job.owner &&
      other.user === job.user,
  );
}

export function recover(turn: JobsTurn, run: RunFacts): void {
  const job = turn.state.job(run.name);
  const wasSmooth = (job.troubledMs ?? 0) <= run.readyMs;
  const ended = job.alarms.filter(
    (alarm) => alarm !== "stuck" && (wasSmooth || !ABOUT_TIMING.includes(alarm)),
  );
  restartSilence(turn, job.name);
  endAlarms(turn, job, ended, `${runText(run)} succeeded. Cleared alerts: ${ended.join(", ")}`);
}

/** Ends the alarms that are turned off, and those about timing whose cause is over. */
export function reviewAlarms(turn: JobsTurn, name: string): void {
  const { state, nowMs } = turn;
  const job = state.jobs.get(name);
  if (job === undefined || job.alarms.length === 0) return;
  const { rules, paused, nextDueMs = Infinity, troubledMs = 0, counters } = job;
  const { lateSeconds, longSeconds, failures, silentSeconds } = rules.alarms;
  // A frequent job keeps them until a run has no trouble, or each run would send two events.
  const runsSoon = !paused && nextDueMs <= nowMs + ALARM_PAUSE_MS;
  const runs = runsSoon ? [] : state.liveRunsOf(name);
  const holds: Readonly<Record<Alarm, boolean>> = {
    late: lateSeconds > 0 && (runsSoon || runs.some((run) => run.isLate && !hasStarted(run))),
    long:
      longSeconds > 0 &&
      (runsSoon ||
        runs.some((run) => state.partsOf(run).some((it) => "isLong" in it && it.isLong))),
    missed: lateSeconds > 0 && (runsSoon || (counters.lastSuccessMs ?? 0) <= troubledMs),
    failing: failures > 0,
    silent: silentSeconds > 0,
    stuck: true,
  };
  const ended = job.alarms.filter((alarm) => !holds[alarm]);
  endAlarms(turn, job, ended, `Cleared alerts: ${ended.join(", ")}`);
}

export function endAlarms(
  turn: JobsTurn,
  job: JobRow,
  ended: readonly Alarm[],
  message: string,
): void {
  if (ended.length === 0) return;
  const alarms = job.alarms.filter((alarm) => !ended.includes(alarm));
  turn.state.changeJob(job.name, { alarms });
  if (alarms.length === 0) announce(turn, job, "job.recovered", message);
}

export function restartSilence({ state, nowMs }: JobsTurn, name: string): void {
  const { rules, paused } = state.job(name);
  const isMuted = paused && !paused.isAfterFailures;
  state.changeJob(name, {
    silentAtMs: isMuted ? undefined : after(nowMs, rules.alarms.silentSeconds),
  });
}

export function checkSilence(turn: JobsTurn, name: string): void {
  const { state, nowMs } = turn;
  const { silentAtMs = Infinity, rules, counters, createdMs } = state.job(name);
  if (silentAtMs > nowMs) return;
  const span = formatSpan(nowMs - (counters.lastSuccessMs ?? createdMs));
  raise(turn, name, "silent", `No run has succeeded for ${span}`);
  const seconds = Math.max(rules.alarms.silentSeconds, ALARM_PAUSE_MS / 1_000);
  state.changeJob(name, { silentAtMs: after(nowMs, seconds) });
}

export function pause(turn: JobsTurn, name: string, why: Omit<Pause, "sinceMs">): void {
  const { state, nowMs } = turn;
  state.changeJob(name, { paused: { ...why, sinceMs: nowMs } });
  if (!why.isAfterFailures) restartSilence(turn, name);
  state.untended.add(name);
  const job = state.job(name);
  announce(turn, job, "job.paused", why.message);
  // `status` leaves out a job that a person has paused, and no run would end its alarms.
  const ended = why.isAfterFailures ? [] : job.alarms.filter((alarm) => alarm !== "stuck");
  endAlarms(turn, job, ended, `${why.message}. Cleared alerts: ${ended.join(", ")}`);
}

/** Undefined for a span that is turned off. */
export function after(fromMs: number, seconds: number | undefined): number | undefined {
  return seconds ? fromMs + Math.ceil(seconds * 1_000) : undefined;
}

export function runText({ dueMs }: RunName): string {
  return `The run scheduled for ${new Date(dueMs).toISOString()}`;
}
