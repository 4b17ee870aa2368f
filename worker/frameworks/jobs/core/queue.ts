/** The policies before a launch: pause, missed due times, overlap, allowed hours, deadline. */

import { shareOf } from "../../../api/totals.ts";
import { IMPORT_WAIT_MS } from "../../../protocol/jobs/import-wait.ts";
import { memorySize } from "../../../std/memory-size.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { nextAllowedMs } from "../model/allowed-hours.ts";
import { runText } from "./alarms.ts";
import { skip, stopRun } from "./endings.ts";
import { askForOffer, putWaiting, timesOf } from "./entries.ts";
import { openInstances, tendInstances } from "./instances.ts";
import type { JobsTurn } from "./kinds.ts";
import { BACKLOG_RUNS, JOB_LIVE_MAX, MISSED_AFTER_MS } from "./limits.ts";
import {
  awaitsParents,
  hasBegun,
  isAutomatic,
  isSkippable,
  type LiveFacts,
  type LiveRun,
  type RunFacts,
  runKey,
  type WaitingRun,
} from "./rows.ts";
import type { State } from "./state.ts";
import { needsSize } from "./usage.ts";

export const NOTHING_COULD_RUN = "Could not start before the next scheduled time";
const OUTSIDE_HOURS = "Could not start within the job's allowed hours";

/** Takes a run that its schedule or its parents have made ready. MISSED: during an outage. */
export function admit(turn: JobsTurn, run: WaitingRun, arrival: "ON_TIME" | "MISSED"): void {
  const { state } = turn;
  const { name, rules, paused } = state.job(run.name);
  if (paused) {
    skip(turn, run, "PAUSED", paused.message);
    return;
  }
  if (skipIfOverdue(turn, run)) return;
  if (rules.missed !== "all" && !run.isQueued) supersede(turn, run);
  for (const { taskId } of state.straysOf(name)) state.session.ledger.ask(taskId);
  const full = whyFull(state, run);
  if (full !== undefined) skip(turn, run, "MISSED", full);
  else if (run.isQueued || rules.overlap === "allow") enqueue(turn, run);
  else if (arrival === "MISSED" && (rules.missed === "all" || rules.overlap === "skip")) {
    // What seems to be running may have ended during the outage.
    enqueue(turn, run);
  } else if (!holdForTime(turn, run)) applyOverlap(turn, run);
}

export function whyFull(
  state: State,
  { name, trigger, input }: Pick<RunFacts, "name" | "trigger" | "input">,
): string | undefined {
  const own = state.liveCountOf(name);
  const { owner, needs } = state.job(name);
  const { holdings } = state.usage;
  const runs = holdings.tally("jobRuns");
  const share = shareOf("scheduledRuns", runs.heldByOthers(owner, "scheduledRuns"));
  if (own >= (runs.of(owner) < share / 2 ? JOB_LIVE_MAX : BACKLOG_RUNS))
    return `The job already has ${formatCount(own, "waiting or running run")}, which is the limit`;
  // Schedules leave room for the children of their runs, and for people.
  const total = trigger === "SCHEDULE" ? "scheduledRuns" : "jobRuns";
  return (
    runs.refusal(owner, 1, total) ??
    holdings.refusal(owner, { jobRunBytes: needsSize(needs) + memorySize(input) })
  );
}

/** `tendJob` takes it from there, in the same step. */
export function enqueue(turn: JobsTurn, run: LiveFacts): void {
  putWaiting(turn, run, { for: "EARLIER_RUN" });
  turn.state.untended.add(run.name);
}

/** Lets the job's next runs ask for offers. */
export function tendJob(turn: JobsTurn, name: string): void {
  const { state } = turn;
  if (state.liveCountOf(name) === 0) return;
  const { rules, paused } = state.job(name);
  if (paused)
    for (const run of state.liveRunsOf(name).filter(isSkippable))
      skip(turn, run, "PAUSED", paused.message);
  for (const run of state.liveRunsOf(name)) if (run.progress) tendInstances(turn, run);
  const runs = state.liveRunsOf(name);
  let isTaken = runs.some(hasTurn) || state.straysOf(name).length > 0;
  for (const run of runs) {
    if (isTaken && rules.overlap !== "allow") return;
    if (run.state !== "WAITING" || run.wait.for !== "EARLIER_RUN") continue;
    if (skipIfOverdue(turn, run) || holdForTime(turn, run)) continue;
    // A run that began with one task ends with one.
    if (rules.instances === undefined || hasBegun(run)) askForOffer(turn, run);
    else openInstances(turn, run, rules.instances);
    isTaken = true;
  }
}

/** The last look before a launch. If it returns false, the run no longer waits for an offer. */
export function clearForLaunch(turn: JobsTurn, run: WaitingRun): boolean {
  const { state } = turn;
  const { name, dueMs, instance } = run;
  const whole = instance === undefined ? run : state.runs.get(runKey({ name, dueMs }));
  if (whole?.state !== "WAITING" || skipIfOverdue(turn, whole) || holdForTime(turn, run))
    return false;
  const mayOverlap = run.instance !== undefined || state.job(run.name).rules.overlap === "allow";
  if (mayOverlap || state.straysOf(run.name).length === 0) return true;
  enqueue(turn, run);
  return false;
}

export function skipIfOverdue(turn: JobsTurn, run: WaitingRun): boolean {
  const { deadline = Infinity, missed = Infinity } = timesOf(turn.state.job(run.name).rules, run);
  const lastMs = Math.min(deadline, missed);
  if (turn.nowMs < lastMs) return false;
  const message = `Could not start within ${formatSpan(lastMs - run.readyMs)}`;
  skip(turn, run, lastMs === deadline ? "DEADLINE" : "MISSED", message);
  return true;
}

export function hasTurn(run: LiveRun): boolean {
  return run.state === "RUNNING" || ["OFFER", "RETRY", "INSTANCES"].includes(run.wait.for);
}

/** Skips the earlier runs that could not start, in favour of this one. */
function supersede(turn: JobsTurn, { name, dueMs }: WaitingRun): void {
  for (const old of turn.state.liveRunsOf(name)) {
    if (old.state !== "WAITING" || !isSkippable(old) || old.isQueued || old.dueMs > dueMs) continue;
    // Parents may end in quick succession, which is an overlap and not an outage.
    const hadTime = old.trigger === "SCHEDULE" || turn.nowMs >= old.readyMs + MISSED_AFTER_MS;
    if (old.wait.for === "HOURS") skip(turn, old, "OUTSIDE_HOURS", OUTSIDE_HOURS);
    else if (hadTime) skip(turn, old, "MISSED", NOTHING_COULD_RUN);
  }
}

function applyOverlap(turn: JobsTurn, run: WaitingRun): void {
  const { state } = turn;
  const { overlap, missed, queueLimit } = state.job(run.name).rules;
  const others = state.liveRunsOf(run.name).filter((other) => !awaitsParents(other));
  const strays = state.straysOf(run.name).filter(({ isKilled }) => !isKilled);
  const earlier = others.find((other) => missed !== "all" || hasBegun(other)) ?? strays[0];
  // Parents may end out of order.
  const newer = others.find((other) => isAutomatic(other) && other.dueMs > run.dueMs);
  if (earlier === undefined) enqueue(turn, run);
  else if (overlap === "replace" && newer !== undefined) {
    skip(turn, run, "OVERLAP", `${runText(newer)} replaced this run`);
  } else if (overlap === "replace") {
    const message = `${runText(run)} replaced this run`;
    for (const other of others) {
      if (isSkippable(other)) skip(turn, other, "OVERLAP", message);
      else stopRun(turn, other, { cause: "REPLACED", message });
    }
    state.killStraysOf(run.name);
    enqueue(turn, run);
  } else if (overlap === "queue" && others.length + strays.length <= queueLimit) {
    enqueue(turn, { ...run, isQueued: true });
  } else {
    const full = overlap === "queue" ? ", and the queue was full" : "";
    skip(turn, run, "OVERLAP", `${runText(earlier)} had not finished yet${full}`);
  }
}

/** False if the run may start now. Otherwise it waits for its time, or is skipped. */
function holdForTime(turn: JobsTurn, run: WaitingRun): boolean {
  const { state, nowMs } = turn;
  const { rules } = state.job(run.name);
  const untilMs = isAutomatic(run) ? nextAllowedMs(rules, nowMs) : nowMs;
  const settledMs = (state.imported?.atMs ?? -Infinity) + IMPORT_WAIT_MS;
  if (Math.max(untilMs, settledMs) <= nowMs) return false;
  const { deadline = Infinity, missed } = timesOf(rules, run);
  if (untilMs <= nowMs) putWaiting(turn, run, { for: "IMPORT", untilMs: settledMs });
  else if (missed !== undefined || deadline <= untilMs)
    skip(turn, run, "OUTSIDE_HOURS", OUTSIDE_HOURS);
  else putWaiting(turn, { ...run, expectedMs: untilMs }, { for: "HOURS", untilMs });
  if (run.wait.for === "OFFER") state.untended.add(run.name);
  return true;
}
