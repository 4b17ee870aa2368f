/** The judges of preemption: who may be stopped, how many, and how soon a share is reached. */
import { dueOf } from "./dues.ts";
import type { Outcome } from "./judge.ts";
import { timeOfShare } from "./share.ts";
import {
  type Amounts,
  type Attempt,
  amounts,
  EPSILON,
  isActive,
  isWithin,
  RESOURCES,
  runningAt,
  type Story,
  sum,
  totalOf,
  unique,
  useOf,
  within,
} from "./story.ts";

export const LATE_SECONDS_MAX = 60;
export const VICTIM_RATIO_MAX = 1.1;

/** Every victim needs a reason, and no role ever exceeds its limit. */
export function judgeVictims(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  for (const victim of attempts.filter(({ preempted }) => preempted !== undefined)) {
    const objection = objectionTo(story, attempts, victim);
    if (objection)
      outcome.failures.push(`${objection} (${victim.queue.role}, ${victim.preempted} s)`);
  }
  for (const [role, { limit = Infinity }] of Object.entries(story.quotas ?? {})) {
    const own = within(attempts, role);
    if (own.some(({ start }) => useOf(runningAt(own, start)).cpus > limit))
      outcome.failures.push(`rule 5: ${role} exceeds its limit`);
  }
}

function objectionTo(story: Story, attempts: readonly Attempt[], victim: Attempt) {
  const { queue, start, preempted: time } = victim;
  const { reclaimAfterSeconds, minRunTimeSeconds = 0, priorities = {} } = story;
  const [team] = queue.role.split("/");
  if (!story.preemptible?.includes(team)) return "rule 3: a victim is not preemptible";
  const running = runningAt(attempts, time - EPSILON);
  const staying = running.filter(({ preempted = Infinity }) => preempted > time);
  const waiting = story.queues.filter(
    (it) =>
      isActive(it, time) &&
      running.filter((each) => each.queue === it).length < (it.demand ?? Infinity),
  );
  const outranks = (role: string, other: string) =>
    (priorities[role] ?? 0) > (priorities[other] ?? 0);
  if (waiting.some(({ role }) => isWithin(role, team) && outranks(role, queue.role))) return;
  // What the role would use if this task, or its gang, had been spared.
  const spared = (role: string) => {
    const kept = useOf(within(staying, role));
    return amounts((resource) => kept[resource] + queue[resource] * (queue.members ?? 1));
  };
  if (spared(team).cpus <= (story.quotas?.[team]?.guarantee ?? 0))
    return "rule 5: another team took from a guarantee";
  if (waiting.some(({ role }) => outranks(role.split("/")[0], team))) return;
  if (reclaimAfterSeconds === undefined) return "rule 3: a task was stopped without reclaiming";
  if (time < start + minRunTimeSeconds - 1) return "rule 3: a victim had not run for long enough";
  // Within a team, running services come first.
  const services = useOf(
    within(running, team).filter(
      (it) =>
        it.queue.kind === "service" && queue.kind !== "service" && it.queue.role !== queue.role,
    ),
  );
  const [ofRole, ofTeam] = [queue.role, team].map((role) => dueOf(story, role, time, { waiting }));
  const due = amounts((it) => Math.min(ofRole[it], Math.max(0, ofTeam[it] - services[it])));
  const exceeds = (use: Amounts) => RESOURCES.some((it) => use[it] > due[it] + EPSILON);
  if (!exceeds(spared(queue.role))) return "rule 3: a victim was within its role's share";
  if (queue.kind === "service" && !exceeds(amounts((it) => queue[it] * queue.demand)))
    return "rule 3: a service within its team's share lost its place";
  const useOfTeam = (role: string) => useOf(within(running, role));
  const hasClaimant = waiting.some((it) => {
    if (it.role === queue.role || time < it.startSeconds + reclaimAfterSeconds) return false;
    const [use, own] = [useOfTeam(it.role), dueOf(story, it.role, time, { useOfTeam })];
    // GPU work is measured by its GPUs alone.
    const needed = it.gpus > 0 ? ["gpus"] : ["cpus", "mem"];
    return needed.every((resource) => use[resource] < own[resource]);
  });
  return hasClaimant ? undefined : "rule 3: no role had waited below its share for the delay";
}

/** After each arrival, every new role reaches its share in time, and with few victims. */
export function judgeReclaiming(story: Story, attempts: readonly Attempt[], outcome: Outcome) {
  const { reclaimAfterSeconds, minRunTimeSeconds = 0, noticeSeconds } = story;
  for (const { from, to } of phasesOf(story)) {
    const before = runningAt(attempts, from - EPSILON);
    const matured = Math.max(...before.map(({ start }) => start + minRunTimeSeconds));
    const expected = Math.max(from + reclaimAfterSeconds, matured) + noticeSeconds;
    for (const queue of story.queues.filter(({ startSeconds }) => startSeconds === from)) {
      const reached = timeOfShare(story, attempts, queue, {
        deadline: expected + LATE_SECONDS_MAX,
        to,
      });
      const late = Math.max(0, reached - expected);
      outcome.lateSeconds.push(late);
      if (late <= LATE_SECONDS_MAX) continue;
      const when = late === Infinity ? "never" : `${Math.round(late)} s late`;
      outcome.failures.push(`rule 3: ${queue.role}, waiting from ${from} s, has its share ${when}`);
    }
    countVictims(story, attempts, { from, to }, outcome);
  }
  const last = runningAt(attempts, story.toSeconds - EPSILON);
  const roles = unique(story.queues.map(({ role }) => role));
  outcome.facts.push(`CPUs ${roles.map((role) => useOf(within(last, role)).cpus).join(" : ")}`);
}

/** The story's last queue is urgent. It runs in full after one notice, at its sibling's expense. */
export function judgeUrgent(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  const { role, demand, startSeconds: from, cpus } = story.queues.at(-1);
  const [team] = role.split("/");
  const deadline = from + story.noticeSeconds + LATE_SECONDS_MAX;
  const count = within(runningAt(attempts, deadline), role).length;
  const victims = attempts.filter(({ preempted }) => preempted >= from);
  const text = `${count} of ${demand} urgent tasks run`;
  outcome.facts.push(text);
  if (count < demand) outcome.failures.push(`rule 5: ${text}`);
  if (within(victims, team).length < victims.length)
    outcome.failures.push("rule 5: a subrole's priority stopped another team's task");
  const fewest = Math.ceil((demand * cpus) / story.queues[0].cpus);
  outcome.victims += victims.length;
  outcome.fewestVictims += fewest;
  if (victims.length > VICTIM_RATIO_MAX * fewest)
    outcome.failures.push(`rule 5: ${victims.length} victims where ${fewest} would do`);
}

/** The times between one arrival of queues and the next arrival or departure. */
function phasesOf({ queues, toSeconds }: Story) {
  const changes = queues.flatMap((it) => [it.startSeconds, it.stopSeconds ?? toSeconds]);
  return unique(queues.map(({ startSeconds }) => startSeconds))
    .filter((from) => from > 0)
    .map((from) => ({ from, to: Math.min(...changes.filter((time) => time > from)) }));
}

/**
 * Compares the victims with the fewest that would make room for what the other roles started while
 * they were stopped. That is a lower bound, because it treats the cluster as one machine.
 * A single story may be unable to reach it, so only the sum over many has a target.
 */
function countVictims(story: Story, attempts: readonly Attempt[], { from, to }, outcome: Outcome) {
  const victims = attempts.filter(({ preempted }) => from <= preempted && preempted < to);
  if (victims.length === 0) return;
  const first = Math.min(...victims.map(({ preempted }) => preempted));
  const last = Math.min(to - 1, Math.max(...victims.map(({ end }) => end)) + LATE_SECONDS_MAX);
  const losers = unique(victims.map(({ queue }) => queue));
  const isLoser = ({ queue }: Attempt) => losers.some(({ role }) => role === queue.role);
  const [before, after] = [runningAt(attempts, first - EPSILON), runningAt(attempts, last)];
  const gained = after.filter((it) => it.start >= first && !isLoser(it));
  const kept = before.filter((it) => it.end > last || victims.includes(it));
  const counts = RESOURCES.map((resource) => {
    let lacking = useOf([...kept, ...gained])[resource] - totalOf(story.agents)[resource];
    const largestFirst = losers.toSorted((a, b) => b[resource] - a[resource]);
    return sum(largestFirst, (queue) => {
      if (lacking <= 0 || queue[resource] === 0) return 0;
      const { members = 1 } = queue;
      const needed = members * Math.ceil(lacking / queue[resource] / members);
      const taken = Math.min(needed, victims.filter((it) => it.queue === queue).length);
      lacking -= taken * queue[resource];
      return taken;
    });
  });
  outcome.victims += victims.length;
  outcome.fewestVictims += Math.max(...counts);
  const isEndless = story.queues.every(({ seconds }) => seconds === undefined);
  // A role above its due has preempted nobody, and may fill gaps until it loses a task itself.
  const fillsGap = ({ queue: { role }, start }: Attempt) =>
    useOf(within(before, role)).cpus >= dueOf(story, role, start).cpus &&
    within(victims, role).every(({ preempted }) => preempted > start);
  // Past use shifts the fair shares, so one later round may correct what the first has started.
  const rounds = unique(victims.map(({ preempted }) => Math.round(preempted)));
  const isCorrected = ({ queue: { role }, start }: Attempt) =>
    story.halfLifeSeconds !== undefined &&
    rounds.length === 2 &&
    useOf(within(runningAt(attempts, start + 1), role)).cpus > dueOf(story, role, start).cpus;
  if (isEndless && victims.some((it) => it.start > first && !fillsGap(it) && !isCorrected(it)))
    outcome.failures.push(`rule 3: after ${from} s, roles take turns at preempting each other`);
  const fitsAgain = (victim: Attempt) => {
    const use = useOf([victim, ...after.filter(({ agent }) => agent === victim.agent)]);
    return RESOURCES.every((it) => use[it] <= story.agents[victim.agent][it]);
  };
  if (victims.some((victim) => !victim.queue.members && fitsAgain(victim)))
    outcome.failures.push(`rule 3: after ${from} s, a task was stopped for room that stays free`);
}
