/**
 * Finds the launches that reclaiming would undo. The policy counts all that a team uses, but a
 * claim reclaims by the resources that it needs. So a team with many GPUs would lose each freed CPU
 * to a team with a smaller share, and then stop that team's task to get it back.
 */

import { containsQuantities, quantityOf, scaleQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { unitOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { noticeOf, outranks, partingDepth } from "../facts/role.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { partsOf } from "./fair-shares.ts";
import { Reclaim, reclaimOf } from "./reclaim.ts";

/** Each question compares the fair shares of at most so many claims. */
const EXAMINED_MAX = 8;
/** What one such comparison costs, in the allocator's steps. */
const COMPARISON_WORK = 20;

/**
 * The clients whose claims would reclaim the next task of this claim. A client that this claim has
 * passed counts only if that task exceeds the fair share, or a large claim might never be complete.
 */
export function takersOf(
  state: MasterState,
  claim: ClaimRow,
  hasPassed: (client: Client) => boolean = () => false,
): readonly Client[] {
  if (!isOn(state) || !isPreemptible(state, claim.role) || wantsGpus(claim)) return [];
  return candidatesIn(state, (it) => it.role !== claim.role && usesOtherKinds(state, it))
    .filter((it) => wouldTakeBack(state, it, claim.role))
    .filter((it) => !hasPassed(it) || wouldReclaimNext(state, it, claim.role))
    .map(({ frameworkId, role }) => ({ frameworkId, role }));
}

/** Finds the roles whose next task would be reclaimed for this claim, or for a closer relative. */
export function takenBackBy(state: MasterState, claim: ClaimRow): (role: string) => boolean {
  if (!isOn(state)) return () => false;
  const isRelated = (it: ClaimRow): boolean =>
    topRole(it.role) === topRole(claim.role) && usesOtherKinds(state, it);
  const related = usesOtherKinds(state, claim) ? candidatesIn(state, isRelated) : [];
  const depthOf = (role: string): number => partingDepth(partsOf(claim.role), partsOf(role));
  const smaller = smallerClaimsOf(state, claim);
  return (role) =>
    isPreemptible(state, role) &&
    (related.some((it) => depthOf(it.role) > depthOf(role) && wouldTakeBack(state, it, role)) ||
      smaller.some((it) => wouldReclaimNext(state, it, role)));
}

/** The claims of the team's other roles that may come to reclaim this client's tasks. */
export function reclaimingRelatives(state: MasterState, { role }: Client): readonly ClaimRow[] {
  if (!isOn(state) || role === topRole(role) || !isPreemptible(state, role)) return [];
  const isRelative = (it: ClaimRow): boolean =>
    it.role !== role && topRole(it.role) === topRole(role) && !outranks(state, role, it.role);
  state.claims.work -= state.tables.claim.size >> 2;
  // The queue may briefly lack a service that wants more than the cluster has, so read the table.
  return state.tables.claim.rows().filter((it) => isRelative(it) && isWaiting(state, it));
}

/**
 * The client's smaller claims, unless this one is reclaiming. They wait behind it, and may come to
 * reclaim whatever wins a contest against it.
 */
function smallerClaimsOf(state: MasterState, claim: ClaimRow): readonly ClaimRow[] {
  if (wantsGpus(claim)) return [];
  const isSmaller = (it: ClaimRow): boolean =>
    it.role === claim.role && !wantsGpus(it) && !containsQuantities(sizeOf(it), sizeOf(claim));
  const all = state.index.claimsOfFramework(claim.frameworkId);
  state.claims.work -= all.length >> 2;
  const mayFit = (it: ClaimRow): boolean =>
    state.tables.plan.get(keyOf.claim(it))?.obstacle?.type !== "TOO_LARGE";
  const smaller = all
    .filter((it) => isSmaller(it) && isWaiting(state, it) && mayFit(it))
    .slice(0, EXAMINED_MAX);
  return smaller.length === 0 || reclaimOf(state, claim) ? [] : smaller;
}

/** Whether the claim fits into its fair share, and the next task of `role` would not. */
function wouldReclaimNext(state: MasterState, claim: ClaimRow, role: string): boolean {
  state.claims.work -= COMPARISON_WORK;
  const reclaim = new Reclaim(state, claim, partingDepth(partsOf(claim.role), partsOf(role)));
  if (reclaim.instances < unitOf(claim) || !reclaim.isRival(role)) return false;
  state.claims.work -= state.claims.ranks.size >> 2;
  const theirs = candidatesIn(state, (it) => it.role === role).map(sizeOf);
  return reclaim.exceedsFairShare(role, theirs);
}

function sizeOf(claim: ClaimRow): Quantities {
  return scaleQuantities(claim.resources, unitOf(claim));
}

function isWaiting({ tables }: MasterState, claim: ClaimRow): boolean {
  const { declines, resumesMs } = tables.plan.get(keyOf.claim(claim)) ?? {};
  return !declines && resumesMs === undefined;
}

/**
 * Whether the client is below its fair share of what it claims, whatever its dominant share. It
 * must then keep its claim after a launch, because `wouldTakeBack` protects only claims.
 */
export function mayTakeBack(state: MasterState, { frameworkId, role }: Client): boolean {
  if (!isOn(state)) return false;
  const claims = state.index
    .claimsOfFramework(frameworkId)
    .filter((it) => it.role === role && usesOtherKinds(state, it));
  const fits = (claim: ClaimRow): boolean =>
    role.split("/").some((_, depth) => new Reclaim(state, claim, depth).instances > 0);
  return claims.slice(0, EXAMINED_MAX).some(fits);
}

function candidatesIn(
  state: MasterState,
  isMeant: (claim: ClaimRow) => boolean,
): readonly ClaimRow[] {
  const found: ClaimRow[] = [];
  for (const key of state.claims.ranks.keys()) {
    const claim = state.tables.claim.get(key);
    if (claim && isMeant(claim) && isWaiting(state, claim)) found.push(claim);
    if (found.length === EXAMINED_MAX) break;
  }
  return found;
}

/** Whether the claim fits into its fair share, and its role uses less of that than `role` does. */
function wouldTakeBack(state: MasterState, claim: ClaimRow, role: string): boolean {
  state.claims.work -= COMPARISON_WORK;
  const rival = topRole(role);
  const { guarantees = {} } = state.tables.role.get(rival)?.quota ?? {};
  const isGuaranteed = (kind: string): boolean =>
    state.allocation.roleUse().usedBy(rival, kind) < quantityOf(guarantees, kind);
  if (rival !== topRole(claim.role) && Object.keys(claim.resources).some(isGuaranteed))
    return false;
  const reclaim = new Reclaim(state, claim, partingDepth(partsOf(claim.role), partsOf(role)));
  return reclaim.instances >= unitOf(claim) && reclaim.isRival(role) && reclaim.isBehind(role);
}

function isPreemptible({ tables }: MasterState, role: string): boolean {
  return noticeOf(tables.role, role) !== undefined;
}

function isOn({ claims, tables }: MasterState): boolean {
  return claims.mayPreempt && tables.cluster.get("cluster")?.sharing?.reclaimAfterMs !== undefined;
}

/**
 * Whether the team uses resources that its claim does not need.
 * GPU claims have an order of their own.
 */
function usesOtherKinds({ allocation }: MasterState, claim: ClaimRow): boolean {
  const isOther = (kind: string): boolean =>
    quantityOf(claim.resources, kind) === 0 &&
    allocation.roleUse().usedBy(topRole(claim.role), kind) > 0;
  return !wantsGpus(claim) && Object.keys(allocation.total).some(isOther);
}
