/**
 * Interns values that many rows have in common, such as the resources of identical agents. This
 * only saves memory. A cache that grows too large is cleared.
 */

import { equals } from "../../resources/algebra.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { unreachable } from "../../std/assert.ts";
import { textHash } from "../../std/text-hash.ts";

/** Distinct values per cache; a cluster of similar machines has a few dozen. */
const VALUES_MAX = 2_000;
/** Values with one hash that are compared. A tenant could make thousands. */
const ALIKE_MAX = 16;

export class SharedValues {
  readonly #texts = new Map<string, string>();
  readonly #small = new Map<string, object>();
  readonly #entries = new Bucket<Resource>(hashOf, (a, b) => equals([a], [b]));
  readonly #resources = new Bucket<Resources>(hashOfAll, isSame);
  #latest: Resources | undefined;

  text<T extends string>(text: T): T {
    return firstOf(this.#texts, text, text);
  }

  /** Interns a small value whose identity does not matter. */
  json<T extends object>(value: T): T {
    return firstOf(this.#small, JSON.stringify(value), value);
  }

  resources(resources: Resources): Resources {
    if (resources === this.#latest) return resources;
    const entries = resources.map((entry) => this.#entries.first(entry));
    this.#latest = this.#resources.first(entries);
    return this.#latest;
  }
}

/** Equal keys must mean equal values. */
function firstOf<T>(known: Map<string, unknown>, key: string, value: T): T {
  const first = known.get(key);
  if (first !== undefined) return first as T;
  if (known.size >= VALUES_MAX) known.clear();
  known.set(key, value);
  return value;
}

/** Interns values by hash and equality. */
class Bucket<V> {
  readonly #values = new Map<number, V[]>();
  #size = 0;
  readonly #hashOf: (value: V) => number;
  readonly #isEqual: (a: V, b: V) => boolean;

  constructor(hashOf: (value: V) => number, isEqual: (a: V, b: V) => boolean) {
    this.#hashOf = hashOf;
    this.#isEqual = isEqual;
  }

  first(value: V): V {
    const hash = this.#hashOf(value);
    const known = this.#values.get(hash);
    const first = known?.find((each) => each === value || this.#isEqual(each, value));
    if (first !== undefined) return first;
    if (this.#size >= VALUES_MAX) {
      this.#values.clear();
      this.#size = 0;
    }
    this.#size++;
    const others = this.#values.get(hash) ?? [];
    this.#values.set(hash, [...others.slice(1 - ALIKE_MAX), value]);
    return value;
  }
}

/** The entries are already interned. */
function isSame(a: Resources, b: Resources): boolean {
  return a.length === b.length && a.every((entry, at) => entry === b[at]);
}

function hashOfAll(resources: Resources): number {
  return resources.reduce((hash, entry) => mixed(hash, hashOf(entry)), resources.length);
}

function hashOf(entry: Resource): number {
  const { name, reservations, disk } = entry;
  let facts = mixed(name.length, name.charCodeAt(0) + reservations.length);
  // The reservations and volumes of stateful instances differ only in these.
  const { role = "", labels } = reservations.at(-1) ?? {};
  if (role !== "") facts = mixed(facts, textHash(role + (disk?.persistence?.id ?? "")));
  for (const { value = "" } of labels?.labels ?? []) facts = mixed(facts, textHash(value));
  switch (entry.kind) {
    case "SCALAR":
      return mixed(facts, entry.thousandths);
    case "RANGES":
      return entry.ranges.reduce((hash, [from, to]) => mixed(mixed(hash, from), to), facts);
    case "SET":
      return mixed(facts, entry.items.length);
    default:
      return unreachable(entry);
  }
}

function mixed(hash: number, value: number): number {
  return (Math.imul(hash, 31) + value) | 0;
}
