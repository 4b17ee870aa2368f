/**
 * Preempts tasks for a claim, and withdraws the notices that it no longer needs.
 *
 * A notice only gives a task an end (`endMsOf`), so the planner holds its room as it does for a
 * task with a time limit. The notice is in the task's row, so a restart finds the same plan. Nobody
 * is told before the claim's holds are known to need the victim.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { contains } from "../../resources/algebra.ts";
import { containsQuantities, quantityOf, subtractQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { defined } from "../../std/assert.ts";
import type { Change } from "../../std/table.ts";
import { isReclaimOnFor, unitOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { noticeOf } from "../facts/role.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import { backoffOf } from "../offer/backoff.ts";
import { resourcesOf } from "../offer/loan.ts";
import {
  announce,
  informService,
  markExecutor,
  markVictim,
  repeatNotices,
  withdrawNotice,
} from "../preemption/notices.ts";
import { unitsIn } from "../preemption/units.ts";
import { sized } from "../request/size.ts";
import type { ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { ExecutorRow, FrameworkRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { reviewBelowShare } from "./below-share.ts";
import { lastEndOf } from "./blockers.ts";
import {
  type Candidate,
  candidateOf,
  Entitlement,
  freedBy,
  membersOf,
  ranksOf,
  roomBy,
} from "./candidates.ts";
import { endContests } from "./contest.ts";
import { raiseAbove, regainsRoom, reviewEntitled } from "./entitled.ts";
import { fill } from "./fill.ts";
import { claimKeyOf, countOf, Fitter, rankOf } from "./openings.ts";
import { instancesOf, placeClaim, placeResized } from "./place.ts";
import { updatePlan } from "./plans.ts";
import { keepPrecedence } from "./precedence.ts";
import { bestProposal } from "./proposal.ts";
import { isFinal, reclaimingOf } from "./queue.ts";
import { beyondQuota, isCoveredByQuota, quotaShort } from "./quota-victims.ts";
import { canReserve } from "./reserving.ts";
import type { Proposal } from "./resize.ts";
import { contendersOf, HOLDING_MAX, RoleCounts } from "./slots.ts";
import { pass, stayAhead } from "./swap.ts";
import { countIn } from "./team-choice.ts";

/** A claim whose framework keeps declining what was freed for it preempts no more. */
const DECLINES_MAX = 3;
/** Each review reads all tasks, so reviews are rarer in a large cluster. */
const REVIEW_MS = 250;
const REVIEWED_TASKS_PER_MS = 20;

/** Schedules a review if the Change may allow a preemption, or make one needless. */
export function notePreemption({ state }: Turn, { table, key, before, after }: Change): void {
  if (table === "claim" && before === undefined) state.claims.toPreemptFor.add(key);
  // The table name determines the row type.
  const differs = <R>(field: (row: R) => unknown): boolean =>
    !before || !after || field(before as R) !== field(after as R);
  const matters =
    (table === "task" && differs(({ state, statusUuid }: TaskRow) => `${state} ${statusUuid}`)) ||
    (table === "hold" && differs(({ instances }: HoldRow) => instances)) ||
    (table === "plan" &&
      differs((it: PlanRow) => `${it.obstacle?.type} ${it.pausedMs} ${it.resumesMs}`)) ||
    ["claim", "budget", "kept", "pastUse", "agent", "framework", "executor"].includes(table);
  if (matters) reviewSoon(state);
}

function reviewSoon({ claims, tables }: MasterState): void {
  const pauseMs = Math.max(REVIEW_MS, tables.task.size / REVIEWED_TASKS_PER_MS);
  claims.reviewPreemptionAt(Math.ceil(Math.max(0, claims.preemptedMs + pauseMs)));
}

/** Puts each top-level role's first claims on the agenda, and all that have victims. */
export function beginReview(turn: Turn): void {
  const { state, nowMs } = turn;
  const { claims, index, tables } = state;
  const isPreemptible = tables.role.rows().some(({ noticeMs }) => noticeMs !== undefined);
  claims.preemptDueMs = undefined;
  claims.preemptedMs = nowMs;
  claims.mayPreempt = isPreemptible;
  claims.work -= tables.claim.size;
  reviewBelowShare(turn);
  // Fair shares follow past use, even while no task ends.
  const { halfLifeMs } = tables.cluster.get("cluster")?.sharing ?? {};
  if (
    isPreemptible &&
    halfLifeMs !== undefined &&
    tables.claim.rows().some((it) => isReclaimOnFor(state, it))
  )
    claims.reviewPreemptionAt(nowMs + Math.ceil(halfLifeMs / 32));
  for (const claim of tables.claim.rows()) {
    const { offered = 0, served = 0 } = tables.plan.get(keyOf.claim(claim)) ?? {};
    const resized = offered + served === 0 ? sized(state, claim, claim) : claim;
    if (resized.count !== claim.count) tables.claim.put(resized);
  }
  reviewEntitled(turn);
  if (!isPreemptible) return;
  const victims = index.victims().map(preemptorOf);
  const counts = new RoleCounts();
  const first = [...contendersOf(state)].flatMap(([key, claim]) =>
    counts.add(claim) <= HOLDING_MAX ? [key] : [],
  );
  // A review that takes several turns goes on, so that no claim is left out.
  for (const key of [...first, ...claims.entitled.keys(), ...victims]) claims.toPreemptFor.add(key);
}

/** What cannot wait for a review. It comes before the planner, which stops with the last claim. */
export function settleNotices(turn: Turn): void {
  const { index, tables, changes } = turn.state;
  if (index.victimKeys.size === 0) return;
  let hasLostGround = false;
  for (const { table, before, after } of [...changes]) {
    hasLostGround ||= table === "role" || (table === "claim" && after === undefined);
    if (table !== "framework") continue;
    // The table name determines the row type.
    const [old, now] = [before as FrameworkRow | undefined, after as FrameworkRow | undefined];
    if (now?.connection.state === "CONNECTED" && old?.connection !== now.connection)
      repeatNotices(turn, now);
  }
  for (const members of hasLostGround ? unitsIn(index.victims()) : []) {
    const isGroundless = (task: TaskRow): boolean =>
      !tables.claim.has(preemptorOf(task)) || noticeOf(tables.role, task.role) === undefined;
    if (members.some(isGroundless)) for (const task of members) withdrawNotice(turn, task);
  }
}

export function preemptFor(turn: Turn, claim: ClaimRow): void {
  const { state } = turn;
  const key = keyOf.claim(claim);
  const entitlement = new Entitlement(state, claim);
  const isInQueue = state.claims.ranks.has(key);
  const isReclaimOn = isReclaimOnFor(state, claim);
  const victims = () => state.index.victims(key);
  for (const members of unitsIn(victims())) {
    // Its victims' notices are what has ended a role's right to reclaim.
    const isJustified = ({ role, preemption }: TaskRow): boolean =>
      entitlement.noticeOf(role) !== undefined || (preemption?.ground === "SHARE" && isReclaimOn);
    if (isInQueue && members.every(isJustified)) continue;
    for (const task of members) withdrawNotice(turn, task);
  }
  const best = isInQueue && mayPreempt(turn, claim) && bestProposal(turn, claim, entitlement);
  const regains = best && regainsRoom(turn, best);
  const proposal = !regains && best;
  const capped = proposal ? cappedPlacesOf(state, proposal) : [];
  const fresh = proposal ? mark(turn, claim, proposal) : [];
  const resized = defined(state.tables.claim.get(key), "only a framework removes a claim");
  const isFresh = new Set(fresh.map(({ seq }) => seq));
  const marked = victims();
  // Without a plan, the claim would get the victims' quota no more than their room.
  const isPlanned = state.claims.starts.has(key);
  const unjustified = isPlanned ? beyondQuota(state, resized, marked) : marked;
  const revocable = unitsIn(unjustified)
    .filter((members) => members.every((it) => isFresh.has(it.seq) || !isOvertaken(state, it)))
    .flat();
  const full = fresh.length > 0 ? capped.filter((id) => fillsAtOnce(turn, key, id)) : [];
  const spared = new Set(unneeded(turn, new Fitter(state, resized), revocable, full));
  for (const task of spared) {
    if (isFresh.has(task.seq)) state.tables.task.put({ ...task, preemption: undefined });
    else withdrawNotice(turn, task);
  }
  if (spared.size < marked.length) {
    keepPrecedence(state, key, reclaimingOf(state, resized)?.common);
    if (fresh.length > 0) stayAhead(state, key);
  } else if (entitlement.reclaim && awaitsOthersVictims(state, key))
    keepPrecedence(state, key, entitlement.reclaim.common);
  state.claims.reclaimTrial = undefined;
  const isOwed = (isPlanned && spared.size < marked.length) || undefined;
  if (marked.length > 0 && isOwed !== state.tables.plan.get(key)?.isOwed)
    updatePlan(state, resized, { isOwed });
  // The remaining victims were judged by the end of all notices, including the needless ones.
  if (wantsGpus(claim) && spared.size < marked.length)
    noteGpuNotices(state, resized, lastEndOf(marked));
  if (state.claims.passed.size > 0) {
    const hasRoom = regains || full.length > 0 || (fresh.length === 0 && isPlanned);
    if (spared.size < marked.length || hasRoom) {
      raiseAbove(state, claim, state.claims.passed);
      pass(state, key);
    }
    state.claims.passed = new Set();
    state.claims.queueChanged();
  }
  const added = marked.filter((task) => isFresh.has(task.seq) && !spared.has(task));
  endContests(turn, added);
  announce(turn, added);
  if (added.length > 0) informService(turn, claim, lastEndOf(added));
}

/** The time must outlast the victims, which may stop long before their notice ends. */
function noteGpuNotices(state: MasterState, claim: ClaimRow, gpuNoticeEndMs: number): void {
  if (gpuNoticeEndMs > (state.tables.plan.get(keyOf.claim(claim))?.gpuNoticeEndMs ?? 0))
    updatePlan(state, claim, { gpuNoticeEndMs });
}

/**
 * Whether an earlier claim waits for the room of this endless victim, which its own claim still
 * lacks. Without the notice that claim would lose its hold, so the notice would be given again.
 */
function isOvertaken(state: MasterState, victim: TaskRow): boolean {
  const { claims, index, tables } = state;
  const key = preemptorOf(victim);
  if (!isEndless(tables, victim) || claims.starts.get(key) === 0) return false;
  const holds = index.holdsOfAgent(victim.agentId);
  const agent = tables.agent.get(victim.agentId);
  const staying = index
    .tasksOfAgent(victim.agentId)
    .filter((it) => holdsResources(it) && isEndless(tables, it))
    .filter((it) => !it.preemption || preemptorOf(it) === key);
  const waitsForIt = (hold: HoldRow): boolean => {
    const earlier = tables.claim.get(claimKeyOf(hold));
    if (!agent || !earlier || rankOf(state, hold) >= (claims.ranks.get(key) ?? 0)) return false;
    return new Fitter(state, earlier).instancesBeside(agent, staying) < hold.instances;
  };
  return !holds.some((it) => claimKeyOf(it) === key) && holds.some(waitsForIt);
}

/** When other claims' victims end, a claim may lose its right to reclaim, and so their room. */
function awaitsOthersVictims({ claims, index }: MasterState, key: string): boolean {
  const isFreed = ({ agentId, readyMs }: HoldRow): boolean =>
    readyMs === 0 || index.tasksOfAgent(agentId).some((it) => it.preemption?.endsMs === readyMs);
  return Boolean(claims.starts.get(key)) && index.holdsOfClaim(key).every(isFreed);
}

function mayPreempt(turn: Turn, claim: ClaimRow): boolean {
  const { state } = turn;
  const key = keyOf.claim(claim);
  if (keepsDeclining(turn, claim) || isKeptOffered(state, key)) return false;
  if (isOfferedInContest(state, claim)) {
    reviewSoon(state);
    return false;
  }
  const { obstacle } = state.tables.plan.get(key) ?? {};
  return (
    state.tables.framework.get(claim.frameworkId)?.connection.state === "CONNECTED" &&
    (obstacle === undefined || !isFinal(obstacle)) &&
    new Entitlement(state, { ...claim, count: unitOf(claim) }).isPossible() &&
    !awaitsOwnTeam(state, claim) &&
    canReserve(state, claim) &&
    [...contendersOf(state)].some(([other]) => other === key)
  );
}

/** Whether the claim's client may be about to launch it on room that a contest offers. */
function isOfferedInContest(state: MasterState, claim: ClaimRow): boolean {
  const isUsable = (offer: OfferRow): boolean =>
    offer.contest !== undefined &&
    clientKey(offer) === clientKey(claim) &&
    new Fitter(state, claim).instancesIn(offer.resources) >= claim.count;
  return [...state.claims.contests.keys()].some((id) =>
    state.index.offersOfAgent(id).some(isUsable),
  );
}

/** If the launch on its kept room is refused, the claim ends, and needs no victims. */
export function isKeptOffered({ index, tables }: MasterState, key: string): boolean {
  return index.keptOfClaim(key).some(({ offerId }) => tables.offer.has(offerId ?? ""));
}

/** Whether a delivery or another claim is about to use up a bound that this claim counts on too. */
function awaitsOwnTeam({ tables, index, allocation }: MasterState, claim: ClaimRow): boolean {
  // Each claim may ask for all that a person's limit leaves, and `similar` includes colleagues.
  const isOfPerson = (it: ClaimRow): boolean =>
    clientKey(it) === clientKey(claim) &&
    (Boolean(it.similar || claim.similar) ||
      (it.author === claim.author && it.user === claim.user));
  const isLimited =
    tables.role.get(claim.role)?.personLimit !== undefined &&
    builtInOfPrincipal(tables.framework.get(claim.frameworkId)?.principal) === "runs";
  const mayReclaim = claim.reclaims || tables.belowDue.size > 0;
  if (!isLimited && !allocation.hasQuota() && !mayReclaim) return false;
  const limits = tables.role.get(topRole(claim.role))?.quota?.limits ?? {};
  const isCapped = Object.keys(claim.resources).some((kind) => Object.hasOwn(limits, kind));
  if (isCapped && tables.plan.get(keyOf.claim(claim))?.offered) return true;
  return tables.plan.rows().some((plan) => {
    if (plan.offered === 0 && !isLimited) return false;
    const other = tables.claim.get(keyOf.plan(plan));
    if (!other || other === claim || topRole(other.role) !== topRole(claim.role)) return false;
    // An offer counts toward no guarantee, limit or share until its tasks are launched.
    return plan.offered > 0 || (isOfPerson(other) && index.hasVictims(keyOf.plan(plan)));
  });
}

/** Whether the framework has declined too often for any more tasks to end for its sake. */
export function keepsDeclining(turn: Turn, claim: ClaimRow): boolean {
  const backoff = backoffOf(turn, claim);
  if (backoff && backoff.declines >= DECLINES_MAX) {
    turn.state.claims.reviewPreemptionAt(backoff.expiresMs);
    return true;
  }
  return (turn.state.tables.plan.get(keyOf.claim(claim))?.declines ?? 0) >= DECLINES_MAX;
}

/** The places where an earlier hold lacks quota, and the claim could wait without victims. */
function cappedPlacesOf(state: MasterState, { claim, choice }: Proposal): readonly AgentId[] {
  if (claim.together || !state.allocation.hasQuota()) return [];
  const key = keyOf.claim(claim);
  if (state.index.hasVictims(key)) return [];
  const isCapped = (hold: HoldRow): boolean => {
    const earlier = state.tables.claim.get(claimKeyOf(hold));
    if (!earlier || rankOf(state, hold) >= (state.claims.ranks.get(key) ?? 0)) return false;
    const count = instancesOf(state.index.holdsOfClaim(claimKeyOf(hold)));
    return !isCoveredByQuota(state, earlier, { count, horizon: "NOW" });
  };
  return [...choice.places].flatMap(([id, instances]) => {
    const agent = state.tables.agent.get(id);
    if (!agent || !state.index.holdsOfAgent(id).some(isCapped)) return [];
    return countOf(new Fitter(state, claim).openingsOf(agent)) >= instances ? agent.id : [];
  });
}

/** Plans count all that an earlier hold wants, but later holds get what it has no quota for. */
function fillsAtOnce(turn: Turn, key: string, agentId: AgentId): boolean {
  fill(turn, agentId, new Set());
  const { index } = turn.state;
  const hold = index.holdsOfClaim(key).find((it) => it.agentId === agentId);
  const contested = index.offersOfAgent(agentId).filter(({ contest }) => contest);
  // A contest may yet give that room to another claim.
  if (contested.length > 0) reviewSoon(turn.state);
  return hold !== undefined && contains(resourcesOf([hold, ...contested]), hold.wanted);
}

/** Marks the victims and plans the claim on their room. Nobody is told yet. */
function mark(
  turn: Turn,
  stored: ClaimRow,
  { claim, entitlement, choice }: Proposal,
): readonly TaskRow[] {
  const { state, nowMs } = turn;
  const key = keyOf.claim(claim);
  const short = quotaShort(state, claim, { count: countIn(choice) });
  const idle: ExecutorRow[] = [];
  for (const { role, members, executors, kept } of choice.victims) {
    if (kept) {
      state.tables.kept.delete(keyOf.kept(kept));
      keepPrecedence(state, key);
    }
    const endsMs = nowMs + (entitlement.noticeOf(role) ?? 0);
    const ground = defined(entitlement.groundOf(role), "a victim's role is beaten");
    const isForQuota = short.some((it) => it.isFreedBy(role)) || undefined;
    for (const task of members) markVictim(turn, task, { claim, ground, endsMs, isForQuota });
    for (const executor of members.length === 0 ? executors : []) {
      markExecutor(turn, executor, endsMs);
      idle.push(executor);
    }
  }
  const places = [...choice.places.keys()].flatMap((id) => state.tables.agent.get(id)?.id ?? []);
  const held = new Set(state.index.holdsOfClaim(key).map(({ agentId }) => agentId));
  const where = { agentIds: places, aim: "SOONEST" } as const;
  if (claim !== stored) placeResized(turn, claim, where);
  else if (choice.victims.length > 0 || !places.every((id) => held.has(id)))
    placeClaim(turn, claim, where);
  const holding = new Set(state.index.holdsOfClaim(key).map(({ agentId }) => agentId));
  // These rows are from before the notice.
  for (const executor of idle)
    if (!holding.has(executor.agentId)) state.tables.executor.put(executor);
  return choice.victims.flatMap(({ members }) => members);
}

/** The victims that the claim's holds would be full without, by the end of the last notice. */
function unneeded(
  turn: Turn,
  fitter: Fitter,
  victims: readonly TaskRow[],
  full: readonly AgentId[],
): readonly TaskRow[] {
  const { state } = turn;
  const atMs = lastEndOf(victims);
  const size = Object.entries(fitter.shape);
  const slack = new Map<string, Quantities>();
  for (const { agentId, instances } of victims.length > 0
    ? state.index.holdsOfClaim(fitter.key)
    : []) {
    const agent = state.tables.agent.get(agentId);
    const room = agent ? roomBy(fitter, { agent, atMs }) : {};
    // Instances that wait for other tasks need no victim.
    const fitting = Math.min(
      instances,
      ...size.map(([kind, each]) => Math.floor(quantityOf(room, kind) / each)),
    );
    if (fitting <= 0 || full.includes(agentId)) continue;
    slack.set(
      agentId,
      Object.fromEntries(
        size.map(([kind, each]) => [kind, quantityOf(room, kind) - fitting * each]),
      ),
    );
  }
  const isSpare = (frees: Candidate["frees"]): boolean => {
    for (const [id, freed] of frees) {
      const left = slack.get(id);
      if (left && !containsQuantities(left, freed)) return false;
    }
    return true;
  };
  // The slack only shrinks, so most victims need not be weighed.
  return unitsIn(victims)
    .filter((members) => members.every(({ preemption }) => preemption?.stage === "NOTIFIED"))
    .map((members) => membersOf(state, members))
    .filter((unit) => isSpare(freedBy(state, fitter, { unit, atMs })))
    .map((unit) => candidateOf(turn, fitter, { unit, atMs }))
    .sort(
      (a, b) =>
        b.priority - a.priority ||
        ranksOf(state, b.role)[1] - ranksOf(state, a.role)[1] ||
        b.lost - a.lost,
    )
    .flatMap(({ members, frees }) => {
      if (!isSpare(frees)) return [];
      for (const [id, freed] of frees) {
        const left = slack.get(id);
        if (left) slack.set(id, subtractQuantities(left, freed));
      }
      return members;
    });
}
