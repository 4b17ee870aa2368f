/**
 * The planner's part of a turn, which comes before the allocator's (docs/internals/claims.md).
 *
 * Whatever the invariants depend on is done in every turn (`repair`). Looking for plans, moving
 * holds and making offers share the allocator's budget, and go on in the next turn (`advance`).
 * Each step of either empties its own work set (`state/claim-agenda.ts`).
 */

import { isEmpty } from "../../resources/algebra.ts";
import { topRole } from "../../resources/roles.ts";
import { prepareAllocation } from "../allocator/allocate.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { rescindOverLimits } from "../allocator/rescind.ts";
import { isOwed } from "../facts/claim.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import { ClaimAgenda } from "../state/claim-agenda.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { ALLOCATION_WORK_PER_TURN } from "../state/constants.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { reviewLimits } from "./at-limit.ts";
import { backfill } from "./backfill.ts";
import { reviewBelowShare } from "./below-share.ts";
import { forgetFinished } from "./blockers.ts";
import { reviewCatchUps } from "./catch-up.ts";
import { noteChange } from "./changes.ts";
import { wouldSplitRoom } from "./colleagues.ts";
import { advanceContest, contestsMove } from "./contest.ts";
import { deliver, rescindDelivery } from "./deliver.ts";
import { evictFor, gainsByEvicting } from "./evict.ts";
import { fill } from "./fill.ts";
import { displacesInVain, retryMoves } from "./hold-quota.ts";
import { deliverKept, noteKept } from "./kept-offers.ts";
import { noteBorrower, offerLoans } from "./loan-offers.ts";
import { countOf, Fitter } from "./openings.ts";
import { Outbox } from "./outbox.ts";
import { reviewPartialPlans } from "./partial.ts";
import { beginPassing, passNext, passSoon } from "./pass.ts";
import { capsBesideReclaimers, instancesOf, neededBy, placeClaim, takesFewer } from "./place.ts";
import {
  applyBackoff,
  mayHaveRoom,
  REVIEW_INTERVAL_MS,
  release,
  reorderSoon,
  setObstacle,
  sharesDueMs,
} from "./plans.ts";
import { noteRepeat, promoteOverdue, reviewPrecedence } from "./precedence.ts";
import { beginReview, preemptFor, settleNotices } from "./preempt.ts";
import { drawTicket, QUEUE_WORK, queueOf, readPositions } from "./queue.ts";
import { meteredOf, type Promised, promise, promisedBefore, quotaObstacle } from "./quota.ts";
import { noteSuccessor, reviewRecentUse } from "./recent-use.ts";
import { nextToScan, scan, survey } from "./search.ts";
import { reviewSetAside } from "./set-aside.ts";
import { HOLDING_MAX, holdersOf, surplusOf } from "./slots.ts";
import { timeStall } from "./stall.ts";
import { DISCONNECTED_HOLD_MS, pauseOf, readyMsOf, waitingOf } from "./standing.ts";
import { restorePrecedence, storePrecedence } from "./stored-precedence.ts";
import { followTurnover } from "./turnover.ts";

const PLANNING_WORK_PER_TURN = ALLOCATION_WORK_PER_TURN / 2;
/** While maintenance is scheduled, its windows come nearer and end without any Change. */
const MAINTENANCE_REVIEW_MS = 60_000;

/** Returns the part of the turn's budget that it has used, from 0 to 1/2. */
export function settleClaims(turn: Turn, { mayPlan }: { readonly mayPlan: boolean }): number {
  const { state } = turn;
  settleNotices(turn);
  if (state.tables.claim.size === 0 && state.claims.isNew) return 0;
  if (state.claims.isNew) {
    restorePrecedence(state);
    for (const row of state.tables.claim.values()) noteBorrower(state, keyOf.claim(row));
    for (const row of state.tables.keep.values()) noteKept(state, keyOf.keep(row));
  }
  state.claims.isNew = false;
  const budget = mayPlan ? PLANNING_WORK_PER_TURN : 0;
  state.claims.work = budget;
  prepareAllocation(turn);
  const planner = new Planner(turn);
  do planner.repair();
  while (state.claims.work > 0 && planner.advance());
  // If the allocator rescinded a delivery, the planner would wait for its answer forever.
  const offers = state.tables.offer.size;
  rescindOverLimits(turn);
  if (state.tables.offer.size < offers) {
    planner.repair();
    state.claims.retryDueMs ??= turn.nowMs + REVIEW_INTERVAL_MS;
  }
  storePrecedence(state);
  const { claims } = state;
  claims.answers.clear();
  claims.hasWork = claims.work <= 0 && planner.hasWork();
  if (state.tables.claim.size === 0) {
    reviewBelowShare(turn);
    state.claims = new ClaimAgenda(claims);
  }
  return Math.min(budget, budget - claims.work) / ALLOCATION_WORK_PER_TURN;
}

class Planner {
  readonly #turn: Turn;
  readonly #state: MasterState;
  readonly #claims: ClaimAgenda;
  readonly #outbox: Outbox;
  readonly #exhausted = new Set<string>();
  /** How many of the turn's Changes it has read. */
  #read = 0;

  constructor(turn: Turn) {
    this.#turn = turn;
    this.#state = turn.state;
    this.#claims = turn.state.claims;
    this.#outbox = new Outbox(turn);
    const { tables, claims } = turn.state;
    if (!allocationOf(turn.state).quota()?.isAnyOverLimit()) return;
    for (const hold of tables.hold.values())
      if (!isEmpty(hold.resources) && tables.role.get(topRole(hold.role))?.quota)
        claims.roomChanged(hold.agentId);
  }

  /** Goes on until every claim has a complete and valid plan, or none. */
  repair(): void {
    const [turn, state, claims] = [this.#turn, this.#state, this.#claims];
    const isDue = (atMs: number | undefined): boolean => atMs !== undefined && atMs <= turn.nowMs;
    for (;;) {
      for (; this.#read < state.changes.length; this.#read++) {
        const change = state.changes[this.#read];
        if (change) noteChange(turn, change);
      }
      // 1. Rescind the other offers of each gang that has lost one.
      if (claims.toRescind.size > 0)
        this.#each(claims.toRescind, (it) => rescindDelivery(turn, it));
      // 2. After a change of agents or settings, have every claim and hold checked again.
      else if (isDue(claims.shapeDueMs)) this.#reshape();
      // 3. Order the queue.
      else if (isDue(claims.queueDueMs)) this.#order();
      // 4. Fit each plan to the number of instances that its claim now waits for.
      else if (claims.toRecount.size > 0) this.#each(claims.toRecount, (it) => this.#recount(it));
      // 5. Give the holds what has become free, before the allocator can offer it.
      else if (claims.toFillNow.size > 0)
        for (const agentId of [...claims.toFillNow]) fill(turn, agentId, this.#exhausted);
      // 6. Update the expected start of each claim whose holds have changed.
      else if (claims.toRetime.size > 0) this.#each(claims.toRetime, (it) => this.#retime(it));
      // 7. End one plan if too many claims hold resources.
      else if (claims.starts.size > HOLDING_MAX) release(state, surplusOf(state) ?? "");
      else return;
    }
  }

  hasWork(): boolean {
    const { toSurvey, survey, toFill, toMoveTo, toDeliver, toLend, capped, isQuotaFreed } =
      this.#claims;
    const { toPreemptFor, toContest, toDeliverKept, toPass } = this.#claims;
    const sets = [
      toSurvey,
      toFill,
      toMoveTo,
      toDeliver,
      toLend,
      toPreemptFor,
      toContest,
      toDeliverKept,
      toPass,
    ];
    const awaitsQuota = capped.size + this.#claims.toMoveWithQuota.size > 0;
    if (survey || sets.some(({ size }) => size > 0) || (isQuotaFreed && awaitsQuota)) return true;
    return nextToScan(this.#state) !== undefined;
  }

  /** Does the most pressing piece of work; false if there is none. */
  advance(): boolean {
    const [turn, state, claims] = [this.#turn, this.#state, this.#claims];
    const spare = PLANNING_WORK_PER_TURN / 2;
    const hasSurveys = (): boolean => claims.survey !== undefined || claims.toSurvey.size > 0;
    const refill = (id: Parameters<typeof fill>[1]): void => fill(turn, id, this.#exhausted);
    const next = nextToScan(state);
    claims.work -= 10 + Math.floor(claims.ranks.size / 4);
    if (claims.isQuotaFreed) {
      for (const agentId of claims.capped) claims.toFill.add(agentId);
      retryMoves(state);
    }
    claims.isQuotaFreed = false;
    // 1. Offer what is kept for a claim or lent to it, or it would hold and preempt for it again.
    if (claims.toDeliverKept.size > 0) this.#deliverKept();
    // 2. Fill the holds that could wait, such as new ones.
    else if (claims.toFill.size > 0) this.#some(claims.toFill, refill);
    // 3. Begin to look for a plan for the first claim that has none.
    else if (next !== undefined && claims.scan?.key !== keyOf.claim(next)) scan(turn, next);
    // 4. Move holds to agents that have room now, or whose tasks are shorter.
    else if (claims.toMoveTo.size > 0) this.#move();
    // 5. Offer what the holds have gained to the clients that are ahead of their claims.
    else if (claims.toContest.size > 0) this.#contest();
    // 6. Offer full holds to their claims, and evict the spare work that blocks the others.
    else if (claims.toDeliver.size > 0) this.#deliverFirst();
    // 7. With up to half of the budget, find the claims that can never fit.
    else if (hasSurveys() && claims.work > spare)
      while (hasSurveys() && claims.work > spare) survey(turn, { spare });
    // 8. Go on with a long scan, which must not keep other claims from their room.
    else if (next !== undefined) scan(turn, next);
    // 9. Resize the claims, and list those that may preempt.
    else if ((claims.preemptDueMs ?? Infinity) <= turn.nowMs) beginReview(turn);
    // 10. Choose victims for the first of these claims.
    else if (claims.toPreemptFor.size > 0) this.#preemptFirst();
    // 11. Lend held room to backfill.
    else if (claims.toLend.size > 0) this.#lend();
    // 12. Spend the rest of the budget on step 7.
    else if (hasSurveys()) while (hasSurveys() && claims.work > 0) survey(turn, { spare: 0 });
    // 13. Let the claims that have found no plan look again.
    else if ((claims.retryDueMs ?? Infinity) <= turn.nowMs) {
      claims.retryDueMs = undefined;
      claims.scan = undefined;
      claims.allMayFindPlans();
    }
    // 14. Offer idle room to the next claim that would delay no earlier one.
    else if (claims.toPass.size > 0) passNext(turn, this.#outbox);
    // 15. List the claims for step 14.
    else if ((claims.passDueMs ?? Infinity) <= turn.nowMs) beginPassing(turn);
    else return false;
    return true;
  }

  #each(keys: Set<string>, act: (claim: ClaimRow) => void): void {
    const taken = [...keys];
    keys.clear();
    for (const key of taken) {
      const claim = this.#state.tables.claim.get(key);
      if (claim !== undefined) act(claim);
    }
  }

  /** Takes members for as long as the budget lasts, and at least one. */
  #some<T>(members: Set<T>, act: (member: T) => void): void {
    for (const member of members) {
      members.delete(member);
      this.#claims.work--;
      act(member);
      if (this.#claims.work <= 0) return;
    }
  }

  #reshape(): void {
    const { tables } = this.#state;
    const [claims, { nowMs }] = [this.#claims, this.#turn];
    for (const claim of tables.claim.values()) claims.toSurvey.add(keyOf.claim(claim));
    for (const { agentId } of tables.hold.values()) claims.toFill.add(agentId);
    retryMoves(this.#state);
    claims.work -= tables.claim.size;
    mayHaveRoom(this.#turn);
    claims.shapedMs = nowMs;
    claims.shapeDueMs = tables.machine.size > 0 ? nowMs + MAINTENANCE_REVIEW_MS : undefined;
  }

  /** Orders the queue, and ends the holds of claims that have left it or exceed a quota. */
  #order(): void {
    const [state, claims, { nowMs }] = [this.#state, this.#claims, this.#turn];
    claims.queueDueMs = undefined;
    passSoon(this.#turn);
    forgetFinished(state, nowMs);
    reviewLimits(state);
    this.#compareShares();
    const before = holdersOf(this.#state);
    const ranks = new Map<string, number>();
    claims.work -= QUEUE_WORK * state.tables.claim.size;
    for (const claim of queueOf(state)) {
      if (claim.ticket === undefined) drawTicket(state, claim);
      if (!claims.ranks.has(keyOf.claim(claim))) {
        noteRepeat(state, claim);
        noteSuccessor(state, claim);
      }
      applyBackoff(this.#turn, claim);
      if (pauseOf(state, claim, nowMs) !== undefined) continue;
      ranks.set(keyOf.claim(claim), ranks.size);
      const connection = state.tables.framework.get(claim.frameworkId)?.connection;
      if (connection === undefined || connection.state === "CONNECTED") continue;
      const endMs = connection.sinceMs + DISCONNECTED_HOLD_MS;
      claims.queueChanged(endMs);
    }
    for (const key of claims.tried) {
      const rank = ranks.get(key);
      if (rank === undefined) claims.mayFindPlan(key);
      else if (rank < (claims.ranks.get(key) ?? 0)) mayHaveRoom(this.#turn);
    }
    const old = claims.ranks;
    claims.ranks = ranks;
    for (const key of before) {
      if (!ranks.has(key)) release(state, key);
      // A claim that it has been ahead of may now take its room.
      else if ((ranks.get(key) ?? 0) > (old.get(key) ?? 0)) mayHaveRoom(this.#turn);
    }
    const holders = holdersOf(this.#state);
    const isReordered = before.filter((key) => ranks.has(key)).some((it, at) => it !== holders[at]);
    for (const { agentId } of isReordered ? state.tables.hold.values() : [])
      if (state.index.holdsOfAgent(agentId).length > 1) claims.roomChanged(agentId);
    if (allocationOf(state).quota() === undefined) return;
    this.#admit(holders);
    reviewSetAside(this.#turn, { isReordered });
  }

  /** A new plan cannot wait for the next comparison, because it may get precedence at once. */
  #compareShares(): void {
    const [turn, state, claims] = [this.#turn, this.#state, this.#claims];
    const isDue = sharesDueMs(state) <= turn.nowMs;
    if (isDue) {
      const isQuick = turn.nowMs < claims.positionedMs + REVIEW_INTERVAL_MS;
      claims.idleComparisons = isQuick ? claims.idleComparisons + 1 : 0;
      claims.positionedMs = turn.nowMs;
      claims.work -= QUEUE_WORK * state.tables.framework.size;
      reviewPartialPlans(turn);
      reviewCatchUps(state);
      reviewRecentUse(turn);
      promoteOverdue(turn);
      readPositions(state);
    } else reorderSoon(turn);
    for (const key of holdersOf(state)) {
      const claim = state.tables.claim.get(key);
      const isNew = !claims.precedences.has(key) && !state.tables.plan.get(key)?.isRepeat;
      if (claim !== undefined && (isDue || isNew)) reviewPrecedence(turn, claim);
    }
  }

  #admit(holders: readonly string[]): void {
    const state = this.#state;
    const promised: Promised = new Map();
    const isInOrder = !holders.some((key) => isOwed(state, key));
    for (const key of holders) {
      const claim = state.tables.claim.get(key);
      if (claim === undefined) continue;
      const metered = meteredOf(state, state.index.holdsOfClaim(key));
      const before = isInOrder ? promised : promisedBefore(state, key);
      const obstacle = quotaObstacle(state, claim, { metered, promised: before });
      if (obstacle === undefined) promise(promised, claim.role, metered);
      else {
        release(state, key);
        setObstacle(state, claim, obstacle);
        this.#claims.queueChanged();
      }
    }
  }

  /** Trims a plan that has become too large, and ends one that has become too small. */
  #recount(claim: ClaimRow): void {
    const state = this.#state;
    const key = keyOf.claim(claim);
    const held = instancesOf(state.index.holdsOfClaim(key));
    const plan = state.tables.plan.get(key);
    const needed = neededBy(state, claim);
    const isLarge = !claim.together && waitingOf(claim, plan) > CLAIM_AGENTS_MAX;
    const isPart = isLarge || takesFewer(state, claim);
    // If the claim catches up, its soonest hold may be its own task's room, which is no gain. A
    // known start is a promise, so it comes first.
    const seeksGain = plan?.catchUp?.cause === "MORE" && isPart && !plan.isOwed;
    const aim = seeksGain && this.#claims.starts.get(key) === undefined ? "SOONEST" : "NOW";
    if (held === 0 || needed === 0 || (held < needed && !isPart)) release(state, key);
    else if (held > needed && placeClaim(this.#turn, claim, { agentIds: [], aim }))
      release(state, key);
  }

  /** Notes the claim's expected start. Backfill offers must not reach beyond it. */
  #retime(claim: ClaimRow): void {
    const { index } = this.#state;
    const claims = this.#claims;
    const key = keyOf.claim(claim);
    if (!claims.starts.has(key)) return;
    const holds = index.holdsOfClaim(key);
    const startMs = readyMsOf(holds);
    claims.work -= 2 * holds.length;
    claims.toDeliver.add(key);
    noteKept(this.#state, key);
    timeStall(this.#turn, claim, startMs);
    if (startMs === claims.starts.get(key)) return;
    passSoon(this.#turn);
    claims.starts.set(key, startMs);
    if (this.#state.tables.plan.get(key)?.setAside) reorderSoon(this.#turn);
    for (const { agentId } of holds) {
      const isLent = index.offersOfAgent(agentId).some(({ untilMs }) => untilMs !== undefined);
      if (isLent) claims.roomChanged(agentId);
      else claims.toLend.add(agentId);
    }
  }

  #deliverKept(): void {
    this.#some(this.#claims.toDeliverKept, (key) => {
      const claim = this.#state.tables.claim.get(key);
      if (claim === undefined) return;
      deliverKept(this.#turn, claim, this.#outbox);
      offerLoans(this.#turn, claim, this.#outbox);
    });
    this.#outbox.send();
  }

  #deliverFirst(): void {
    const claims = this.#claims;
    const key = holdersOf(this.#state).find((each) => claims.toDeliver.has(each));
    if (key === undefined) claims.toDeliver.clear();
    claims.toDeliver.delete(key ?? "");
    const claim = this.#state.tables.claim.get(key ?? "");
    if (claim === undefined) return;
    deliver(this.#turn, claim, this.#outbox);
    evictFor(this.#turn, claim);
  }

  #preemptFirst(): void {
    const [key = ""] = this.#claims.toPreemptFor;
    this.#claims.toPreemptFor.delete(key);
    const claim = this.#state.tables.claim.get(key);
    if (claim !== undefined) preemptFor(this.#turn, claim);
  }

  /** Moves the first claim that can use them to agents that have room now. */
  #move(): void {
    const [turn, state, claims] = [this.#turn, this.#state, this.#claims];
    const fitters = holdersOf(this.#state).flatMap((key) => {
      const claim = state.tables.claim.get(key);
      return claim && claims.starts.get(key) !== 0 ? [new Fitter(state, claim)] : [];
    });
    for (const agentId of claims.toMoveTo) {
      claims.toMoveTo.delete(agentId);
      const contestant = claims.contestedMoves.get(agentId);
      // If it has lost this agent, it evicts after all.
      if (contestant && claims.contestedMoves.delete(agentId)) claims.toDeliver.add(contestant);
      const agent = state.tables.agent.get(agentId);
      if (agent === undefined) {
        claims.finishedOn.delete(agentId);
        continue;
      }
      const holds = state.index.holdsOfAgent(agentId);
      for (const fitter of fitters) {
        const { claim } = fitter;
        if (!fitter.mayHold(agent, turn.nowMs) || wouldSplitRoom(state, claim, agent)) continue;
        const own = holds.find(
          (it) => it.claimId === claim.id && it.frameworkId === claim.frameworkId,
        );
        const caps = capsBesideReclaimers(state, fitter, agent);
        if (caps?.size === 0) continue;
        const openings = fitter.openingsOf(agent);
        const free = openings[0]?.readyMs === 0 ? openings[0].count : 0;
        const soon = countOf(openings.filter(({ readyMs }) => readyMs <= turn.nowMs));
        const isSpare =
          soon > Math.max(free, own?.instances ?? 0) && gainsByEvicting(turn, claim, agentId);
        if (free < (own?.instances ?? 0) + (own && own.readyMs !== 0 ? 0 : 1) && !isSpare) continue;
        if (!isSpare && displacesInVain(state, fitter, { agentId, free })) continue;
        if (contestsMove(turn, agent, claim, this.#outbox)) {
          claims.contestedMoves.set(agentId, fitter.key);
          this.#outbox.send();
          return;
        }
        const before = state.changes.length;
        const aim = isSpare ? "SOONEST" : "NOW";
        placeClaim(turn, claim, { agentIds: [agentId], aim, caps, keepsCount: true });
        if (!state.changes.slice(before).some(({ table }) => table === "hold")) continue;
        // Later claims may use the rest.
        claims.toMoveTo.add(agentId);
        return;
      }
      if (this.#followTurnover(agent, fitters) || claims.work <= 0) return;
    }
  }

  #followTurnover(agent: AgentRow, fitters: readonly Fitter[]): boolean {
    const { finishedOn } = this.#claims;
    const launchedMs = finishedOn.get(agent.id);
    if (launchedMs === undefined) return false;
    finishedOn.delete(agent.id);
    return fitters.some((it) => followTurnover(this.#turn, it, { agent, launchedMs }));
  }

  #contest(): void {
    const { toContest } = this.#claims;
    this.#some(toContest, (agentId) => advanceContest(this.#turn, agentId, this.#outbox));
    this.#outbox.send();
  }

  #lend(): void {
    const { toLend } = this.#claims;
    const { framework } = this.#state.tables;
    if (!framework.rows().some(({ backfillRoles }) => backfillRoles)) toLend.clear();
    this.#some(toLend, (agentId) => backfill(this.#turn, agentId, this.#outbox));
    this.#outbox.send();
  }
}
