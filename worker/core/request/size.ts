/**
 * Sizes a claim to the unused part of its role's guarantee, or else to the fair share that it
 * reclaims. Only a claim that is wholly within that can take it back, so a larger one is served in
 * parts, and one with a backlog grows. A claim that preempts keeps the size that `claim/resize.ts`
 * gave it.
 */

import { contains } from "../../resources/algebra.ts";
import { containsQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { least } from "../../std/least.ts";
import { askedOf, mostOf, unitOf } from "../facts/claim.ts";
import { isPorts, portFits } from "../facts/claim-ports.ts";
import { holdsResources } from "../facts/task.ts";
import { instancesInFairShare, reclaimOf } from "../share/reclaim.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";

type Sizable = Omit<ClaimRow, "seq" | "position" | "createdMs">;

/**
 * A claim that the planner has narrowed stays so while it holds resources. If the framework's next
 * REQUEST widened it, it would lose its holds, and its victims would have ended in vain.
 */
export function stillNarrowed<Claim extends Sizable>(
  { tables, index }: MasterState,
  sent: Claim,
  known: ClaimRow | undefined,
): Claim {
  if (!known?.asked?.isNarrowed || index.holdsOfClaim(keyOf.claim(known)).length === 0) return sent;
  // A claim that has become a gang must start all its instances at once.
  if (sent.together) return sent;
  const { count, most: wanted } = askedOf(sent);
  const left = known.asked.most - (tables.plan.get(keyOf.claim(known))?.served ?? 0);
  const most = Math.min(left, wanted + (sent.similar ?? 0));
  if (most <= 0) return sent;
  const asked = { count: Math.min(count, most), most, isNarrowed: true };
  return { ...sent, asked, similar: undefined };
}

/** `known` is the stored claim, or the one that this one succeeds. */
export function sized<Claim extends Sizable>(
  state: MasterState,
  claim: Claim,
  known: ClaimRow | undefined,
): Claim {
  const victims = known
    ? state.index.victims(claimKey(known.frameworkId, claim.id)).filter(holdsResources)
    : [];
  const held = known && heldCountOf(state, known, { hasVictims: victims.length > 0 });
  // A gang grows only with its victims, or it would wait for the room of several.
  const bound =
    claim.together || held
      ? held && boundOf(state, claim, victims)
      : (guaranteedCountOf(state, claim) ??
        reclaimOf(state, claim)?.instances ??
        newRoomCountOf(state, claim));
  const lends = !claim.together && state.tables.role.get(topRole(claim.role))?.lends;
  if (!lends && (bound ?? held ?? claim.asked) === undefined) return claim;
  const [asked, unit] = [askedOf(claim), unitOf(claim)];
  const most = Math.min(least([bound, held]) ?? asked.count, mostOf(claim));
  const count = Math.max(unit, most - (most % unit));
  return count === claim.count && asked === claim.asked ? claim : { ...claim, count, asked };
}

/** How many instances the claim may take back, on the widest ground that it is using. */
function boundOf(
  state: MasterState,
  claim: Sizable,
  victims: readonly TaskRow[],
): number | undefined {
  const grounds = new Set(victims.map(({ preemption }) => preemption?.ground));
  if (grounds.has("PRIORITY")) return undefined;
  if (grounds.has("SHARE")) return reclaimOf(state, { ...claim, count: unitOf(claim) })?.instances;
  return grounds.has("GUARANTEE") ? guaranteedCountOf(state, claim) : undefined;
}

/** A service's new room passes other claims only as far as it fits into the fair share. */
function newRoomCountOf(state: MasterState, claim: Sizable): number | undefined {
  const { count } = askedOf(claim);
  const part = claim.reclaims && count > 1 ? instancesInFairShare(state, claim) : 0;
  return part > 0 && part < count ? part : undefined;
}

function guaranteedCountOf(
  { tables, allocation }: MasterState,
  claim: Sizable,
): number | undefined {
  const top = topRole(claim.role);
  const { lends, quota } = tables.role.get(top) ?? {};
  if (!quota || !tables.role.rows().some((it) => it.noticeMs !== undefined)) return undefined;
  let part = Number.POSITIVE_INFINITY;
  for (const [kind, guarantee] of Object.entries(quota.guarantees)) {
    const each = quantityOf(claim.resources, kind);
    const kept = allocation.keptQuota()?.keptFrom(claim, kind) ?? 0;
    const unused = guarantee - allocation.roleUse().usedBy(top, kind) - kept;
    if (each > 0) part = Math.min(part, Math.floor(unused / each));
  }
  // A guarantee that is not lent is seldom taken back, so only a larger claim follows its size.
  const isSized = lends ? Number.isFinite(part) : part < askedOf(claim).count;
  return part > 0 && isSized ? part : undefined;
}

/**
 * What is left of a claim that was sized, while it has victims or holds room that has yet to be
 * offered. Its ground may end with its last victim, but the room is still its own.
 */
export function heldCountOf(
  { tables, index }: MasterState,
  known: ClaimRow,
  { hasVictims }: { readonly hasVictims: boolean },
): number | undefined {
  if (known.asked === undefined || (known.count === known.asked.count && !hasVictims))
    return undefined;
  const key = keyOf.claim(known);
  const fitsOne = ({ resources, wanted }: HoldRow): boolean =>
    containsQuantities(quantitiesOf(resources), known.resources) &&
    (known.together
      ? contains(resources, wanted)
      : !wanted.some(isPorts) || portFits(known.ports ?? [], resources) >= 1);
  // Claims on one agent get its room in the order of the queue, whoever's victims have freed it.
  const hasNotices = ({ agentId }: HoldRow): boolean =>
    [...index.tasksOfAgent(agentId), ...index.executorsOfAgent(agentId)].some(
      (it) => it.preemption,
    );
  // Victims may end early, and leave the hold waiting only for other tasks' time limits.
  const isComing = (hold: HoldRow): boolean =>
    fitsOne(hold) ||
    (hold.readyMs !== undefined &&
      ((hold.readyMs > 0 && tables.plan.get(key)?.isOwed) || hasNotices(hold)));
  const holds = hasVictims ? [] : index.holdsOfClaim(key);
  const isReady = holds.some(isComing) && (!known.together || holds.every(isComing));
  const left = known.count - (tables.plan.get(key)?.served ?? 0);
  return left > 0 && (hasVictims || isReady) ? left : undefined;
}
