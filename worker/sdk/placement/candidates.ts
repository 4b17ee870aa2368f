/**
 * Orders agents so that instances spread: first over the values of GROUP_BY, then over zones, then
 * over hosts and agents. Agents on which launches have failed come last, and each failure weighs
 * as much as an instance. Taking one costs a look at each group, not at each agent. To pack,
 * it orders them by their room instead. Spared agents follow the others of their group and zone.
 */

import { TimerQueue } from "../../std/timer-queue.ts";
import type { Constraint } from "./needs.ts";
import { fieldOf, isHostname, type Site } from "./site.ts";
import type { Spread } from "./spread.ts";

interface Group<C> {
  readonly site: Site;
  readonly isSpared: boolean;
  readonly queue: TimerQueue<C>;
}

interface Candidate {
  readonly site: Site;
  /** Decides between agents with equally many instances. */
  readonly placed: number;
}

/** Larger than any count on one host, so that three counts make one priority. */
const RADIX = 2 ** 17;

export class Candidates<C extends Candidate> {
  readonly #fields: readonly string[];
  readonly #spread: Spread;
  /** By agent id. */
  readonly #failures: ReadonlyMap<string, number>;
  readonly #isSpared: (candidate: C) => boolean;
  readonly #roomOf: ((candidate: C) => number) | undefined;
  /** Agents that agree in all fields and failures. Queues hold priorities in place of times. */
  readonly #groups = new Map<string, Group<C>>();

  constructor(
    candidates: Iterable<C>,
    constraints: readonly Constraint[],
    spread: Spread,
    failures: ReadonlyMap<string, number>,
    isSpared: (candidate: C) => boolean,
    roomOf?: (candidate: C) => number,
  ) {
    this.#fields = roomOf ? [] : spreadFields(constraints);
    const isEven = constraints.some((it) => it.operator === "GROUP_BY" && isHostname(it.field));
    this.#isSpared = isEven ? () => false : isSpared;
    this.#roomOf = roomOf;
    this.#failures = failures;
    this.#spread = spread;
    for (const candidate of candidates) this.add(candidate);
  }

  add(candidate: C): void {
    const { site } = candidate;
    const isSpared = this.#isSpared(candidate);
    const values = this.#fields.map((field) => fieldOf(site, field));
    const key = [this.#failuresOn(site), isSpared, ...values].join("\0");
    const group = this.#groups.get(key) ?? { site, isSpared, queue: new TimerQueue<C>() };
    this.#groups.set(key, group);
    group.queue.set(candidate, this.#priority(candidate));
  }

  /** Removes the best candidate. */
  take(): C | undefined {
    for (;;) {
      const queue = this.#bestQueue();
      const priority = queue?.nextDueMs();
      const candidate = queue?.takeDue(Infinity);
      if (candidate === undefined || priority === this.#priority(candidate)) return candidate;
      // Another agent of its host has been used since.
      this.add(candidate);
    }
  }

  #bestQueue(): TimerQueue<C> | undefined {
    let best: { readonly queue: TimerQueue<C>; readonly rank: readonly number[] } | undefined;
    for (const [key, { site, isSpared, queue }] of this.#groups) {
      const priority = queue.nextDueMs();
      if (priority === undefined) {
        this.#groups.delete(key);
        continue;
      }
      const failures = this.#failuresOn(site);
      const crowds = this.#fields.map((field) => this.#spread.beside(site, field) + failures);
      const rank = [Math.sign(failures), ...crowds, Number(isSpared), priority];
      if (best === undefined || precedes(rank, best.rank)) best = { queue, rank };
    }
    return best?.queue;
  }

  #failuresOn({ agentId }: Site): number {
    return this.#failures.get(agentId) ?? 0;
  }

  #priority(candidate: C): number {
    const { site, placed } = candidate;
    // Of two agents with equal room, the one with more instances is preferred.
    if (this.#roomOf)
      return this.#roomOf(candidate) - this.#spread.onAgent(site.agentId) / RADIX ** 2;
    const onHost = this.#spread.beside(site, "hostname") + this.#failuresOn(site);
    return (onHost * RADIX + this.#spread.onAgent(site.agentId)) * RADIX + placed;
  }
}

/** The fields over whose values instances spread, before they spread over hosts. */
export function spreadFields(constraints: readonly Constraint[]): readonly string[] {
  const grouped = constraints.flatMap(({ operator, field }) =>
    operator === "GROUP_BY" ? field : [],
  );
  // Even zones of different sizes would make hosts uneven.
  return grouped.some(isHostname)
    ? grouped.filter((field) => !isHostname(field))
    : [...grouped, "@zone"];
}

/** Compares by the first number that differs. */
export function precedes(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, index) => value !== b[index]);
  return at >= 0 && (a[at] ?? 0) < (b[at] ?? 0);
}
