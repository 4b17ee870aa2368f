/**
 * Which clients go before a claim (docs/internals/claims.md).
 *
 * Until a claim has precedence, that is every client that the policy puts ahead of it. From then on
 * it is only those that have been ahead of it ever since. Once it has collected something, that
 * set can only shrink. So it completes, although each task that ends lowers its role's share.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { isEmptyQuantities, quantitiesOf, scaleQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { type Prng, prng } from "../../std/prng.ts";
import type { OrderTerms, Shift } from "../allocator/use-order.ts";
import { askedOf, hasBegun, mostOf, personOf, unitOf } from "../facts/claim.ts";
import { dominantShare, outranks } from "../facts/role.ts";
import { takenBackBy, takersOf } from "../share/take-back.ts";
import type { Precedence } from "../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { Client, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { Colleagues } from "./colleagues.ts";
import { gpuClaimants, isGpuFirst, mayWantGpus, orderFor } from "./gpus.ts";
import { isBesideTeammate, lossesFor, otherTeamsLosses, sizeShifts } from "./losses.ts";
import { claimKeyOf, Fitter } from "./openings.ts";
import { REVIEW_INTERVAL_MS, STALL_MS, updatePlan } from "./plans.ts";
import { ranksAsGuaranteed } from "./queue.ts";
import { recentShifts, takesTurns } from "./recent-use.ts";
import { runsSameSize } from "./same-size.ts";
import { contendersOf, HOLDING_MAX } from "./slots.ts";

/** What reading a client in the policy's order costs, in the allocator's steps. */
export const ORDER_WORK = 3;
/** Each precedence costs a pass over the queue, so only so many overdue claims get it. */
const PRECEDENCES_MAX = 2 * HOLDING_MAX;
/**
 * A teammate's turn may last for days, so an overdue claim waits only so many times as long. After
 * that, its team may exceed its share, which is better than a claim that starves.
 */
const TURN_FACTOR = 6;

/**
 * The clients that are offered the claim's resources before it gets them, best first. `agentId`
 * names the instance in question; the default is the claim's first hold.
 */
export function clientsAhead(
  state: MasterState,
  claim: ClaimRow,
  random: Prng,
  agentId?: AgentId,
): readonly Client[] {
  const precedence = state.claims.precedences.get(keyOf.claim(claim));
  if (precedence?.ahead.size === 0) return [];
  // One more task of a size is fair only if it leaves no other role with less than its own has now.
  const losses = () =>
    (precedence?.isFirstOfSize ? otherTeamsLosses : lossesFor)(state, claim, agentId);
  const isLarge = claim.together || precedence?.isFirstOfSize;
  return aheadOf(state, claim, {
    random,
    shifts: (isLarge && sizeShifts(state, claim)) || losses(),
  });
}

function aheadOf(
  state: MasterState,
  claim: ClaimRow,
  terms: Pick<OrderTerms, "random" | "shifts">,
): readonly Client[] {
  const order = orderFor(state, claim);
  if (!order.wantsOffers(claim) || ranksAsGuaranteed(state, claim)) return [];
  const precedence = state.claims.precedences.get(keyOf.claim(claim));
  // Only new work wins ties, or a framework that has no tasks and no claims might never get any.
  const isNew = precedence === undefined && !state.tables.plan.get(keyOf.claim(claim))?.isRepeat;
  const ties = isNew ? "WON" : "LOST";
  const isOwn = (it: Client): boolean =>
    it.frameworkId === claim.frameworkId && it.role === claim.role;
  const forGpus = isGpuFirst(state, claim) ? gpuClaimants(state) : undefined;
  const isRival = (client: Client): boolean =>
    forGpus === undefined ||
    forGpus.has(clientKey(client)) ||
    mayWantGpus(state, client) ||
    outranks(state, client.role, claim.role);
  const isTakenBack = takenBackBy(state, claim);
  const hasPassed = (client: Client): boolean => precedence?.ahead.has(clientKey(client)) === false;
  const mayCompete = (client: Client): boolean =>
    isRival(client) && !outranks(state, claim.role, client.role) && !isTakenBack(client.role);
  const mayGoFirst = (client: Client): boolean => !hasPassed(client) && mayCompete(client);
  // The claim collects the room of a team that it has passed. A teammate behind that team must not
  // win it, or the claim would collect as much again. A team without a share has no such room.
  const isPassedTeam = (client: Client): boolean =>
    hasPassed(client) &&
    topRole(client.role) !== topRole(claim.role) &&
    order.shareOf(client) > 0 &&
    mayCompete(client);
  // A teammate that runs nothing would be passed by each of the client's claims, and starve.
  const yieldsTo = (client: Client): boolean =>
    !areRelated(client, claim) ||
    outranks(state, client.role, claim.role) ||
    isEmptyQuantities(order.useOf(client));
  const excluded = new Set<string>();
  // Both readings must see the same lottery.
  const seed = terms.random.below(2 ** 31);
  const recent = recentShifts(state);
  const shifts = [...(terms.shifts ?? []), ...recent];
  const ahead = order.read({ shifts, random: prng(seed), tied: [claim], ties }, (clients) => {
    const found = new Set<Client>();
    let isTeamBehind = false;
    for (const client of clients) {
      if (isOwn(client)) break;
      isTeamBehind ||= isPassedTeam(client);
      if (isTeamBehind && !yieldsTo(client)) excluded.add(clientKey(client));
      else if (mayGoFirst(client)) found.add(client);
    }
    return found;
  });
  const takers = takersOf(state, claim, hasPassed).filter(
    (it) => order.wantsOffers(it) && mayCompete(it),
  );
  if (!terms.shifts?.length || ahead.size === 0) return joined([...ahead], takers);
  // The shifts decide only whether the claim waits. Current and recent use decide who goes instead.
  return order.read({ shifts: recent, random: prng(seed), tied: [claim], ties }, (clients) => {
    const found: Client[] = [];
    for (const client of clients) {
      if (ahead.size === 0) break;
      ahead.delete(client);
      if (!isOwn(client) && mayGoFirst(client) && !excluded.has(clientKey(client)))
        found.push(client);
    }
    return joined(found, takers);
  });
}

/** Each client appears once, at its first place. */
function joined(first: readonly Client[], then: readonly Client[]): readonly Client[] {
  if (then.length === 0) return first;
  return [...new Map([...first, ...then].map((it) => [clientKey(it), it])).values()];
}

/** The claim has won what was freed on the agent. It gets precedence, or passes more clients. */
export function winPrecedence({ state, random }: Turn, claim: ClaimRow, agentId: AgentId): void {
  const key = keyOf.claim(claim);
  const { isFirstOfSize = false, reclaimsAt } = state.claims.precedences.get(key) ?? {};
  setPrecedence(state, key, clientsAhead(state, claim, random, agentId), {
    isFirstOfSize,
    isFirm: true,
    ...(reclaimsAt !== undefined && { reclaimsAt }),
  });
}

/**
 * A claim that is the first of its size has precedence as soon as it has a plan. No task of its own
 * will leave room for it, so it could wait forever for a moment when its role's share is smallest.
 */
export function reviewPrecedence(turn: Turn, claim: ClaimRow): void {
  const { state, random } = turn;
  const key = keyOf.claim(claim);
  const precedence = state.claims.precedences.get(key);
  // A gang's offers count as use, but it needs its precedence again if they are lost.
  if (claim.together && state.tables.plan.get(key)?.offered) return;
  // A claim that has won precedence becomes the first of its size when its client's last task ends.
  if (precedence?.isFirstOfSize === false)
    if (precedence.ahead.size === 0 || runsSameSize(state, claim)) return;
  if (precedence === undefined && takesTurns(state, claim)) return;
  if (!(precedence && hasKnownStart(turn, claim)) && runsSameSize(state, claim)) {
    // It may have launched on an ordinary offer since, which used up its precedence.
    state.claims.precedences.delete(key);
    if (!state.tables.plan.get(key)?.isRepeat) updatePlan(state, claim, { isRepeat: true });
  } else if (precedence?.ahead.size !== 0) {
    // An offer counts as use, so a contestant could be passed for good for one that it declines.
    if (precedence && hasContestOffer(state, key)) return;
    const losses = sizeShifts(state, claim) ?? otherTeamsLosses(state, claim);
    const shifts = [...losses, ...teamShifts(state, claim)];
    setPrecedence(state, key, aheadOf(state, claim, { random, shifts }), {
      isFirstOfSize: true,
      isFirm: precedence?.isFirm === true,
      followedPast: precedence?.followedPast,
    });
  }
}

function hasContestOffer({ claims, index }: MasterState, key: string): boolean {
  const isOffered = ({ agentId }: HoldRow): boolean =>
    claims.contests.has(agentId) && index.offersOfAgent(agentId).some(({ contest }) => contest);
  return claims.contests.size > 0 && index.holdsOfClaim(key).some(isOffered);
}

/**
 * What the team's other clients will start through an earlier precedence. If that did not count, a
 * team that has nothing for a moment would start a large task for each of its clients.
 */
function teamShifts(state: MasterState, claim: ClaimRow): readonly Shift[] {
  const { claims, tables } = state;
  const own = keyOf.claim(claim);
  const shifts: Shift[] = [];
  for (const key of claims.precedences.keys()) {
    if (key === own) break;
    const earlier = tables.claim.get(key);
    if (earlier === undefined || !areRelated(earlier, claim) || !claims.starts.has(key)) continue;
    // A client that has just suppressed offers still has its holds, but no place in the order.
    if (orderFor(state, claim).wantsOffers(earlier))
      shifts.push({ client: earlier, thousandths: timesOf(earlier, unitOf(earlier)) });
  }
  return shifts;
}

/**
 * Call it when a claim enters the queue. Each run of a series makes a new claim, which must not win
 * ties as new work does, even if it gets no plan until its predecessor has ended.
 */
export function noteRepeat(state: MasterState, claim: ClaimRow): void {
  if (state.tables.plan.get(keyOf.claim(claim))?.isRepeat) return;
  if (runsSameSize(state, claim)) updatePlan(state, claim, { isRepeat: true });
}

/**
 * Whether the claim stands for one run whose start may have been shown. What its client launches
 * meanwhile is other work, such as backfill, which must not cost it that start.
 */
function hasKnownStart({ state: { claims, tables }, nowMs }: Turn, claim: ClaimRow): boolean {
  const key = keyOf.claim(claim);
  // The age of its holds would not tell, because all of them can move when tasks end early.
  const isNewPlan = nowMs <= (tables.plan.get(key)?.plannedMs ?? nowMs) + REVIEW_INTERVAL_MS;
  const isRestored = (claims.precedences.get(key)?.number ?? Infinity) <= claims.lastRestoredNumber;
  return (
    // A new plan may have got precedence only because the client's last launch was under way.
    // After a restart every plan is new, and its start has yet to be computed again.
    (isNewPlan ? isRestored : claims.starts.get(key) !== undefined) &&
    askedOf(claim).most === unitOf(claim) &&
    builtInOfPrincipal(tables.framework.get(claim.frameworkId)?.principal) !== undefined
  );
}

/**
 * A role that can never reach its share, for example because its tasks leave awkward gaps, stays
 * ahead of others for good. A claim that is the first of its size therefore waits for smaller
 * shares no longer than a stalled claim does. After that, only higher priorities go first, and
 * for a while longer other teams, if it is a teammate's turn.
 */
export function promoteOverdue({ state, nowMs, random }: Turn): void {
  const { claims, tables } = state;
  // Past use needs time to count, and moves a waiting role ahead by itself.
  const patienceMs = Math.max(
    STALL_MS,
    (tables.cluster.get("cluster")?.sharing?.halfLifeMs ?? 0) / 2,
  );
  for (const [key, claim] of contendersOf(state)) {
    const { waitsSinceMs = claim.createdMs, resumesMs } = tables.plan.get(key) ?? {};
    const precedence = claims.precedences.get(key);
    if (nowMs < waitsSinceMs + patienceMs || resumesMs !== undefined) continue;
    if (
      precedence
        ? precedence.isFirm && precedence.ahead.size === 0 && !precedence.followedPast
        : claims.precedences.size >= PRECEDENCES_MAX
    )
      continue;
    if (runsSameSize(state, claim)) updatePlan(state, claim, { waitsSinceMs: nowMs });
    else {
      const ahead = aheadOf(state, claim, { random }).filter(
        (it) => precedence?.ahead.has(clientKey(it)) ?? true,
      );
      // Otherwise a team would get one overdue task for each of its clients, all at the same time.
      const awaitsTurn =
        nowMs < waitsSinceMs + TURN_FACTOR * patienceMs &&
        (isBesideTeammate(state, claim) || followsTeammate(state, claim));
      const staying = ahead.filter(
        ({ role }) =>
          outranks(state, role, claim.role) ||
          (awaitsTurn && topRole(role) !== topRole(claim.role)),
      );
      // It must not pass the claims that have got precedence meanwhile.
      if (staying.length < ahead.length) claims.precedences.delete(key);
      setPrecedence(state, key, staying, { isFirstOfSize: true, isFirm: true });
    }
  }
}

/** Whether a teammate's claim that is as large has passed everybody, and is collecting room. */
function followsTeammate({ allocation, claims, tables }: MasterState, claim: ClaimRow): boolean {
  const shareOf = (it: ClaimRow): number =>
    dominantShare(timesOf(it, unitOf(it)), allocation.total).share;
  claims.work -= claims.precedences.size >> 2;
  return [...claims.precedences].some(([key, { ahead }]) => {
    const other = ahead.size === 0 && claims.starts.has(key) ? tables.claim.get(key) : undefined;
    return other && areRelated(other, claim) && shareOf(other) >= shareOf(claim);
  });
}

function setPrecedence(
  { claims }: MasterState,
  key: string,
  clients: readonly Client[],
  terms: Pick<Precedence, "isFirstOfSize" | "isFirm" | "reclaimsAt" | "followedPast">,
): void {
  claims.work -= ORDER_WORK * clients.length;
  const known = claims.precedences.get(key);
  const number = known?.number ?? ++claims.lastPrecedenceNumber;
  // `takersOf` may name a client that has been passed, which must not regain its place for good.
  const ahead = clients.map(clientKey).filter((it) => known?.ahead.has(it) ?? true);
  claims.precedences.set(key, { ahead: new Set(ahead), ...terms, beaten: known?.beaten, number });
}

/**
 * A role's precedence is for one of its clients. When that has started a task, the claims of the
 * others lose theirs, unless they have begun to collect resources.
 */
export function endIdlePrecedence(state: MasterState, launcher: Client): void {
  for (const key of state.claims.precedences.keys()) {
    const claim = state.tables.claim.get(key);
    if (claim && areRelated(claim, launcher) && isPrecedenceIdle(state, key))
      state.claims.precedences.delete(key);
  }
}

/**
 * The task has won a contest. Its team's claims that should go before it pass the losers too, or
 * all that the team wins would go to the smaller tasks. Those are the claim of a colleague who is
 * catching up with its owner, and another client's first of its size that has passed its client.
 */
export function followWinner(turn: Turn, task: TaskRow, losers: readonly Client[]): void {
  const { state } = turn;
  const { claims, tables } = state;
  const colleagues = new Colleagues(state);
  const lagsBehind = (claim: ClaimRow): boolean => {
    if (personOf(claim) === personOf(task) || mostOf(claim) < 2 * claim.count) return false;
    // The plan's `leader` may have lapsed for a moment, when this task's predecessor ended.
    const lag = colleagues.lagOf(claim);
    return lag.leader === personOf(task) && lag.with(timesOf(claim, 2 * unitOf(claim))) >= 0;
  };
  // Behind another team's hold, a claim wins no contest, and so would never get precedence.
  const isOfOtherTeam = ({ role }: Client): boolean => topRole(role) !== topRole(task.role);
  for (const key of losers.some(isOfOtherTeam) ? claimsWaitingForAgent(state, task) : []) {
    const claim = claims.precedences.has(key) ? undefined : tables.claim.get(key);
    if (claim && clientKey(claim) === clientKey(task) && lagsBehind(claim))
      winPrecedence(turn, claim, task.agentId);
  }
  for (const [key, precedence] of claims.precedences) {
    const claim = tables.claim.get(key);
    if (claim === undefined || topRole(claim.role) !== topRole(task.role)) continue;
    const passed = losers.filter(({ role }) => !outranks(state, role, claim.role)).map(clientKey);
    // A right to reclaim keeps a loser first in the queue, even if the claim has passed it.
    const reclaimers = losers
      .filter(({ role }) => role !== claim.role && tables.belowDue.get(role)?.isReclaiming)
      .map(clientKey);
    if (reclaimers.length === 0 && !passed.some((it) => precedence.ahead.has(it))) continue;
    const follows = areRelated(claim, task)
      ? precedence.isFirstOfSize && !precedence.ahead.has(clientKey(task))
      : lagsBehind(claim);
    if (!follows) continue;
    const ahead = new Set([...precedence.ahead].filter((it) => !passed.includes(it)));
    const followedPast = passed
      .filter((it) => precedence.ahead.has(it))
      .concat(precedence.followedPast ?? []);
    claims.precedences.set(key, {
      ...precedence,
      ahead,
      beaten: new Set([...(precedence.beaten ?? []), ...reclaimers]),
      isFirm: precedence.isFirm || areRelated(claim, task),
      ...(areRelated(claim, task) && { followedPast: [...new Set(followedPast)] }),
    });
  }
}

/**
 * The keys of the claims that hold room on the task's agent, and of its client's claims that found
 * no room, but would fit on that agent if it were empty.
 */
function claimsWaitingForAgent(state: MasterState, task: TaskRow): readonly string[] {
  const { claims, index, tables } = state;
  const agent = tables.agent.get(task.agentId);
  const lacksRoomHere = (key: string): boolean => {
    const claim = tables.claim.get(key);
    if (!agent || claim?.role !== task.role || claim.frameworkId !== task.frameworkId) return false;
    if (tables.plan.get(key)?.obstacle?.type !== "NO_ROOM") return false;
    const fitter = new Fitter(state, claim);
    return fitter.accepts(agent) && fitter.capacityOf(agent) > 0;
  };
  claims.work -= claims.ranks.size >> 2;
  const holders = index.holdsOfAgent(task.agentId).map(claimKeyOf);
  return [...holders, ...[...claims.ranks.keys()].filter(lacksRoomHere)];
}

/**
 * Call it when a task has ended. A claim that has followed its team's winner past the task's client
 * must begin with that winner's room, or its team would get the room of both.
 */
export function restoreAhead({ claims, index }: MasterState, task: TaskRow): void {
  for (const { frameworkId, claimId } of index.holdsOfAgent(task.agentId)) {
    const key = claimKey(frameworkId, claimId);
    const precedence = claims.precedences.get(key);
    if (!precedence?.followedPast?.includes(clientKey(task))) continue;
    // A known start may have been shown.
    if (claims.starts.get(key) !== undefined || index.holdsOfClaim(key).some(hasBegun)) continue;
    const ahead = new Set(precedence.ahead).add(clientKey(task));
    claims.precedences.set(key, { ...precedence, ahead });
    claims.queueChanged();
  }
}

/**
 * The task has won the hold's room. If it is of the same team, the hold's claim loses its
 * precedence, with which it would take as much from the other teams again. A claim that is the
 * first of its size loses it only to a task that is as large.
 */
export function spendPrecedence(state: MasterState, task: TaskRow, lost: HoldRow): void {
  const key = claimKey(lost.frameworkId, lost.claimId);
  const claim = state.tables.claim.get(key);
  if (claim === undefined || !areRelated(claim, task)) return;
  const shareOf = (use: Quantities): number => dominantShare(use, state.allocation.total).share;
  const precedence = state.claims.precedences.get(key);
  const isRepeat = precedence?.isFirstOfSize === false && precedence.ahead.has(clientKey(task));
  if (isRepeat || shareOf(quantitiesOf(task.resources)) >= shareOf(timesOf(claim, unitOf(claim))))
    state.claims.precedences.delete(key);
}

/** Whether they are different clients within one top-level role. */
export function areRelated(a: Client, b: Client): boolean {
  return topRole(a.role) === topRole(b.role) && clientKey(a) !== clientKey(b);
}

/** Whether precedence came with the plan, and no hold has some of all that it wants yet. */
export function isPrecedenceIdle({ claims, index }: MasterState, key: string): boolean {
  return claims.precedences.get(key)?.isFirm === false && !index.holdsOfClaim(key).some(hasBegun);
}

/** Nobody goes before a claim that preempts: its victims were stopped for it alone. */
export function keepPrecedence(
  state: MasterState,
  key: string,
  reclaimsAt = state.claims.precedences.get(key)?.reclaimsAt,
): void {
  setPrecedence(state, key, [], {
    isFirstOfSize: false,
    isFirm: true,
    ...(reclaimsAt !== undefined && { reclaimsAt }),
  });
}

/** Thousandths for so many instances. */
export function timesOf({ resources }: ClaimRow, count: number): Quantities {
  return scaleQuantities(resources, count);
}
