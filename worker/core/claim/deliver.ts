/** Turns held room into offers, despite filters and the offer cap, and books the answers. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { RETURN_WINDOW_MS } from "../../protocol/runs/batch.ts";
import { add, resourcesFor, subtract } from "../../resources/algebra.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { defined } from "../../std/assert.ts";
import { strip } from "../allocator/capabilities.ts";
import { runsServices } from "../facts/framework.ts";
import { pauseEndMs } from "../offer/backoff.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { AgentRow, Client, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isDistant } from "./blockers.ts";
import { isAtStake } from "./contest.ts";
import { gpuClaimants, isGpuFirst } from "./gpus.ts";
import { wouldBePreempted } from "./hold-quota.ts";
import { Fitter } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { reorderSoon, STALL_MS, updatePlan } from "./plans.ts";
import { drawTicket } from "./queue.ts";
import { isFull, waitingOf } from "./standing.ts";

/** How long launched instances are not claimed again, while the framework lowers its count. */
const SERVED_MS = 5_000;
/** Between two attempts of a claim to pass. It grows with each one that launches nothing. */
const PASS_PAUSE_MS = { first: 500, longest: 3 * 3_600_000 };
/** So many offers use up a turn's budget. Only a gang gets more at once. */
export const DELIVERED_MAX = 100;

/** Offers all holds of a gang once all are full, and other instances as soon as each fits. */
export function deliver(turn: Turn, claim: ClaimRow, outbox: Outbox): void {
  const { state } = turn;
  const { tables, index, claims } = state;
  const framework = tables.framework.get(claim.frameworkId);
  if (framework?.connection.state !== "CONNECTED") return;
  const fitter = new Fitter(state, claim);
  const isWaiting = waitingOf(claim, tables.plan.get(fitter.key)) > 0;
  const holds = index.holdsOfClaim(fitter.key);
  // A gang can fill before its start, with room that earlier claims lack the GPUs or quota to use.
  if (claim.together && !(isWaiting && holds.every(isFull))) return;
  const full = holds
    .map((hold) => ({ hold, instances: fitter.instancesHeld(hold) }))
    .filter(({ hold, instances }) => instances >= (claim.together ? hold.instances : 1))
    .filter(({ hold }) => !isAtStake(state, hold) && !awaitsUrgentMove(state, claim, hold))
    // An agent has one delivery at a time, because that takes all its free ports.
    .filter(({ hold }) => !index.offersOfAgent(hold.agentId).some(({ delivery }) => delivery));
  claims.work -= holds.length;
  if (full.length === 0 || (claim.together && full.length < holds.length)) return;
  // Claims for GPUs hold no contests, so they are compared again after each instance.
  const isOneByOne = !claim.together && isGpuFirst(state, claim) && gpuClaimants(state).size > 1;
  const ready = claim.together
    ? full
    : full
        .slice(0, isOneByOne ? 1 : DELIVERED_MAX)
        .map((it) => (isOneByOne ? { ...it, instances: 1 } : it));
  if (ready.length < full.length) claims.toDeliver.add(fitter.key);
  let offered = tables.plan.get(fitter.key)?.offered ?? 0;
  for (const { hold, instances } of ready) {
    const agent = defined(tables.agent.get(hold.agentId), "a hold has its agent");
    const extras = extrasOf(turn, claim, { agent, withPorts: true });
    const room = fitter.take(hold.resources, instances);
    takeFrom(turn, hold, { room, instances });
    const delivery = { claimId: claim.id, instances, offers: ready.length };
    outbox.offer(claim, agent, add(room, extras), { delivery });
    offered += instances;
    claims.roomChanged(agent.id);
  }
  outbox.send();
  updatePlan(state, claim, { offered, waitsSinceMs: turn.nowMs });
  claims.toRecount.add(fitter.key);
  reorderSoon(turn);
}

function takeFrom(
  { state: { tables } }: Turn,
  hold: HoldRow,
  { room, instances }: { readonly room: Resources; readonly instances: number },
): void {
  if (instances === hold.instances) tables.hold.delete(keyOf.hold(hold));
  else {
    const [wanted, resources] = [subtract(hold.wanted, room), subtract(hold.resources, room)];
    tables.hold.put({ ...hold, instances: hold.instances - instances, wanted, resources });
  }
}

/**
 * What is not held: the role's volumes, a service's whole reservation, and the free ports if
 * `withPorts`. Other offers that have any are rescinded, unless they are deliveries.
 */
export function extrasOf(
  turn: Turn,
  { frameworkId, role }: Client,
  { agent, withPorts }: { readonly agent: AgentRow; readonly withPorts: boolean },
): Resources {
  const { state } = turn;
  const framework = defined(state.tables.framework.get(frameworkId), "a client has a framework");
  // Offered a volume without the CPUs that are reserved beside it, a service would reserve more.
  const isOfService = (it: Resource): boolean =>
    isReservedForInstance(it) &&
    builtInOfPrincipal(it.reservations.at(-1)?.principal) === "services";
  const isExtra = (it: Resource): boolean => {
    if (it.kind === "SCALAR" && it.shared) return false;
    if (isOfService(it)) return runsServices(framework);
    return it.kind === "SCALAR" ? !isMetered(it) && it.disk?.persistence !== undefined : withPorts;
  };
  const extrasIn = (resources: Resources): Resources =>
    strip(framework, resourcesFor(resources, role)).filter(isExtra);
  for (const offer of state.index.offersOfAgent(agent.id))
    if (!offer.delivery && extrasIn(offer.resources).length > 0) rescindOffer(turn, offer);
  return extrasIn(state.allocation.free(agent) ?? []);
}

/** Books a delivered offer that was used, declined, left unanswered, or rescinded. */
export function deliveryEnded(turn: Turn, offer: OfferRow): void {
  const { state, nowMs } = turn;
  const { tables, claims } = state;
  const { claimId, instances } = defined(offer.delivery, "the offer is a delivery");
  const key = claimKey(offer.frameworkId, claimId);
  const [claim, plan] = [tables.claim.get(key), tables.plan.get(key)];
  if (offer.delivery?.isPassing) {
    if (claim) passingEnded(turn, claim, claims.answers.get(offer.id));
    return;
  }
  // The offer may be that of an earlier claim with this id, or the first one of an agent.
  if (claim === undefined || plan === undefined || offer.seq < claim.seq || instances === 0) return;
  const offered = plan.offered - instances;
  const answer = claims.answers.get(offer.id);
  claims.toRecount.add(key);
  // `evictFor` may have waited for the answer.
  if (offered === 0 || offer.delivery?.isKept) claims.toDeliver.add(key);
  if (answer === "USED") {
    const served = plan.served + instances;
    const fresh = {
      declines: 0,
      stalls: 0,
      pauses: 0,
      moves: 0,
      evictions: 0,
      nextEvictionMs: undefined,
      resumesMs: undefined,
    };
    const isOwed = served < claim.count ? plan.isOwed : undefined;
    const servedMs = nowMs + SERVED_MS;
    tables.plan.put({ ...plan, ...fresh, isRepeat: true, isOwed, offered, served, servedMs });
    claims.paused.delete(key);
    // What is left of the claim has to win precedence again.
    const isOwedMore = served < claim.count && state.index.hasVictims(key);
    if (!isOwedMore && claims.precedences.delete(key)) claims.queueChanged();
    // The claim has passed its client's earlier claims only for these instances.
    if (served >= claim.count && claims.entitled.get(key)) {
      claims.entitled.set(key, 0);
      claims.queueChanged();
    }
  } else if (answer === "DECLINED" && plan.pausedMs === undefined) {
    const pausedMs = pauseEndMs(offer, { declines: plan.declines, nowMs });
    // Beside an agent that has just returned, runs still wait for their unreachable instances.
    const returnedMs = tables.agent.get(offer.agentId)?.returnedMs ?? -Infinity;
    const declines = plan.declines + Number(nowMs >= returnedMs + RETURN_WINDOW_MS);
    tables.plan.put({ ...plan, offered, declines, pausedMs });
    drawTicket(state, claim);
  } else tables.plan.put({ ...plan, offered });
  if (answer === undefined && claim.together) claims.toRescind.add(key);
}

/** The claim keeps its plan and its place, since other work of its size may have been meant. */
function passingEnded(
  { state, nowMs }: Turn,
  claim: ClaimRow,
  answer: "USED" | "DECLINED" | undefined,
): void {
  const { claims, tables } = state;
  const { declinedPasses = 0, nextPassMs } = tables.plan.get(keyOf.claim(claim)) ?? {};
  if (answer === undefined) claims.toRescind.add(keyOf.claim(claim));
  if (answer === "USED") {
    const isBuiltIn = builtInOfPrincipal(tables.framework.get(claim.frameworkId)?.principal);
    updatePlan(state, claim, {
      declinedPasses: 0,
      nextPassMs: nowMs + (isBuiltIn ? PASS_PAUSE_MS.first : SERVED_MS),
    });
  } else if (nextPassMs === undefined) {
    const pauseMs = Math.min(PASS_PAUSE_MS.longest, PASS_PAUSE_MS.first * 4 ** declinedPasses);
    updatePlan(state, claim, {
      declinedPasses: declinedPasses + (answer ? 1 : 0),
      nextPassMs: nowMs + pauseMs,
    });
  }
}

/** A gang that has lost one offer cannot use the others. */
export function rescindDelivery(turn: Turn, { frameworkId, id }: ClaimRow): void {
  for (const offer of turn.state.index.offersOfFramework(frameworkId))
    if (offer.delivery?.claimId === id) rescindOffer(turn, offer);
}

/** One of the plan's times has come. */
export function planDue({ state, nowMs }: Turn, plan: PlanRow): void {
  const { tables, claims } = state;
  const key = keyOf.plan(plan);
  const claim = defined(tables.claim.get(key), "a plan has its claim");
  const isDue = (atMs: number | undefined): boolean => atMs !== undefined && atMs <= nowMs;
  const isStalled = isDue(plan.stalledMs) && claims.starts.has(key);
  tables.plan.put({
    ...plan,
    ...(isDue(plan.servedMs) && { served: 0, servedMs: undefined }),
    ...(isDue(plan.pausedMs) && { pausedMs: undefined }),
    ...(isDue(plan.resumesMs) && { resumesMs: undefined }),
    ...(isDue(plan.nextEvictionMs) && { nextEvictionMs: undefined }),
    ...(isDue(plan.nextPassMs) && { nextPassMs: undefined }),
    ...(isDue(plan.zoneWaitEndsMs) && { zoneWaitEndsMs: undefined, hasAwaitedZone: true }),
    ...(isDue(plan.stalledMs) && { stalledMs: isStalled ? nowMs + STALL_MS : undefined }),
  });
  if (isDue(plan.resumesMs)) claims.paused.delete(key);
  if (isDue(plan.zoneWaitEndsMs))
    for (const agentId of claims.openings.get(key) ?? []) claims.toMoveTo.add(agentId);
  // It has been served, and asks for more.
  if (isDue(plan.servedMs) && plan.served >= claim.count) drawTicket(state, claim);
  const startMs = claims.starts.get(key) ?? 0;
  if (isStalled && (startMs < nowMs || isDistant(startMs, nowMs))) claims.stalled.add(key);
  claims.toRecount.add(key);
  claims.holdsChanged(key);
  claims.mayFindPlan(key);
  claims.queueChanged();
}

/** Whether a claim that would preempt the task is about to move to its room, after a contest. */
function awaitsUrgentMove(state: MasterState, claim: ClaimRow, { agentId }: HoldRow): boolean {
  const { claims, tables } = state;
  const mover = tables.claim.get(claims.contestedMoves.get(agentId) ?? "");
  return (
    mover !== undefined && claims.contests.has(agentId) && wouldBePreempted(state, claim, mover)
  );
}
