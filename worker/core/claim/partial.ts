/**
 * A claim for several instances may find no plan for all of them. Whatever its role's share, it
 * then holds for those that it can start by eviction or preemption.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { topRole } from "../../resources/roles.ts";
import { groupBy } from "../../std/groups.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow, PlanRow } from "../state/claim-rows.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { Entitlement, spareUnits } from "./candidates.ts";
import { countOf, Fitter } from "./openings.ts";
import { updatePlan } from "./plans.ts";
import { isFinal } from "./queue.ts";
import { admitsCount, overLimit, quotaObstacle } from "./quota.ts";
import { countWithinQuota } from "./quota-victims.ts";
import { RoleCounts } from "./slots.ts";

/** These bound a review, which is repeated whenever shares are compared. */
const TEAM_CLAIMS_MAX = 8;
const AGENTS_MAX = 32;
const QUOTA_TASKS_MAX = 100;

interface SpareWork {
  /** Those with the most spare tasks come first. */
  readonly agentIds: readonly AgentId[];
  readonly byTeam: ReadonlyMap<string, readonly TaskRow[]>;
}

export function reviewPartialPlans(turn: Turn): void {
  const { state } = turn;
  const { claims, tables } = state;
  let spare: SpareWork | undefined;
  const reviewed = new RoleCounts();
  for (const plan of tables.plan.rows()) {
    const { obstacle, catchUp } = plan;
    const [key, before] = [keyOf.plan(plan), countIn(plan)];
    const claim = tables.claim.get(key);
    if (claim === undefined) continue;
    const fitsNowhere = obstacle?.type === "TOO_LARGE" && obstacle.instances === 0;
    const isStuck = obstacle && !fitsNowhere && !claim.together && claim.count > 1;
    if (before === 0 && !(isStuck && reviewed.add(claim) <= TEAM_CLAIMS_MAX)) continue;
    spare ??= spareWorkOf(state);
    // `resize.ts` finds out for how many more it can preempt.
    const instances = fitsNowhere
      ? 0
      : evictableCount(turn, claim, spare) || Number(preemptsWithinLimit(state, claim));
    if (instances === before) continue;
    const isOversize = catchUp?.isOversize || (obstacle !== undefined && isFinal(obstacle));
    updatePlan(state, claim, {
      catchUp: instances > 0 ? { cause: "VICTIMS", instances, isOversize } : undefined,
      // Without this obstacle, the claim would seem stuck again before its next survey.
      obstacle: fitsNowhere ? obstacle : undefined,
    });
    claims.toRecount.add(key);
    claims.mayFindPlan(key);
    if (instances === 0) claims.toSurvey.add(key);
  }
}

export function mayPreemptForOne(state: MasterState, claim: ClaimRow): boolean {
  return new Entitlement(state, { ...claim, count: 1 }).hasTargets();
}

function countIn({ catchUp }: PlanRow): number {
  return catchUp?.cause === "VICTIMS" ? catchUp.instances : 0;
}

function spareWorkOf({ tables, index, claims }: MasterState): SpareWork {
  const tasks = [...index.spareKeys]
    .flatMap((it) => tables.task.get(it) ?? [])
    .filter(holdsResources);
  claims.work -= tasks.length >> 2;
  const agentIds = [...groupBy(tasks, ({ agentId }) => agentId)]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([id]) => id);
  return { agentIds, byTeam: groupBy(tasks, ({ role }) => topRole(role)) };
}

/** How many of the claim's instances need to wait for nothing but spare work. */
function evictableCount({ state, nowMs }: Turn, claim: ClaimRow, spare: SpareWork): number {
  const { index, tables } = state;
  const fitter = new Fitter(state, claim);
  const agents = new Set<AgentRow>();
  for (const ids of [index.holdsOfClaim(fitter.key).map((it) => it.agentId), spare.agentIds])
    for (const id of ids) {
      if (agents.size === AGENTS_MAX) break;
      const agent = tables.agent.get(id);
      if (agent && fitter.mayHold(agent, nowMs)) agents.add(agent);
    }
  const openings = [...agents].flatMap((agent) => fitter.openingsOf(agent));
  let count = Math.min(claim.count, countOf(openings.filter((it) => it.readyMs <= nowMs)));
  if (count === 0) return 0;
  const own = spare.byTeam.get(topRole(claim.role))?.slice(-QUOTA_TASKS_MAX) ?? [];
  const tasks = new Set([...own, ...[...agents].flatMap(({ id }) => index.tasksOfAgent(id))]);
  const victims = spareUnits(state, [...tasks]);
  count = Math.max(0, Math.min(count, countWithinQuota(state, claim, victims)));
  while (count > 0 && !admitsCount(state, claim, count)) count >>= 1;
  return count;
}

/** Whether the claim exceeds its team's limit as a whole, but may preempt for one instance. */
function preemptsWithinLimit(state: MasterState, claim: ClaimRow): boolean {
  if (!overLimit(state, claim, claim.count) || !mayPreemptForOne(state, claim)) return false;
  return !quotaObstacle(state, claim, { metered: claim.resources, promised: new Map() });
}
