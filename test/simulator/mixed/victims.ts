/** The judges of which tasks are stopped. */
import { Moment, type Placed, RECOVERY_SECONDS } from "./moment.ts";
import { type Moments, SLACK_SECONDS } from "./progress.ts";
import { isService, makesClaims, SLOW, TIMES, teamOf } from "./scenario.ts";

const LOOP_ROUNDS = 4;

/** Only preemptible work is stopped unasked, and only so that other work starts. */
export function* judgeVictims(moments: Moments) {
  const last = moments.at(-1);
  const tasks = last.history.tasks.map(last.placed);
  for (const victim of tasks.filter(({ state }) => state === "killed")) {
    // The instances of services move so that a fleet can shrink.
    if (isService(victim) && (isOnFleet(last, victim) || isCanceledMove(last, victim))) continue;
    const span = last.longestNotice() + SLACK_SECONDS;
    const near = last.actions.filter(
      ({ at, lasts = 0 }) =>
        at - span < victim.end && victim.end < at + lasts + RECOVERY_SECONDS + span,
    );
    const movesTasks = (it) =>
      it.type === "takeBack" || it.type === "reboot" || (it.machine && it.lasts >= 50);
    const mayEndClaim = (it) => "lasts" in it || (it.name && it.type !== "submit");
    const isAsked = (it) => it.name === victim.name && it.type !== "submit";
    if (near.some((it) => movesTasks(it) || isAsked(it)) || victim.version < last.version(victim))
      continue;
    // A pool without demand runs one instance until its update has succeeded.
    const isTrial = victim.kind === "pool" && victim.version > 0;
    if (isTrial && new Moment(last.history, victim.end).wanted(victim) === 0) continue;
    // A gang starts again as a whole if a fault has dropped the launch of a member.
    const members = tasks.filter(
      (it) => it.name === victim.name && it.start <= victim.end && victim.start <= it.end,
    );
    const isSplit = victim.kind === "gang" && members.length < victim.instances;
    if (isSplit && near.some((it) => "lasts" in it)) continue;
    // A gang that has lost a member is replaced once there is room, however late that is.
    if (victim.kind === "gang" && members.some(({ state }) => state === "lost")) continue;
    const text = `${victim.name} was stopped on ${victim.machine} at ${victim.end} s`;
    // Work on other machines may have gained the victim's quota, or found room during the notice.
    // But a queue under a limit may have taken the quota of the work that preempted.
    const hasGuarantees = last.all("quota").some(({ guarantee }) => guarantee);
    const after = new Moment(last.history, victim.end + 1);
    const isFreedFor = (it: Placed) =>
      hasGuarantees ||
      teamOf(it) === teamOf(victim) ||
      after.allowance(it) === Infinity ||
      Math.abs(it.start - victim.end) < 1 ||
      (it.start < after.at && !after.waiting.some(({ name }) => name === it.name)) ||
      (victim.kind === "gang" ? members : [victim]).some(({ machine }) => machine === it.machine);
    const gains = (it: Placed) =>
      Math.abs(it.start - victim.end) < span &&
      isFreedFor(it) &&
      makesClaims(it) &&
      (victim.spare || it.role !== victim.role);
    const left = new Moment(last.history, victim.end).tasksOf(victim).length;
    const mayBreakBudget = hasGuarantees || near.some(mayEndClaim);
    if (left < victim.keep && !mayBreakBudget) yield `${text}, below its budget`;
    else if (!victim.spare && !last.notice(victim)) yield `${text}, but is not preemptible`;
    else if (!tasks.some(gains) && !near.some(mayEndClaim) && !mayReserve(last, victim))
      yield `${text}, and no other work started`;
  }
}

/** Once nothing is submitted and nothing fails, the same work is not preempted again and again. */
export function* judgeLoops(moments: Moments) {
  const window = moments.filter(({ at }) => TIMES.settled <= at && at < TIMES.release);
  const [first] = window;
  if (!first || !window.every((it) => it.isCalm())) return;
  // Work for fleets arrives late, and each arrival may preempt once.
  const arrivals = window.at(-1).all("submit").length - first.all("submit").length;
  for (const work of first.works.filter((it) => !it.spare)) {
    const own = window.at(-1).started(work);
    const kills = own
      .filter((it) => it.state === "killed" && first.at < it.end && it.end < TIMES.release)
      .sort((a, b) => a.end - b.end);
    // A rolling update also starts and stops in turn, but it starts a newer version.
    const rounds = kills.filter(({ end, version }, index) =>
      own.some(
        (it) => kills[index - 1]?.end <= it.start && it.start < end && !(it.version > version),
      ),
    );
    if (rounds.length >= LOOP_ROUNDS + arrivals)
      yield `${work.name} was started and preempted in turn ${rounds.length} times`;
  }
}

function isOnFleet({ fixed }: Moment, { machine }: Placed): boolean {
  return !fixed.some(({ name }) => name === machine);
}

/** Whether it was to replace an instance on a fleet's machine, which that fleet has reopened. */
function isCanceledMove(last: Moment, victim: Placed): boolean {
  const stays = (it: Placed) =>
    isOnFleet(last, it) &&
    it.version === victim.version &&
    it.start < victim.start &&
    it.end > victim.end;
  const isWarming = victim.waitsFor === "health" && victim.end < victim.start + SLOW.takes;
  return isWarming && last.started(victim).map(last.placed).some(stays);
}

/** Whether a set may have reserved the victim's room. No member starts before all have theirs. */
function mayReserve({ history }: Moment, victim: Placed): boolean {
  const now = new Moment(history, victim.end);
  return now.waiting.some((it) => it.kind === "set" && now.started(it).length === 0);
}
