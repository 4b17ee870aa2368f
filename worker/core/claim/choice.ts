/** Describes a claim's shortage to `preemption/victims.ts`, and has it choose. No row changes. */

import type { AgentId } from "../../protocol/ids.ts";
import { RETURN_WINDOW_MS } from "../../protocol/runs/batch.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { perAgentOf } from "../facts/claim.ts";
import { countedSizeOf, isGpu, wantsGpus } from "../facts/gpus.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import { spareOf } from "../preemption/budgets.ts";
import type { Choice, Shortage } from "../preemption/victims.ts";
import type { Bounds } from "../share/reclaim.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { lastEndOf } from "./blockers.ts";
import {
  type Candidate,
  candidateOf,
  type Entitlement,
  excessOf,
  type Members,
  ranksOf,
  roomBy,
  rowsOf,
  unitsByAgent,
} from "./candidates.ts";
import { byDomain, domainOf, fitsOneRegion, isLocal } from "./locality.ts";
import { type Fitter, rankOf, without } from "./openings.ts";
import { neededBy } from "./place.ts";
import { chooseWithinQuota, quotaShort, retakenKinds } from "./quota-victims.ts";
import { waitingOf } from "./standing.ts";
import { chooseByTeam, countIn } from "./team-choice.ts";

/** How long disruption budgets keep a claim from its role's guarantee. */
const BUDGET_PATIENCE_MS = 600_000;
/** Victims are chosen among so many agents more than the claim has instances. */
const SPARE_AGENTS = 100;

/** A claim that catches up may hold for more than its count, but preempts for no more. */
export function countToFree(state: MasterState, claim: ClaimRow): number {
  const plan = state.tables.plan.get(keyOf.claim(claim));
  return Math.min(neededBy(state, claim), waitingOf(claim, plan));
}

export interface Wish {
  /** How many instances to make room for. */
  readonly count: number;
  /** The claim's present victims. */
  readonly known: readonly TaskRow[];
  /** Agents beyond the claim's plan that may have room without victims. */
  readonly open?: readonly AgentId[];
}

export function choose(
  turn: Turn,
  fitter: Fitter,
  entitlement: Entitlement,
  wish: Wish,
): Choice<Candidate> | undefined {
  const soon = chooseFrom(turn, fitter, entitlement, { ...wish, fromMs: 0 });
  const fromMs = soon && countIn(soon) > 0 ? 0 : othersFreedMs(turn, fitter, entitlement);
  const later = fromMs > 0 ? chooseFrom(turn, fitter, entitlement, { ...wish, fromMs }) : undefined;
  // `unneeded` judges the room at the last victim's end, so one victim must last until `fromMs`.
  const endsLater = ({ role }: Candidate): boolean =>
    turn.nowMs + (entitlement.noticeOf(role) ?? 0) >= fromMs;
  return later?.victims.some(endsLater) ? later : soon;
}

/**
 * When other claims' victims end after the shortest notice, but within the longest, or else 0.
 * Until then, those claims' holds seem to need the room of any further victim.
 */
function othersFreedMs({ state, nowMs }: Turn, { key }: Fitter, entitlement: Entitlement): number {
  if (state.index.victimKeys.size === 0) return 0;
  const notices = [...allocationOf(state).roleUse().byRole()].flatMap(
    ([role]) => entitlement.noticeOf(role) ?? [],
  );
  const [firstMs, lastMs] = [nowMs + Math.min(...notices), nowMs + Math.max(...notices)];
  if (lastMs <= firstMs) return 0;
  return state.index
    .victims()
    .filter((it) => holdsResources(it) && preemptorOf(it) !== key)
    .map(({ preemption }) => preemption?.endsMs ?? 0)
    .reduce((ms, it) => (firstMs < it && it <= lastMs ? Math.max(ms, it) : ms), 0);
}

/** Counts the room that is free by `fromMs`, if that is later than the shortest notice. */
function chooseFrom(
  turn: Turn,
  fitter: Fitter,
  entitlement: Entitlement,
  { count, known, open = [], fromMs }: Wish & { readonly fromMs: number },
): Choice<Candidate> | undefined {
  const { state, nowMs } = turn;
  const { claim, key } = fitter;
  const byAgent = preemptibleNow(turn, claim, entitlement);
  const holds = state.index.holdsOfClaim(key).map(({ agentId }) => agentId);
  const planned = [...holds, ...open, ...(state.claims.openings.get(key) ?? [])];
  const agentIds = new Set([...planned, ...likelyAgents(turn, fitter, byAgent, count)]);
  const units = new Set([...agentIds].flatMap((id) => byAgent.get(id) ?? []));
  const short = quotaShort(state, claim, { count });
  // A limit may be used up anywhere, but any of the likely agents frees headroom.
  const isOwn = (it: Members): boolean => topRole(it.role) === topRole(claim.role);
  const own = short.length > 0 ? [...new Set([...byAgent.values()].flat())].filter(isOwn) : [];
  if (units.size + own.length === 0 && claim.asked === undefined) return undefined;
  // Tasks that end by themselves within the shortest notice need none.
  let noticeMs = units.size + own.length === 0 ? 0 : Infinity;
  for (const { role } of [...units, ...own])
    noticeMs = Math.min(noticeMs, entitlement.noticeOf(role) ?? 0);
  const executors = holds.flatMap((id) => state.index.executorsOfAgent(id));
  const atMs = Math.max(fromMs, nowMs + noticeMs, lastEndOf([...known, ...executors]));
  const room = new Map<string, Quantities>();
  for (const id of new Set([...agentIds, ...known.map(({ agentId }) => agentId)])) {
    const agent = state.tables.agent.get(id);
    if (agent && fitter.mayHold(agent, nowMs)) room.set(id, roomBy(fitter, { agent, atMs }));
  }
  const weighed = [...new Set([...units, ...own])].map((unit) =>
    candidateOf(turn, fitter, { unit, atMs }),
  );
  const budgets = spareOf(state, new Set(weighed.flatMap(({ disrupts }) => [...disrupts.keys()])));
  // Instances that are being offered do not count toward the role's use yet.
  const gained = count + (state.tables.plan.get(key)?.offered ?? 0);
  const [excess, spare] = [excessOf(state, claim), new Map(budgets)];
  const bounds: Bounds = { excess, preferred: new Map(), spare, count: gained };
  const candidates = weighed
    .filter(({ frees }) => frees.size > 0)
    .map((it) => withinFairShare(state, entitlement, it, bounds));
  const perAgent = perAgentOf(claim) ?? Infinity;
  const shortage = { shape: fitter.shape, count, perAgent, room, units: candidates, spare, excess };
  const stricter = bounds.preferred.size > 0 && new Map([...excess, ...bounds.preferred]);
  const close = (it: Shortage<Candidate>) =>
    (stricter && chooseBesideGpuHolds(turn, fitter, { ...it, excess: stricter })) ||
    chooseBesideGpuHolds(turn, fitter, it);
  const size = countedSizeOf(state, claim);
  const whole = chooseCovered(state, claim, shortage, (it) =>
    chooseWithinQuota(state, it, { short, size, choose: close }),
  );
  if (whole !== undefined) return whole;
  const lapsesMs = entitlement.isGuaranteed ? claim.createdMs + BUDGET_PATIENCE_MS : Infinity;
  if (budgets.size > 0 && nowMs < lapsesMs && lapsesMs < Infinity)
    state.claims.reviewPreemptionAt(lapsesMs);
  // The other instances keep their holds and wait for their blockers, or are claimed later.
  const isSized =
    claim.asked !== undefined && (entitlement.isGuaranteed || Boolean(entitlement.reclaim));
  const acceptsFewer = !claim.together && (holds.length > 0 || isSized);
  if (nowMs >= lapsesMs)
    return chooseClose(turn, fitter, { ...shortage, acceptsFewer, spare: new Map() });
  return acceptsFewer ? chooseByTeam(turn.state, { ...shortage, acceptsFewer }) : undefined;
}

/**
 * A victim may lie partly within its team's guarantee, which then keeps that part of its room. If
 * the claim needs it, victims that lie wholly above the guarantees are preferred.
 */
function chooseCovered(
  state: MasterState,
  claim: ClaimRow,
  shortage: Shortage<Candidate>,
  chooseIn: (shortage: Shortage<Candidate>) => Choice<Candidate> | undefined,
): Choice<Candidate> | undefined {
  const first = chooseIn(shortage);
  const excessIn = ({ role }: Candidate) => shortage.excess.get(topRole(role));
  if (!first?.victims.some(excessIn)) return first;
  const [count, size] = [countIn(first), countedSizeOf(state, claim)];
  const retaken = retakenKinds(state, claim, first);
  const lacking = quotaShort(state, claim, { count, victims: first.victims })
    .flatMap(({ left }) =>
      Object.keys(left).filter((kind) => quantityOf(left, kind) < count * quantityOf(size, kind)),
    )
    .concat(retaken);
  if (lacking.length === 0) return first;
  const spare = new Map(shortage.spare);
  const units = shortage.units.map((unit) => {
    const [team, disrupts] = [topRole(unit.role), new Map(unit.disrupts)];
    for (const [kind, excess] of Object.entries(excessIn(unit) ?? {})) {
      const isLent = allocationOf(state).quota()?.lendsTo(team, claim.role);
      if (!lacking.includes(kind) || (isLent && !retaken.includes(kind))) continue;
      const bound = `guarantee of ${kind} ${team}`;
      spare.set(bound, Math.max(0, excess));
      disrupts.set(bound, quantityOf(unit.consumes.get(team) ?? {}, kind));
    }
    return { ...unit, disrupts };
  });
  return chooseIn({ ...shortage, units, spare }) ?? first;
}

function preemptibleNow(
  turn: Turn,
  claim: ClaimRow,
  entitlement: Entitlement,
): ReturnType<typeof unitsByAgent> {
  const { state, nowMs } = turn;
  if (areAllTooYoung(turn, entitlement)) return new Map();
  const byAgent = new Map(unitsByAgent(state, entitlement));
  const mayEnd = (unit: Members): boolean =>
    entitlement.groundOf(unit.role) !== "SHARE" || !isSafe(turn, claim, unit);
  for (const [id, units] of byAgent) {
    // A site returns one machine at a time, and the next one may make the claim needless.
    const fromMs = (state.tables.agent.get(id)?.returnedMs ?? -Infinity) + RETURN_WINDOW_MS;
    if (fromMs > nowMs) {
      byAgent.delete(id);
      state.claims.reviewPreemptionAt(fromMs);
    } else if (entitlement.reclaim) byAgent.set(id, units.filter(mayEnd));
  }
  return [...byAgent.values()].some((units) => units.length > 0) ? byAgent : new Map();
}

/** Saves building the units where only short tasks run, which reclaiming never stops. */
export function areAllTooYoung({ state, nowMs }: Turn, entitlement: Entitlement): boolean {
  const { tables, claims } = state;
  const minRunMs = tables.cluster.get("cluster")?.sharing?.minRunMs;
  if (!minRunMs || !entitlement.reclaim || tables.kept.size + tables.executor.size > 0)
    return false;
  let firstMs = Infinity;
  for (const { role, launchedMs = 0 } of tables.task.values()) {
    const ground = entitlement.groundOf(role);
    if (ground === undefined) continue;
    firstMs = Math.min(firstMs, launchedMs + minRunMs);
    if (ground !== "SHARE" || firstMs <= nowMs) return false;
  }
  claims.work -= tables.task.size;
  if (firstMs < Infinity) claims.reviewPreemptionAt(firstMs);
  return true;
}

/**
 * Reclaiming spares what has just started. It also spares GPU work, unless the claim needs
 * GPUs too.
 */
function isSafe({ state, nowMs }: Turn, claim: ClaimRow, unit: Members): boolean {
  if (!wantsGpus(claim) && rowsOf(unit).some(({ resources }) => resources.some(isGpu))) return true;
  const minRunMs = state.tables.cluster.get("cluster")?.sharing?.minRunMs ?? 0;
  const fromMs = unit.members.reduce((ms, it) => Math.max(ms, (it.launchedMs ?? 0) + minRunMs), 0);
  if (fromMs > nowMs) state.claims.reviewPreemptionAt(fromMs);
  return fromMs > nowMs;
}

/**
 * Adds the bounds of the fair share to a candidate that the claim has no stronger ground against.
 */
function withinFairShare(
  { tables, allocation }: MasterState,
  entitlement: Entitlement,
  candidate: Candidate,
  bounds: Bounds,
): Candidate {
  const { role, members, kept } = candidate;
  if (!entitlement.reclaim || entitlement.groundOf(role) !== "SHARE") return candidate;
  const used = quantitiesOf(rowsOf(candidate).flatMap((it) => allocation.counted(it).resources));
  const endless = kept !== undefined || members.some((it) => isEndless(tables, it));
  const { consumes, disrupts } = entitlement.reclaim.bound(
    { role, used, isEndless: endless },
    bounds,
  );
  return {
    ...candidate,
    // A team loses its batch work before its services.
    priority: candidate.priority + (endless ? 0.5 : 0),
    consumes: new Map([...candidate.consumes, ...consumes]),
    disrupts: new Map([...candidate.disrupts, ...disrupts]),
  };
}

/**
 * An earlier hold takes CPUs and memory with each GPU that it gets (`inProportion`). A victim with
 * such a GPU may therefore leave too little for a claim without GPUs, so others are preferred.
 */
function chooseBesideGpuHolds(
  turn: Turn,
  fitter: Fitter,
  shortage: Shortage<Candidate>,
): Choice<Candidate> | undefined {
  const { state } = turn;
  const isAwaiting = (hold: HoldRow): boolean =>
    rankOf(state, hold) < (state.claims.ranks.get(fitter.key) ?? Infinity) &&
    without(hold.wanted, hold.resources).some(isGpu);
  const freesAwaited = ({ members }: Candidate): boolean =>
    members.some(
      (it) => it.resources.some(isGpu) && state.index.holdsOfAgent(it.agentId).some(isAwaiting),
    );
  const first = chooseClose(turn, fitter, shortage);
  if (wantsGpus(fitter.claim) || !first?.victims.some(freesAwaited)) return first;
  const units = shortage.units.filter((it) => !freesAwaited(it));
  return chooseClose(turn, fitter, { ...shortage, units }) ?? first;
}

/** For a gang, the region with the cheapest victims. One zone wins only if it costs no more. */
function chooseClose(
  turn: Turn,
  fitter: Fitter,
  shortage: Shortage<Candidate>,
): Choice<Candidate> | undefined {
  if (!isLocal(fitter.claim)) return chooseByTeam(turn.state, shortage);
  const rooms = Array.from(shortage.room, ([agentId, room]) => ({ agentId, room }));
  const zones = byDomain(turn.state, rooms, "ZONE");
  const regions = byDomain(turn.state, rooms, "REGION");
  const choices = (zones.length > regions.length ? [...zones, ...regions] : regions).flatMap(
    (group) => {
      const room = new Map(group.map((it) => [it.agentId, it.room]));
      const choice = chooseByTeam(turn.state, { ...shortage, room });
      if (choice === undefined) return [];
      const { victims } = choice;
      const priority = victims.reduce((most, it) => Math.max(most, it.priority), -Number.MAX_VALUE);
      return [{ choice, priority, tasks: victims.reduce((sum, it) => sum + it.tasks, 0) }];
    },
  );
  const [cheapest] = choices.sort((a, b) => a.priority - b.priority || a.tasks - b.tasks);
  if (cheapest !== undefined || regions.length <= 1) return cheapest?.choice;
  return fitsOneRegion(turn, fitter, shortage.count)
    ? undefined
    : chooseByTeam(turn.state, shortage);
}

/** Bounds the search: the agents with the lowest priorities, and then the youngest tasks. */
function likelyAgents(
  { state, nowMs }: Turn,
  fitter: Fitter,
  byAgent: ReturnType<typeof unitsByAgent>,
  instances: number,
): readonly AgentId[] {
  const most = instances + SPARE_AGENTS;
  if (byAgent.size <= most) return [...byAgent.keys()];
  const roles = new Set<string>();
  for (const units of byAgent.values()) for (const { role } of units) roles.add(role);
  const level = new Set(Array.from(roles, topRole)).size === 1 ? 1 : 0;
  const ranks = new Map(Array.from(roles, (role) => [role, ranksOf(state, role)[level]]));
  const sorted = Array.from(byAgent, ([id, units]) => {
    let rank = Infinity;
    let seq = 0;
    for (const { role, members } of units) {
      rank = Math.min(rank, ranks.get(role) ?? 0);
      seq = Math.max(seq, members[0]?.seq ?? 0);
    }
    return { id, units, rank, seq };
  }).sort((a, b) => a.rank - b.rank || b.seq - a.seq);
  const likely: AgentId[] = [];
  // A gang needs enough of them in one region.
  const counts = new Map<string, number>();
  for (const { id, units } of sorted) {
    const region = isLocal(fitter.claim) ? domainOf(state, id, "REGION") : "";
    const count = counts.get(region) ?? 0;
    if (count === most) continue;
    const agent = state.tables.agent.get(id);
    if (agent === undefined || !fitter.mayHold(agent, nowMs)) continue;
    const others = new Set(units.flatMap(({ members }) => members));
    const rest = state.index
      .tasksOfAgent(id)
      .filter((task) => !others.has(task) && !task.preemption);
    if (fitter.instancesBeside(agent, rest) === 0) continue;
    likely.push(id);
    counts.set(region, count + 1);
  }
  return likely;
}
