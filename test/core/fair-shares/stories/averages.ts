/** The judges of average use: people, GPUs and past use. */
import { dueOf } from "./dues.ts";
import type { Outcome } from "./judge.ts";
import {
  type Attempt,
  averageUse,
  isActive,
  runningAt,
  type Story,
  sum,
  totalOf,
  unique,
  useOf,
} from "./story.ts";

export const GPU_USE_MIN = 0.95;

/** Each person needs an equal part of the team's CPUs, or exactly what the role's limit allows. */
export function judgePeople(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  const people = story.queues.filter(({ user }) => user !== undefined);
  for (const role of unique(people.map((queue) => queue.role))) {
    const team = people.filter((queue) => queue.role === role);
    const used = team.map((queue) => averageOf(story, attempts, (it) => it === queue).cpus);
    const limit = story.personLimits?.[role];
    const part = limit ?? sum(used, (cpus) => cpus) / team.length;
    for (const queue of limit ? team : []) {
      const own = attempts.filter((it) => it.queue === queue);
      if (own.some(({ start }) => useOf(runningAt(own, start)).cpus > limit))
        outcome.failures.push(`rule 1: ${queue.user} exceeds the limit for each person`);
    }
    outcome.facts.push(`people of ${role} ${ratioText(used)}`);
    // A person catches up only from two tasks behind a colleague.
    const smallest = Math.min(...team.map(({ cpus }) => cpus));
    const isClose = (at: number) =>
      !limit && used[at] > Math.max(part - smallest, Math.max(...used) - 2 * smallest);
    for (const [at, { user, cpus }] of team.entries())
      if ((used[at] < leastOf(part, cpus) && !isClose(at)) || used[at] === 0)
        outcome.failures.push(
          `rule 1: ${user} has ${used[at].toFixed(1)} of ${part.toFixed(1)} CPUs`,
        );
  }
}

/**
 * While GPU work waits, the GPUs are in use and divided by weight. The CPUs of their machines that
 * it does not need are in use too. Every story's GPU tasks can fill all GPUs, with less than half
 * of the cluster's CPUs and memory.
 */
export function judgeGpus(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  const { agents, queues, fromSeconds } = story;
  const waiting = queues.filter((queue) => queue.gpus > 0 && isActive(queue, fromSeconds));
  const onGpuMachines = attempts.filter(({ agent }) => agents[agent].gpus > 0);
  const used = averageOf(story, onGpuMachines, () => true);
  const total = totalOf(agents.filter(({ gpus }) => gpus > 0));
  if (waiting.length === 0) {
    const text = `${used.cpus.toFixed(1)} of ${total.cpus} CPUs of GPU machines in use`;
    outcome.facts.push(text);
    if (used.cpus < 0.95 * total.cpus) outcome.failures.push(`rule 2: ${text}`);
    return;
  }
  outcome.gpuUse = used.gpus / total.gpus;
  const roles = unique(waiting.map(({ role }) => role));
  const parts = roles.map((role) => averageOf(story, attempts, (it) => it.role === role).gpus);
  outcome.facts.push(`GPUs ${ratioText(parts)} of ${total.gpus}`);
  if (outcome.gpuUse < GPU_USE_MIN)
    outcome.failures.push(`rule 2: ${used.gpus.toFixed(2)} of ${total.gpus} GPUs in use`);
  for (const [at, role] of roles.entries()) {
    const due = dueOf(story, role, fromSeconds).gpus;
    const size = Math.max(...waiting.filter((it) => it.role === role).map(({ gpus }) => gpus));
    if (parts[at] < leastOf(due, size))
      outcome.failures.push(
        `rule 2: ${role} has ${parts[at].toFixed(1)} of ${due.toFixed(1)} GPUs`,
      );
  }
}

/** With gangs that fill the cluster, each team needs 80% of its part of the time. */
export function judgeGangs(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  const [longest] = story.queues.toSorted((a, b) => b.seconds - a.seconds);
  // Only whole rounds count, because one long gang more or less would decide the result.
  const starts = attempts
    .filter(({ queue, start }) => queue === longest && start >= story.fromSeconds)
    .map(({ start }) => start);
  const hasRounds = starts.length >= 3 * longest.members;
  const [from, to] = hasRounds ? [starts[0], starts.at(-1)] : [story.fromSeconds, story.toSeconds];
  const rounds = { ...story, fromSeconds: from, toSeconds: to };
  const { cpus } = totalOf(story.agents);
  const used = story.queues.map((queue) => averageOf(rounds, attempts, (it) => it === queue).cpus);
  outcome.facts.push(`gangs ${ratioText(used.map((it) => (100 * it) / cpus))}`);
  for (const [at, { role }] of story.queues.entries())
    if (used[at] < 0.8 * dueOf(story, role, from).cpus)
      outcome.failures.push(
        `rule 4: ${role} runs ${Math.round((100 * used[at]) / cpus)}% of the time`,
      );
}

/**
 * The story's first queue had the cluster to itself. Its owner, a team or a person, then gets less
 * than a newcomer, but is not locked out: it keeps a fifth, less a tenth of that for whole tasks.
 */
export function judgeNewcomer(story: Story, attempts: readonly Attempt[], outcome: Outcome): void {
  const [{ role, user }] = story.queues;
  const early = averageOf(story, attempts, (it) => it.role === role && it.user === user).cpus;
  const part = early / totalOf(story.agents).cpus;
  const text = `${user ?? role}, who was alone, has ${Math.round(100 * part)}%`;
  outcome.facts.push(text);
  if (part < 0.18 || part > 0.45) outcome.failures.push(`rule 4: ${text}`);
}

/** 90% of a share, or all but one task of it. Never less than 90% of the whole tasks that fit. */
function leastOf(share: number, size: number): number {
  return Math.max(0.9 * Math.floor(share / size) * size, Math.min(0.9 * share, share - size));
}

function averageOf(story: Story, attempts: readonly Attempt[], isMeant) {
  const meant = attempts.filter(({ queue }) => isMeant(queue));
  return averageUse(meant, story.fromSeconds, story.toSeconds);
}

function ratioText(parts: readonly number[]): string {
  return parts.map((part) => part.toFixed(1)).join(" : ");
}
