/**
 * Where claims stand: the way to read the planner's results. Reading changes nothing, and hides
 * nothing, so callers must filter for their principal.
 *
 * Besides, `tables.budget.get(claimKey(frameworkId, key))` is a disruption budget, `TaskRow.terms`
 * has a task's terms, and `index.holdsOfAgent(id)` lists the holds on an agent.
 */

import { contains } from "../../resources/algebra.ts";
import { containsQuantities, quantitiesOf } from "../../resources/quantities.ts";
import { askedOf, mostOf } from "../facts/claim.ts";
import { isGpu } from "../facts/gpus.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimObstacle, ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { blockersOf, lastEndOf, UNKNOWN } from "./blockers.ts";
import { Fitter } from "./openings.ts";
import { isFinal, queueOf } from "./queue.ts";
import { mayLackQuota } from "./quota-doubt.ts";
import { Rivals } from "./rivals.ts";

export { isFinal };

export type ClaimStatus =
  /** It holds nothing yet. Without an `obstacle`, other claims are ahead of it. */
  | { readonly state: "QUEUED"; readonly obstacle?: ClaimObstacle }
  /** It has a complete plan, and what comes free in its holds is kept for it. */
  | { readonly state: "HOLDING" }
  /** All its instances are offered or launched. */
  | { readonly state: "DELIVERED" }
  /** Not with these agents and quotas. It holds nothing, and is not in the queue. */
  | { readonly state: "NEVER_FITS"; readonly obstacle: ClaimObstacle }
  /** It holds nothing until its framework subscribes, revives the role, or has waited a while. */
  | { readonly state: "PAUSED"; readonly cause: "DISCONNECTED" | "SUPPRESSED" | "DECLINED" }
  /** It has stalled, and until `resumesMs` waits for no task that may run for over two weeks. */
  | { readonly state: "PAUSED"; readonly cause: "STALLED"; readonly resumesMs: number };

/** At most one of the two is set, and neither without holds. */
export interface Outlook {
  /** The latest time at which all its waiting instances have their resources. */
  readonly expectedStartMs?: number;
  /** PARTIAL: it holds for only some of its instances. CONTESTED: other work can go first. */
  readonly doubt?: "NO_TIME_LIMIT" | "PARTIAL" | "CONTESTED" | "QUOTA" | "MAINTENANCE";
}

export interface ClaimStanding extends Outlook {
  readonly claim: ClaimRow;
  /** From 1. Absent if it never fits, or waits behind a claim of the same framework and role. */
  readonly place: number | undefined;
  readonly status: ClaimStatus;
  /** One for each agent of its plan. */
  readonly holds: readonly HoldRow[];
}

/** How long the holds of a disconnected framework last. */
export const DISCONNECTED_HOLD_MS = 30_000;

/** Every claim: the queue in order, then the others from the oldest. */
export function claimStandings(state: MasterState, nowMs: number): readonly ClaimStanding[] {
  const places = new Map(queueOf(state).map((claim, at) => [claim, at + 1]));
  const others = state.tables.claim.rows().filter((claim) => !places.has(claim));
  const rivals = new Rivals(state, nowMs);
  return [...places.keys(), ...others].map((claim) => ({
    claim,
    place: places.get(claim),
    status: statusOf(state, claim, nowMs),
    holds: state.index.holdsOfClaim(keyOf.claim(claim)),
    ...outlookOf(state, claim, { nowMs, rivals }),
  }));
}

/** Promises a start only if nothing that the master knows of can delay it. */
export function outlookOf(
  state: MasterState,
  claim: ClaimRow,
  { nowMs, rivals }: { readonly nowMs: number; readonly rivals: Rivals },
): Outlook {
  const key = keyOf.claim(claim);
  const [holds, plan] = [state.index.holdsOfClaim(key), state.tables.plan.get(key)];
  const waiting = waitingOf(claim, plan);
  if (holds.length === 0 || waiting === 0) return {};
  if (plan?.catchUp && plan.catchUp.cause !== "MORE") return { doubt: "PARTIAL" };
  // A claim that was cut to its guarantee or fair share has no plan for its other instances.
  if (claim.count < askedOf(claim).count) return { doubt: "PARTIAL" };
  const fitter = new Fitter(state, claim);
  const agents = holds.flatMap(({ agentId }) => state.tables.agent.get(agentId) ?? []);
  // It holds for further work too, and takes the first room itself.
  const takesFirst = plan?.catchUp !== undefined && !claim.together;
  const times = takesFirst
    ? agents.map((agent) => fitter.openingsOf(agent)[0]?.readyMs ?? UNKNOWN)
    : holds.map(({ readyMs = UNKNOWN }) => readyMs);
  const readyMs = takesFirst ? Math.min(...times) : (readyMsOf(holds) ?? UNKNOWN);
  if (readyMs >= UNKNOWN) return { doubt: "NO_TIME_LIMIT" };
  const forQuota = state.index.victims(key).filter(({ preemption }) => preemption?.isForQuota);
  const startMs = Math.max(nowMs, readyMs, lastEndOf(forQuota));
  const isLate = agents.some((agent, at) =>
    fitter.meetsMaintenance(agent, claim.together ? startMs : Math.min(startMs, times[at] ?? 0)),
  );
  if (isLate) return { doubt: "MAINTENANCE" };
  if (mayLackQuota(state, claim, { count: waiting, startMs })) return { doubt: "QUOTA" };
  // Each separate instance needs precedence anew, unless tasks are preempted for all at once.
  const isLastInstance = claim.together || waiting === 1 || state.index.hasVictims(key);
  const isContested =
    claim.mayYield ||
    rivals.mayBeDisplaced(claim) ||
    rivals.mayBeOutranked(claim, startMs) ||
    holds.some((hold) => leavesRoomOpen(state, hold)) ||
    (readyMs <= nowMs && holds.some((hold) => isBesideSpareWork(state, hold))) ||
    rivals.mayBePassed(claim, { isLastInstance }) ||
    rivals.holdersBefore(claim).some((earlier) => !isDoneBy(state, earlier, startMs));
  return isContested ? { doubt: "CONTESTED" } : { expectedStartMs: startMs };
}

/** Spare work counts as overdue. If it has not been evicted, a quota keeps it there. */
function isBesideSpareWork(state: MasterState, hold: HoldRow): boolean {
  if (isFull(hold) || state.index.hasVictims(claimKey(hold.frameworkId, hold.claimId)))
    return false;
  return blockersOf(state, hold).some((task) => isSpareWork(task) && !task.preemption);
}

/** While it waits for GPUs, other work may take the CPUs that their tasks will not free. */
function leavesRoomOpen({ index }: MasterState, hold: HoldRow): boolean {
  if (!hold.wanted.some(isGpu) || contains(hold.resources, hold.wanted.filter(isGpu))) return false;
  const tasks = index
    .tasksOfAgent(hold.agentId)
    .filter((it) => holdsResources(it) && it.resources.some(isGpu));
  const coming = [hold, ...tasks].flatMap(({ resources }) => resources);
  return !containsQuantities(quantitiesOf(coming), quantitiesOf(hold.wanted));
}

/** Otherwise a claim that is earlier in the queue may move to the room of a later one. */
function isDoneBy({ index }: MasterState, claim: ClaimRow, atMs: number): boolean {
  const holds = index.holdsOfClaim(keyOf.claim(claim));
  const held = holds.reduce((sum, { instances }) => sum + instances, 0);
  return held >= mostOf(claim) && (readyMsOf(holds) ?? UNKNOWN) <= atMs;
}

export function isVictimOf({ frameworkId, id }: ClaimRow, { preemption }: TaskRow): boolean {
  return preemption?.frameworkId === frameworkId && preemption.claimId === id;
}

export function statusOf(state: MasterState, claim: ClaimRow, nowMs: number): ClaimStatus {
  const key = keyOf.claim(claim);
  const plan = state.tables.plan.get(key);
  const obstacle = plan?.obstacle;
  // A claim that catches up already holds for further work while it is delivered.
  if (waitingOf(claim, plan) === 0) return { state: "DELIVERED" };
  if (state.index.holdsOfClaim(key).length > 0) return { state: "HOLDING" };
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
