/** When a role that arrives has reached its share, as far as whole tasks and agents allow. */
import { dueOf, pastUseRatio } from "./dues.ts";
import {
  type Amounts,
  type Attempt,
  amounts,
  EPSILON,
  isWithin,
  type Queue,
  RESOURCES,
  runningAt,
  type Story,
  useOf,
  within,
} from "./story.ts";

/** The master samples past use, so its average differs from the exact one. */
const PAST_USE_ERROR = 0.1;

/** Returns Infinity if the queue's role does not have its share before `to`. */
export function timeOfShare(
  story: Story,
  attempts: readonly Attempt[],
  queue: Queue,
  { deadline, to },
): number {
  const from = queue.startSeconds;
  const own = within(attempts, queue.role);
  const times = [from, ...own.map(({ start }) => start).filter((it) => from < it && it < to)];
  const { least } = boundsOf(story, attempts, queue.role, from);
  const full =
    times.find((time) => !fits(useOf(runningAt(own, time)), unitOf(queue), least)) ?? Infinity;
  const stuck = [deadline, to - 1].find(
    (time) => !hasRoom(story, withoutOvershoot(story, attempts, from, time), queue, time),
  );
  return stuck === undefined
    ? full
    : Math.min(
        full,
        times.findLast((time) => time <= stuck),
      );
}

/** Whether the queue's next task or gang can start, without putting any role below its due. */
function hasRoom(story: Story, attempts: readonly Attempt[], queue: Queue, time: number): boolean {
  const [team] = queue.role.split("/");
  const running = runningAt(attempts, time);
  const boundsFor = (role: string) => boundsOf(story, attempts, role, time);
  const isBelow = (role: string) =>
    fits(useOf(within(running, role)), unitOf(queue), boundsFor(role).least);
  // Past use may have lowered its due since it arrived.
  if (!isBelow(queue.role)) return false;
  const isTeamBelow = isBelow(team);
  const mayStop = ({ queue: other, start }: Attempt, staying: readonly Attempt[]): boolean => {
    const [otherTeam] = other.role.split("/");
    if (other.kind === "service" || other.role === queue.role) return false;
    if (!story.preemptible.includes(otherTeam) || time < start + story.minRunTimeSeconds)
      return false;
    if (otherTeam !== team && !isTeamBelow) return false;
    return (otherTeam === team ? [other.role] : [otherTeam, other.role]).every((role) => {
      const [use, loss, { most }] = [useOf(within(staying, role)), unitOf(other), boundsFor(role)];
      return RESOURCES.some(
        (it) => queue[it] > 0 && loss[it] > 0 && use[it] - loss[it] >= most[it] - EPSILON,
      );
    });
  };
  const placeOn = (agent: number, before: readonly Attempt[]): readonly Attempt[] | undefined => {
    let staying = before;
    const here = () => staying.filter((it) => it.agent === agent);
    const isEnough = () => fits(useOf(here()), queue, story.agents[agent]);
    for (const it of here())
      if (!isEnough() && mayStop(it, staying))
        staying = staying.filter((other) => (it.gang ? other.gang !== it.gang : other !== it));
    return isEnough() ? [...staying, { queue, agent, start: time, end: Infinity }] : undefined;
  };
  let placed: readonly Attempt[] | undefined = running;
  for (let left = queue.members ?? 1; left > 0 && placed; left--)
    placed = story.agents.map((_, agent) => placeOn(agent, placed)).find(Boolean);
  return placed !== undefined;
}

/** Drops the whole tasks and gangs that the roles which came at `from` have reclaimed too many. */
function withoutOvershoot(story: Story, attempts: readonly Attempt[], from: number, time: number) {
  const victims = attempts.filter(({ preempted }) => from <= preempted && preempted < time);
  const first = Math.min(...victims.map(({ preempted }) => preempted));
  const excess = story.queues.flatMap((queue) => {
    const own = runningAt(attempts, time).filter((it) => it.queue === queue);
    if (queue.startSeconds !== from || own.every(({ start }) => start < first)) return [];
    const [unit, due] = [unitOf(queue), dueOf(story, queue.role, from)];
    const units = RESOURCES.filter((it) => unit[it] > 0).map((it) => Math.ceil(due[it] / unit[it]));
    return own.slice(Math.min(...units) * (queue.members ?? 1));
  });
  return attempts.filter((it) => !excess.includes(it));
}

/** The least that a role may reclaim, and the most that it may keep, with and without past use. */
function boundsOf(given: Story, attempts: readonly Attempt[], role: string, time: number) {
  // A role that has a claim leaves nothing of its due to others.
  const last = runningAt(attempts, given.toSeconds - 1);
  const queues = given.queues.map((queue) => {
    const waits = last.filter((it) => it.queue === queue).length < queue.demand;
    return waits ? { ...queue, demand: undefined } : queue;
  });
  const story = { ...given, queues };
  const plain = dueOf(story, role, time);
  if (story.halfLifeSeconds === undefined) return { least: plain, most: plain };
  const dueWith = (error: number) =>
    dueOf(story, role, time, {
      factorOf: (name) => {
        const ratio = pastUseRatio(story, attempts, name, time);
        return 1 / (1 + Math.min(2, ratio * (isWithin(role, name) ? 1 + error : 1 - error)));
      },
    });
  const [low, high] = [dueWith(PAST_USE_ERROR), dueWith(-PAST_USE_ERROR)];
  return {
    least: amounts((it) => Math.min(plain[it], low[it])),
    most: amounts((it) => Math.max(plain[it], high[it])),
  };
}

/** What the queue starts or loses at once: a task, or a gang. */
function unitOf(queue: Queue): Amounts {
  return amounts((it) => queue[it] * (queue.members ?? 1));
}

function fits(use: Amounts, more: Amounts, room: Amounts): boolean {
  return RESOURCES.every((it) => more[it] === 0 || use[it] + more[it] <= room[it] + EPSILON);
}
