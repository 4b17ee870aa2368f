/** The walks over all agents, which stop when the turn's budget is spent and go on in the next. */

import { unitOf } from "../facts/claim.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { goesOnCatchingUp, hasSomeRoom } from "./catch-up.ts";
import { awaitsTurn } from "./colleagues.ts";
import { inFillOrder } from "./fill-order.ts";
import { domainOf, fitsOneRegion, isLocal, select, shortlist, spans } from "./locality.ts";
import { countOf, Fitter } from "./openings.ts";
import { instancesOf, neededBy, placeClaim, scoredOpenings, takesFewer } from "./place.ts";
import { release, reorderSoon, setObstacle } from "./plans.ts";
import { isFinal } from "./queue.ts";
import { overLimit } from "./quota.ts";
import { contendersOf } from "./slots.ts";
import { pauseIfStuck } from "./stall.ts";

/** What a survey costs for each claim and each agent, in the allocator's steps. */
const CLAIM_WORK = 50;
const AGENT_WORK = 6;
/** Writing so many holds uses up a turn's budget. */
const LARGE_PLAN = 200;

/** Finds out whether the next claim of `toSurvey` could fit into the empty cluster. */
export function survey(turn: Turn, { spare }: { readonly spare: number }): void {
  const { state } = turn;
  const { claims, tables } = state;
  const [next = ""] = claims.toSurvey;
  if (claims.survey === undefined) claims.toSurvey.delete(next);
  const start = {
    key: next,
    agents: tables.agent.rows(),
    at: 0,
    found: { agents: 0, instances: 0 },
  };
  const walk = claims.survey ?? start;
  claims.survey = undefined;
  claims.work -= CLAIM_WORK;
  const claim = tables.claim.get(walk.key);
  if (claim === undefined) return;
  const fitter = new Fitter(state, claim);
  const count = claim.together
    ? unitOf(claim)
    : Math.min(claim.count, claim.asked?.count ?? claim.count, CLAIM_AGENTS_MAX);
  const found = { ...walk.found };
  for (let { at } = walk; at < walk.agents.length && found.instances < count; at++) {
    if (at > walk.at && claims.work <= spare) {
      claims.survey = { ...walk, at, found };
      return;
    }
    claims.work -= AGENT_WORK;
    const agent = walk.agents[at];
    if (agent?.connection.state !== "CONNECTED" || !fitter.accepts(agent)) continue;
    found.agents++;
    found.instances += fitter.capacityOf(agent);
  }
  const obstacle =
    found.instances < count
      ? ({ type: "TOO_LARGE", ...found } as const)
      : overLimit(state, claim, count);
  if (goesOnCatchingUp(state, claim, obstacle)) return;
  const wasUnfit = isUnfit(state, walk.key);
  const isSplit = isLocal(claim) && spans(state, state.index.holdsOfClaim(walk.key), "REGION");
  const mayJoin = isSplit && fitsOneRegion(turn, fitter, count);
  if (obstacle === undefined && !wasUnfit && !mayJoin) return;
  // Agents that have registered during the walk may have given it a plan.
  if (obstacle?.type === "TOO_LARGE" && claims.starts.has(walk.key)) return;
  // With room for some instances, it may catch up or preempt for those.
  if (hasSomeRoom(obstacle) && !hasSomeRoom(tables.plan.get(walk.key)?.obstacle)) reorderSoon(turn);
  setObstacle(state, claim, obstacle);
  if (wasUnfit && obstacle !== undefined) return;
  release(state, walk.key);
  claims.mayFindPlan(walk.key);
  claims.queueChanged();
}

function isUnfit({ tables }: MasterState, key: string): boolean {
  const obstacle = tables.plan.get(key)?.obstacle;
  return obstacle !== undefined && isFinal(obstacle);
}

/** The first claim in the queue that should look for a plan. */
export function nextToScan(state: MasterState): ClaimRow | undefined {
  const { starts, stalled, tried } = state.claims;
  for (const [key, claim] of contendersOf(state)) {
    if (starts.has(key) && stalled.has(key)) return claim;
    if (tried.has(key) || (starts.has(key) && !takesFewer(state, claim))) continue;
    const lacksHolds = neededBy(state, claim) > instancesOf(state.index.holdsOfClaim(key));
    if (lacksHolds && !awaitsTurn(state, claim)) return claim;
  }
  return undefined;
}

/** Collects the best openings of all agents, and then plans the claim on them as they are now. */
export function scan(turn: Turn, first: ClaimRow): void {
  const { state } = turn;
  const { claims, tables } = state;
  const fitter = new Fitter(state, first);
  const { key } = fitter;
  const aim = claims.stalled.has(key) ? "AROUND" : "SOONEST";
  const needed = neededBy(state, first);
  const resumed = claims.scan?.key === key ? claims.scan : undefined;
  const walk = resumed ?? { key, agents: inFillOrder(state, first), at: 0, found: [] };
  claims.work -= CLAIM_WORK;
  const found = [...walk.found];
  const freeByZone = new Map<string, number>();
  let free = 0;
  const countFree = ({ agentId, score, count }: Opening): void => {
    if (score > 0) return;
    const zone = isLocal(first) ? domainOf(state, agentId, "ZONE") : "";
    freeByZone.set(zone, (freeByZone.get(zone) ?? 0) + count);
    free = Math.max(free, freeByZone.get(zone) ?? 0);
  };
  for (const opening of found) countFree(opening);
  for (let { at } = walk; at < walk.agents.length && free < needed; at++) {
    if (at > walk.at && claims.work <= 0) {
      claims.scan = { ...walk, at, found: shortlist(state, first, { openings: found, needed }) };
      return;
    }
    const agent = tables.agent.get(walk.agents[at]?.id ?? "");
    for (const opening of agent ? scoredOpenings(turn, fitter, agent, aim) : []) {
      found.push(opening);
      countFree(opening);
    }
  }
  const openings = shortlist(state, first, { openings: found, needed });
  const { best } = select(turn, fitter, { openings, needed, isMove: false });
  // All holds of a plan are written at once, so a large plan gets a turn of its own.
  if (best.length > LARGE_PLAN && walk.at < walk.agents.length) {
    claims.scan = { ...walk, at: walk.agents.length, found: openings };
    claims.work = Math.min(0, claims.work);
    return;
  }
  claims.scan = undefined;
  claims.stalled.delete(key);
  if (aim === "AROUND" && pauseIfStuck(turn, first, best)) return;
  // A gang that cannot start yet needs to know the free room in other zones too.
  const isReady = countOf(best.filter(({ readyMs }) => readyMs === 0)) === needed;
  const spare = openings.filter((it) => !isReady && (it.readyMs === 0 || countOf(best) < needed));
  const agentIds = [...best, ...spare].map((it) => it.agentId);
  const obstacle = placeClaim(turn, first, { agentIds, aim });
  const isPart = takesFewer(state, first) && claims.starts.has(key);
  if (isPart && instancesOf(state.index.holdsOfClaim(key)) < needed) claims.foundNoPlan(key);
  if (obstacle === undefined || claims.starts.has(key)) return;
  const isOutdated = obstacle.type === "NO_ROOM" && countOf(best) === needed;
  if (isOutdated && resumed) return;
  claims.foundNoPlan(key);
  if (obstacle.type === "NO_ROOM") claims.openings.set(key, [...new Set(agentIds)]);
  if (isFinal(obstacle) || tables.plan.get(key)?.setAside) claims.queueChanged();
  // It may catch up, and the next claim of its client may pass it.
  else if (obstacle.type !== tables.plan.get(key)?.obstacle?.type || hasSomeRoom(obstacle))
    reorderSoon(turn);
  if (!isUnfit(state, key)) setObstacle(state, first, obstacle);
}
