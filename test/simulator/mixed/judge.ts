/** All judges, by the word with which they report. Those of limits and reports are in this file. */

import { sum, unique } from "../../core/fair-shares/stories/story.ts";
import { HEALTH_CHECK_SECONDS } from "./definitions.ts";
import { borrowedIn, judgeDeadlines, judgeUpdates } from "./deploys.ts";
import { amountOf, Moment, type Placed, slotsFor, unitOf } from "./moment.ts";
import { judgePlans, judgeRetirements } from "./plans.ts";
import {
  judgeRights,
  judgeServices,
  judgeShares,
  judgeWaits,
  type Moments,
  STEP_SECONDS,
  throughout,
} from "./progress.ts";
import { judgeGrowth, judgeNewRoom, judgeWholeNodes } from "./room.ts";
import {
  type History,
  isCrashing,
  isOdd,
  isService,
  makesClaims,
  RESOURCES,
  SLOW,
  teamOf,
  type Work,
} from "./scenario.ts";
import { judgeLeaks, judgeSpending } from "./spending.ts";
import { judgeLoops, judgeVictims } from "./victims.ts";

/** By then, every report has noticed a change. */
const REPORT_SECONDS = 180;
/** A task starts this long after its agent has received the launch, at most. */
const LAUNCH_SECONDS = 0.1;
/** After three failures, a service must stay up for 1.5 times its last uptime of under 5 min. */
const SERIES_SECONDS = 465;
/** `status` shows these for some time after the failures. */
const RECENT = ["run.failing", "task.failing", "service.crashed"];
/** Without a new start, nothing shows that the cause has ended, so these last for over an hour. */
const FAILED_STARTS = ["fleet.start_failing", "fleet.not_joining"];

const JUDGES: Record<string, (moments: Moments) => Iterable<string>> = {
  WAITS: judgeWaits,
  DISPLACED: judgeServices,
  UPDATE: judgeUpdates,
  GROWN: judgeGrowth,
  ROOM: judgeNewRoom,
  PLAN: judgePlans,
  RETIRE: judgeRetirements,
  DEADLINE: judgeDeadlines,
  EXCLUSIVE: judgeWholeNodes,
  UNSERVED: judgeRights,
  STOPPED: judgeVictims,
  REPEATED: judgeLoops,
  UNFAIR: judgeShares,
  EXCEEDED: judgeLimits,
  ATTEMPTS: judgeAttempts,
  WHY: judgeWhy,
  LATE: judgeExpectedStarts,
  STATUS: judgeStatus,
  ALERT: judgeAlerts,
  UNREPORTED: judgeStarved,
  LEFT: judgeEnd,
  SPENT: judgeSpending,
  LEAKED: judgeLeaks,
  PROVIDER: ([{ history }]) => history.violations,
};

/** Returns the first objection of each judge. */
export function judge(history: History): string[] {
  if (history.error)
    return [`${history.error.includes("Busy loop") ? "LOOP" : "ERROR"}: ${history.error}`];
  const length = Math.ceil(history.end / STEP_SECONDS) + 1;
  const moments = Array.from(
    { length },
    (_, step) => new Moment(history, Math.min(step * STEP_SECONDS, history.end)),
  );
  return Object.entries(JUDGES).flatMap(([word, objections]) => {
    const [first] = objections(moments);
    return first ? `${word}: ${first}` : [];
  });
}

function* judgeLimits(moments: Moments) {
  for (const now of moments) {
    const known = knownTo(now);
    for (const machine of now.machines) {
      const here = known.filter((it) => it.machine === machine.name);
      const room = { ...machine, cpus: machine.cpus + borrowedIn(now, here) };
      if (RESOURCES.some((it) => amountOf(here, it) > (room[it] ?? 0)))
        yield `${machine.name} is overfull at ${now.at} s`;
    }
    // Quota is kept for instances that were running. An idle reservation returns like a lost task.
    const wasIdle = (task: Placed) =>
      task.volume &&
      now.actions.some(
        ({ type, machine, at }) =>
          machine === task.machine &&
          ["cut", "agentCrash", "reboot"].includes(type) &&
          at > task.at &&
          now.started(task).every(({ start }) => start > at),
      );
    const counted = known.filter((it) => !wasIdle(it));
    for (const work of now.isCalm() ? now.works : [])
      if (now.allowance(work, counted) < 0) yield `${work.role} is above a limit at ${now.at} s`;
    // Whatever has returned with an agent, no batch task starts until the team is within its limit.
    for (const task of now.isCalm(STEP_SECONDS) ? now.running : []) {
      const isNew = !isService(task) && task.start > now.at - STEP_SECONDS;
      const earlier =
        isNew && now.running.filter((it) => it.start <= task.start && it.kind !== "framework");
      if (earlier && now.allowance(task, earlier) < 0)
        yield `${task.name} has started above a limit at ${task.start} s`;
    }
  }
}

/** An instance runs once at a time, unless its agent is cut off. A gang runs only as a whole. */
function* judgeAttempts(moments: Moments) {
  for (const now of moments)
    for (const work of now.works.filter(({ kind }) => kind === "run" || kind === "gang")) {
      const known = knownTo(now).filter(({ name }) => name === work.name);
      if (unique(known.map(({ instance }) => instance)).length < known.length)
        yield `an instance of ${work.name} runs twice at ${now.at} s`;
      const isSplit = (it: Moment) => it.tasksOf(work).length > 0 && it.lacking(work) > 0;
      if (work.kind === "gang" && throughout(moments, now, REPORT_SECONDS, isSplit))
        yield `only a part of ${work.name} runs at ${now.at} s`;
    }
}

/** The master does not count the tasks of an unreachable agent, and stops none at its return. */
function knownTo(now: Moment) {
  const gaps = [...now.all("cut"), ...now.all("agentCrash")];
  // An instance has its predecessor's quota after a crash, a quick reboot or a stop for an update.
  const startOf = (task: Placed) => {
    const crashed = (isService(task) ? now.started(task) : []).findLast(
      (it) =>
        (it.state === "failed" ||
          (it.state === "lost" && task.start < it.end + 60) ||
          (it.state === "killed" && it.version < task.version && task.start < it.end + 1)) &&
        it.machine === task.machine &&
        it.end <= task.start,
    );
    return crashed && crashed.start < task.start ? startOf(now.placed(crashed)) : task.start;
  };
  // A teardown frees its resources before the tasks' grace period has ended.
  const isTornDown = (task: Placed) =>
    task.kind === "framework" && now.all("cancel", task).some(({ at }) => now.at < at + 5);
  return now.running.filter(
    (it) =>
      !isTornDown(it) &&
      !gaps.some(({ machine, at }) => machine === it.machine && startOf(it) <= at + LAUNCH_SECONDS),
  );
}

/** Each report with each work of its time, and what the machines say about that work. */
function* reported(moments: Moments) {
  const { history } = moments[0];
  for (const report of history.reports) {
    const now = new Moment(history, report.at);
    for (const work of now.works) {
      const lately = (holds: (it: Moment) => boolean) =>
        throughout(moments, now, REPORT_SECONDS, holds);
      const crashes = now
        .started(work)
        .filter(({ state, end }) => state === "failed" && now.at - 300 < end && end < now.at);
      let truth: "failing" | "down" | "well" | undefined;
      if (isCrashing(work) && crashes.length > 3 && now.isCalm()) truth = "failing";
      else if (lately((it) => it.waiting.includes(work) && it.tasksOf(work).length === 0))
        truth = "down";
      else if (crashes.length === 0 && hasRecovered(moments, now, work)) truth = "well";
      const isBad = truth === "failing" || truth === "down";
      yield { ...report, now, work, truth, isBad, text: `${work.name} is ${truth} at ${now.at} s` };
    }
  }
}

function hasRecovered(moments: Moments, now: Moment, work: Work): boolean {
  const failures = now
    .started(work)
    .filter(({ state, end }) => ["failed", "lost"].includes(state) && end < now.at);
  // Its new version runs, but is not healthy yet.
  const isWarming = (it: Placed) =>
    it.version > 0 && now.at < it.start + SLOW.takes + REPORT_SECONDS;
  if (work.waitsFor === "health" && now.tasksOf(work).some(isWarming)) return false;
  // A replacement that starts at once leaves no gap, but serves only after its warm-up.
  const isCold = (it: Placed) => now.at < it.start + work.warmUp + HEALTH_CHECK_SECONDS;
  if (work.warmUp && now.tasksOf(work).every(isCold)) return false;
  // `lacking` counts only fixed machines, and a guarantee may take all of a fleet's.
  const isOnFleetOnly = work.kind === "daemon" && now.fixed.length === 0 && now.running.length > 0;
  if (isOnFleetOnly && now.tasksOf(work).length === 0) return false;
  // A service on every agent lacks nothing in a cluster without machines, but it is down.
  if (work.kind === "daemon" && now.machines.length === 0) return false;
  // An instance gets no requests during its notice.
  const hasNotice = (it: Placed) =>
    it.state === "killed" && it.end <= now.at + now.notice(work) + 1;
  if (now.tasksOf(work).some(hasNotice)) return false;
  const isSeries = unique(failures.map(({ end }) => end)).length >= 3;
  const seconds = isSeries ? SERIES_SECONDS : REPORT_SECONDS;
  return throughout(moments, now, seconds, (it) => it.lacking(work) === 0);
}

/** An expected start is kept, unless work arrives or something fails. */
function* judgeExpectedStarts(moments: Moments) {
  for (const { whys, now, work } of reported(moments)) {
    const [, amount, unit] =
      /(?<!For the first of them:.*)Expected to start within (\d+) (s|min)\./.exec(
        whys[work.name]?.reason,
      ) ?? [];
    if (amount === undefined || !now.isCalm() || now.works.some(isCrashing)) continue;
    // The text is rounded.
    const then = new Moment(now.history, now.at + (unit === "s" ? 1 : 60) * Number(amount) + 60);
    const isQuiet = then.at < now.history.end && then.actions.every(({ at }) => at < now.at - 10);
    if (isQuiet && then.started(work).length === now.started(work).length)
      yield `${work.name} was to start within ${amount} ${unit} of ${now.at} s`;
  }
}

function* judgeWhy(moments: Moments) {
  for (const { whys, now, work, isBad, text } of reported(moments)) {
    const { healthy, reason = "" } = whys[work.name] ?? {};
    if (healthy && isBad) yield `${text}, but has "no problems"`;
    if (
      isBad &&
      now.started(work).length === 0 &&
      /with its volume/.test(reason) &&
      !now.actions.some((it) => it.machine)
    )
      yield `${text} and has never run, but: ${reason}`;
  }
}

function* judgeStatus(moments: Moments) {
  for (const { concerns, work, truth, isBad, text } of reported(moments)) {
    const own = concerns.filter(({ what }) => new RegExp(`/${work.name}\\b`).test(what));
    if (isService(work) && isBad && own.length === 0) yield `${text}, but is not listed`;
    if (truth === "well" && own.some(({ outage }) => outage)) yield `${text}, but: ${own[0].what}`;
  }
  for (const { kind, what } of lastReport(moments)?.concerns ?? [])
    if (![...RECENT, ...FAILED_STARTS].includes(kind)) yield `after all work has ended: ${what}`;
}

/** A team that gets nothing for over ten minutes, while an equal one has its part, is reported. */
function* judgeStarved(moments: Moments) {
  for (const { now, work, concerns, openAlerts } of reported(moments)) {
    const team = teamOf(work);
    const isStarved = (it: Moment) => {
      const teams = unique([...it.waiting, ...it.occupying].map(teamOf));
      const part = (name: string) =>
        (amountOf(it.machines) * it.weight(name)) / sum(teams, it.weight);
      const isPlain = (own: Work) =>
        makesClaims(own) &&
        !isOdd(own) &&
        !own.host &&
        it.isPossible(own) &&
        // Work that is too large beside the reservations is reported as such.
        slotsFor(
          own,
          it.machines,
          it.occupying.filter(({ volume }) => volume),
        ) >= unitOf(own) &&
        unitOf(own) * own.cpus < part(team);
      const hasItsPart = (other: Work) =>
        it.rank(work, other) === 0 &&
        !it.setting("quota", teamOf(other)).guarantee &&
        it.useOf(teamOf(other)) >= part(teamOf(other)) + part(team);
      const own = it.waiting.filter((other) => teamOf(other) === team);
      return (
        own.includes(work) &&
        own.every(isPlain) &&
        it.useOf(team) === 0 &&
        it.running.some(hasItsPart)
      );
    };
    if (
      now.allowance(work) < Infinity ||
      !throughout(moments, now, 600 + REPORT_SECONDS, isStarved)
    )
      continue;
    const listed = concerns
      .filter(({ kind }) => kind === "role.below_share")
      .map(({ about }) => about.id);
    const lists = [listed, openAlerts.map(({ subject }) => subject)];
    if (!lists.every((roles) => roles.some((role) => role && teamOf({ role }) === team)))
      yield `team ${team} is far below its fair share at ${now.at} s`;
  }
}

function* judgeAlerts(moments: Moments) {
  for (const { openAlerts, work, truth, text } of reported(moments)) {
    const open = openAlerts.find(({ subject }) => subject === `/${work.name}`);
    if (open && truth === "well") yield `${text}, but ${open.type} has not ended`;
    if (!open && truth === "failing") yield `${text}, but has no alert`;
  }
  for (const { type, subject, problem } of lastReport(moments)?.openAlerts ?? [])
    if (!FAILED_STARTS.includes(problem)) yield `${type} of ${subject} never ends`;
}

/** Undefined if the scenario was stopped before its work had ended. */
function lastReport([{ history }]: Moments) {
  return history.queue === undefined ? history.reports.at(-1) : undefined;
}

function* judgeEnd(moments: Moments) {
  if (!lastReport(moments)) return;
  const { powered, end } = moments[0].history;
  yield* moments.at(-1).leftovers();
  for (const { name, start } of powered) if (start > end - 600) yield `${name} starts without work`;
}
