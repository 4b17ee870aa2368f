/**
 * Under load, the edge sends single scheduler calls to a *merger*, which forwards them to the
 * master in batches (decision 29). A merger is a relay's object without agents or state.
 */

import type { Principal } from "../core/state/input.ts";
import type { RelayId } from "../protocol/ids.ts";
import type { Applied, EdgeInput } from "./ports.ts";

export type MergedCall = readonly [principal: Principal, input: EdgeInput];

/** `mergers`: over how many the edge should spread further calls. Absent: it should use none. */
export type WithMergers = Applied & { readonly mergers?: number };

export interface MergerRpc {
  /** Like the master's `apply`. */
  merge(...call: MergedCall): Promise<WithMergers>;
}

/** A merger has no memory budget, so it takes no call whose body needs a reservation. */
export function isMergeable(principal: Principal, input: EdgeInput): boolean {
  return input.type === "SCHEDULER_CALL" && principal.reserved === undefined;
}

/** Counts from 0. Agents cannot name these objects: their relays are `relay-N`. */
export function mergerId(number: number): RelayId {
  // The edge reaches a merger through a relay's stub.
  return `merger-${number + 1}` as RelayId;
}
