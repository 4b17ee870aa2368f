/**
 * Where claims stand: the way to read the planner's results. Reading changes nothing, and hides
 * nothing, so callers must filter for their principal.
 *
 * Besides, `tables.budget.get(claimKey(frameworkId, key))` is a disruption budget, `TaskRow.terms`
 * has a task's terms, and `index.holdsOfAgent(id)` lists the holds on an agent.
 */

import { containsQuantities, quantitiesOf } from "../../resources/quantities.ts";
import type { ClaimObstacle, ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { blockersOf } from "./blockers.ts";
import { isFinal, lineOf } from "./line.ts";

export { isFinal };

export type ClaimStatus =
  /** It holds nothing yet. Without an `obstacle`, other claims are ahead of it. */
  | { readonly state: "QUEUED"; readonly obstacle?: ClaimObstacle | undefined }
  /** It has a complete plan, and what comes free in its holds is kept for it. */
  | { readonly state: "HOLDING" }
  /** All its instances are offered or launched. */
  | { readonly state: "DELIVERED" }
  /** Not with these agents and quotas. It holds nothing, and is not in the line. */
  | { readonly state: "NEVER_FITS"; readonly obstacle: ClaimObstacle }
  /** It holds nothing until its framework subscribes, revives the role, or has waited a while. */
  | { readonly state: "PAUSED"; readonly cause: "DISCONNECTED" | "SUPPRESSED" | "DECLINED" }
  /** It has stalled, and until `resumesMs` waits for no task that may run for over a day. */
  | { readonly state: "PAUSED"; readonly cause: "STALLED"; readonly resumesMs: number };

export interface ClaimStanding {
  readonly claim: ClaimRow;
  /** From 1. Absent if it never fits, or waits behind a claim of the same framework and role. */
  readonly place: number | undefined;
  readonly status: ClaimStatus;
  /** One for each agent of its plan. */
  readonly holds: readonly HoldRow[];
  /** When all its holds are full. Absent without holds, or if a blocker has no time limit. */
  readonly expectedStartMs: number | undefined;
}

/** How long the holds of a disconnected framework last. */
export const DISCONNECTED_HOLD_MS = 30_000;

/** Every claim: the line in order, then the others from the oldest. */
export function claimStandings(state: MasterState, nowMs: number): readonly ClaimStanding[] {
  const places = new Map(lineOf(state).map((claim, at) => [claim, at + 1]));
  const others = state.tables.claim.rows().filter((claim) => !places.has(claim));
  return [...places.keys(), ...others].map((claim) => {
    const holds = state.index.holdsOfClaim(keyOf.claim(claim));
    const startMs = readyMsOf(holds);
    return {
      claim,
      place: places.get(claim),
      status: statusOf(state, claim, nowMs),
      holds,
      expectedStartMs: startMs === undefined ? undefined : Math.max(nowMs, startMs),
    };
  });
}

export function statusOf(state: MasterState, claim: ClaimRow, nowMs: number): ClaimStatus {
  const key = keyOf.claim(claim);
  const plan = state.tables.plan.get(key);
  const obstacle = plan?.obstacle;
  if (state.index.holdsOfClaim(key).length > 0) return { state: "HOLDING" };
  if (waitingOf(claim, plan) === 0) return { state: "DELIVERED" };
  if (obstacle !== undefined && isFinal(obstacle)) return { state: "NEVER_FITS", obstacle };
  const cause = pauseOf(state, claim, nowMs);
  if (cause !== undefined) return { state: "PAUSED", cause };
  const resumesMs = plan?.resumesMs;
  if (resumesMs !== undefined) return { state: "PAUSED", cause: "STALLED", resumesMs };
  return { state: "QUEUED", obstacle };
}

/** The tasks that the claim's holds wait for. It reads all tasks of their agents. */
export function blockingTasks(state: MasterState, { holds }: ClaimStanding): readonly TaskRow[] {
  return holds.flatMap((hold) => (isFull(hold) ? [] : blockersOf(state, hold)));
}

export function isFull({ resources, wanted }: HoldRow): boolean {
  return containsQuantities(quantitiesOf(resources), quantitiesOf(wanted));
}

/** How many instances are neither offered nor launched. A gang waits whole or not at all. */
export function waitingOf({ count, together }: ClaimRow, plan: PlanRow | undefined): number {
  const done = plan === undefined ? 0 : plan.offered + plan.served;
  return together && done > 0 ? 0 : Math.max(0, count - done);
}

/** How many instances of the claim's size its framework waits for in all. */
export function mostOf({ count, asked, similar = 0 }: ClaimRow): number {
  return Math.max(count, asked?.most ?? 0) + similar;
}

export function pauseOf(
  { tables }: MasterState,
  claim: ClaimRow,
  nowMs: number,
): "DISCONNECTED" | "SUPPRESSED" | "DECLINED" | undefined {
  const framework = tables.framework.get(claim.frameworkId);
  if (framework === undefined) return "DISCONNECTED";
  const { connection, suppressedRoles } = framework;
  if (connection.state !== "CONNECTED" && nowMs >= connection.sinceMs + DISCONNECTED_HOLD_MS)
    return "DISCONNECTED";
  if (suppressedRoles.includes(claim.role)) return "SUPPRESSED";
  return tables.plan.get(keyOf.claim(claim))?.pausedMs === undefined ? undefined : "DECLINED";
}

/** When the last of the holds is full, if that is known. */
export function readyMsOf(holds: readonly HoldRow[]): number | undefined {
  let latestMs: number | undefined;
  for (const { readyMs } of holds) {
    if (readyMs === undefined) return undefined;
    latestMs = Math.max(latestMs ?? 0, readyMs);
  }
  return latestMs;
}
