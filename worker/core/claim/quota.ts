/**
 * Quota and claims. A plan is admitted if quota will cover it and all earlier plans once the tasks
 * that can end have ended. Its holds then grow only as far as quota allows at the moment.
 */

import {
  addQuantities,
  isMetered,
  meteredIn,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { isOwed, isReclaimOnFor } from "../facts/claim.ts";
import { noticeOf, outranks } from "../facts/role.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import { isOrdinary, rescindOffer } from "../offer/offer.ts";
import type { ClaimObstacle, ClaimRow, HoldRow, KeptBack } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { hasFinishing } from "./blockers.ts";
import { borrowedBy } from "./borrowed.ts";
import { creditOf, keptFrom } from "./kept-quota.ts";
import { isWithinGuarantee } from "./queue.ts";

const GUARANTEES_NAMED = 3;

/** What earlier plans want, by top-level role. */
export type Promised = Map<string, Quantities>;

export function promise(promised: Promised, role: string, wanted: Quantities): void {
  promised.set(topRole(role), addQuantities(promised.get(topRole(role)) ?? {}, wanted));
}

/** What the plans of the claims before the one with this key want. */
export function promisedBefore(state: MasterState, key: string): Promised {
  const promised: Promised = new Map();
  for (const other of state.claims.starts.keys()) {
    if (!isBefore(state, other, key)) continue;
    const holds = state.index.holdsOfClaim(other);
    if (holds[0]) promise(promised, holds[0].role, meteredOf(state, holds));
  }
  return promised;
}

/** The order in which claims get quota. */
export function isBefore(state: MasterState, key: string, other: string): boolean {
  const { ranks, passed } = state.claims;
  if (passed.has(key)) return false;
  if (isOwedFirst(state, key, other)) return true;
  if (isOwedFirst(state, other, key)) return false;
  return (ranks.get(key) ?? ranks.size) < (ranks.get(other) ?? ranks.size);
}

/** Within a team, only a higher priority takes the quota for which tasks are being stopped. */
export function isOwedFirst(state: MasterState, key: string, other: string): boolean {
  if (!isOwed(state, key) || isOwed(state, other)) return false;
  const [own = "", others = ""] = [key, other].map((it) => state.tables.claim.get(it)?.role);
  return topRole(own) === topRole(others) && !outranks(state, others, own);
}

/** Whether the holds of the claim with the key `later` may have to give up quota for `denied`. */
export function yieldsQuota(
  state: MasterState,
  later: string,
  to: ClaimRow,
  denied: Resources,
): boolean {
  const donor = state.tables.claim.get(later);
  if (donor === undefined || !isBefore(state, keyOf.claim(to), later)) return false;
  // Its quota was freed or kept for it.
  if (isOwed(state, later) || state.index.hasVictims(later) || creditOf(state, donor)) return false;
  return canPassQuota(state, donor, to, denied);
}

/** If not, the donor would take its quota back at once, and be asked again. */
function canPassQuota(
  state: MasterState,
  from: ClaimRow,
  to: ClaimRow,
  denied: Resources,
): boolean {
  const quota = allocationOf(state).quota();
  const [donor, team] = [topRole(from.role), topRole(to.role)];
  if (quota === undefined) return false;
  return Object.entries(meteredIn(denied)).every(([name, amount]) => {
    const kind = quota.kinds.numberOf(name);
    // A role that borrows has quota that others cannot use.
    if (quota.surplusOf(kind, from.role) > quota.surplusOf(kind, to.role)) return false;
    if (donor === team) return !outranks(state, from.role, to.role);
    const guarantee = state.tables.role.get(donor)?.quota?.guarantees[name] ?? 0;
    const isBeyondGuarantee = state.allocation.roleUse().usedBy(donor, name) >= guarantee;
    const surplus = quota.surplusOf(kind, to.role);
    // Without headroom, only the team's own limit can be in the way, as that of GPUs is for shares.
    if (quota.headroomOf(kind) === 0) return false;
    return isBeyondGuarantee && surplus >= 0 && quota.leftOf(team, kind) >= surplus + amount;
  });
}

export function meteredOf(
  { allocation }: MasterState,
  holds: readonly Pick<HoldRow, "agentId" | "wanted">[],
): Quantities {
  const counted = holds.map(({ agentId, wanted }) =>
    allocation.counted({ agentId, resources: wanted }),
  );
  return meteredIn(counted.flatMap(({ resources }) => resources));
}

/** The obstacle, if so many instances alone exceed the role's limit. */
export function overLimit(
  { tables }: MasterState,
  claim: ClaimRow,
  count: number,
): ClaimObstacle | undefined {
  const role = topRole(claim.role);
  for (const [kind, limit] of Object.entries(tables.role.get(role)?.quota?.limits ?? {})) {
    const wanted = count * quantityOf(claim.resources, kind);
    if (wanted > limit) return { type: "QUOTA_LIMIT", role, kind, wanted, taken: 0, limit };
  }
  return undefined;
}

/** Whether quota would admit a plan for so many instances, after the earlier plans. */
export function admitsCount(state: MasterState, claim: ClaimRow, count: number): boolean {
  if (!state.allocation.hasQuota()) return true;
  const metered = scaleQuantities(claim.resources, count);
  const promised = promisedBefore(state, keyOf.claim(claim));
  return quotaObstacle(state, claim, { metered, promised }) === undefined;
}

export function quotaObstacle(
  state: MasterState,
  claim: ClaimRow,
  { metered, promised }: { readonly metered: Quantities; readonly promised: Promised },
): ClaimObstacle | undefined {
  const allocation = allocationOf(state);
  if (allocation.quota() === undefined) return undefined;
  const use = allocation.roleUse();
  const role = topRole(claim.role);
  const limits = state.tables.role.get(role)?.quota?.limits ?? {};
  const isGuaranteed = isWithinGuarantee(state, claim);
  // Endless tasks that are being preempted end after all.
  const ending: Promised = new Map();
  for (const task of state.index.victims())
    if (isEndless(state.tables, task) && holdsResources(task))
      promise(ending, task.role, meteredIn(allocation.counted(task).resources));
  const promisedTo = (key: string): Quantities =>
    isBefore(state, key, keyOf.claim(claim)) ? meteredOf(state, state.index.holdsOfClaim(key)) : {};
  for (const [kind, wanted] of Object.entries(metered)) {
    const takenBy = (top: string): number =>
      use.lastingIn(top, kind) -
      quantityOf(ending.get(top) ?? {}, kind) +
      quantityOf(promised.get(top) ?? {}, kind);
    const limit = Object.hasOwn(limits, kind) ? quantityOf(limits, kind) : undefined;
    const own = takenBy(role) + keptFrom(state, claim, kind, promisedTo);
    if (limit !== undefined && own + wanted > limit)
      return { type: "QUOTA_LIMIT", role, kind, wanted, taken: own, limit };
    if (isGuaranteed) continue;
    const guarantees = guaranteesAgainst(state, claim.role, kind);
    if (guarantees.size === 0) continue;
    const teams = new Set([role, ...guarantees.keys(), ...promised.keys()]);
    let taken = lastingOutside(state, claim, teams, kind);
    for (const top of teams) taken += takenBy(top);
    const kept = keptBackOf(
      state,
      Array.from(guarantees, ([top, amount]) => [top, amount - takenBy(top)]),
    );
    const total = quantityOf(allocation.total, kind);
    if (taken + kept.amount + wanted <= total) continue;
    // A loan is not taken off if a victim may be its lender or borrower.
    const isCounted = (it: string): boolean =>
      teams.has(topRole(it)) ? !ending.has(topRole(it)) : !mayEnd(state, claim, it);
    taken -= borrowedBy(state, kind, isCounted);
    if (taken + kept.amount + wanted > total)
      return { type: "QUOTA_HEADROOM", role, kind, wanted, taken, total, kept };
  }
  return undefined;
}

/** What the other teams' reservations and services take, unless those may yet make room. */
function lastingOutside(
  state: MasterState,
  claim: ClaimRow,
  teams: ReadonlySet<string>,
  kind: string,
): number {
  const { claims } = state;
  const use = allocationOf(state).roleUse();
  let sum = 0;
  for (const [role, , lasting] of use.byRole()) {
    claims.work--;
    if (quantityOf(lasting, kind) === 0 || teams.has(topRole(role))) continue;
    sum += quantityOf(mayEnd(state, claim, role) ? use.reservedFor(role) : lasting, kind);
  }
  return sum;
}

/** Whether the services of another team's role may yet make room for the claim. */
function mayEnd(state: MasterState, claim: ClaimRow, role: string): boolean {
  return (
    hasFinishing(state, role) ||
    (noticeOf(state.tables.role, role) !== undefined &&
      (isReclaimOnFor(state, claim) || outranks(state, claim.role, role)))
  );
}

/** Takes the unused part of each guarantee, by top-level role. */
export function keptBackOf(
  { tables }: MasterState,
  unused: readonly (readonly [role: string, amount: number])[],
): KeptBack {
  const parts = unused.flatMap(([role, amount]) => (amount > 0 ? { role, amount } : []));
  return {
    amount: parts.reduce((sum, { amount }) => sum + amount, 0),
    largest: parts.sort((a, b) => b.amount - a.amount).slice(0, GUARANTEES_NAMED),
    isLent: parts.some(({ role }) => tables.role.get(role)?.lends),
  };
}

/** The guarantees that the role may not use, by their top-level roles. */
function guaranteesAgainst(state: MasterState, role: string, kind: string): Map<string, number> {
  const guarantees = new Map<string, number>();
  const ledger = allocationOf(state).quota();
  for (const { name, quota } of state.tables.role.values()) {
    const amount = quota && name !== topRole(role) ? quantityOf(quota.guarantees, kind) : 0;
    if (amount > 0 && !ledger?.lendsTo(name, role)) guarantees.set(name, amount);
  }
  state.claims.work -= state.tables.role.size;
  return guarantees;
}

interface Growth {
  readonly role: string;
  readonly growth: Resources;
  /** Whether a less urgent subrole's claim with this key keeps its holds. */
  readonly spares?: (key: string) => boolean;
}

/**
 * The part of `growth` that quota lets a hold take. Rescinds ordinary offers that use up the quota.
 * `exhausted` remembers where that was in vain, to search all offers only once.
 */
export function allowedGrowth(
  turn: Turn,
  { role, growth, spares }: Growth,
  exhausted: Set<string>,
): Resources {
  const quota = allocationOf(turn.state).quota();
  if (quota === undefined) return growth;
  const top = topRole(role);
  return growth.flatMap((resource) => {
    if (resource.kind !== "SCALAR" || !isMetered(resource)) return [resource];
    const { name, thousandths: wanted } = resource;
    const kind = quota.kinds.numberOf(name);
    const allowed = (): number => quota.allowance(top, kind, wanted, "GUARANTEED", role);
    if (allowed() < wanted && !exhausted.has(`${top}/${name}`)) {
      for (const offer of turn.state.tables.offer.rows().toReversed()) {
        turn.state.claims.work--;
        if (!isOrdinary(offer)) continue;
        const other = topRole(offer.role);
        const helps =
          other === top ||
          (allowed() < quota.leftOf(top, kind) && quota.isAboveGuarantee(other, kind));
        if (!helps || quantityOf(meteredIn(offer.resources), name) === 0) continue;
        rescindOffer(turn, offer);
        if (allowed() >= wanted) break;
      }
      if (allowed() < wanted) exhausted.add(`${top}/${name}`);
    }
    // Otherwise the successors of a subrole's victims would take back the quota that they freed.
    for (const hold of quota.leftOf(top, kind) < wanted ? turn.state.tables.hold.rows() : []) {
      const isBeaten = topRole(hold.role) === top && outranks(turn.state, role, hold.role);
      if (!isBeaten || allowed() >= wanted || !(name in meteredIn(hold.resources))) continue;
      if (spares?.(claimKey(hold.frameworkId, hold.claimId))) continue;
      turn.state.tables.hold.put({ ...hold, resources: [] });
      turn.state.claims.capped.add(hold.agentId);
    }
    const thousandths = allowed();
    return thousandths > 0 ? [{ ...resource, thousandths }] : [];
  });
}

/** The part of a hold's room that its role's limit still covers. */
export function withinLimit(state: MasterState, { role, resources }: HoldRow): Resources {
  const quota = allocationOf(state).quota();
  if (!quota?.isAnyOverLimit()) return resources;
  return resources.flatMap((resource) => {
    if (resource.kind !== "SCALAR" || !isMetered(resource)) return [resource];
    const left = quota.leftOf(topRole(role), quota.kinds.numberOf(resource.name));
    const thousandths = resource.thousandths + Math.min(0, left);
    return thousandths > 0 ? [{ ...resource, thousandths }] : [];
  });
}
