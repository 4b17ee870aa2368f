/**
 * Lets a role or a person below the fair share catch up, even with large tasks. The claim then
 * holds for as many instances as the role lacks, instead of exactly its count:
 *
 * - More, if the framework has more. Otherwise the role's own tasks would complete each hold as
 *   they end, and it would never gain one. A gang holds for the next gang while it is delivered.
 * - Fewer, if they do not all fit. Otherwise a service that wants more than the cluster has would
 *   hold nothing, and smaller tasks would take every gap.
 */

import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { hasBegun, mostOf, personOf, unitOf } from "../facts/claim.ts";
import { outranks } from "../facts/role.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { CatchUp, ClaimObstacle, ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { Entitlement, preemptibleClaimants } from "./candidates.ts";
import { Colleagues } from "./colleagues.ts";
import { isGpuFirst } from "./gpus.ts";
import { mayPreemptForOne } from "./partial.ts";
import { instancesOf } from "./place.ts";
import { release, updatePlan } from "./plans.ts";
import { areRelated, ORDER_WORK, timesOf } from "./precedence.ts";
import { isFinal, reclaimingOf } from "./queue.ts";
import { promisedBefore, quotaObstacle } from "./quota.ts";
import { isNoGainFor } from "./same-size.ts";

/** Each instance keeps some resources idle while it waits for the rest. */
const INSTANCES_MAX = 64;
/** Each claim that is reviewed reads the policy's order. Holders are reviewed in any case. */
const REVIEWED_MAX = 64;

/** Call it whenever shares or obstacles have changed. */
export function reviewCatchUps(state: MasterState): void {
  const { claims, tables } = state;
  const colleagues = new Colleagues(state);
  claims.lagging = colleagues.laggingClaims();
  const preemptible = preemptibleClaimants(state);
  // Such a role would get what is freed just after the claim's launch, and be preempted at once.
  const outranksWaiting = ({ role, together }: ClaimRow): boolean =>
    !together && preemptible.some((other) => outranks(state, role, other));
  let left = REVIEWED_MAX;
  for (const plan of tables.plan.rows()) {
    const key = keyOf.plan(plan);
    const claim = tables.claim.get(key);
    if (plan.catchUp?.cause === "VICTIMS") continue;
    const cause = claim && causeOf(state, claim, plan);
    if (claim === undefined || (cause === undefined && plan.catchUp === undefined)) continue;
    if (!claims.starts.has(key) && left-- <= 0) continue;
    claims.work -= ORDER_WORK * tables.framework.size;
    // The colleague loses what the person gains, so a lag must reach two instances.
    const lag = colleagues.lagOf(claim);
    const lags = (extra: Quantities): boolean => lag.with(extra) >= 0;
    const leader = lags(timesOf(claim, 2 * unitOf(claim))) ? lag.leader : undefined;
    // A claim for GPUs must hold before the next one is freed, or other work takes its CPUs.
    const isBehind =
      cause !== undefined &&
      (isGpuFirst(state, claim) ||
        (cause === "TOO_LARGE" && mayPreemptForOne(state, claim)) ||
        (cause === "MORE" && outranksWaiting(claim)) ||
        state.allocation.isBelowShare(claim) ||
        leader !== undefined);
    // Without its cause it would lose its holds although it has precedence.
    if (!isBehind && cause !== undefined && cause !== "MORE" && claims.precedences.has(key))
      continue;
    const catchUp = isBehind
      ? {
          cause,
          instances: instancesFor(state, claim, cause, lags),
          leader: leader ?? leadingClient(state, claim),
        }
      : undefined;
    if (JSON.stringify(catchUp) === JSON.stringify(plan.catchUp)) continue;
    updatePlan(state, claim, {
      catchUp,
      ...(hasSomeRoom(plan.obstacle) && { obstacle: undefined }),
    });
    if (catchUp && isMisplaced(state, claim, plan.catchUp, catchUp)) release(state, key);
    claims.toRecount.add(key);
    claims.mayFindPlan(key);
    if (catchUp === undefined && cause !== "MORE") claims.toSurvey.add(key);
  }
}

/** The key of the team's last client, if it stays last after the claim's next launch. */
function leadingClient(state: MasterState, claim: ClaimRow): string | undefined {
  const order = allocationOf(state).useOrder();
  if (!order.wantsOffers(claim)) return undefined;
  const shifts = [{ client: claim, thousandths: timesOf(claim, unitOf(claim)) }];
  const last = order.read({ random: prng(0), tied: [claim], ties: "LOST", shifts }, (clients) =>
    [...clients].findLast(({ role }) => topRole(role) === topRole(claim.role)),
  );
  // By priority or lottery, a client can be last although it runs nothing.
  const leads = last && areRelated(last, claim) && order.shareOf(last) > 0;
  return leads ? clientKey(last) : undefined;
}

/**
 * Whether the claim should choose its agents again, now that it catches up or has a leader, whose
 * agents it prefers. A hold beside its own task is likely to get only that task's room.
 */
function isMisplaced(
  { claims, index }: MasterState,
  claim: ClaimRow,
  before: CatchUp | undefined,
  now: CatchUp,
): boolean {
  const key = keyOf.claim(claim);
  if (claim.together || index.hasVictims(key) || claims.starts.get(key) !== undefined) return false;
  const holds = index.holdsOfClaim(key);
  if (holds.some(({ agentId }) => claims.contests.has(agentId))) return false;
  const isNoGain = isNoGainFor(claim);
  const isOwn = (task: TaskRow): boolean => isNoGain(task) && personOf(task) === personOf(claim);
  const isBesideOwn = (it: HoldRow): boolean => index.tasksOfAgent(it.agentId).some(isOwn);
  if (now.leader && !before?.leader) return holds.every((it) => !hasBegun(it) || isBesideOwn(it));
  const hasBegunToCatchUp = before === undefined && now.cause === "MORE";
  return hasBegunToCatchUp && holds.some(isBesideOwn) && !holds.some(hasBegun);
}

/** Takes the result of a survey. False if the claim must deal with it like any other. */
export function goesOnCatchingUp(
  state: MasterState,
  claim: ClaimRow,
  obstacle: ClaimObstacle | undefined,
): boolean {
  const { catchUp, obstacle: known } = state.tables.plan.get(keyOf.claim(claim)) ?? {};
  if (catchUp?.cause === "VICTIMS") {
    const isOversize = obstacle !== undefined;
    if (isOversize !== catchUp.isOversize) {
      updatePlan(state, claim, { catchUp: { ...catchUp, isOversize } });
      state.claims.queueChanged();
    }
    return obstacle?.type !== "TOO_LARGE" || hasSomeRoom(obstacle);
  }
  if (catchUp === undefined || catchUp.cause === "MORE" || (known && isFinal(known))) return false;
  if (obstacle !== undefined && !hasSomeRoom(obstacle)) return false;
  const cause = obstacle ? "TOO_LARGE" : "NO_ROOM";
  if (cause !== catchUp.cause) {
    updatePlan(state, claim, { catchUp: { ...catchUp, cause } });
    state.claims.queueChanged();
  }
  return true;
}

export function hasSomeRoom(obstacle: ClaimObstacle | undefined): boolean {
  return obstacle !== undefined && "instances" in obstacle && obstacle.instances > 0;
}

function causeOf(state: MasterState, claim: ClaimRow, plan: PlanRow): CatchUp["cause"] | undefined {
  const { catchUp, obstacle } = plan;
  if (claim.together || claim.count === 1) {
    // The claim has the size of what it preempts, and more would be room that was freed for others.
    // Holds are ignored, because catching up changes them.
    const reclaim = reclaimingOf(state, claim, { ignoresHolds: true });
    if (reclaim || claim.count > unitOf(claim)) return undefined;
    const isPlannable = obstacle === undefined || catchUp !== undefined;
    return isPlannable && mostOf(claim) >= 2 * claim.count ? "MORE" : undefined;
  }
  // The claim must begin anew when its agents return, since only that clears the obstacle.
  if (obstacle?.type === "TOO_LARGE" && !hasSomeRoom(obstacle)) return undefined;
  if (catchUp !== undefined) {
    const isComplete = instancesOf(state.index.holdsOfClaim(keyOf.claim(claim))) >= claim.count;
    return isComplete || catchUp.cause === "MORE" ? undefined : catchUp.cause;
  }
  if (!hasSomeRoom(obstacle)) return undefined;
  if (obstacle?.type === "TOO_LARGE") return "TOO_LARGE";
  // Preemption makes room for all instances at once.
  const entitlement = new Entitlement(state, claim);
  const roles = state.tables.role.rows();
  return roles.some(({ name }) => entitlement.noticeOf(name) !== undefined) ? undefined : "NO_ROOM";
}

/** What the role lacks, as a power of two so that it seldom changes. Others lose what it gains. */
function instancesFor(
  state: MasterState,
  claim: ClaimRow,
  cause: CatchUp["cause"],
  lags: (extra: Quantities) => boolean,
): number {
  if (claim.together) return claim.count;
  if (cause === "NO_ROOM") return Math.min(claim.count, CLAIM_AGENTS_MAX);
  const allocation = allocationOf(state);
  const quota = allocation.quota();
  const promised = quota && promisedBefore(state, keyOf.claim(claim));
  const team = topRole(claim.role);
  const limits = state.tables.role.get(team)?.quota?.limits ?? {};
  // Holds must not count toward the limit here, or they would grow and shrink in turn.
  const isAllowed = (metered: Quantities): boolean =>
    !promised ||
    (quotaObstacle(state, claim, { metered, promised }) === undefined &&
      Object.entries(metered).every(
        ([kind, amount]) =>
          allocation.roleUse().usedBy(team, kind) + amount <= (limits[kind] ?? Infinity),
      ));
  const isDeserved = (count: number): boolean =>
    isAllowed(timesOf(claim, count)) &&
    (isGpuFirst(state, claim) ||
      lags(timesOf(claim, 2 * count)) ||
      allocation.useOrder().leads(claim, timesOf(claim, 2 * count - 1)));
  let count = 1;
  while (count < Math.min(INSTANCES_MAX, mostOf(claim)) && isDeserved(2 * count)) count *= 2;
  return count;
}
