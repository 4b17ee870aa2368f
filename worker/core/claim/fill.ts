/**
 * Brings the holds on an agent up to date: in the order of the queue, each takes what is free of
 * what it wants. The allocator offers that room to nobody, but a contest may (`contest.ts`).
 */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, equals, isEmpty, NO_RESOURCES, subtract } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { defined } from "../../std/assert.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { isOwed } from "../facts/claim.ts";
import { isLoan, isOrdinary, rescindOffer, rescindOffersOfAgent } from "../offer/offer.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { waitsForLimit } from "./at-limit.ts";
import { rescindLateBackfill } from "./backfill.ts";
import { NEVER, UNKNOWN } from "./blockers.ts";
import { openContest, sparesOffer } from "./contest.ts";
import { takeEarlyRoom } from "./early-room.ts";
import { comingGpusOf, inProportion } from "./gpus.ts";
import { guaranteedSpareOn } from "./guaranteed-spare.ts";
import { donorsOf, isComplete, reachableOf } from "./hold-quota.ts";
import { withKeptQuota } from "./kept-quota.ts";
import { Fitter, holdsInOrder, type Occupant, occupantsOf, without } from "./openings.ts";
import { HOLD_WORK, takesFewer } from "./place.ts";
import { release, STALL_MS, updatePlan } from "./plans.ts";
import { allowedGrowth, withinLimit } from "./quota.ts";
import { asClaimant, leavesSetAside } from "./set-aside.ts";

/** What an agent without holds costs, in the allocator's steps. */
const EMPTY_WORK = 10;
/** What it costs to find out whether a hold's growth needs a contest. */
const CONTEST_WORK = 30;

/** `exhausted`: see `allowedGrowth`. */
export function fill(turn: Turn, agentId: AgentId, exhausted: Set<string>): void {
  const { state } = turn;
  const { claims, index, tables } = state;
  for (const set of [claims.toFillNow, claims.toFill, claims.capped]) set.delete(agentId);
  const agent = tables.agent.get(agentId);
  if (index.holdsOfAgent(agentId).length === 0) {
    claims.work -= EMPTY_WORK;
    if (agent !== undefined) rescindLateBackfill(turn, agent);
    return;
  }
  for (const hold of index.holdsOfAgent(agentId))
    if (hold.earlyRoom) tables.hold.put({ ...hold, earlyRoom: undefined });
  const occupants = occupantsOf(state, agentId);
  for (const hold of holdsInOrder(state, agentId)) review(turn, hold, agent, occupants);
  if (agent === undefined) return;
  rescindLateBackfill(turn, agent);
  let pool = occupants.reduce((rest, { resources }) => without(rest, resources), agent.total);
  for (const offer of index.offersOfAgent(agentId))
    if (isLoan(offer) || offer.contest) pool = without(pool, offer.resources);
  let gpusLeft = comingGpusOf(state, index.holdsOfAgent(agentId), occupants);
  const targets = holdsInOrder(state, agentId).map((hold, at, holds) => {
    const isIdle = claims.atLimit.size > 0 && waitsForLimit(state, hold);
    const room = common(pool, hold.wanted);
    const reachable = isIdle ? NO_RESOURCES : reachableOf(state, hold, room, holds.slice(at + 1));
    if (isIdle || !equals(reachable, room)) claims.capped.add(agentId);
    const coming = isEmpty(gpusLeft) ? gpusLeft : common(gpusLeft, without(hold.wanted, room));
    gpusLeft = subtract(gpusLeft, coming);
    const target = inProportion(hold, reachable, coming);
    pool = subtract(pool, target);
    return { hold: setRoom(state, hold, common(withinLimit(state, hold), target)), target, coming };
  });
  if (targets.length === 0) return;
  if (state.allocation.free(agent) === undefined) rescindOffersOfAgent(turn, agentId);
  const isOverCommitted = state.allocation.free(agent) === undefined;
  for (const { hold: planned, target, coming } of targets) {
    // An earlier hold may have taken this one's quota.
    const hold = state.tables.hold.get(keyOf.hold(planned)) ?? planned;
    if (isOverCommitted) setRoom(state, hold, []);
    // An offer that has been spared changes what every hold can have.
    else if (!claims.toFillNow.has(agentId)) grow(turn, agent, { hold, target, coming }, exhausted);
    if (claims.capped.has(agentId) && !claims.toFillNow.has(agentId))
      takeEarlyRoom(turn, agent, tables.hold.get(keyOf.hold(hold)) ?? hold, target);
  }
  claims.toLend.add(agentId);
}

/** Notes when the hold will be full. If never, the hold ends, and usually the whole plan. */
function review(
  { state, nowMs }: Turn,
  hold: HoldRow,
  agent: AgentRow | undefined,
  occupants: readonly Occupant[],
): void {
  const key = claimKey(hold.frameworkId, hold.claimId);
  const fitter = new Fitter(state, defined(state.tables.claim.get(key), "a hold has its claim"));
  const mayHold = agent !== undefined && fitter.mayHold(agent, nowMs);
  const hasKept = state.index.keptOfAgent(hold.agentId).some((it) => it.claimId === hold.claimId);
  // A gang evicts only while its start is due, and the guarantee may stop protecting at any time.
  const staying =
    agent && !fitter.claim.together ? guaranteedSpareOn(state, fitter.claim, agent) : undefined;
  const seen =
    hasKept || staying?.size ? occupantsOf(state, hold.agentId, key, staying) : occupants;
  const atMs = mayHold ? fitter.readyMsOf(agent, hold.wanted, seen) : NEVER;
  state.claims.work -= HOLD_WORK;
  if (atMs === NEVER) {
    // A claim that may hold for fewer instances keeps the room that its victims free elsewhere.
    const isPart = takesFewer(state, fitter.claim) && state.index.holdsOfClaim(key).length > 1;
    if (isPart && hold.readyMs === undefined && isOwed(state, key)) {
      state.tables.hold.delete(keyOf.hold(hold));
      state.claims.holdsChanged(key);
    } else release(state, key);
    // Agents may be gone for good.
    state.claims.toSurvey.add(key);
    return;
  }
  const readyMs = atMs === UNKNOWN ? undefined : atMs;
  if (readyMs !== hold.readyMs) state.tables.hold.put({ ...hold, readyMs });
  state.claims.holdsChanged(key);
}

interface Growth {
  readonly hold: HoldRow;
  readonly target: Resources;
  /** GPUs that are still in use, but for which the hold already takes CPUs and memory. */
  readonly coming: Resources;
}

function grow(
  turn: Turn,
  agent: AgentRow,
  { hold, target, coming }: Growth,
  exhausted: Set<string>,
): void {
  const { state, nowMs } = turn;
  const lacking = subtract(target, hold.resources);
  if (isEmpty(lacking)) return;
  const key = claimKey(hold.frameworkId, hold.claimId);
  const claim = defined(state.tables.claim.get(key), "a hold has its claim");
  // What such a claim gives up would only be set aside for it again, so neither would start.
  const spares = (other: string): boolean =>
    state.tables.plan.get(other)?.setAside !== undefined && leavesSetAside(state, claim, other);
  const withinLedger = (): Resources => {
    const metered = allowedGrowth(turn, { role: hold.role, growth: lacking, spares }, exhausted);
    return allocationOf(state).withinGpuLimit({ ...hold, resources: metered });
  };
  const withinQuota = (): Resources =>
    asClaimant(state, claim, () => withKeptQuota(state, claim, withinLedger));
  let allowed = withinQuota();
  for (const donor of donorsOf(state, claim, { hold, target, allowed }, exhausted)) {
    setRoom(state, donor, without(donor.resources, subtract(lacking, allowed)));
    state.claims.capped.add(donor.agentId);
    allowed = withinQuota();
    const granted = { ...hold, resources: add(hold.resources, allowed) };
    if (equals(allowed, lacking) || isComplete(new Fitter(state, claim), granted)) break;
  }
  if (!equals(allowed, lacking)) state.claims.capped.add(agent.id);
  const growth = without(inProportion(hold, add(hold.resources, allowed), coming), hold.resources);
  if (isEmpty(growth)) return;
  for (const offer of state.index.offersOfAgent(agent.id).reverse()) {
    if (!isOrdinary(offer)) continue;
    const offered = without(growth, state.allocation.free(agent) ?? []);
    if (isEmpty(common(offer.resources, offered))) continue;
    if (sparesOffer(turn, hold, offer)) {
      state.claims.roomChanged(agent.id);
      return;
    }
    rescindOffer(turn, offer);
  }
  state.claims.work -= CONTEST_WORK;
  openContest(turn, agent.id, { isFreed: false });
  setRoom(state, hold, add(hold.resources, growth));
  if (state.tables.plan.get(key)?.stalledMs !== nowMs + STALL_MS)
    updatePlan(state, claim, { stalledMs: nowMs + STALL_MS });
}

function setRoom({ tables, claims }: MasterState, hold: HoldRow, resources: Resources): HoldRow {
  if (equals(resources, hold.resources)) return hold;
  claims.work -= HOLD_WORK;
  return tables.hold.put({ ...hold, resources });
}
