/** Tries the ways in which a claim may preempt, and finds the one that gains it the most. */

import { topRole } from "../../resources/roles.ts";
import { groupBy } from "../../std/groups.ts";
import { askedOf, mostOf } from "../facts/claim.ts";
import { holdsResources } from "../facts/task.ts";
import { partsOf } from "../share/fair-shares.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { Entitlement, spareUnits, startsLate } from "./candidates.ts";
import { choose, countToFree } from "./choice.ts";
import { stuckBefore, whileAbove } from "./entitled.ts";
import { bestOf, countOf, Fitter } from "./openings.ts";
import { REVIEW_INTERVAL_MS } from "./plans.ts";
import { reclaimingOf } from "./queue.ts";
import { admitsCount } from "./quota.ts";
import { awaitsLimit, freesOnlyQuota, isChoiceCovered, isCoveredByQuota } from "./quota-victims.ts";
import { type Proposal, resize } from "./resize.ts";
import { letsOthersIn, passedAgentsOf, passedBySwap } from "./swap.ts";
import { countIn } from "./team-choice.ts";

/**
 * A claim passes its own team's earlier claims only if that gains it instances. `claims.passed`
 * stays set for planning the claim on its victims' room.
 */
export function bestProposal(
  turn: Turn,
  claim: ClaimRow,
  entitlement: Entitlement,
): Proposal | undefined {
  const { state } = turn;
  let isContested = false;
  const passing = (passed: ReadonlySet<string>, propose: () => Proposal | undefined) => {
    if (passed.size === 0) return undefined;
    state.claims.passed = passed;
    const proposal = propose();
    const agents = proposal ? passedAgentsOf(state, proposal) : [];
    // Passed claims keep what they have collected, which counts as free while a contest offers it.
    isContested ||= agents.some(({ id }) => state.index.offersOfAgent(id).some((it) => it.contest));
    const isUsable =
      proposal && !whileAbove(state, claim, passed, () => letsOthersIn(turn, claim, agents));
    state.claims.passed = new Set();
    return isUsable ? { proposal, passed } : undefined;
  };
  const gainingOver = (least: number) => (): Proposal | undefined => {
    const proposal = proposalFor(turn, claim, entitlement);
    return gainOf(proposal) > least ? proposal : undefined;
  };
  const swapped = passedBySwap(state, claim);
  let best = passing(swapped, gainingOver(0)) ?? {
    proposal: proposalFor(turn, claim, entitlement),
    passed: new Set<string>(),
  };
  const gain = gainOf(best.proposal);
  const stuck = gain < mostOf(claim) ? stuckBefore(turn, claim) : new Set<string>();
  best = passing(stuck, gainingOver(gain)) ?? best;
  // Its team's claim and another team's may both hold where its victims run.
  if (gainOf(best.proposal) === 0 && stuck.size > 0 && swapped.size > 0)
    best = passing(new Set([...stuck, ...swapped]), gainingOver(0)) ?? best;
  if (gainOf(best.proposal) === 0)
    best =
      passing(stuck, () => evictionFor(turn, claim, entitlement)) ??
      passing(swapped, () => evictionFor(turn, claim, entitlement, topRole(claim.role))) ??
      best;
  if (isContested) {
    state.claims.reviewPreemptionAt(turn.nowMs + REVIEW_INTERVAL_MS);
    return undefined;
  }
  state.claims.passed = best.passed;
  const isEmpty = best.proposal === undefined || countIn(best.proposal.choice) === 0;
  return (isEmpty && reclaimingElsewhere(turn, claim)) || best.proposal;
}

function gainOf(proposal: Proposal | undefined): number {
  return proposal?.choice.victims.length ? countIn(proposal.choice) : 0;
}

/**
 * Another team may be above its fair share by too little to lose a task, while a sibling has more
 * to spare. `claims.reclaimTrial` stays set for planning the claim on its victims' room.
 */
function reclaimingElsewhere(turn: Turn, claim: ClaimRow): Proposal | undefined {
  const { state } = turn;
  const key = keyOf.claim(claim);
  const depthNow = () => reclaimingOf(state, claim)?.common;
  const tried = state.tables.claim.get(key) === claim ? depthNow() : undefined;
  if (tried === undefined || state.index.hasVictims(key)) return undefined;
  for (const depth of partsOf(claim.role).keys()) {
    state.claims.reclaimTrial = { key, depth };
    if (depth === tried || depthNow() !== depth) continue;
    const proposal = proposalFor(turn, claim, new Entitlement(state, claim));
    if (gainOf(proposal) > 0) return proposal;
  }
  state.claims.reclaimTrial = undefined;
  return undefined;
}

/**
 * The room of spare work on the agents of the passed claims, or only that of `team`. Spare work is
 * no safer than its role's other work.
 */
function evictionFor(
  turn: Turn,
  claim: ClaimRow,
  entitlement: Entitlement,
  team?: string,
): Proposal | undefined {
  const { state, nowMs } = turn;
  const { claims, index, tables } = state;
  if (index.spareKeys.size === 0) return undefined;
  const [fitter, count] = [new Fitter(state, claim), countToFree(state, claim)];
  const startsSoon = claims.starts.get(fitter.key) !== undefined && !startsLate(turn, claim);
  if (count === 0 || startsSoon) return undefined;
  const isBeaten = (task: TaskRow): boolean =>
    isSpareWork(task) &&
    entitlement.noticeOf(task.role) !== undefined &&
    (team === undefined || topRole(task.role) === team);
  const holds = [...claims.passed].flatMap((key) => index.holdsOfClaim(key));
  claims.work -= holds.length;
  const openings = [...new Set(holds.map(({ agentId }) => agentId))]
    .flatMap((id) => tables.agent.get(id) ?? [])
    .filter((it) => fitter.mayHold(it, nowMs) && index.tasksOfAgent(it.id).some(isBeaten))
    .flatMap((agent) => {
      const soon = fitter.openingsOf(agent).filter(({ readyMs }) => readyMs <= nowMs);
      const others = index
        .tasksOfAgent(agent.id)
        .filter((it) => holdsResources(it) && !isBeaten(it));
      return bestOf(soon, fitter.instancesBeside(agent, others));
    });
  const byAgent = groupBy(bestOf(openings, count), ({ agentId }) => agentId);
  const places = new Map(Array.from(byAgent, ([id, own]) => [id, countOf(own)]));
  const victims = spareUnits(state, [...places.keys()].flatMap(index.tasksOfAgent));
  // A claim without a plan takes the room that there is for some of its instances.
  const { offered = 0, served = 0 } = tables.plan.get(fitter.key) ?? {};
  const mayResize = !claim.together && !claims.starts.has(fitter.key) && offered === 0;
  const part = mayResize ? Math.min(count, countOf(openings)) : count;
  const sized = part < count ? { ...claim, count: served + part, asked: askedOf(claim) } : claim;
  const fits = part > 0 && countOf(openings) >= part && admitsCount(state, sized, part);
  if (fits && isCoveredByQuota(state, sized, { count: part, victims }))
    return { claim: sized, entitlement, choice: { victims: [], places } };
  return undefined;
}

/** Chooses further victims, and the size at which the claim gains the most from them. */
function proposalFor(turn: Turn, claim: ClaimRow, entitlement: Entitlement): Proposal | undefined {
  const { state } = turn;
  const key = keyOf.claim(claim);
  const wish = { count: countToFree(state, claim), known: state.index.victims(key) };
  const hasRoom = state.claims.starts.get(key) === 0 && isCoveredByQuota(state, claim, wish);
  if (wish.count === 0 || hasRoom)
    return resize(turn, claim, { freeable: wish.count, victims: [] });
  // The headroom may only have been promised to the claims that this one is about to pass.
  const lacksHeadroom =
    state.tables.plan.get(key)?.obstacle?.type === "QUOTA_HEADROOM" &&
    !(state.claims.passed.size > 0 && admitsCount(state, claim, wish.count));
  const isPossible = entitlement.isPossible() && !lacksHeadroom;
  const choice = isPossible ? choose(turn, new Fitter(state, claim), entitlement, wish) : undefined;
  if (choice === undefined) return resize(turn, claim, { freeable: 0, victims: [] });
  // Only a hold with room keeps quota. Until then, each victim's successor would take it back.
  if (freesOnlyQuota(choice) && awaitsRoom(turn, claim)) return undefined;
  if (awaitsLimit(state, claim, choice)) return undefined;
  const [count, { victims }] = [countIn(choice), choice];
  const mayNarrow = !state.claims.starts.has(key) && state.claims.reclaimTrial === undefined;
  if (count < wish.count && mayNarrow && narrow(state, claim, count)) return undefined;
  const isUsable =
    (count === wish.count || state.claims.starts.has(key)) && isChoiceCovered(state, claim, choice);
  const resized = resize(turn, claim, { freeable: isUsable ? count : 0, victims });
  return resized ?? (isUsable ? { claim, entitlement, choice } : undefined);
}

/**
 * The claim cannot have all of its guarantee or fair share now, so it asks for the part that it
 * can.
 */
function narrow({ tables }: MasterState, claim: ClaimRow, freeable: number): boolean {
  const { obstacle, offered = 0, served = 0 } = tables.plan.get(keyOf.claim(claim)) ?? {};
  const count = Math.max(freeable, obstacle?.type === "NO_ROOM" ? obstacle.instances : 0);
  if (claim.asked === undefined || count === 0 || count >= claim.count || offered + served > 0)
    return false;
  const asked = { ...claim.asked, most: count, isNarrowed: true } as const;
  tables.claim.put({ ...claim, count, asked, similar: undefined });
  return true;
}

/** Whether the claim has preempted already, and still waits for victims or other tasks to end. */
function awaitsRoom({ state: { claims, index, tables }, nowMs }: Turn, claim: ClaimRow): boolean {
  const key = keyOf.claim(claim);
  if (claims.starts.get(key) === 0) return false;
  if (index.victims(key).some(holdsResources)) return true;
  if (!tables.plan.get(key)?.isOwed) return false;
  const waits = index.holdsOfClaim(key).map(({ readyMs = Infinity }) => readyMs > nowMs);
  return claim.together ? waits.some(Boolean) : waits.every(Boolean);
}
