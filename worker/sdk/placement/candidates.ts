/**
 * Orders agents so that instances spread: first over the values of GROUP_BY, then over zones, then
 * over hosts and agents. Agents on which launches have failed come last, and each failure weighs
 * as much as an instance. Taking one costs a look at each group, not at each agent. To pack,
 * it orders them by their room instead. Spared agents follow the others of their group and zone.
 *
 * The machines of fleets follow the fixed ones, the fullest first, so that the others become idle.
 * Filled agents are ordered by their room too, whatever their zones.
 */

import type { FleetTerms } from "../../protocol/rimrock/sharing.ts";
import { TimerQueue } from "../../std/timer-queue.ts";
import type { Constraint } from "./needs.ts";
import { fieldOf, isHostname, type Site } from "./site.ts";
import type { Spread } from "./spread.ts";

interface Group<C> {
  readonly site: Site;
  readonly isSpared: boolean;
  readonly isInFleet: boolean;
  readonly isFilled: boolean;
  /** Set for the host that had all instances when the group was made. */
  readonly host: string | undefined;
  readonly queue: TimerQueue<C>;
}

interface Candidate {
  readonly site: Site;
  /** Decides between agents with equally many instances. */
  readonly placed: number;
  readonly fleet?: FleetTerms;
}

export interface Preferences<C> {
  readonly constraints: readonly Constraint[];
  readonly spread: Spread;
  /** By agent id. */
  readonly failures: ReadonlyMap<string, number>;
  readonly packs: boolean;
  /** Whether instances use a second host before they fill the machines of fleets. */
  readonly wantsTwoHosts: boolean;
  isSpared(candidate: C): boolean;
  isFilled(candidate: C): boolean;
  roomOf(candidate: C): number;
}

/** Larger than any count on one host, so that three counts make one priority. */
const RADIX = 2 ** 17;

export class Candidates<C extends Candidate> {
  readonly #fields: readonly string[];
  readonly #spread: Spread;
  /** By agent id. */
  readonly #failures: ReadonlyMap<string, number>;
  readonly #isSpared: (candidate: C) => boolean;
  readonly #isFilled: (candidate: C) => boolean;
  readonly #roomOf: (candidate: C) => number;
  readonly #packs: boolean;
  /** Some candidates belong to fleets, and no constraint asks for even hosts. */
  readonly #hasFleets: boolean;
  readonly #wantsTwoHosts: boolean;
  /** Agents that agree in all fields and failures. Queues hold priorities in place of times. */
  readonly #groups = new Map<string, Group<C>>();

  constructor(candidates: readonly C[], preferences: Preferences<C>) {
    const { constraints, spread, failures, packs, wantsTwoHosts, isSpared, roomOf } = preferences;
    this.#fields = packs ? [] : spreadFields(constraints);
    const isEven = evensHosts(constraints);
    this.#packs = packs;
    this.#hasFleets = !isEven && candidates.some(({ fleet }) => fleet);
    this.#wantsTwoHosts = wantsTwoHosts && this.#hasFleets;
    this.#isSpared = isEven ? () => false : isSpared;
    this.#isFilled = isEven ? () => false : preferences.isFilled;
    this.#roomOf = roomOf;
    this.#failures = failures;
    this.#spread = spread;
    for (const candidate of candidates) this.add(candidate);
  }

  add(candidate: C): void {
    const { site } = candidate;
    const isSpared = this.#isSpared(candidate);
    const values = this.#fields.map((field) => fieldOf(site, field));
    const isInFleet = this.#isInFleet(candidate);
    const host = this.#isOnlyHost(site) ? site.hostname : undefined;
    const isFilled = this.#isFilled(candidate);
    const key = [this.#failuresOn(site), isSpared, isInFleet, isFilled, host, ...values].join("\0");
    const group = this.#groups.get(key) ?? {
      site,
      isSpared,
      isInFleet,
      isFilled,
      host,
      queue: new TimerQueue<C>(),
    };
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
    for (const [key, { site, isSpared, isInFleet, isFilled, host, queue }] of this.#groups) {
      const priority = queue.nextDueMs();
      if (priority === undefined) {
        this.#groups.delete(key);
        continue;
      }
      const failures = this.#failuresOn(site);
      const crowds = this.#fields.map((field) => this.#spread.beside(site, field) + failures);
      // The last field is the zone, which no constraint has asked for.
      if (isFilled) crowds[crowds.length - 1] = Infinity;
      if (this.#hasFleets) {
        const zone = crowds.pop() ?? 0;
        const isAlone = host !== undefined && this.#isOnlyHost(site);
        crowds.push(Number(isAlone), Number(isInFleet), isInFleet ? 0 : zone);
      }
      const rank = [Math.sign(failures), ...crowds, Number(isSpared), priority];
      if (best === undefined || precedes(rank, best.rank)) best = { queue, rank };
    }
    return best?.queue;
  }

  #isInFleet({ fleet }: C): boolean {
    return this.#hasFleets && fleet !== undefined;
  }

  #isOnlyHost(site: Site): boolean {
    return this.#wantsTwoHosts && isOnlyHost(this.#spread, site);
  }

  #failuresOn({ agentId }: Site): number {
    return this.#failures.get(agentId) ?? 0;
  }

  #priority(candidate: C): number {
    const { site, placed } = candidate;
    // Of two agents with equal room, the one with more instances is preferred.
    if (this.#packs || this.#isInFleet(candidate) || this.#isFilled(candidate))
      return this.#roomOf(candidate) - this.#spread.onAgent(site.agentId) / RADIX ** 2;
    const onHost = this.#spread.beside(site, "hostname") + this.#failuresOn(site);
    return (onHost * RADIX + this.#spread.onAgent(site.agentId)) * RADIX + placed;
  }
}

export function evensHosts(constraints: readonly Constraint[]): boolean {
  return constraints.some((it) => it.operator === "GROUP_BY" && isHostname(it.field));
}

/** Whether there are instances, and all of them are on this host. */
export function isOnlyHost(spread: Spread, { hostname }: Site): boolean {
  const hosts = spread.counts("hostname");
  return hosts.size === 1 && hosts.has(hostname);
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
