/**
 * Lets the allocation policy decide who gets held resources. Whenever the holds on an agent grow,
 * the clients that are ahead of their claims are offered those resources, one after another. The
 * claims are served only with what all of them leave.
 *
 * Asking is the only way to learn whether a Mesos framework wants more. A contest is short all the
 * same: filters apply, and a framework that has ignored an offer is not asked for a while.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { add, common, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { notShared } from "../../resources/shared.ts";
import { applyRules } from "../allocator/rules.ts";
import { mostOf, unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { noticeOf, outranks } from "../facts/role.ts";
import { CONTEST_ANSWER_MS, isUnresponsive } from "../offer/backoff.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { Contest } from "../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { AgentRow, Client, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, clientKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { goesByTurns, largerColleagues } from "./colleagues.ts";
import { partFor } from "./contest-part.ts";
import { gpuClaimants, isGpuFirst } from "./gpus.ts";
import { Fitter, holdsInOrder } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import {
  clientsAhead,
  followWinner,
  ORDER_WORK,
  spendPrecedence,
  winPrecedence,
} from "./precedence.ts";
import { leftByLimit } from "./quota-victims.ts";
import { isFull } from "./standing.ts";

/** No offer is made later than this in a contest, however many clients are left to ask. */
const CONTEST_MS = 10_000;
/** What applying the rules to one client costs, in the allocator's steps. */
const CLIENT_WORK = 25;

/** Call it before a hold on the agent grows, or with `isFreed` when a task there has ended. */
export function openContest(
  turn: Turn,
  agentId: AgentId,
  { isFreed }: { readonly isFreed: boolean },
): void {
  const { state } = turn;
  const { contests, toContest } = state.claims;
  const known = contests.get(agentId);
  const mayLose = (hold: HoldRow): boolean => mayBePassed(state, hold) && !isFull(hold);
  if (known ? !isFreed : !state.index.holdsOfAgent(agentId).some(mayLose)) return;
  if (hasVictims(state, agentId)) return;
  contests.set(agentId, { ...contestOf(turn, agentId), asked: [], isFreed });
  toContest.add(agentId);
}

/** An agent with victims has no contest, or their queue could win their room back. */
function hasVictims({ index, tables }: MasterState, agentId: AgentId): boolean {
  return index
    .tasksOfAgent(agentId)
    .some((it) => it.preemption && tables.claim.has(preemptorOf(it)));
}

/** Rescinds contest offers on the victims' agents, unless they come with a delivery. */
export function endContests(turn: Turn, victims: readonly TaskRow[]): void {
  for (const agentId of new Set(victims.map((it) => it.agentId)))
    for (const offer of turn.state.index.offersOfAgent(agentId))
      if (offer.contest && !isBesideDelivery(turn.state, offer)) rescindOffer(turn, offer);
}

function mayBePassed({ claims }: MasterState, { frameworkId, claimId }: HoldRow): boolean {
  return claims.precedences.get(claimKey(frameworkId, claimId))?.ahead.size !== 0;
}

/** The agent's contest, or a new one. */
function contestOf({ state: { claims, index }, nowMs }: Turn, agentId: AgentId): Contest {
  const won = index.holdsOfAgent(agentId).filter(isFull);
  const fresh = { asked: [], endsMs: nowMs + CONTEST_MS, isFreed: false, won };
  return claims.contests.get(agentId) ?? fresh;
}

/** Whether the claim may yet lose what the hold has gained, so that it must not be delivered. */
export function isAtStake({ claims }: MasterState, hold: HoldRow): boolean {
  return claims.contests.get(hold.agentId)?.won.includes(hold) === false;
}

/** A task has started on the agent, so the holds there have not won what was freed. */
export function loseContest(turn: Turn, task: TaskRow): void {
  const { state } = turn;
  const { contests } = state.claims;
  const contest = contests.get(task.agentId);
  if (contest?.isFreed) contests.set(task.agentId, { ...contest, isFreed: false });
  if (!contest?.asked.includes(clientKey(task))) return;
  const losers = state.index.holdsOfAgent(task.agentId).filter((it) => isAtStake(state, it));
  for (const hold of losers) spendPrecedence(state, task, hold);
  followWinner(turn, task, losers);
}

/** Asks the next client, or ends the contest if none is left. */
export function advanceContest(turn: Turn, agentId: AgentId, outbox: Outbox): void {
  const { state } = turn;
  const { claims, index, tables } = state;
  const [agent, contest] = [tables.agent.get(agentId), claims.contests.get(agentId)];
  if (contest === undefined || isAwaitingAnswer(state, agentId)) return;
  const entrants = holdsInOrder(state, agentId).flatMap((hold) => {
    const claim = tables.claim.get(claimKey(hold.frameworkId, hold.claimId));
    return claim && !isEmpty(hold.resources) && isAtStake(state, hold) ? { claim, hold } : [];
  });
  const isCutShort = hasVictims(state, agentId);
  if (agent && !isCutShort && askNext(turn, agent, entrants, outbox)) return;
  claims.contests.delete(agentId);
  claims.toLend.add(agentId);
  // Later claims have only what the first one does not want, which they have not won.
  if (contest.isFreed && !isCutShort && entrants[0])
    winPrecedence(turn, entrants[0].claim, agentId);
  for (const hold of index.holdsOfAgent(agentId))
    claims.holdsChanged(claimKey(hold.frameworkId, hold.claimId));
}

/**
 * Before a claim moves to free resources, and so gives up what it holds elsewhere, the clients
 * ahead of it are offered them. Returns whether the claim must wait for an answer.
 */
export function contestsMove(
  turn: Turn,
  agent: AgentRow,
  claim: ClaimRow,
  outbox: Outbox,
): boolean {
  return isAwaitingAnswer(turn.state, agent.id) || askNext(turn, agent, [{ claim }], outbox);
}

/** Whether the claim waits for an answer, after which it may move to free resources. */
export function awaitsMove(state: MasterState, key: string): boolean {
  return [...state.claims.contestedMoves].some(
    ([agentId, contestant]) => contestant === key && isAwaitingAnswer(state, agentId),
  );
}

/** Lets a client answer a new offer, if it is ahead of the hold or has a delivery beside that. */
export function sparesOffer(turn: Turn, hold: HoldRow, offer: OfferRow): boolean {
  const { state, nowMs } = turn;
  const { tables } = state;
  const isJoint = isBesideDelivery(state, offer);
  if (!isJoint && !mayBePassed(state, hold)) return false;
  state.claims.work -= ORDER_WORK * tables.framework.size;
  const timeoutAtMs = Math.min(offer.createdMs + CONTEST_ANSWER_MS, offer.timeoutAtMs ?? Infinity);
  const claim = tables.claim.get(claimKey(hold.frameworkId, hold.claimId));
  const agent = tables.agent.get(offer.agentId);
  if (!claim || !agent || timeoutAtMs <= nowMs || isUnresponsive(turn, offer)) return false;
  const key = clientKey(offer);
  const isAhead = contestantsOf(turn, claim, agent.id).some((it) => clientKey(it) === key);
  if (!isJoint && !isAhead) return false;
  tables.offer.put({
    ...offer,
    timeoutAtMs,
    contest: { likelyUse: likelyUse(agent, offer.resources) },
  });
  if (isAhead) noteAsked(turn, agent.id, offer);
  return true;
}

/**
 * A built-in framework accepts both offers in one call. If this one were rescinded, that launch
 * would fail, and the delivery's victims would have been stopped in vain.
 */
function isBesideDelivery({ index, tables }: MasterState, offer: OfferRow): boolean {
  const isUsedWithIt = (it: OfferRow): boolean =>
    it.delivery !== undefined &&
    !it.delivery.isKept &&
    it.untilMs === undefined &&
    it.createdMs === offer.createdMs &&
    clientKey(it) === clientKey(offer);
  return (
    index.offersOfAgent(offer.agentId).some(isUsedWithIt) &&
    builtInOfPrincipal(tables.framework.get(offer.frameworkId)?.principal) !== undefined
  );
}

/** The queue alone decides between GPU claims, because an offer might start work without GPUs. */
function contestantsOf(
  { state, random }: Turn,
  claim: ClaimRow,
  agentId: AgentId,
): readonly Client[] {
  const ahead = clientsAhead(state, claim, random, agentId);
  if (ahead.length === 0 || !isGpuFirst(state, claim)) return ahead;
  const claimants = gpuClaimants(state);
  return ahead.filter((it) => !claimants.has(clientKey(it)));
}

function isAwaitingAnswer({ index }: MasterState, agentId: AgentId): boolean {
  return index.offersOfAgent(agentId).some(({ contest }) => contest);
}

/** A claim, with its hold on the agent unless it is about to move there. */
interface Entrant {
  readonly claim: ClaimRow;
  readonly hold?: HoldRow;
}

/** Offers a client what is free, and what the claims that it is ahead of hold. False if none. */
function askNext(
  turn: Turn,
  agent: AgentRow,
  entrants: readonly Entrant[],
  outbox: Outbox,
): boolean {
  const { state, nowMs } = turn;
  const { claims, tables } = state;
  const { asked = [], endsMs = Infinity } = claims.contests.get(agent.id) ?? {};
  if (endsMs <= nowMs) return false;
  const rivals = new Map<string, { readonly client: Client; readonly holds: HoldRow[] }>();
  for (const { claim, hold } of entrants) {
    for (const client of contestantsOf(turn, claim, agent.id)) {
      claims.work -= ORDER_WORK;
      const rival = rivals.get(clientKey(client)) ?? { client, holds: [] };
      rivals.set(clientKey(client), rival);
      if (hold) rival.holds.push(hold);
    }
  }
  for (const key of asked) rivals.delete(key);
  for (const { client, holds } of rivals.values()) {
    const framework = tables.framework.get(client.frameworkId);
    if (framework?.connection.state !== "CONNECTED" || isUnresponsive(turn, client)) continue;
    const free = notShared(state.allocation.free(agent) ?? []);
    if (holds.length > 0) holds.push(...completedBy(state, client, agent, add(sumOf(holds), free)));
    const held = sumOf(holds);
    const room = add(held, free);
    if (isEmpty(likelyUse(agent, room))) continue;
    if (wouldBePreempted(state, client, { agent, room, asked })) continue;
    claims.work -= CLIENT_WORK;
    // Quota must see the held resources as free, too.
    const lenders = state.allocation.hasQuota() ? holds : [];
    for (const hold of lenders) tables.hold.put({ ...hold, resources: NO_RESOURCES });
    const candidate = { state, nowMs, framework, role: client.role, agent, stage: "REST" } as const;
    const { rejectedBy, resources } = applyRules({ ...candidate, skipsBrakes: true }, room);
    if (rejectedBy !== undefined || (holds.length > 0 && isEmpty(common(resources, held)))) {
      for (const hold of lenders) tables.hold.put(hold);
      continue;
    }
    for (const hold of holds) tables.hold.put({ ...hold, resources: NO_RESOURCES });
    const loser = entrants.find(({ hold }) => hold && hold === holds[0])?.claim;
    const part = loser
      ? partFor(state, client, loser, { agent, room: resources, asked })
      : resources;
    const isAllowed =
      part === resources || !applyRules({ ...candidate, skipsBrakes: true }, part).rejectedBy;
    const offered = isAllowed ? part : resources;
    outbox.offer(client, agent, offered, { contest: { likelyUse: likelyUse(agent, offered) } });
    noteAsked(turn, agent.id, client);
    claims.roomChanged(agent.id);
    return true;
  }
  return false;
}

/**
 * Whether a more urgent role waits for such room, and has not been asked. The policy or another
 * team's right to reclaim may keep it out of the contest, and it would preempt the winner at once.
 */
function wouldBePreempted(
  state: MasterState,
  { role }: Client,
  { agent, room, asked }: { agent: AgentRow; room: Resources; asked: readonly string[] },
): boolean {
  const { claims, index, tables } = state;
  if (!claims.mayPreempt || noticeOf(tables.role, role) === undefined) return false;
  claims.work -= claims.ranks.size >> 2;
  return [...claims.ranks.keys()].some((key) => {
    const claim = tables.claim.get(key);
    if (!claim || !outranks(state, claim.role, role)) return false;
    const { declines, obstacle } = tables.plan.get(key) ?? {};
    if (declines || obstacle || asked.includes(clientKey(claim))) return false;
    const fitter = new Fitter(state, claim);
    if (!fitter.accepts(agent) || fitter.instancesIn(room) < unitOf(claim)) return false;
    if (topRole(claim.role) === topRole(role)) return true;
    const held = index.holdsOfClaim(key).reduce((sum, it) => sum + fitter.instancesHeld(it), 0);
    if (held >= mostOf(claim)) return false;
    if (tables.role.get(topRole(claim.role))?.quota === undefined) return true;
    claims.work -= tables.hold.size + tables.offer.size;
    const size = countedSizeOf(state, claim);
    return Object.entries(leftByLimit(state, claim, [], "NOW")).every(
      ([kind, left]) => left >= (held + unitOf(claim)) * quantityOf(size, kind),
    );
  });
}

/**
 * One of the client's own holds that is offered with `room`, because the offer would otherwise fit
 * only the smaller tasks of the team. It is the first of these:
 *
 * 1. The hold of a person who is catching up, if `room` would complete it.
 * 2. A hold with enough for an instance, if a colleague's larger task fits `room` only with it.
 */
function completedBy(
  state: MasterState,
  client: Client,
  agent: AgentRow,
  room: Resources,
): readonly HoldRow[] {
  const { index, tables } = state;
  const own = index.holdsOfAgent(agent.id).flatMap((hold) => {
    const key = claimKey(hold.frameworkId, hold.claimId);
    const claim = clientKey(hold) === clientKey(client) ? tables.claim.get(key) : undefined;
    if (!claim || claim.together) return [];
    const fitter = new Fitter(state, claim);
    return { hold, fitter, held: fitter.instancesHeld(hold), both: add(hold.resources, room) };
  });
  const found =
    own.find(
      ({ fitter, held, both }) =>
        held === 0 && tables.plan.get(fitter.key)?.catchUp?.leader && fitter.instancesIn(both) > 0,
    ) ??
    own.find(
      ({ fitter: { claim }, held, both }) =>
        held > 0 &&
        goesByTurns(state, claim) &&
        largerColleagues(state, claim, agent).some(
          (it) => it.instancesIn(room) === 0 && it.instancesIn(both) > 0,
        ),
    );
  return found ? [found.hold] : [];
}

function sumOf(holds: readonly HoldRow[]): Resources {
  return holds.reduce((sum, { resources }) => add(sum, resources), NO_RESOURCES);
}

function noteAsked(turn: Turn, agentId: AgentId, client: Client): void {
  const { asked, ...rest } = contestOf(turn, agentId);
  turn.state.claims.contests.set(agentId, { ...rest, asked: [...asked, clientKey(client)] });
}

/** Tasks need both CPUs and memory, so the scarcer of the two limits what the offer can start. */
export function likelyUse({ total }: AgentRow, resources: Resources): Resources {
  const [all, offered] = [quantitiesOf(total), quantitiesOf(resources)];
  const kinds = ["cpus", "mem"].filter((kind) => quantityOf(all, kind) > 0);
  const part = Math.min(1, ...kinds.map((it) => quantityOf(offered, it) / quantityOf(all, it)));
  return resources.flatMap((it) => {
    if (it.kind !== "SCALAR" || it.shared) return [];
    const thousandths = Math.min(it.thousandths, Math.round(part * quantityOf(all, it.name)));
    return thousandths > 0 ? { ...it, thousandths } : [];
  });
}
