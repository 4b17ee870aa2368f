/** Small changes to a claim's plan, which keep the planner's agenda in step. */

import { backoffOf } from "../offer/backoff.ts";
import type { ClaimObstacle, ClaimRow, PlanRow } from "../state/claim-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";

/** How long a claim waits for the same blockers without progress before it looks elsewhere. */
export const STALL_MS = 3_600_000;

/** Agents change all the time in a large cluster, so all claims are reviewed at most this often. */
export const REVIEW_INTERVAL_MS = 1_000;

/** Has every claim checked again against the agents and quotas. */
export function reshapeSoon({ state: { claims } }: Turn): void {
  claims.shapeDueMs = Math.max(0, claims.shapedMs + REVIEW_INTERVAL_MS);
}

/** Up to here, one scan takes about one turn. */
const FEW_AGENTS = 200;

/**
 * Lets the claims without a plan look again. In a large cluster that waits until all have had their
 * scan, or the first ones would scan again and again while the others never do.
 */
export function mayHaveRoom({ state: { claims, tables }, nowMs }: Turn): void {
  if (tables.agent.size <= FEW_AGENTS) claims.allMayFindPlans();
  const isAwaited = claims.tried.size > 0 || claims.scan !== undefined;
  if (isAwaited) claims.retryDueMs ??= nowMs + REVIEW_INTERVAL_MS;
}

/** Lets the paused claims look whether their blockers have ended. */
export function retryPaused({ state: { claims, tables }, nowMs }: Turn): void {
  if (claims.paused.size === 0) return;
  if (tables.agent.size > FEW_AGENTS) claims.retryDueMs ??= nowMs + REVIEW_INTERVAL_MS;
  else for (const key of claims.paused) claims.mayFindPlan(key);
}

export function updatePlan(state: MasterState, claim: ClaimRow, changes: Partial<PlanRow>): void {
  const { frameworkId, id } = claim;
  const plan = state.tables.plan.get(keyOf.claim(claim));
  const known = plan ?? { seq: newSeq(state), frameworkId, id, offered: 0, served: 0, declines: 0 };
  state.tables.plan.put({ ...known, ...changes });
}

/** Pauses a claim in the queue for as long as its framework is paused in its role. */
export function applyBackoff(turn: Turn, claim: ClaimRow): void {
  const { state, nowMs } = turn;
  const pausedMs = backoffOf(turn, claim)?.pausedMs ?? 0;
  if (pausedMs > nowMs && pausedMs > (state.tables.plan.get(keyOf.claim(claim))?.pausedMs ?? 0))
    updatePlan(state, claim, { pausedMs });
}

export function setObstacle(
  state: MasterState,
  claim: ClaimRow,
  obstacle: ClaimObstacle | undefined,
): void {
  const known = state.tables.plan.get(keyOf.claim(claim))?.obstacle;
  if (JSON.stringify(known) !== JSON.stringify(obstacle)) updatePlan(state, claim, { obstacle });
}

/**
 * The queue's order moves holds, which can change who catches up, and so the order again. Slowing
 * such a cycle down lets a full hold be delivered, which ends it.
 */
const IDLE_COMPARISONS_MAX = 200;

/** When shares may be compared again. In a large cluster, that is done only once a second. */
export function sharesDueMs({ claims, tables }: MasterState): number {
  const isSmall = tables.claim.size + tables.framework.size + tables.agent.size <= FEW_AGENTS;
  const isAtOnce = isSmall && claims.idleComparisons < IDLE_COMPARISONS_MAX;
  return isAtOnce ? 0 : Math.max(0, claims.positionedMs + REVIEW_INTERVAL_MS);
}

/** Call it when shares, or the clients that want more, may have changed. */
export function reorderSoon({ state }: Turn): void {
  state.claims.queueChanged(sharesDueMs(state));
}

/** Ends all holds of the claim. It keeps its place, and looks for a new plan if it may. */
export function release({ tables, index, claims }: MasterState, key: string): void {
  for (const hold of index.holdsOfClaim(key)) tables.hold.delete(keyOf.hold(hold));
  claims.starts.delete(key);
  claims.stalled.delete(key);
  const plan = tables.plan.get(key);
  if (plan?.setAside) claims.queueChanged();
  if (plan?.stalledMs !== undefined)
    tables.plan.put({ ...plan, stalledMs: undefined, isOwed: undefined });
}
