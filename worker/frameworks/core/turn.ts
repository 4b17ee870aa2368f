/** One step of a core: the state, the stamp and the effects so far. */

import { type Prng, prng } from "../../std/prng.ts";
import type { Effect, Kinds, StampedInput } from "./contract.ts";

export interface Turn<K extends Kinds> {
  readonly state: K["state"];
  readonly nowMs: number;
  readonly random: Prng;
  readonly effects: Effect<K>[];
}

export function beginTurn<K extends Kinds>(
  state: K["state"],
  { nowMs, seed }: StampedInput<K>,
): Turn<K> {
  return { state, nowMs, random: prng(seed), effects: [] };
}
