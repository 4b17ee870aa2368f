/** Times how long each role has been below its fair share (`share/reclaim.ts`). */

import { groupsOf } from "../../std/groups.ts";
import { mostOf } from "../facts/claim.ts";
import { feasibleClaims } from "../share/fair-shares.ts";
import { fitsFairShare, gapOf } from "../share/reclaim.ts";
import type { BelowShareRow } from "../state/share-rows.ts";
import { newSeq } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";

/** Longer than a built-in framework waits before its next claim. */
const LAPSE_MS = 10_000;
/** What looking at one role costs, in the allocator's steps. */
const ROLE_WORK = 100;

/** Call it whenever shares or claims may have changed, and when the last claim has gone. */
export function reviewBelowShare(turn: Turn): void {
  const { state, nowMs } = turn;
  const { tables, claims } = state;
  const afterMs = tables.cluster.get("cluster")?.sharing?.reclaimAfterMs;
  if (afterMs !== undefined && claims.mayPreempt) reviewBacklogs(turn);
  // A new array would discard the cached fair shares.
  else if (claims.backlogs.length > 0) claims.backlogs = [];
  if (afterMs === undefined && tables.belowDue.size === 0) return;
  const inQueue = tables.claim.rows().filter((it) => claims.ranks.has(keyOf.claim(it)));
  // A claim behind its client's first may fit into the fair share, although that one does not.
  const clients = new Set(inQueue.map(clientKey));
  const waiting = feasibleClaims(tables).filter((it) => clients.has(clientKey(it)));
  const claiming = new Set<string>();
  for (const own of groupsOf(waiting, ({ role }) => role)) {
    const role = own[0]?.role ?? "";
    claims.work -= ROLE_WORK;
    const known = tables.belowDue.get(role);
    if (afterMs === undefined || !own.some((claim) => gapOf(state, claim))) {
      // Its rival may be at its due only between two tasks, so the row lapses a little later.
      if (known && !own.some((claim) => fitsFairShare(state, claim))) tables.belowDue.delete(role);
      continue;
    }
    claiming.add(role);
    const { seq = newSeq(state), sinceMs = nowMs } = known ?? {};
    const isReclaiming = nowMs >= sinceMs + afterMs;
    const dueMs = isReclaiming ? undefined : sinceMs + afterMs;
    if (!known || known.isReclaiming !== isReclaiming || known.dueMs !== dueMs)
      tables.belowDue.put({ seq, role, sinceMs, isReclaiming, dueMs });
  }
  for (const row of tables.belowDue.rows()) {
    if (afterMs === undefined) tables.belowDue.delete(row.role);
    else if (!claiming.has(row.role) && row.lapsesMs === undefined)
      tables.belowDue.put({ ...row, lapsesMs: nowMs + LAPSE_MS, dueMs: nowMs + LAPSE_MS });
  }
}

/**
 * A built-in framework withdraws its claim for a few seconds when it launches on an ordinary offer.
 * If its role's demand ended with the claim, other roles would reclaim that role's part meanwhile.
 */
function reviewBacklogs({ state: { claims, tables }, nowMs }: Turn): void {
  const withdrawn = claims.backlogs
    .filter(({ claim }) => !tables.claim.has(keyOf.claim(claim)))
    .map(({ claim, lapsesMs = nowMs + LAPSE_MS }) => ({ claim, lapsesMs }))
    .filter(({ lapsesMs }) => lapsesMs > nowMs);
  for (const { lapsesMs } of withdrawn) claims.reviewPreemptionAt(lapsesMs);
  const current = feasibleClaims(tables).filter((claim) => mostOf(claim) > claim.count);
  claims.backlogs = [...withdrawn, ...current.map((claim) => ({ claim }))];
}

/** The change of the row makes the planner review it. */
export function belowShareDue({ state }: Turn, row: BelowShareRow): void {
  if (row.lapsesMs !== undefined) state.tables.belowDue.delete(row.role);
  else state.tables.belowDue.put({ ...row, dueMs: undefined });
}
