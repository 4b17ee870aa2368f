/** What each person's running instances use. It follows from the rows, so nothing is stored. */

import { GPU_SHARE } from "../../../protocol/agents/gpu-attributes.ts";
import { type Needs, totalScalars } from "../../../sdk/placement/needs.ts";
import type { Owned } from "../../core/rights.ts";
import type { RunRow } from "./rows.ts";

const CPUS_PER_GPU = 8;
const MEM_PER_CPU = 4_096;
/** Only the agent knows into how many shares it divides a GPU. */
const SHARES_PER_GPU = 4;

/** Amounts are thousandths, so that they return to exactly 0. */
export interface Person extends Owned {
  readonly key: string;
  /** Live runs. */
  runs: number;
  /** The sum of `sizeOf` over the running instances. */
  use: number;
  /** By resource name. */
  readonly amounts: Map<string, number>;
  /** By `unitOf` their runs, the number of running instances. */
  readonly units: Map<number, number>;
  /** Grows with each launch in any role. 0 if the person had none. */
  lastLaunch: number;
}

export class People {
  /** The keys of the people whose use has changed. `PastUse` empties it. */
  readonly changed = new Set<string>();
  /** The roles in which an instance has ended or a run has left the queue. For `PersonLimits`. */
  readonly freedRoles = new Set<string>();
  readonly #people = new Map<string, Person>();
  #launches = 0;

  /** Counts the launches since the state was loaded. */
  get launches(): number {
    return this.#launches;
  }

  /** Undefined for a person without live runs. */
  get(key: string): Person | undefined {
    return this.#people.get(key);
  }

  values(): Iterable<Person> {
    return this.#people.values();
  }

  countRun(run: RunRow, by: 1 | -1): void {
    const person = this.#people.get(personKey(run)) ?? newPerson(run);
    person.runs += by;
    if (person.runs === 0) this.#people.delete(person.key);
    else this.#people.set(person.key, person);
  }

  countRunning(run: RunRow, by: 1 | -1): void {
    const key = personKey(run);
    this.changed.add(key);
    if (by === -1) this.freedRoles.add(run.role);
    const person = this.#people.get(key);
    if (person === undefined) return;
    person.use += by * sizeOf(run);
    for (const [name, amount] of amountsOf(run)) add(person.amounts, name, by * amount);
    add(person.units, unitOf(run), by);
    if (by === 1) person.lastLaunch = ++this.#launches;
  }
}

export function newPerson({ role, owner, user }: Owned): Person {
  const counts = { runs: 0, use: 0, amounts: new Map(), units: new Map(), lastLaunch: 0 };
  return { key: personKey({ role, owner, user }), role, owner, user: user || undefined, ...counts };
}

/** People who share a token, or a cluster without authentication, differ by their Unix users. */
export function personKey({ role, owner = "", user = "" }: Owned): string {
  return `${role} ${owner}\n${user}`;
}

const amounts = new WeakMap<Needs, ReadonlyMap<string, number>>();

/** What one instance needs, in thousandths by resource name. */
export function amountsOf({ needs }: RunRow): ReadonlyMap<string, number> {
  const known =
    amounts.get(needs) ??
    new Map(Array.from(totalScalars(needs), ([name, it]) => [name, Math.round(1_000 * it)]));
  amounts.set(needs, known);
  return known;
}

/** How much of `amounts` counts as the resource `name`: shares of GPUs also count as GPUs. */
export function countedOf(amounts: ReadonlyMap<string, number>, name: string): number {
  const shares = name === "gpus" ? (amounts.get(GPU_SHARE) ?? 0) : 0;
  return (amounts.get(name) ?? 0) + shares / SHARES_PER_GPU;
}

/** An instance's largest part, in thousandths of a CPU, by the proportions of a common machine. */
export function sizeOf(run: RunRow): number {
  const of = (name: string): number => amountsOf(run).get(name) ?? 0;
  const gpus = countedOf(amountsOf(run), "gpus");
  return Math.round(Math.max(of("cpus"), of("mem") / MEM_PER_CPU, gpus * CPUS_PER_GPU));
}

/** The size of what must start at once: an instance, or a whole gang. */
export function unitOf(run: RunRow): number {
  return sizeOf(run) * (run.gang ? run.instances : 1);
}

function add<Key>(sums: Map<Key, number>, key: Key, amount: number): void {
  const sum = (sums.get(key) ?? 0) + amount;
  if (sum === 0) sums.delete(key);
  else sums.set(key, sum);
}
