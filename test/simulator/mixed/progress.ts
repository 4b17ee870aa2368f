/**
 * The judges of who runs when, after `docs/reference/sharing.md`. They cannot see holds, so in
 * doubt they excuse a wait.
 */
import { sum, unique } from "../../core/fair-shares/stories/story.ts";
import { borrowersOf } from "./deploys.ts";
import { amountOf, Moment, type Placed, RECOVERY_SECONDS, slotsFor, unitOf } from "./moment.ts";
import {
  ENDLESS,
  isCrashing,
  isOdd,
  isService,
  makesClaims,
  RESOURCES,
  TIMES,
  teamOf,
  type Work,
} from "./scenario.ts";

export const STEP_SECONDS = 15;
/** For claims, contests, backoffs and filters. */
export const SLACK_SECONDS = 75;
/** Covers an agent's backoff between two attempts. */
const RECONNECT_SECONDS = 30;
/** Two generations of the tasks of a queue. */
const CATCH_UP_SECONDS = 300;

/** A moment for each step of a history, and one for its end. */
export type Moments = readonly Moment[];

/** Nothing waits while it fits, within every quota, and no other work needs the room. */
export function* judgeWaits(moments: Moments) {
  for (const now of moments)
    for (const work of now.waiting)
      if (throughout(moments, now, 2 * SLACK_SECONDS, (it) => hasRoom(it, work)))
        yield `${work.name} has had room for ${2 * SLACK_SECONDS} s at ${now.at} s`;
}

function hasRoom(now: Moment, work: Work): boolean {
  if (!seeksRoom(now, work) || !now.fits(work)) return false;
  // If other work fits too, one of the two should start. But a set reserves before it runs.
  const isSure = !now.waiting.some(({ kind }) => kind === "set");
  const unfit = now.waiting.filter((it) => makesClaims(it) && !now.fits(it));
  const isReady = (it: Work) =>
    seeksRoom(now, it) && now.fits(it, unheldBy(now, unfit)) && !sharesLimit(now, it, unfit);
  const holders = now.waiting.filter(
    (it) => it !== work && makesClaims(it) && !(isSure && isReady(it)),
  );
  if (sharesLimit(now, work, holders)) return false;
  // A fleet's machine that runs only spare work is closed, and only a claim reopens it.
  const isOpen = ({ name }) =>
    makesClaims(work) ||
    (!work.spare && !now.running.some((it) => it.machine === name && it.spare)) ||
    now.fixed.some((it) => it.name === name) ||
    now.running.some((it) => it.machine === name && !it.spare && !isService(it));
  return now.fits(work, unheldBy(now, holders).filter(isOpen));
}

function unheldBy(now: Moment, holders: readonly Work[]) {
  const mayHold = (it: Work) => isService(it) || now.allowance(it) > 0;
  return now.machines.filter(
    (machine) => !holders.some((it) => mayHold(it) && slotsFor(it, [machine], []) > 0),
  );
}

/** Whether it surely waits, and neither for a backoff nor for one particular machine. */
function seeksRoom(now: Moment, work: Work): boolean {
  const isTied = work.kind === "daemon" || (work.volume && now.started(work).length > 0);
  const isDelayed = isCrashing(work) || mayBeAtCrashLimit(now, work);
  return now.waiting.includes(work) && !isTied && !isDelayed && work.kind !== "oneOff";
}

/**
 * A minute of refused launches counts about 17 of the 20 failures that `crashLimit` allows, until
 * an instance has run for a minute. At that limit, the next launch waits for five minutes.
 */
function mayBeAtCrashLimit(now: Moment, work: Work): boolean {
  const refusal = isService(work) ? now.all("refuseUser", work).at(-1) : undefined;
  const since = refusal ? now.started(work).filter((it) => it.start > refusal.at) : [];
  const crashes = since.filter((it) => it.state === "failed" && it.end <= now.at);
  return (
    crashes.length >= 2 &&
    crashes.every((it) => it.end - it.start < 60) &&
    crashes.some((it) => now.at < it.end + 300 + STEP_SECONDS)
  );
}

/** Holds count toward a limit, and a person's later runs wait behind one that is at the limit. */
function sharesLimit(now: Moment, work: Work, others: readonly Work[]): boolean {
  return (
    now.allowance(work) < Infinity &&
    others.some((it) => it !== work && teamOf(it) === teamOf(work))
  );
}

/** A service gets its room back after a fault, unless it must move or may be preempted. */
export function* judgeServices(moments: Moments) {
  const { history } = moments[0];
  for (const { type, at, lasts = 0 } of history.actions.filter(
    (it) => "lasts" in it || it.type === "crash",
  )) {
    const before = new Moment(history, at - 0.001);
    const after = moments.find(
      (it) => it.at > at + lasts + RECOVERY_SECONDS && it.isCalm(SLACK_SECONDS),
    );
    const moves = (it) => ["drain", "death", "takeBack"].includes(it.type) && it.at + it.lasts > at;
    if (!after || after.actions.some(moves)) continue;
    // An instance that was scaled away runs on until its agent has reconnected.
    const isAway = (it) => it.machine && it.at + it.lasts + RECONNECT_SECONDS > at;
    const cuts = before.actions.filter(isAway);
    const since = Math.min(at, ...cuts.map((it) => it.at));
    for (const work of after.works.filter((it) => isService(it) && !isCrashing(it))) {
      if (work.kind === "daemon" || (after.notice(work) && !work.volume)) continue;
      if (mayBeAtCrashLimit(after, work)) continue;
      // A returned agent has put the team's services above its limit, and then an instance ends.
      const endsOver = ({ end }: Placed): boolean => {
        const then = new Moment(history, end - 0.001);
        return then.allowance(work, then.occupying.filter(isService)) < mayHaveReturned(then, work);
      };
      if (after.started(work).some((it) => at <= it.end && it.end < after.at && endsOver(it)))
        continue;
      const scales = after.all("scale", work).filter((it) => it.at >= since);
      const had = Math.min(
        // An instance and the successor that borrows its CPUs have room for one.
        before.tasksOf(work).length - borrowersOf(before, work),
        // An instance on such an agent and its replacement count as one.
        Math.max(
          new Moment(history, since - 0.001).tasksOf(work).length,
          before.tasksOf(work).filter((it) => cuts.every(({ machine }) => machine !== it.machine))
            .length,
        ),
        before.wanted(work),
        ...scales.map((it) => it.instances),
      );
      if (throughout(moments, after, SLACK_SECONDS, (it) => it.tasksOf(work).length < had))
        yield `${work.name} had ${had} instances before the ${type} at ${at} s, but not at ${after.at} s`;
    }
  }
}

/** The CPUs that a set of the team may have reserved, without starting, on a returned machine. */
function mayHaveReturned(now: Moment, work: Work): number {
  const isLong = ({ machine, at, lasts }) =>
    machine && lasts > SLACK_SECONDS && at + lasts < now.at;
  const sets = now.waiting.filter(
    (it) => it.kind === "set" && teamOf(it) === teamOf(work) && now.started(it).length === 0,
  );
  return now.actions.some(isLong) ? sum(sets, ({ cpus }) => cpus) : 0;
}

/** Whether the work may preempt all of these tasks of one role, after `earlier` other instances. */
type Right = (now: Moment, work: Work, victims: readonly Placed[], earlier?: number) => boolean;

const RIGHTS: Record<string, Right> = {
  "spare work": (now, work, victims) =>
    victims.every((it) => it.spare && !mayBeCollected(now, work, it.machine)),
  priority: (now, work, [victim]) => now.notice(victim) && now.rank(work, victim) > 0,
  guarantee(now, work, [victim], earlier = 0) {
    const team = teamOf(work);
    const { guarantee = 0 } = now.setting("quota", team);
    // A service's part of the guarantee is kept for its replacement.
    const isLost = ({ machine, state }) =>
      state === "lost" && now.all("death").some((it) => it.machine === machine);
    const kept = sum(
      now.waiting.filter((it) => isService(it) && it !== work && teamOf(it) === team),
      (it) => it.cpus * Math.min(now.lacking(it), now.started(it).filter(isLost).length),
    );
    const isWithin = now.useOf(team) + kept + (earlier + unitOf(work)) * work.cpus <= guarantee;
    return isWithin && now.notice(victim) && teamOf(victim) !== team && !work.gpus && !work.shares;
  },
  reclaiming: (now, work, victims, earlier) =>
    (now.setting("policy").reclaimAfter || isReplacement(now, work)) &&
    mayReclaim(now, work, victims, earlier),
};

/** Whether other work may be collecting the machine's room, and still waits for ordinary tasks. */
function mayBeCollected(now: Moment, work: Work, name: string): boolean {
  const machine = now.machines.filter((it) => it.name === name);
  const ordinary = now.occupying.filter((it) => !it.spare);
  // A claim for GPUs goes first, and holds a part of its CPUs with each GPU that is free.
  const forGpus = now.waiting.filter((it) => it.gpus && makesClaims(it) && !now.fits(it));
  const open = unique([...machine, ...unheldBy(now, forGpus)]);
  return now.waiting.some(
    (it) =>
      it !== work &&
      makesClaims(it) &&
      now.mayHold(it, ordinary) &&
      slotsFor(it, machine, []) > 0 &&
      !now.fits(it, it.gpus ? now.machines : open, ordinary),
  );
}

/** One notice frees all that waiting work may preempt. */
export function* judgeRights(moments: Moments) {
  for (const now of moments.filter((it) => it.isCalm(SLACK_SECONDS)))
    for (const work of now.waiting.filter(makesClaims))
      for (const [right, allows] of Object.entries(RIGHTS))
        for (const other of now.works.filter(
          (it) => !isService(it) && !it.of && (it.spare || now.notice(it)),
        )) {
          const { reclaimAfter = 0, minRun = 0 } =
            right === "reclaiming" ? now.setting("policy") : {};
          // It may have chosen the tasks of another team, which has a longer notice.
          const isChosen = (task: Placed) =>
            task.state === "killed" &&
            (allows(now, work, [task]) || (right === "reclaiming" && hasNotice(now, work, task)));
          const chosen = now.works.filter(
            (it) =>
              !other.spare && now.notice(it) > now.notice(other) && now.tasksOf(it).some(isChosen),
          );
          const notice = Math.max(...[other, ...chosen].map((it) => now.notice(it) ?? 0));
          const seconds = notice + reclaimAfter + SLACK_SECONDS;
          const old = now.tasksOf(other).filter((it) => it.start < now.at - seconds - minRun);
          const victims =
            old.length > 0 && allows(now, work, [old[0]]) && victimsFor(now, work, old);
          const startedSince = (it: Moment) => now.started(work).length - it.started(work).length;
          const holds = (it: Moment) =>
            it.lacking(work) > startedSince(it) &&
            it.version(work) === now.version(work) &&
            allows(it, work, victims, startedSince(it)) &&
            seeksRoom(it, work) &&
            wouldStart(it, work, victims, right);
          if (!victims || !throughout(moments, now, seconds, holds)) continue;
          if (other.spare || !isOvertaken(now, work, seconds))
            yield `${work.name} has not preempted ${other.name} (${right}) in the ${seconds} s before ${now.at} s`;
        }
}

/** Whether a rival's killed task is under notice. `mayReclaim` misses many permitted victims. */
function hasNotice(now: Moment, work: Work, task: Placed): boolean {
  const isRival = task.role !== work.role && now.rank(work, task) >= 0;
  return isRival && task.end <= now.at + now.notice(task);
}

/** Whether work that moved ahead in the queue during a notice has taken the room of a victim. */
export function isOvertaken(now: Moment, work: Work, seconds: number): boolean {
  const priorityOf = ({ fields }: Work) => fields?.priority ?? 0;
  const since = now.at - seconds;
  const hasMovedAhead = (it: Placed) => {
    const isForGpus = isInGpuTier(it, work) && now.rank(it, work) === 0;
    if (isForGpus && it.at > since) return true;
    if (it.role === work.role) return it.at > since && priorityOf(it) > priorityOf(work);
    if (now.rank(it, work) > 0) return it.at > since;
    const isRival = teamOf(it) !== teamOf(work) && now.rank(it, work) === 0;
    return isRival && it.at + now.setting("policy").reclaimAfter > since;
  };
  const follows = (task: Placed) =>
    now.history.tasks.some(
      (it) =>
        it.state === "killed" && it.machine === task.machine && Math.abs(it.end - task.start) < 1,
    );
  return now.history.tasks
    .filter(({ start }) => since < start && start <= now.at)
    .map(now.placed)
    .some((it) => hasMovedAhead(it) && follows(it));
}

/** Tasks whose own resources are enough, because free ones may be held for other work. */
export function victimsFor(
  now: Moment,
  work: Work,
  tasks: readonly Placed[],
): Placed[] | undefined {
  const isEnough = (victims: readonly Placed[]) => {
    const freed = now.machines.map(({ name, isTemporary }) => {
      const here = victims.filter((it) => it.machine === name);
      return {
        name,
        isTemporary,
        ...Object.fromEntries(RESOURCES.map((it) => [it, amountOf(here, it)])),
      };
    });
    return slotsFor(work, freed, []) >= unitOf(work);
  };
  if (!isEnough(tasks)) return undefined;
  if (tasks[0].kind === "gang") return [...tasks];
  return tasks.reduce((victims, task) => {
    const fewer = victims.filter((it) => it !== task);
    return isEnough(fewer) ? fewer : victims;
  }, tasks);
}

export function wouldStart(
  now: Moment,
  work: Work,
  victims: readonly Placed[],
  right: string,
): boolean {
  const rest = [...now.occupying, ...victims.map((it) => ({ ...it, cpus: -it.cpus }))];
  const [team, loser] = [teamOf(work), teamOf(victims[0])];
  // A run at its person's limit makes no claim.
  if (now.leftToPerson(work) < unitOf(work) * work.cpus) return false;
  // Preemption may have taken what was kept for a crashed service.
  const mayBeTaken = (it: Placed) => it.end <= now.at && !it.volume && now.notice(it);
  // A guarantee protects its team's ordinary work first.
  const staying = rest.filter((it) => (victims[0].spare || !it.spare) && !mayBeTaken(it));
  if (loser !== team && now.useOf(loser, staying) < now.setting("quota", loser).guarantee)
    return false;
  // What the victims free would go to work of an earlier tier that is collecting there.
  const machines = now.machines.filter(({ name }) => victims.some((it) => it.machine === name));
  const collects = (it: Work) =>
    makesClaims(it) &&
    isInEarlierTier(now, it, work) &&
    now.isPossible(it) &&
    now.allowance(it, rest) > 0 &&
    slotsFor(it, machines, []) > 0;
  if (right === "priority" && now.waiting.some(collects)) return false;
  // What a set has reserved before it runs counts toward its team's quota.
  const hasSet = now.waiting.some((it) => it.kind === "set" && teamOf(it) === team);
  if (hasSet && (now.allowance(work) < Infinity || right === "guarantee")) return false;
  // No task is stopped for a reservation of borrowed resources.
  const lenders = now.all("quota").filter((it) => it.lends && it.role !== team);
  const unlent = amountOf(now.machines) - sum(lenders, (it) => it.guarantee);
  if (work.volume && now.notice(work) && unlent < work.instances * work.cpus) return false;
  const equals = now.waiting.filter((it) => now.rank(it, work) >= 0);
  if (sharesLimit(now, work, equals)) return false;
  return now.keptFrom(work, rest) === 0 && now.allowance(work, rest) >= unitOf(work) * work.cpus;
}

function isInEarlierTier(now: Moment, other: Work, work: Work): boolean {
  const rank = now.rank(other, work);
  if (rank !== 0) return rank > 0;
  if (isInGpuTier(other, work)) return true;
  const shareOf = (it: Work, more = 0) => (now.useOf(teamOf(it)) + more) / now.weight(teamOf(it));
  const isBehind = shareOf(other, unitOf(other) * other.cpus) <= shareOf(work);
  const isUnclear = [other, ...now.occupying].some(({ mem }) => mem);
  return (isBehind || isUnclear) && now.setting("policy").reclaimAfter !== undefined;
}

function isInGpuTier(other: Work, work: Work): boolean {
  return Boolean(other.gpus || other.shares) && !(work.gpus || work.shares);
}

/** Between teams. It underestimates the claimant's fair share, and overestimates the victim's. */
export function mayReclaim(
  now: Moment,
  work: Work,
  victims: readonly Placed[],
  earlier = 0,
): boolean {
  const { halfLife } = now.setting("policy");
  const [victim] = victims;
  const [team, loser] = [teamOf(work), teamOf(victim)];
  if (halfLife || !now.notice(victim) || team === loser) return false;
  const active = [...now.occupying, ...now.waiting];
  if (now.rank(work, victim) !== 0 || now.waiting.some((it) => now.rank(it, work) > 0))
    return false;
  if (active.some(({ mem }) => mem)) return false;
  const own = active.filter((it) => teamOf(it) === team);
  if (!work.gpus && [victim, ...own].some((it) => it.gpus || it.shares)) return false;
  const resource = work.gpus ? "gpus" : "cpus";
  const teams = unique(active.map(teamOf));
  const total = amountOf(now.machines, resource);
  const part = (it: string) => (total * now.weight(it)) / sum(teams, now.weight);
  const use = (it: string) => now.useOf(it, now.occupying, resource);
  const wanted = use(team) + (earlier + unitOf(work)) * work[resource];
  const others = sum(
    teams.filter((it) => it !== loser),
    (it) =>
      Math.min(part(it), it === team ? (now.setting("quota", it).limit ?? Infinity) : use(it)),
  );
  const left =
    amountOf(
      now.running.filter((it) => it.role === victim.role && (victim.spare || !it.spare)),
      resource,
    ) - amountOf(victims, resource);
  return wanted <= part(team) / unique(own.map((it) => it.role)).length && left >= total - others;
}

/** Whether all that the service lacks was lost with a machine. It reclaims under every policy. */
function isReplacement(now: Moment, work: Work): boolean {
  const isDead = ({ machine, state }) =>
    state === "lost" && now.all("death").some((it) => it.machine === machine);
  const ended = now.started(work).filter(({ end }) => end <= now.at);
  const isUnchanged = now.actions.every(
    (it) => it.name !== work.name || ["submit", "death"].includes(it.type),
  );
  return (
    work.kind === "service" &&
    isUnchanged &&
    ended.every(isDead) &&
    ended.length >= now.lacking(work)
  );
}

/** Two queues of short tasks, of equal teams or of two people, are within a task of their parts. */
export function* judgeShares(moments: Moments) {
  const failures = [...unfairFrom(moments, TIMES.settled)];
  // Late work for a fleet may displace a queue, which catches up only as other tasks end.
  const arrivals = moments
    .at(-1)
    .all("submit")
    .filter(({ at }) => at < TIMES.settled);
  const from = Math.max(TIMES.settled, ...arrivals.map(({ at }) => at + CATCH_UP_SECONDS));
  if (failures.length > 0 && !unfairFrom(moments, from).next().done) yield* failures;
}

function* unfairFrom(moments: Moments, from: number) {
  const window = moments.filter(({ at }) => from <= at && at < TIMES.release);
  const [first] = window;
  if (!first || !window.every((it) => it.isCalm())) return;
  const { policy, halfLife } = first.setting("policy");
  if (policy === "random" || halfLife) return;
  const mean = (amount: (it: Moment) => number) => sum(window, amount) / window.length;
  const queues = first.works.filter((it) => it.instances === ENDLESS && it.seconds);
  for (const poor of queues)
    for (const rich of queues.filter((it) => it !== poor && first.rank(it, poor) === 0)) {
      const arePeople = poor.role === rich.role;
      const isWith = (queue: Work) => (it: Work) =>
        arePeople ? it.name === queue.name : teamOf(it) === teamOf(queue);
      if (poor.mem || rich.mem) continue;
      if (first.allowance(poor) < Infinity || first.running.filter(isWith(poor)).some(isOdd))
        continue;
      if (first.waiting.some((it) => isWith(poor)(it) && !queues.includes(it))) continue;
      const isRich = (it: Work) => isWith(rich)(it) && queues.some(({ name }) => name === it.name);
      const has = mean((it) => amountOf(it.occupying.filter(isWith(poor))));
      const other = mean((it) => amountOf(it.running.filter(isRich)));
      const reach = mean((now) => {
        const rest = now.occupying.filter((it) => !isRich(it) && it.name !== poor.name);
        return poor.cpus * slotsFor(poor, now.machines, rest);
      });
      const [own, others] = [poor, rich].map((it) => first.weight(teamOf(it)));
      const { guarantee = 0 } = arePeople ? {} : first.setting("quota", teamOf(rich));
      const part = Math.min(reach, has + other - guarantee, ((has + other) * own) / (own + others));
      const largest = Math.max(
        ...queues.filter((it) => isWith(poor)(it) || isRich(it)).map((it) => it.cpus),
      );
      if (has < Math.min(0.9 * part, part - largest))
        yield `the ${arePeople ? "person" : "team"} of ${poor.name} has ${has.toFixed(1)} CPUs, and that of ${rich.name} ${other.toFixed(1)}`;
    }
}

/** Whether the condition has held, without faults, for the last `seconds`. */
export function throughout(
  moments: Moments,
  now: Moment,
  seconds: number,
  holds: (moment: Moment) => unknown,
): boolean {
  if (now.at < seconds || !now.isCalm(seconds) || !holds(now)) return false;
  return moments.every((it) => it.at < now.at - seconds || it.at > now.at || holds(it));
}
