/**
 * What each role is due, by weighted max-min fairness of each resource, from the top-level roles
 * down. It shares no code with the allocator.
 */
import {
  type Amounts,
  type Attempt,
  amounts,
  isActive,
  isWithin,
  RESOURCES,
  type Resource,
  type Story,
  sum,
  totalOf,
  unique,
  within,
} from "./story.ts";

export interface DueOptions {
  /** Multiplies the weight of a role. Default: 1. */
  readonly factorOf?: (role: string) => number;
  /** If given, the subroles of a team divide what it uses, where that is more than its due. */
  readonly useOfTeam?: (role: string) => Amounts;
  /** These queues have claims, so their roles leave nothing of their parts to others. */
  readonly waiting?: Story["queues"];
}

export function dueOf(story: Story, role: string, time: number, options: DueOptions = {}): Amounts {
  const { factorOf = () => 1, useOfTeam, waiting = [] } = options;
  const queues = story.queues.filter((queue) => isActive(queue, time));
  const path = role.split("/");
  const cut = (name: string, depth: number) => name.split("/").slice(0, depth).join("/");
  const demandOf = (name: string, resource: Resource) =>
    sum(
      queues.filter((queue) => isWithin(queue.role, name) && queue[resource] > 0),
      (queue) =>
        waiting.includes(queue) ? Infinity : queue[resource] * (queue.demand ?? Infinity),
    );
  return amounts((resource) => {
    let due = totalOf(story.agents)[resource];
    for (let depth = 1; depth <= path.length; depth++) {
      const parent = cut(role, depth - 1);
      if (parent && useOfTeam) due = Math.max(due, useOfTeam(parent)[resource]);
      const below = queues.filter((queue) => parent === "" || isWithin(queue.role, parent));
      const siblings = unique(below.map((queue) => cut(queue.role, depth))).map((name) => ({
        name,
        weight: (story.weights?.[name] ?? 1) * factorOf(name),
        demand: demandOf(name, resource),
      }));
      due = divide(due, siblings).get(cut(role, depth)) ?? 0;
    }
    return due;
  });
}

/** A role's decaying average share, divided by its weighted part of its parent's, or of 1. */
export function pastUseRatio(
  story: Story,
  attempts: readonly Attempt[],
  role: string,
  time: number,
) {
  const total = totalOf(story.agents);
  const decayed = (at: number) => 0.5 ** ((time - Math.min(at, time)) / story.halfLifeSeconds);
  const pastOf = (name: string) => {
    const own = within(attempts, name);
    const use = (it: Resource) =>
      sum(own, ({ queue, start, end }) => queue[it] * (decayed(end) - decayed(start)));
    return Math.max(...RESOURCES.map((it) => use(it) / (total[it] || 1)));
  };
  const path = role.split("/");
  const parent = path.slice(0, -1).join("/");
  const siblings = unique(
    story.queues
      .filter((it) => it.startSeconds <= time && (parent === "" || isWithin(it.role, parent)))
      .map((it) => it.role.split("/").slice(0, path.length).join("/")),
  );
  const weightOf = (name: string) => story.weights?.[name] ?? 1;
  const part = ((parent ? pastOf(parent) : 1) * weightOf(role)) / sum(siblings, weightOf);
  return part === 0 ? 0 : pastOf(role) / part;
}

/** The smallest demands are met first, and what they leave goes to the others. */
function divide(total: number, users: { name: string; weight: number; demand: number }[]) {
  const parts = new Map<string, number>();
  let [left, weights] = [total, sum(users, ({ weight }) => weight)];
  const sorted = users.toSorted((a, b) => a.demand / a.weight - b.demand / b.weight || 0);
  for (const { name, weight, demand } of sorted) {
    const part = Math.min(demand, (left * weight) / weights);
    parts.set(name, part);
    [left, weights] = [left - part, weights - weight];
  }
  return parts;
}
