/** Where the instances of one service are, counted by agent and by the values of any field. */

import { fieldOf, type Site } from "./site.ts";

/** Counts a service's instances by agent, and by field such as zone or rack, for constraints. */
export class Spread {
  readonly #agents = new Map<string, { readonly site: Site; count: number }>();
  /** A field is counted from the first question about it on. */
  readonly #fields = new Map<string, Tally>();

  /** `sites` has one entry for each existing instance. */
  constructor(sites: Iterable<Site> = []) {
    for (const site of sites) this.add(site);
  }

  /** Records an instance on an agent. */
  add(site: Site): void {
    if (!this.#agents.has(site.agentId)) this.#agents.set(site.agentId, { site, count: 0 });
    this.#change(site.agentId, 1);
  }

  /** Removes one instance from an agent's count. */
  remove({ agentId }: Pick<Site, "agentId">): void {
    this.#change(agentId, -1);
  }

  /** Returns the number of instances on an agent. */
  onAgent(agentId: string): number {
    return this.#agents.get(agentId)?.count ?? 0;
  }

  /** Returns the ids of the agents that have at least `count` instances. */
  agentsWith(count: number): readonly string[] {
    return [...this.#agents].filter(([, agent]) => agent.count >= count).map(([id]) => id);
  }

  /** Returns how many instances have the same value of `field` as `site`, or also have none. */
  beside(site: Site, field: string): number {
    const value = fieldOf(site, field);
    const { counts, without } = this.#tally(field);
    return value === undefined ? without : (counts.get(value) ?? 0);
  }

  /** Returns the number of instances for each value of `field`, in order of first use. */
  counts(field: string): ReadonlyMap<string, number> {
    return this.#tally(field).counts;
  }

  /** Returns how many values of `field` have more than `count` instances. */
  valuesAbove(field: string, count: number): number {
    return this.#tally(field).above[count] ?? 0;
  }

  #change(agentId: string, by: 1 | -1): void {
    const agent = this.#agents.get(agentId);
    if (agent === undefined) return;
    agent.count += by;
    if (agent.count === 0) this.#agents.delete(agentId);
    for (const [field, tally] of this.#fields) change(tally, fieldOf(agent.site, field), by);
  }

  #tally(field: string): Tally {
    const known = this.#fields.get(field);
    if (known !== undefined) return known;
    const tally: Tally = { counts: new Map(), above: [], without: 0 };
    for (const { site, count } of this.#agents.values()) {
      for (let done = 0; done < count; done++) change(tally, fieldOf(site, field), 1);
    }
    this.#fields.set(field, tally);
    return tally;
  }
}

interface Tally {
  readonly counts: Map<string, number>;
  /** At index n, the number of values whose count exceeds n. */
  readonly above: number[];
  /** Instances on agents that lack the field. */
  without: number;
}

function change(tally: Tally, value: string | undefined, by: 1 | -1): void {
  if (value === undefined) {
    tally.without += by;
    return;
  }
  const { counts, above } = tally;
  const before = counts.get(value) ?? 0;
  const crossed = Math.min(before, before + by);
  above[crossed] = (above[crossed] ?? 0) + by;
  if (before + by === 0) counts.delete(value);
  else counts.set(value, before + by);
}
