/** Keeps a hold that lacks quota from blocking the holds that could start an instance. */

import { add, common, contains, equals, isEmpty, subtract } from "../../resources/algebra.ts";
import {
  addQuantities,
  isMetered,
  meteredIn,
  quantitiesOf,
  quantityOf,
} from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";
import { Fitter } from "./openings.ts";
import { leftByLimit } from "./quota-victims.ts";

/**
 * The part of `room` that its team's limit may let the hold take. The rest is for the `later` holds
 * on its agent, or the allocator would offer it to the work that their claims have just stopped.
 */
export function reachableOf(
  state: MasterState,
  hold: HoldRow,
  room: Resources,
  later: readonly HoldRow[],
): Resources {
  const { tables, index } = state;
  const team = topRole(hold.role);
  const ofTeam = later.filter(({ role }) => topRole(role) === team);
  const limits = tables.role.get(team)?.quota?.limits ?? {};
  if (ofTeam.length === later.length || Object.keys(limits).length === 0) return room;
  const key = claimKey(hold.frameworkId, hold.claimId);
  const claim = tables.claim.get(key);
  if (claim === undefined || contains(hold.resources, room)) return room;
  state.claims.work -= tables.hold.size;
  const left = leftByLimit(state, claim, [], "NOW");
  const members = claim.together ? index.holdsOfClaim(key) : [];
  const elsewhere = members.filter(({ agentId }) => agentId !== hold.agentId);
  return room.flatMap((it): Resources => {
    if (it.kind !== "SCALAR" || !isMetered(it) || !Object.hasOwn(left, it.name)) return [it];
    const heldBy = (holds: readonly HoldRow[]): number =>
      quantityOf(meteredIn(holds.flatMap(({ resources }) => resources)), it.name);
    const most = quantityOf(left, it.name) + heldBy(ofTeam) - heldBy(elsewhere);
    const thousandths = Math.min(it.thousandths, Math.max(most, heldBy([hold])));
    return thousandths > 0 ? [{ ...it, thousandths }] : [];
  });
}

/**
 * The claim's other holds that give up their quota, so that this one completes an instance. Quota
 * for one instance could otherwise be split between two holds, and neither would ever start it.
 */
export function donorsOf(
  state: MasterState,
  claim: ClaimRow,
  growth: { readonly hold: HoldRow; readonly target: Resources; readonly allowed: Resources },
): readonly HoldRow[] {
  const { hold, target, allowed } = growth;
  const granted = add(hold.resources, allowed);
  if (claim.together || equals(granted, target)) return [];
  const fitter = new Fitter(state, claim);
  const completes = (resources: Resources) => fitter.instancesHeld({ ...hold, resources }) > 0;
  const freeing = new Set(
    state.index
      .victims(fitter.key)
      .filter(holdsResources)
      .map(({ agentId }) => agentId),
  );
  if (completes(granted) || !(completes(target) || freeing.has(hold.agentId))) return [];
  const holds = state.index.holdsOfClaim(fitter.key);
  state.claims.work -= holds.length;
  const donors = holds.filter(
    (it) => it.agentId !== hold.agentId && !freeing.has(it.agentId) && !fitter.instancesHeld(it),
  );
  const pooled = addQuantities(
    quantitiesOf(granted),
    meteredIn(donors.flatMap(({ resources }) => resources)),
  );
  const denied = subtract(target, granted);
  const isEnough = denied.every(
    ({ name }) => quantityOf(pooled, name) >= quantityOf(claim.resources, name),
  );
  return isEnough ? donors.filter((it) => !isEmpty(common(it.resources, denied))) : [];
}
