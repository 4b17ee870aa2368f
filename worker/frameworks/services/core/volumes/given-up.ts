/**
 * Records of the tasks and volumes that we gave up. Each new record clears away a few old ones.
 * What returns after its record has gone is a stray, and is left alone.
 */

import type { Author } from "../../../core/contract.ts";
import type { Turn } from "../turn.ts";
import { findStandalone } from "./standalone.ts";

const KEPT_MS = 90 * 86_400_000;
const PRUNED_PER_RECORD = 4;

export function recordAbandoned(turn: Turn, id: string): void {
  prune(turn);
  turn.state.cold.abandoned.put(id, turn.nowMs);
  keep(turn, id);
}

export function recordWiped(turn: Turn, id: string, author: Author): void {
  prune(turn);
  turn.state.cold.wiped.put(id, author);
  forgetRecords(turn, id);
  keep(turn, id);
}

/** Frees the slot of volumes that are gone (`records.ts`). */
export function forgetRecords({ state }: Turn, key: string): void {
  for (const slot of [...state.index.slotsOfKey.get(key)]) state.volumeRecords.delete(slot);
}

function keep({ state, nowMs }: Turn, id: string): void {
  const untilMs = nowMs + KEPT_MS;
  state.cold.expiries.put(`${new Date(untilMs).toISOString()} ${id}`, { id, untilMs });
}

function prune(turn: Turn): void {
  const { cold, instances, releases } = turn.state;
  for (const [key, { id, untilMs }] of cold.expiries.entries({ limit: PRUNED_PER_RECORD })) {
    if (turn.nowMs < untilMs) return;
    cold.expiries.delete(key);
    if (instances.has(id) || releases.has(id) || findStandalone(turn.state, id)) keep(turn, id);
    else for (const table of [cold.abandoned, cold.wiped]) table.delete(id);
  }
}
