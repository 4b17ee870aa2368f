/** Chooses the agents of a claim's plan, and replaces its holds: all of them, or none. */

import type { AgentId } from "../../protocol/ids.ts";
import { common, equals, NO_RESOURCES } from "../../resources/algebra.ts";
import { scaleQuantities } from "../../resources/quantities.ts";
import { defined } from "../../std/assert.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { mostOf, personOf, withEarlyRoom } from "../facts/claim.ts";
import { isPorts } from "../facts/claim-ports.ts";
import { isGpu, wantsGpus } from "../facts/gpus.ts";
import { holdsResources } from "../facts/task.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimObstacle, ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { claimKey, clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { endMsOf, isDistant, lastEndOf, NEVER, UNKNOWN } from "./blockers.ts";
import { Colleagues } from "./colleagues.ts";
import { isLocal, select, shortlist, ZONE_WAIT_MS } from "./locality.ts";
import { bestOf, countOf, Fitter, LAST_RESORT, UNKNOWN_SCORE, without } from "./openings.ts";
import { STALL_MS, updatePlan } from "./plans.ts";
import { reclaimingOf } from "./queue.ts";
import { admitsCount, meteredOf, promisedBefore, quotaObstacle } from "./quota.ts";
import { isNoGainFor } from "./same-size.ts";
import { waitingOf } from "./standing.ts";

/**
 * SOONEST takes the best openings. NOW leaves a hold only for room that is free already, because
 * nothing else is sure to be sooner. AROUND avoids the holds whose blockers have no known end.
 * MORE keeps all holds, whose tasks may be stopping already, and adds the best other openings.
 */
export type Aim = "SOONEST" | "NOW" | "AROUND" | "MORE";

interface Where {
  readonly agentIds: readonly AgentId[];
  readonly aim: Aim;
  /** The most instances on each agent. Agents that it does not list get none. */
  readonly caps?: ReadonlyMap<AgentId, number> | undefined;
  /**
   * Keeps the instances that a catching-up claim already holds, and with the aim NOW adds one.
   * Otherwise the planner's moves could drop a hold and take it again in an infinite loop.
   */
  readonly keepsCount?: true;
}

/** Among equal openings, a claim keeps its own agents and spares those of later claims. */
const OWN_BONUS = 0.25;
const DISPLACING_PENALTY = 0.5;
/** More than the tasks of any agent, which an unknown wait is scored by. */
const LONG_WAIT_PENALTY = 1e6;
/** A task is long once it has run so many times as long as the average finished one. */
const LONG_TASK_FACTOR = 2;
/** Unknown scores are too large to have fine fractions. */
const PERCENT = 100;
/** What writing a hold costs, in the allocator's steps. */
export const HOLD_WORK = 100;

/** How many instances the claim's next plan must cover. Only a gang is planned whole if large. */
export function neededBy({ tables }: MasterState, claim: ClaimRow): number {
  const plan = tables.plan.get(keyOf.claim(claim));
  // A gang may have grown since `catchUp` was last reviewed.
  if (plan?.catchUp && claim.together) return claim.count;
  if (plan?.catchUp) return Math.min(plan.catchUp.instances, unservedOf(claim, plan));
  const waiting = waitingOf(claim, plan);
  return claim.together ? waiting : Math.min(waiting, CLAIM_AGENTS_MAX);
}

/** Like `waitingOf`, but with the framework's further instances of the same size. */
export function unservedOf(claim: ClaimRow, { offered, served }: PlanRow): number {
  return claim.together ? claim.count : Math.max(0, mostOf(claim) - offered - served);
}

/** Whether the claim may hold for fewer instances than `neededBy`. */
export function takesFewer({ tables }: MasterState, claim: ClaimRow): boolean {
  return !claim.together && tables.plan.get(keyOf.claim(claim))?.catchUp !== undefined;
}

export function instancesOf(holds: readonly Pick<HoldRow, "instances">[]): number {
  return holds.reduce((sum, { instances }) => sum + instances, 0);
}

/** The agent's openings, scored for a plan. */
export function scoredOpenings(turn: Turn, fitter: Fitter, agent: AgentRow, aim: Aim): Opening[] {
  const { state, nowMs } = turn;
  state.claims.work -= 5;
  if (!fitter.mayHold(agent, nowMs)) return [];
  const isPaused = state.claims.paused.has(fitter.key);
  // Room that comes too late for a maintenance window helps only if its tasks end early.
  const isLate = ({ readyMs }: Opening): boolean =>
    readyMs > nowMs && readyMs !== UNKNOWN && fitter.meetsMaintenance(agent, readyMs);
  const isCatchingUp =
    aim !== "NOW" && (takesFewer(state, fitter.claim) || lagsWhileReclaiming(state, fitter));
  const plain = fitter.openingsOf(agent);
  if (plain.length === 0) return [];
  const ranked = isCatchingUp
    ? gainsFirst(turn, fitter, agent, plain)
    : gangOpenings(turn, fitter, agent, plain);
  const isRebuilt = state.index.hasVictims(fitter.key) && !state.claims.starts.has(fitter.key);
  const all = isRebuilt ? ownVictimsFirst(state, fitter, agent, ranked) : ranked;
  const openings = (wantsGpus(fitter.claim) ? idleGpusFirst(fitter, agent, all) : all)
    .filter((it) => !isPaused || !isDistant(it.readyMs, nowMs))
    .map((it) => (isLate(it) ? { ...it, score: UNKNOWN_SCORE + LAST_RESORT } : it));
  const holds = state.index.holdsOfAgent(agent.id);
  if (holds.length === 0 && aim !== "NOW") return openings;
  const { frameworkId, id } = fitter.claim;
  const own = holds.find((hold) => hold.frameworkId === frameworkId && hold.claimId === id);
  const shift = own ? -OWN_BONUS : holds.length > 0 ? DISPLACING_PENALTY : 0;
  let left = own?.instances ?? 0;
  return openings.flatMap((opening) => {
    const isLimited = aim === "NOW" && opening.readyMs > 0;
    const count = isLimited ? Math.min(opening.count, left) : opening.count;
    const held = aim === "MORE" ? Math.min(count, left) : 0;
    left = Math.max(0, left - count);
    const isStalled = aim === "AROUND" && own !== undefined && opening.readyMs === UNKNOWN;
    const score = opening.score + (isStalled ? LAST_RESORT : shift);
    const rest = count > held ? [{ ...opening, count: count - held, score }] : [];
    return held > 0 ? [{ ...opening, count: held, score: -1 }, ...rest] : rest;
  });
}

/** Comparing colleagues reads all their tasks, which a scan must not do for each agent. */
const lagging = new WeakMap<Fitter, boolean>();

/**
 * Whether the claim's person would catch up with a colleague, but for the role's right to reclaim
 * (`catch-up.ts`). That right may find no victim, and the claim must then gain its room by waiting.
 */
function lagsWhileReclaiming(state: MasterState, fitter: Fitter): boolean {
  const { claim, key } = fitter;
  if (claim.together || mostOf(claim) < 2 * claim.count || state.index.hasVictims(key))
    return false;
  const lags =
    lagging.get(fitter) ??
    (reclaimingOf(state, claim, { ignoresHolds: true }) !== undefined &&
      new Colleagues(state).lagOf(claim).with(scaleQuantities(claim.resources, 2)) >= 0);
  lagging.set(fitter, lags);
  return lags;
}

/** A claim may have thousands of victims, which a scan must not read for each agent. */
const lastEnds = new WeakMap<Fitter, number>();

/**
 * A plan that is made again during a notice, as after a restart, leaves other claims the room of
 * their victims. What it would leave them instead may be too scattered for their instances.
 */
function ownVictimsFirst(
  { index }: MasterState,
  fitter: Fitter,
  agent: AgentRow,
  openings: Opening[],
): Opening[] {
  const others = index
    .tasksOfAgent(agent.id)
    .filter((it) => holdsResources(it) && !(it.preemption && preemptorOf(it) === fitter.key));
  if (!others.some(({ preemption }) => preemption)) return openings;
  const lastMs = lastEnds.get(fitter) ?? lastEndOf(index.victims(fitter.key));
  lastEnds.set(fitter, lastMs);
  return rescoredBeyond(openings, fitter.instancesBeside(agent, others), ({ score }) =>
    Math.max(score, lastMs + 1),
  );
}

/** Among waits of unknown length, a GPU that only lacks CPUs comes before one that is in use. */
function idleGpusFirst(fitter: Fitter, agent: AgentRow, openings: readonly Opening[]): Opening[] {
  const busy = fitter.occupantsOf(agent).filter(({ resources }) => resources.some(isGpu));
  return rescoredBeyond(openings, fitter.instancesBeside(agent, busy), penalized);
}

/**
 * Room that the client's ordinary tasks of this size will leave is no gain, so it comes last. Those
 * tasks also keep renewing the hold, so `turnover.ts` would never move it away from long tasks.
 */
function gainsFirst(
  turn: Turn,
  fitter: Fitter,
  agent: AgentRow,
  plain: readonly Opening[],
): Opening[] {
  const { state, nowMs } = turn;
  const tasks = state.index.tasksOfAgent(agent.id).filter(holdsResources);
  const isOwn = isNoGainFor(fitter.claim);
  const delivered = deliveredOn(state, fitter, agent);
  const own = [...tasks.filter(isOwn), ...delivered];
  const oldMs = nowMs - LONG_TASK_FACTOR * (state.claims.meanLengthMs ?? Infinity);
  const long = tasks.filter(
    (it) => (it.launchedMs ?? 0) < oldMs && endMsOf(state, it) >= UNKNOWN && !isOwn(it),
  );
  const ranked = leaderFirst(turn, fitter, agent, { plain, staying: [...delivered, ...long] });
  if (own.length + long.length === 0) return ranked;
  // Without the endless tasks, the room of an own task would count as a gain.
  const staying = [...own, ...tasks.filter((it) => !isOwn(it) && endMsOf(state, it) === NEVER)];
  const gains = fitter.instancesBeside(agent, staying);
  const soon =
    long.length > 0 ? fitter.instancesBeside(agent, [...new Set([...staying, ...long])]) : gains;
  const openings = rescoredBeyond(ranked, soon, penalized);
  return rescoredBeyond(openings, gains, () => UNKNOWN_SCORE + LAST_RESORT);
}

/** The next hold is placed while the last delivery has yet to become a task. */
function deliveredOn(
  { index }: MasterState,
  { key }: Fitter,
  agent: AgentRow,
): Pick<TaskRow, "resources">[] {
  return index
    .offersOfAgent(agent.id)
    .filter((it) => it.delivery && claimKey(it.frameworkId, it.delivery.claimId) === key)
    .map(({ resources }) => ({ resources: resources.filter((it) => !isPorts(it)) }));
}

/** A gang that catches up prefers what `gainsFirst` does, unless that costs it a known start. */
function gangOpenings(turn: Turn, fitter: Fitter, agent: AgentRow, plain: Opening[]): Opening[] {
  const [{ state }, { claim }] = [turn, fitter];
  if (!claim.together || plain.at(-1)?.readyMs !== UNKNOWN) return plain;
  // The end of its predecessor's member would fill the hold, and free what that had collected.
  const tasks = mostOf(claim) >= 2 * claim.count ? state.index.tasksOfAgent(agent.id) : undefined;
  const own = tasks
    ? [...tasks.filter(isNoGainFor(claim)), ...deliveredOn(state, fitter, agent)]
    : [];
  let ranked = leaderFirst(turn, fitter, agent, { plain, staying: [] });
  if (tasks && own.length > 0 && state.allocation.isBelowShare(claim)) {
    const endless = tasks.filter((it) => holdsResources(it) && endMsOf(state, it) === NEVER);
    const gains = fitter.instancesBeside(agent, [...new Set([...own, ...endless])]);
    // Beside such a member, room that other tasks may free first is still the better one.
    ranked = rescoredBeyond(rescoredBeyond(ranked, 0, penalized), gains, penalized);
  }
  return [
    ...plain.filter(({ readyMs }) => readyMs !== UNKNOWN),
    ...ranked.filter(({ readyMs }) => readyMs === UNKNOWN),
  ];
}

/**
 * A claim catches up at the expense of its team's leader, since other teams would take their room
 * back. The more of the leader's tasks an agent has, the sooner enough of them end.
 */
function leaderFirst(
  { state: { tables, index }, nowMs }: Turn,
  fitter: Fitter,
  agent: AgentRow,
  { plain, staying }: { plain: readonly Opening[]; staying: readonly Pick<TaskRow, "resources">[] },
): Opening[] {
  const leader = tables.plan.get(fitter.key)?.catchUp?.leader;
  if (leader === undefined) return [...plain];
  const tasks = index.tasksOfAgent(agent.id).filter(holdsResources);
  const others = tasks.filter(
    (it) => (clientKey(it) === clientKey(fitter.claim) ? personOf(it) : clientKey(it)) !== leader,
  );
  const count = fitter.instancesBeside(agent, [...new Set([...others, ...staying])]);
  const ofLeader = Math.max(1, tasks.length - others.length);
  const openings = plain.map((it) =>
    it.readyMs === UNKNOWN
      ? { ...it, score: UNKNOWN_SCORE + ((it.score - UNKNOWN_SCORE) * PERCENT) / ofLeader }
      : it,
  );
  // A time limit does not make other room better than the leader's, but the sooner one is better.
  return rescoredBeyond(openings, count, ({ readyMs, score }) => {
    if (readyMs <= nowMs) return score;
    if (readyMs === UNKNOWN) return score + LONG_WAIT_PENALTY / 2;
    const minutes = Math.min((readyMs - nowMs) / 60_000, LONG_WAIT_PENALTY / 4);
    return UNKNOWN_SCORE + LONG_WAIT_PENALTY / 4 + minutes;
  });
}

/** Gives another score to the room for all but the first `kept` instances. */
function rescoredBeyond(
  openings: readonly Opening[],
  kept: number,
  scoreOf: (opening: Opening) => number,
): Opening[] {
  if (countOf(openings) <= kept) return [...openings];
  let left = kept;
  return openings.flatMap((opening) => {
    const count = Math.min(opening.count, left);
    left -= count;
    const rest = { ...opening, count: opening.count - count, score: scoreOf(opening) };
    return [{ ...opening, count }, rest].filter((it) => it.count > 0);
  });
}

function penalized({ score, readyMs }: Opening): number {
  return score + (readyMs === UNKNOWN ? LONG_WAIT_PENALTY : 0);
}

/**
 * Plans the claim on the best of its present agents and these. Changes nothing if that gives no
 * complete plan. The claim must be in `claims.ranks`, and `settleClaims` must follow in this turn.
 */
export function placeClaim(
  turn: Turn,
  claim: ClaimRow,
  { agentIds, aim, caps, keepsCount }: Where,
): ClaimObstacle | undefined {
  const { state } = turn;
  const fitter = new Fitter(state, claim);
  const holds = state.index.holdsOfClaim(fitter.key);
  const plan = state.tables.plan.get(fitter.key);
  const isPart = plan !== undefined && takesFewer(state, claim);
  const [all, held] = [neededBy(state, claim), instancesOf(holds)];
  // A claim that catches up takes free room without giving up what it holds.
  const grows = isPart && keepsCount && aim === "NOW" && admitsCount(state, claim, held + 1);
  const most = isPart && keepsCount ? Math.min(unservedOf(claim, plan), held + Number(grows)) : 0;
  const needed = Math.max(most, aim === "NOW" ? Math.min(all, held) : all);
  const spare = (isLocal(claim) && holds.length > 0 && state.claims.openings.get(fitter.key)) || [];
  const openings = [
    ...new Set([...holds.map(({ agentId }) => agentId), ...agentIds, ...spare]),
  ].flatMap((id) => {
    const agent = state.tables.agent.get(id);
    const found = agent ? scoredOpenings(turn, fitter, agent, aim) : [];
    return caps ? bestOf(found, caps.get(id) ?? 0) : found;
  });
  const { best, awaits } = select(turn, fitter, { openings, needed, isMove: aim === "NOW" });
  const counts = new Map<AgentId, number>();
  for (const { agentId, count } of best) counts.set(agentId, (counts.get(agentId) ?? 0) + count);
  const places = [...counts].map(([agentId, instances]) => {
    const agent = defined(state.tables.agent.get(agentId), "an opening has its agent");
    return { agentId, instances, wanted: fitter.wantedOn(agent, instances) };
  });
  const instances = instancesOf(places);
  if (instances < (isPart ? Math.min(1, needed) : needed))
    return { type: "NO_ROOM", instances, ...(awaits === "REGION" && { isInRegion: true }) };
  if (allocationOf(state).quota() !== undefined) {
    const promised = promisedBefore(state, fitter.key);
    const obstacle = quotaObstacle(state, claim, { metered: meteredOf(state, places), promised });
    if (obstacle !== undefined) return obstacle;
  }
  // The claim may get precedence, and later plans may no longer fit into quota.
  if (holds.length === 0) state.claims.queueChanged();
  if (isLocal(claim)) {
    // A gang changes its zone or region only as a whole, so it collects the free room there.
    const free = openings.filter(({ agentId, readyMs }) => readyMs === 0 && !counts.has(agentId));
    const kept = shortlist(state, claim, { openings: free, needed }).map((it) => it.agentId);
    if (caps === undefined) state.claims.openings.set(fitter.key, kept);
    if (awaits === "ZONE" && state.tables.plan.get(fitter.key)?.zoneWaitEndsMs === undefined)
      updatePlan(state, claim, { zoneWaitEndsMs: turn.nowMs + ZONE_WAIT_MS });
  }
  const changesBefore = state.changes.length;
  for (const hold of holds)
    if (!counts.has(hold.agentId)) state.tables.hold.delete(keyOf.hold(hold));
  for (const place of places) putHold(turn, claim, place);
  // Room that a gang has passed over is not progress.
  if (aim === "NOW" && isLocal(claim) && state.changes.length === changesBefore) return undefined;
  if (places.length > 0 && !state.claims.starts.has(fitter.key))
    state.claims.starts.set(fitter.key, undefined);
  state.claims.holdsChanged(fitter.key);
  updatePlan(state, claim, {
    obstacle: undefined,
    stalledMs: turn.nowMs + STALL_MS,
    ...(holds.length === 0 && { plannedMs: turn.nowMs }),
  });
  return undefined;
}

/**
 * If claims that preempt took each other's room, what is left might fit neither. So one moves only
 * to the room that no hold on the agent wants. Returns the caps for that move, which are empty if
 * the room is too small, or undefined if the claim may move freely.
 */
export function capsBesideReclaimers(
  { allocation, claims, index }: MasterState,
  fitter: Fitter,
  agent: AgentRow,
): Where["caps"] {
  if (!index.hasVictims(fitter.key)) return undefined;
  const isShared = index
    .holdsOfAgent(agent.id)
    .map(({ frameworkId, claimId }) => claimKey(frameworkId, claimId))
    .some((key) => key !== fitter.key && claims.precedences.get(key)?.reclaimsAt !== undefined);
  if (!isShared) return undefined;
  const unwanted = index
    .holdsOfAgent(agent.id)
    .reduce(
      (rest, it) => without(rest, without(it.wanted, withEarlyRoom(it).resources)),
      allocation.free(agent) ?? [],
    );
  const more = fitter.instancesIn(common(unwanted, fitter.usableOf(agent)));
  if (more === 0) return new Map();
  const caps = new Map(index.holdsOfClaim(fitter.key).map((it) => [it.agentId, it.instances]));
  return caps.set(agent.id, (caps.get(agent.id) ?? 0) + more);
}

/** Plans the claim at another size. Changes nothing unless that succeeds. */
export function placeResized(turn: Turn, resized: ClaimRow, where: Where): void {
  const { state } = turn;
  // Catching up would plan for another number of instances.
  const { catchUp } = state.tables.plan.get(keyOf.claim(resized)) ?? {};
  updatePlan(state, resized, { catchUp: undefined });
  const isPlaced = placeClaim(turn, resized, where) === undefined;
  if (isPlaced) state.tables.claim.put(resized);
  else updatePlan(state, resized, { catchUp });
}

/** A new hold is empty until its agent is filled, which cannot wait if others hold there too. */
function putHold(
  { state, nowMs }: Turn,
  { frameworkId, id: claimId, role }: ClaimRow,
  place: Pick<HoldRow, "agentId" | "instances" | "wanted">,
): void {
  const { tables, index, claims } = state;
  const all = index.holdsOfAgent(place.agentId);
  const known = all.find((hold) => hold.frameworkId === frameworkId && hold.claimId === claimId);
  if (known?.instances === place.instances && equals(known.wanted, place.wanted)) return;
  claims.work -= HOLD_WORK;
  const resources = known ? common(known.resources, place.wanted) : NO_RESOURCES;
  const { seq = newSeq(state), placedMs = nowMs } = known ?? {};
  tables.hold.put({
    seq,
    frameworkId,
    claimId,
    role,
    ...place,
    resources,
    readyMs: undefined,
    placedMs,
  });
  if (all.length > 0) claims.roomChanged(place.agentId);
  else claims.toFill.add(place.agentId);
}
