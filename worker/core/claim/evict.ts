/**
 * Ends the tasks that asked for spare CPUs and stand in a claim's way: with their memory, ports and
 * GPUs, or with the ordinary CPUs that they got instead. They need no notice, and go only once
 * nothing else holds the claim up.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, contains, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { noteEvictor } from "../allocator/evictors.ts";
import { askedOf, mostOf } from "../facts/claim.ts";
import { holdsResources } from "../facts/task.ts";
import { evictTask, markExecutor } from "../preemption/notices.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { type Members, spareUnits, stayingUnits } from "./candidates.ts";
import { awaitsMove } from "./contest.ts";
import { moveWithQuota } from "./hold-quota.ts";
import { bestOf, countOf, Fitter, without } from "./openings.ts";
import { placeResized } from "./place.ts";
import { updatePlan } from "./plans.ts";
import { keepPrecedence } from "./precedence.ts";
import { isKeptOffered, keepsDeclining } from "./preempt.ts";
import { ranksAsGuaranteed, reclaimingOf } from "./queue.ts";
import { countWithinQuota, isCoveredByQuota } from "./quota-victims.ts";
import { canReserve } from "./reserving.ts";
import { openingsBy } from "./resize.ts";
import { waitingOf } from "./standing.ts";

/** Bounds the search for those that use up a quota. */
const QUOTA_VICTIMS_MAX = 100;
/** A claim that has evicted so often without a launch waits between evictions, longer each time. */
const PROMPT_EVICTIONS = 3;
const FIRST_WAIT_MS = 1_000;
const WAIT_MAX_MS = 60_000;
/** Evicting gives a claim no right to the quota of its team's other claims. */
const horizon = "IN_ORDER";

export function evictFor(turn: Turn, claim: ClaimRow): void {
  const { state, nowMs } = turn;
  const { allocation, claims, index, tables } = state;
  const key = keyOf.claim(claim);
  const mayHelp = (agentId: AgentId): boolean =>
    hasSpare(allocation.held(agentId)) ||
    (index.spareKeys.size > 0 &&
      (claims.capped.has(agentId) || index.tasksOfAgent(agentId).some(isSpareWork)));
  const blocked = index
    .holdsOfClaim(key)
    .filter(({ agentId, resources, wanted }) => !contains(resources, wanted) && mayHelp(agentId));
  if (blocked.length === 0 || !mayEvict(turn, claim)) return;
  // If no instance waits, the holds only catch up, and the victims' end could release them.
  const waiting = waitingOf(claim, tables.plan.get(key));
  if (waiting === 0) return;
  if (claim.together && (claims.starts.get(key) ?? Infinity) > nowMs) return;
  const leaving = allocation.hasQuota() ? index.victims().filter(holdsResources) : [];
  if (awaitsQuota(state, claim, leaving)) return;
  // The claim's own offers count toward its quota only once their tasks are launched.
  const { offered = 0 } = tables.plan.get(key) ?? {};
  if (offered > 0 && !isCoveredByQuota(state, claim, { count: offered + waiting, horizon })) return;
  const fitter = new Fitter(state, claim);
  // The claim may yet lose what it holds on an agent with a contest.
  const choices = blocked
    .filter(({ agentId }) => !claims.contests.has(agentId))
    .map((hold) => chooseOn(turn, fitter, hold))
    .filter(({ instances }) => instances > 0);
  if (choices.length === 0) return;
  // A gang needs quota for all its members, also for those that have room.
  const whole = { instances: waiting, victims: choices.flatMap(({ victims }) => victims) };
  const hadVictims = index.hasVictims(key);
  const evicted: Members[] = [];
  let count = 0;
  for (const choice of claim.together ? [whole] : choices) {
    count += choice.instances;
    // Some may have been evicted for the quota of an earlier hold.
    const victims = choice.victims.filter(({ members }) =>
      members.every((it) => !tables.task.get(keyOf.task(it))?.preemption),
    );
    const enough = withQuota(state, claim, { count, victims });
    // More instances would need more quota still, and each search reads every task on spare CPUs.
    if (enough === undefined) return;
    // Quota that a notice frees comes too late, since spare work ends at once.
    const meanwhile = { count, victims: [...evicted, ...enough], horizon: "NOW" } as const;
    if (leaving.length > 0 && !isCoveredByQuota(state, claim, meanwhile)) return;
    // Otherwise the policy might give the room back to the queue that was stopped for the claim.
    if (enough.length > 0) {
      const isForQuota = !isCoveredByQuota(state, claim, { count, horizon: "NOW" });
      if (evicted.length === 0) keepPrecedence(state, key, reclaimingOf(state, claim)?.common);
      if (evicted.length === 0) countEviction(turn, claim);
      const teams = isForQuota ? enough.map(({ role }) => topRole(role)) : [];
      noteEvictor(turn, claim, allocation.hasQuota() ? teams : undefined);
    }
    evicted.push(...enough);
    for (const { members, executors } of enough) {
      for (const task of members) evictTask(turn, task, claim);
      if (members.length === 0) for (const idle of executors) markExecutor(turn, idle, nowMs);
    }
  }
  if (!hadVictims && index.hasVictims(key)) grow(turn, claim);
}

/** Whether a claim that quota bounds must wait for quota or room that is being freed. */
function awaitsQuota(state: MasterState, claim: ClaimRow, leaving: readonly TaskRow[]): boolean {
  if (isCoveredByQuota(state, claim, { count: Infinity, horizon })) return false;
  const key = keyOf.claim(claim);
  // A hold needs room and quota at once. Freed before the other, either would go back to spare
  // work.
  const awaited = leaving.filter((it) => isSpareWork(it) || it.preemption?.isForQuota);
  // The task that has freed the quota may also have freed room, to which the claim will move.
  return awaited.some((it) => preemptorOf(it) === key) || awaitsMove(state, key);
}

function mayEvict(turn: Turn, claim: ClaimRow): boolean {
  const { tables } = turn.state;
  return (
    tables.plan.get(keyOf.claim(claim))?.nextEvictionMs === undefined &&
    !keepsDeclining(turn, claim) &&
    canReserve(turn.state, claim) &&
    !isKeptOffered(turn.state, keyOf.claim(claim)) &&
    tables.framework.get(claim.frameworkId)?.connection.state === "CONNECTED"
  );
}

/** Evicted work restarts at once, so a claim that keeps losing the room would stop it in a loop. */
function countEviction({ state, nowMs }: Turn, claim: ClaimRow): void {
  const evictions = (state.tables.plan.get(keyOf.claim(claim))?.evictions ?? 0) + 1;
  const waitMs = Math.min(WAIT_MAX_MS, FIRST_WAIT_MS * 2 ** (evictions - PROMPT_EVICTIONS));
  const nextEvictionMs = evictions < PROMPT_EVICTIONS ? undefined : nowMs + waitMs;
  updatePlan(state, claim, { evictions, nextEvictionMs });
}

/**
 * Plans a claim that has begun to evict for all that its framework waits for, as far as spare work
 * has the room. The other claims that wait for spare work get equal parts.
 */
function grow(turn: Turn, claim: ClaimRow): void {
  const { state, nowMs } = turn;
  const { allocation, claims, index, tables } = state;
  const { offered = 0, served = 0 } = tables.plan.get(keyOf.claim(claim)) ?? {};
  const most = Math.min(mostOf(claim), CLAIM_AGENTS_MAX);
  if (claim.together || offered + served > 0 || most <= claim.count) return;
  const withCount = (count: number): ClaimRow => ({ ...claim, count, asked: askedOf(claim) });
  const openings = openingsBy(turn, withCount(most), nowMs);
  const others = [...claims.starts].filter(
    ([key, startMs = Infinity]) =>
      startMs > 0 && startMs <= nowMs && !index.hasVictims(key) && !claims.atLimit.has(key),
  );
  const agentIds = [...new Set(openings.map(({ agentId }) => agentId))];
  const victims = allocation.hasQuota() ? agentIds.flatMap((id) => stayingUnits(state, id)) : [];
  const part = Math.ceil(countOf(openings) / (others.length + 1));
  let count = Math.min(most, part, countWithinQuota(state, claim, victims, horizon));
  // In a later tier of the queue, the claim could lose the room of its first victims.
  const tierOf = (it: ClaimRow) => `${ranksAsGuaranteed(state, it)} ${!reclaimingOf(state, it)}`;
  while (count > claim.count && tierOf(withCount(count)) !== tierOf(claim)) count >>= 1;
  if (count <= claim.count) return;
  const best = bestOf(openings, count).map(({ agentId }) => agentId);
  placeResized(turn, withCount(count), { agentIds: best, aim: "MORE" });
}

/** Whether the claim should move to an agent on which it need not wait for ordinary tasks. */
export function gainsByEvicting(turn: Turn, claim: ClaimRow, agentId: AgentId): boolean {
  const { state, nowMs } = turn;
  const key = keyOf.claim(claim);
  if ((state.claims.starts.get(key) ?? Infinity) <= nowMs || state.index.hasVictims(key))
    return false;
  const victims = stayingUnits(state, agentId);
  if (victims.length === 0 || keepsDeclining(turn, claim)) return false;
  if (isCoveredByQuota(state, claim, { count: 1, victims, horizon })) return true;
  // The quota may be freed on another agent, which changes nothing on this one.
  moveWithQuota(state, key, agentId);
  return false;
}

/**
 * Adds the youngest units, on any agent, whose memory uses up the quota that the claim needs.
 * Undefined if that is not enough: what they free would only go to the next task on spare CPUs.
 */
function withQuota(
  state: MasterState,
  claim: ClaimRow,
  { count, victims }: { readonly count: number; readonly victims: readonly Members[] },
): readonly Members[] | undefined {
  const isEnough = (more: readonly Members[]): boolean =>
    isCoveredByQuota(state, claim, { count, victims: [...victims, ...more], horizon });
  if (isEnough([])) return victims;
  const chosen = new Set(victims.flatMap(({ members }) => members));
  const tasks = [...state.index.spareKeys]
    .flatMap((key) => state.tables.task.get(key) ?? [])
    .filter((it) => !chosen.has(it))
    .sort((a, b) => a.seq - b.seq);
  state.claims.work -= tasks.length;
  const isOwn = ({ role }: Members): number => Number(topRole(role) === topRole(claim.role));
  let more = spareUnits(state, tasks)
    .sort((a, b) => isOwn(a) - isOwn(b))
    .slice(-QUOTA_VICTIMS_MAX);
  if (!isEnough(more)) return undefined;
  for (const unit of more) {
    const rest = more.filter((it) => it !== unit);
    if (isEnough(rest)) more = rest;
  }
  return [...victims, ...more];
}

/** The youngest units that must go, so that the `instances` can start. */
function chooseOn(
  { state, nowMs }: Turn,
  fitter: Fitter,
  hold: HoldRow,
): { readonly instances: number; readonly victims: readonly Members[] } {
  const agent = defined(state.tables.agent.get(hold.agentId), "a hold has its agent");
  const instancesIn = (room: Resources): number =>
    fitter.instancesHeld({ ...hold, resources: common(hold.wanted, room) });
  let room = fitter.paperOf(agent, nowMs);
  for (const { resources, yields } of fitter.occupantsOf(agent))
    if (!yields) room = without(room, resources);
  const instances = instancesIn(room);
  const victims: Members[] = [];
  for (const unit of instances > 0 ? stayingUnits(state, agent.id) : []) {
    const rows = [...unit.members, ...unit.executors];
    const rest = without(
      room,
      rows.reduce((sum, it) => add(sum, it.resources), NO_RESOURCES),
    );
    if (instancesIn(rest) < instances) victims.push(unit);
    else room = rest;
  }
  return { instances, victims };
}
