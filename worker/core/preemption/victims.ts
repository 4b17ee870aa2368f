/**
 * Chooses the tasks to preempt for a claim. It knows no rows: `claim/candidates.ts` describes them.
 *
 * 1. The result makes room for the whole claim, or there is no result, unless it `acceptsFewer`.
 * 2. Every victim is needed: without any one of them, the claim would not fit.
 * 3. No budget loses more than it can spare.
 * 4. Every victim's role is above its guarantee even if that victim goes last. So a victim's
 *    successor is not within the guarantee, and cannot preempt in return.
 *
 * The best choice is a knapsack problem. This takes the cheapest next instance again and again: by
 * priority, then by tasks per instance, then by work lost. Then it puts back whoever is not needed.
 */

import { quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";

/** Tasks that are preempted together, or a single task. */
export interface Unit {
  /** Lower goes first. */
  readonly priority: number;
  readonly tasks: number;
  /** The work that would be lost, in any one measure. */
  readonly lost: number;
  /** By agent: what the claim could use once the unit has ended. */
  readonly frees: ReadonlyMap<string, Quantities>;
  /** By budget: how many of its healthy members are in the unit. */
  readonly disrupts: ReadonlyMap<string, number>;
  /** By each key of `excess` that the unit counts toward: what it adds. */
  readonly consumes: ReadonlyMap<string, Quantities>;
}

export interface Shortage<U extends Unit> {
  /** What each instance needs. */
  readonly shape: Quantities;
  readonly count: number;
  /** If not all instances can fit, as many as possible are placed. */
  readonly acceptsFewer?: boolean;
  readonly perAgent: number;
  /** The agents that the claim may use, with what it has there without further victims, or owes. */
  readonly room: ReadonlyMap<string, Quantities>;
  readonly units: readonly U[];
  /** Victims of an earlier choice, which count toward `spare` and `excess`. */
  readonly chosen?: readonly Unit[];
  /** By budget: how many more healthy members may go. Absent: any number. */
  readonly spare: ReadonlyMap<string, number>;
  /**
   * By guarantee or fair share, and by kind: how far the use is above it, which may be negative.
   */
  readonly excess: ReadonlyMap<string, Quantities>;
}

export interface Choice<U extends Unit> {
  readonly victims: readonly U[];
  /** By agent: how many instances go there. */
  readonly places: ReadonlyMap<string, number>;
}

/** The victims that make room for more instances on one agent. */
interface Option<U> {
  readonly units: readonly U[];
  /** Compared in order; lower is better. */
  readonly cost: readonly [priority: number, tasks: number, lost: number];
}

export function chooseVictims<U extends Unit>(shortage: Shortage<U>): Choice<U> | undefined {
  const cheapest = chooseGreedily(shortage);
  const isBounded = shortage.spare.size + shortage.excess.size > 0;
  if (cheapest || shortage.count === 1 || !isBounded) return cheapest;
  // What one instance leaves of its victims' room may be lost on a small agent, and use up a bound.
  const largest = largestAgents(shortage);
  return largest && chooseGreedily({ ...shortage, units: largest });
}

/** The units of the fewest agents that can take all instances. Undefined if that rules out none. */
function largestAgents<U extends Unit>(shortage: Shortage<U>): readonly U[] | undefined {
  const unbounded = { ...shortage, spare: new Map(), excess: new Map() };
  const [before, after] = [new Draft(unbounded), new Draft(unbounded)];
  for (const unit of shortage.units) after.add(unit);
  const gainOn = (agent: string): number => after.fitsOn(agent) - before.fitsOn(agent);
  const agents = new Set<string>();
  let missing = before.missing();
  for (const agent of [...shortage.room.keys()].sort((a, b) => gainOn(b) - gainOn(a))) {
    if (missing <= 0) break;
    agents.add(agent);
    missing -= gainOn(agent);
  }
  const units = shortage.units.filter(({ frees }) =>
    [...frees.keys()].some((it) => agents.has(it)),
  );
  const sharesAgents = agents.size < before.missing();
  return missing <= 0 && sharesAgents && units.length < shortage.units.length ? units : undefined;
}

function chooseGreedily<U extends Unit>(shortage: Shortage<U>): Choice<U> | undefined {
  const draft = new Draft(shortage);
  const unitsOn = new Map<string, U[]>();
  for (const unit of shortage.units.toSorted(inOrderOfLoss)) {
    for (const agent of unit.frees.keys()) {
      if (!shortage.room.has(agent)) continue;
      const units = unitsOn.get(agent) ?? [];
      units.push(unit);
      unitsOn.set(agent, units);
    }
  }
  const queue = new OptionQueue<U>();
  const optionOn = (agent: string) => bestOption(draft, agent, unitsOn.get(agent) ?? []);
  for (const agent of unitsOn.keys()) queue.set(agent, optionOn(agent));
  while (draft.missing() > 0) {
    const first = queue.take();
    if (first === undefined && !shortage.acceptsFewer) return undefined;
    if (first === undefined) break;
    // Victims on other agents may have used up a budget since.
    const option = optionOn(first.agent);
    if (option === undefined || compareCosts(option, first.option) > 0) {
      queue.set(first.agent, option);
      continue;
    }
    for (const unit of option.units) draft.add(unit);
    const touched = new Set(option.units.flatMap(({ frees }) => [...frees.keys()]));
    for (const agent of touched) queue.set(agent, optionOn(agent));
  }
  const missing = Math.max(0, draft.missing());
  putBack(draft, [...draft.victims], () => draft.missing() <= missing);
  return { victims: [...draft.victims], places: draft.places() };
}

function inOrderOfLoss(a: Unit, b: Unit): number {
  return a.priority - b.priority || a.tasks - b.tasks || a.lost - b.lost;
}

function compareCosts({ cost: a }: Option<Unit>, { cost: b }: Option<Unit>): number {
  return a[0] - b[0] || a[1] - b[1] || a[2] - b[2];
}

/** Tries the units with the least loss first, and the largest first. Leaves the draft as it was. */
function bestOption<U extends Unit>(
  draft: Draft<U>,
  agent: string,
  units: readonly U[],
): Option<U> | undefined {
  if (draft.missing() <= 0) return undefined;
  const left = units.filter((unit) => !draft.victims.has(unit));
  if (left.length === 0) return undefined;
  const first = optionInOrder(draft, agent, left);
  const bySize = left
    .map((unit) => ({ unit, size: draft.helpOf(unit, agent) / unit.tasks }))
    .sort((a, b) => a.unit.priority - b.unit.priority || b.size - a.size)
    .map(({ unit }) => unit);
  if (bySize.every((unit, at) => unit === left[at])) return first;
  const second = optionInOrder(draft, agent, bySize);
  return first && second && compareCosts(second, first) < 0 ? second : (first ?? second);
}

function optionInOrder<U extends Unit>(
  draft: Draft<U>,
  agent: string,
  order: readonly U[],
): Option<U> | undefined {
  const [fitted, missing] = [draft.fitsOn(agent), draft.missing()];
  const isEnough = () => draft.fitsOn(agent) > fitted;
  const added: U[] = [];
  for (const unit of order) {
    if (isEnough()) break;
    if (draft.helpOf(unit, agent) === 0 || !draft.allows(unit)) continue;
    draft.add(unit);
    added.push(unit);
  }
  const isFound = isEnough();
  const units = isFound ? putBack(draft, added, isEnough) : added;
  const gain = missing - Math.max(0, draft.missing());
  for (const unit of units) draft.remove(unit);
  if (!isFound) return undefined;
  const each = (measure: "tasks" | "lost") =>
    units.reduce((sum, it) => sum + it[measure], 0) / gain;
  const priority = units.reduce((most, it) => Math.max(most, it.priority), -Infinity);
  return { units, cost: [priority, each("tasks"), each("lost")] };
}

/** Spares the most valuable units first, and returns those that remain. */
function putBack<U extends Unit>(
  draft: Draft<U>,
  units: readonly U[],
  isEnough: () => boolean,
): U[] {
  return units
    .toSorted((a, b) => inOrderOfLoss(b, a))
    .filter((unit) => {
      draft.remove(unit);
      if (isEnough()) return false;
      draft.add(unit);
      return true;
    });
}

/** An agent in a draft. `amounts` are in the order of the claim's kinds. */
interface Room {
  readonly amounts: number[];
  fits: number;
}

/** A set of victims, and what follows from it. */
class Draft<U extends Unit> {
  readonly victims = new Set<U>();
  readonly #shortage: Shortage<U>;
  readonly #needs: readonly { readonly kind: string; readonly need: number; readonly at: number }[];
  readonly #room = new Map<string, Room>();
  readonly #spare: Map<string, number>;
  /** By top-level role with a guarantee. */
  readonly #losses = new Map<string, Loss>();
  #fitted = 0;

  constructor(shortage: Shortage<U>) {
    this.#shortage = shortage;
    this.#needs = Object.entries(shortage.shape)
      .filter(([, need]) => need > 0)
      .map(([kind, need], at) => ({ kind, need, at }));
    this.#spare = new Map(shortage.spare);
    for (const [top, excess] of shortage.excess) this.#losses.set(top, new Loss(excess));
    // Their room is part of `room` already, so they are counted before that is known.
    for (const unit of shortage.chosen ?? []) this.#count(unit, 1);
    for (const [agent, quantities] of shortage.room) {
      const room = { amounts: this.#needs.map(() => 0), fits: 0 };
      this.#room.set(agent, room);
      this.#change(room, quantities, 1);
    }
  }

  /** How many instances do not fit yet; negative if more would fit. */
  missing(): number {
    return this.#shortage.count - this.#fitted;
  }

  fitsOn(agent: string): number {
    return this.#room.get(agent)?.fits ?? 0;
  }

  /** What the unit frees of the kinds that the agent's next instance lacks, in instances. */
  helpOf(unit: U, agent: string): number {
    const room = this.#room.get(agent);
    const frees = unit.frees.get(agent);
    if (room === undefined || frees === undefined) return 0;
    const next = room.fits + 1;
    if (next > this.#shortage.perAgent) return 0;
    let help = 0;
    for (const { kind, need, at } of this.#needs) {
      if ((room.amounts[at] ?? 0) < next * need)
        help += Math.min(quantityOf(frees, kind) / need, Math.max(1, this.missing()));
    }
    return help;
  }

  allows({ disrupts, consumes }: U): boolean {
    if (this.#spare.size === 0 && this.#losses.size === 0) return true;
    for (const [key, count] of disrupts) if (count > (this.#spare.get(key) ?? count)) return false;
    for (const [top, used] of consumes)
      if (this.#losses.get(top)?.allows(used) === false) return false;
    return true;
  }

  add(unit: U): void {
    this.victims.add(unit);
    this.#count(unit, 1);
  }

  remove(unit: U): void {
    this.victims.delete(unit);
    this.#count(unit, -1);
  }

  /** The victims' agents are filled first, so that none of them goes for nothing. */
  places(): ReadonlyMap<string, number> {
    const vacated = [...this.victims].flatMap(({ frees }) => [...frees.keys()]);
    const places = new Map<string, number>();
    let left = this.#shortage.count;
    for (const agent of new Set([...vacated, ...this.#room.keys()])) {
      const count = this.#room.has(agent) ? Math.min(left, this.fitsOn(agent)) : 0;
      if (count > 0) places.set(agent, count);
      left -= count;
    }
    return places;
  }

  #count({ frees, disrupts, consumes }: Unit, sign: 1 | -1): void {
    for (const [agent, freed] of frees) {
      const room = this.#room.get(agent);
      if (room !== undefined) this.#change(room, freed, sign);
    }
    if (this.#spare.size === 0 && this.#losses.size === 0) return;
    for (const [key, count] of disrupts) {
      const spare = this.#spare.get(key);
      if (spare !== undefined) this.#spare.set(key, spare - sign * count);
    }
    for (const [top, used] of consumes) this.#losses.get(top)?.count(used, sign);
  }

  #change(room: Room, by: Quantities, sign: 1 | -1): void {
    let fits = Math.min(this.#shortage.perAgent, this.#shortage.count);
    for (const { kind, need, at } of this.#needs) {
      const amount = (room.amounts[at] ?? 0) + sign * quantityOf(by, kind);
      room.amounts[at] = amount;
      fits = Math.max(0, Math.min(fits, Math.floor(amount / need)));
    }
    this.#fitted += fits - room.fits;
    room.fits = fits;
  }
}

/** What one role with a guarantee loses. Amounts are in the order of the guaranteed kinds. */
class Loss {
  readonly #kinds: readonly string[];
  readonly #excess: number[];
  /** Its victims by size: many tasks have few sizes. */
  readonly #sizes = new Map<string, { readonly size: readonly number[]; count: number }>();

  constructor(excess: Quantities) {
    this.#kinds = Object.keys(excess);
    this.#excess = Object.values(excess);
  }

  /** Each victim must lie partly above the guarantee, or use no guaranteed kind. */
  allows(used: Quantities): boolean {
    const added = this.#sizeOf(used);
    const after = this.#excess.map((excess, at) => excess - (added[at] ?? 0));
    const isAbove = (size: readonly number[]): boolean =>
      size.every((amount) => amount === 0) ||
      size.some((amount, at) => amount > 0 && (after[at] ?? 0) + amount > 0);
    return isAbove(added) && [...this.#sizes.values()].every(({ size }) => isAbove(size));
  }

  count(used: Quantities, sign: 1 | -1): void {
    const size = this.#sizeOf(used);
    for (const [at, amount] of size.entries())
      this.#excess[at] = (this.#excess[at] ?? 0) - sign * amount;
    const key = size.join();
    const count = (this.#sizes.get(key)?.count ?? 0) + sign;
    if (count === 0) this.#sizes.delete(key);
    else this.#sizes.set(key, { size, count });
  }

  #sizeOf(used: Quantities): readonly number[] {
    return this.#kinds.map((kind) => quantityOf(used, kind));
  }
}

/** The agents by the cost of their options, the cheapest last. */
class OptionQueue<U extends Unit> {
  readonly #entries: { readonly agent: string; readonly option: Option<U> }[] = [];
  /** Other entries of an agent are outdated. */
  readonly #current = new Map<string, Option<U> | undefined>();

  set(agent: string, option: Option<U> | undefined): void {
    this.#current.set(agent, option);
    if (option === undefined) return;
    let [low, high] = [0, this.#entries.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compareCosts(this.#entries[middle]?.option ?? option, option) > 0) low = middle + 1;
      else high = middle;
    }
    this.#entries.splice(low, 0, { agent, option });
  }

  take(): { readonly agent: string; readonly option: Option<U> } | undefined {
    for (;;) {
      const entry = this.#entries.pop();
      if (entry === undefined || this.#current.get(entry.agent) === entry.option) return entry;
    }
  }
}
