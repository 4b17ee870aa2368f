/** One step of a core: the state, the stamp and the effects so far. */

import { type Prng, prng } from "../../std/prng.ts";
import type { Effect, Kinds, StampedInput } from "./contract.ts";

export interface Turn<K extends Kinds> {
  readonly state: K["state"];
  readonly nowMs: number;
  readonly random: Prng;
  /** For passwords, which must not come from `random`. */
  readonly newSecret: () => string;
  readonly effects: Effect<K>[];
}

export function beginTurn<K extends Kinds>(
  state: K["state"],
  { nowMs, seed, newSecret = noSecret }: StampedInput<K>,
): Turn<K> {
  return { state, nowMs, random: prng(seed), newSecret, effects: [] };
}

function noSecret(): never {
  throw new Error("the host stamps an input with a source of secrets");
}
