/**
 * Lets a hold take room before it has the quota, while its team's victims on other agents are
 * stopping to free that quota. Other work would take the room meanwhile, so the victims would end
 * in vain, or the claim would need a second notice.
 */

import { common, isEmpty } from "../../resources/algebra.ts";
import { isEmptyQuantities, isMetered, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { withEarlyRoom } from "../facts/claim.ts";
import { holdsResources } from "../facts/task.ts";
import { isOrdinary, rescindOffer } from "../offer/offer.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { claimKeyOf, without } from "./openings.ts";
import { countedIn, countWithinQuota } from "./quota-victims.ts";

/** Each hold's early room costs a look at all holds, so a larger plan takes none. */
const HOLDS_MAX = 100;

/** The victims of the hold's claim that free its team's limit, but no room on the hold's agent. */
export function quotaVictimsOf(state: MasterState, hold: HoldRow): readonly TaskRow[] {
  const team = topRole(hold.role);
  if (isEmptyQuantities(state.tables.role.get(team)?.quota?.limits ?? {})) return [];
  if (state.index.holdsOfClaim(claimKeyOf(hold)).length > HOLDS_MAX) return [];
  const victims = state.index.victims(claimKeyOf(hold));
  state.claims.work -= victims.length >> 2;
  return victims.filter(
    (it) => holdsResources(it) && topRole(it.role) === team && it.agentId !== hold.agentId,
  );
}

/** Call it after the hold has taken as much of `target` as quota allows. */
export function takeEarlyRoom(turn: Turn, agent: AgentRow, hold: HoldRow, target: Resources): void {
  const { state } = turn;
  const wanted = coveredLater(state, hold, without(target, hold.resources));
  if (isEmpty(wanted)) return;
  const free = (): Resources => state.allocation.free(agent) ?? [];
  for (const offer of state.index.offersOfAgent(agent.id).filter(isOrdinary))
    if (!isEmpty(common(offer.resources, without(wanted, free())))) rescindOffer(turn, offer);
  const earlyRoom = common(wanted, free());
  if (!isEmpty(earlyRoom)) state.tables.hold.put({ ...hold, earlyRoom });
}

/** The part of `lacking` that quota will cover once the victims have ended. */
function coveredLater(state: MasterState, hold: HoldRow, lacking: Resources): Resources {
  const { claims, index, tables } = state;
  const [claim, quota] = [tables.claim.get(claimKeyOf(hold)), allocationOf(state).quota()];
  if (!claim || !quota || isEmpty(lacking) || quotaVictimsOf(state, hold).length === 0) return [];
  claims.work -= tables.hold.size + tables.offer.size;
  const count = countWithinQuota(state, claim, []);
  const taken = countedIn(state, index.holdsOfClaim(claimKeyOf(hold)).map(withEarlyRoom));
  return lacking.flatMap((it): Resources => {
    if (it.kind !== "SCALAR" || !isMetered(it)) return [];
    const left = count * quantityOf(claim.resources, it.name) - quantityOf(taken, it.name);
    // Another team's guarantee may need the room before the victims have ended.
    const surplus = quota.surplusOf(quota.kinds.numberOf(it.name), hold.role);
    const thousandths = Math.min(it.thousandths, left, surplus);
    return thousandths > 0 ? [{ ...it, thousandths }] : [];
  });
}
