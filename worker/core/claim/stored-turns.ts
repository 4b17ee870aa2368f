/**
 * Keeps claims' turns across a restart of the master. Otherwise the clients that a claim has passed
 * would be ahead of it again, and could take its room after its start was announced.
 *
 * Most turns last only until the next task ends, and are not worth a written row. So a turn is
 * stored only for a gang, which collects its room slowly, or for a claim with an expected start.
 */

import type { ClaimTurn } from "../state/claim-agenda.ts";
import type { StoredTurn } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";

/** A claim behind more clients has no place in the order to lose, and its row would be large. */
const STORED_AHEAD_MAX = 100;

export function restoreTurns({ claims, tables }: MasterState): void {
  const stored = tables.claim
    .rows()
    .flatMap((claim) => (claim.turn ? { key: keyOf.claim(claim), turn: claim.turn } : []))
    .sort((a, b) => a.turn.number - b.turn.number);
  for (const { key, turn } of stored) {
    claims.turns.set(key, { ...turn, ahead: new Set(turn.ahead) });
    claims.storedTurns.add(key);
    claims.lastTurnNumber = turn.number;
  }
}

export function storeTurns({ claims, tables }: MasterState): void {
  for (const key of claims.storedTurns) {
    const [claim, turn] = [tables.claim.get(key), claims.turns.get(key)];
    if (claim?.turn && turn && turn.ahead.size <= STORED_AHEAD_MAX) continue;
    claims.storedTurns.delete(key);
    if (claim?.turn) tables.claim.put({ ...claim, turn: undefined });
  }
  let lastNumber = 0;
  for (const [key, turn] of claims.turns) {
    const claim = tables.claim.get(key);
    if (claim === undefined || turn.ahead.size > STORED_AHEAD_MAX) continue;
    const stored = claim.turn;
    if (!stored && !claim.together && (claims.starts.get(key) ?? 0) === 0) continue;
    // An idle turn begins again at each launch of a related client. Only its order matters.
    const isCurrent = stored && stored.number > lastNumber && isSame(stored, turn);
    lastNumber = isCurrent ? stored.number : turn.number;
    if (isCurrent) continue;
    claims.storedTurns.add(key);
    tables.claim.put({ ...claim, turn: { ...turn, ahead: [...turn.ahead] } });
  }
}

function isSame(stored: StoredTurn, turn: ClaimTurn): boolean {
  return (
    stored.ahead.length === turn.ahead.size &&
    stored.ahead.every((client) => turn.ahead.has(client)) &&
    stored.isFirm === turn.isFirm &&
    stored.isFirstOfSize === turn.isFirstOfSize
  );
}
