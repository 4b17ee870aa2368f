/**
 * Keeps claims' precedence across a restart of the master. Otherwise the clients that a claim has
 * passed would be ahead of it again, and could take its room after its start was promised.
 *
 * Precedence mostly lasts only until the next task ends, and is not worth a written row. So it is
 * stored only for a gang, which collects its room slowly, or for a claim with an expected start.
 */

import type { Precedence } from "../state/claim-agenda.ts";
import type { StoredPrecedence } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";

/** A claim behind more clients has no place in the order to lose, and its row would be large. */
const STORED_AHEAD_MAX = 100;

export function restorePrecedence({ claims, tables }: MasterState): void {
  const stored = tables.claim
    .rows()
    .flatMap((claim) => (claim.turn ? { key: keyOf.claim(claim), precedence: claim.turn } : []))
    .sort((a, b) => a.precedence.number - b.precedence.number);
  for (const { key, precedence } of stored) {
    claims.precedences.set(key, { ...precedence, ahead: new Set(precedence.ahead) });
    claims.storedPrecedences.add(key);
    claims.lastPrecedenceNumber = precedence.number;
    claims.lastRestoredNumber = precedence.number;
  }
}

export function storePrecedence({ claims, tables }: MasterState): void {
  for (const key of claims.storedPrecedences) {
    const [claim, precedence] = [tables.claim.get(key), claims.precedences.get(key)];
    if (claim?.turn && precedence && precedence.ahead.size <= STORED_AHEAD_MAX) continue;
    claims.storedPrecedences.delete(key);
    if (claim?.turn) tables.claim.put({ ...claim, turn: undefined });
  }
  let lastNumber = 0;
  for (const [key, precedence] of claims.precedences) {
    const claim = tables.claim.get(key);
    if (claim === undefined || precedence.ahead.size > STORED_AHEAD_MAX) continue;
    const stored = claim.turn;
    if (!stored && !claim.together && (claims.starts.get(key) ?? 0) === 0) continue;
    // Idle precedence begins again at each launch of a related client. Only its order matters.
    const isCurrent = stored && stored.number > lastNumber && isSame(stored, precedence);
    lastNumber = isCurrent ? stored.number : precedence.number;
    if (isCurrent) continue;
    claims.storedPrecedences.add(key);
    const { followedPast: _, beaten: __, ahead, ...terms } = precedence;
    tables.claim.put({ ...claim, turn: { ...terms, ahead: [...ahead] } });
  }
}

function isSame(stored: StoredPrecedence, precedence: Precedence): boolean {
  return (
    stored.ahead.length === precedence.ahead.size &&
    stored.ahead.every((client) => precedence.ahead.has(client)) &&
    stored.reclaimsAt === precedence.reclaimsAt &&
    stored.isFirm === precedence.isFirm &&
    stored.isFirstOfSize === precedence.isFirstOfSize
  );
}
