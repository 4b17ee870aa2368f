/** The events of jobs. An alarm stands from its first event until a run succeeds. */

import { formatSpan } from "../../../std/readable.ts";
import type { Announcement } from "../../core/contract.ts";
import type { JobsTurn } from "./kinds.ts";
import { ALARM_PAUSE_MS } from "./limits.ts";
import type { Alarm, JobRow, Pause, RunFacts, RunName } from "./rows.ts";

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

export function recover(turn: JobsTurn, run: RunFacts): void {
  const job = turn.state.job(run.name);
  const wasSmooth = (job.troubledMs ?? 0) <= run.readyMs;
  const ended = job.alarms.filter(
    (alarm) => alarm !== "stuck" && (wasSmooth || !ABOUT_TIMING.includes(alarm)),
  );
  restartSilence(turn, job.name);
  if (ended.length === 0) return;
  turn.state.changeJob(job.name, { alarms: job.alarms.filter((it) => !ended.includes(it)) });
  announce(
    turn,
    job,
    "job.recovered",
    `${runText(run)} succeeded. Cleared alerts: ${ended.join(", ")}`,
  );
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
  announce(turn, state.job(name), "job.paused", why.message);
}

/** Undefined for a span that is turned off. */
export function after(fromMs: number, seconds: number | undefined): number | undefined {
  return seconds ? fromMs + Math.ceil(seconds * 1_000) : undefined;
}

export function runText({ dueMs }: RunName): string {
  return `The run scheduled for ${new Date(dueMs).toISOString()}`;
}
