/**
 * Interns values that many rows have in common, such as the resources of identical agents. This
 * only saves memory. A cache that grows too large is cleared.
 */

import { equals } from "../../resources/algebra.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { unreachable } from "../../std/assert.ts";
import type { AgentRow } from "./rows.ts";

/** Distinct values per cache; a cluster of similar machines has a few dozen. */
const VALUES_MAX = 2_000;

export class SharedValues {
  readonly #texts = new Map<string, string>();
  readonly #small = new Map<string, object>();
  readonly #entries = new Bucket<Resource>(hashOf, (a, b) => equals([a], [b]));
  readonly #resources = new Bucket<Resources>(hashOfAll, isSame);

  text<T extends string>(text: T): T {
    return firstOf(this.#texts, text, text);
  }

  /** Interns a small value whose identity does not matter. */
  json<T extends object>(value: T): T {
    return firstOf(this.#small, JSON.stringify(value), value);
  }

  resources(resources: Resources): Resources {
    const entries = resources.map((entry) => this.#entries.first(entry));
    return this.#resources.first(entries);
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
    this.#values.set(hash, [...others, value]);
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
  const { name, reservations } = entry;
  const facts = mixed(name.length, name.charCodeAt(0) + reservations.length);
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

/**
 * Interns the row's values: with 50,000 rows every byte counts. The fields are listed one by one
 * because a spread object reserves room for more.
 */
export function leanAgentRow(row: AgentRow, shared: SharedValues): AgentRow {
  return {
    seq: row.seq,
    id: row.id,
    info: shared.text(row.info),
    attributes: row.attributes === undefined ? undefined : shared.text(row.attributes),
    hostname: row.hostname,
    ip: row.ip,
    port: row.port,
    version: shared.text(row.version),
    capabilities: shared.json(row.capabilities),
    resolvesSecrets: row.resolvesSecrets,
    runsSeveralChecks: row.runsSeveralChecks,
    total: shared.resources(row.total),
    relayId: shared.text(row.relayId),
    sessionId: row.sessionId,
    registeredMs: row.registeredMs,
    reregisteredMs: row.reregisteredMs,
    connection: shared.json(row.connection),
    service: shared.json(row.service),
  };
}
