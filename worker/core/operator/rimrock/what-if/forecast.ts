/**
 * Predicts what the claims of services would preempt, for their plans. The planner chooses the
 * victims. Each round then replaces them with the new instances, as if their notice had passed.
 */

import { builtInOfPrincipal } from "../../../../api/built-ins.ts";
import type { AgentId, ExecutorId, FrameworkId } from "../../../../protocol/ids.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { add, common } from "../../../../resources/algebra.ts";
import { defined } from "../../../../std/assert.ts";
import { groupsOf } from "../../../../std/groups.ts";
import { prng } from "../../../../std/prng.ts";
import { Entitlement, type Members, membersOf } from "../../../claim/candidates.ts";
import { choose } from "../../../claim/choice.ts";
import { creditOf } from "../../../claim/kept-quota.ts";
import { bestOf, claimKeyOf, Fitter } from "../../../claim/openings.ts";
import { clientsAhead, ORDER_WORK } from "../../../claim/precedence.ts";
import { QUEUE_WORK, queueOf, readPositions } from "../../../claim/queue.ts";
import { isChoiceCovered, leftByLimit } from "../../../claim/quota-victims.ts";
import { canReserve } from "../../../claim/reserving.ts";
import { openingsBy } from "../../../claim/resize.ts";
import { countIn } from "../../../claim/team-choice.ts";
import { isOwed } from "../../../facts/claim.ts";
import { noticeOf, outranks, prioritiesOf } from "../../../facts/role.ts";
import { holdsResources } from "../../../facts/task.ts";
import { resourcesOf, runningOn, runsUnder } from "../../../offer/loan.ts";
import { isOrdinary } from "../../../offer/offer.ts";
import { unitsIn } from "../../../preemption/units.ts";
import { type AskedClaim, CLAIM_AGENTS_MAX } from "../../../request/validate.ts";
import type { Opening } from "../../../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../../../state/claim-rows.ts";
import type { TableName, TaskRow } from "../../../state/rows.ts";
import { type MasterState, newSeq } from "../../../state/state.ts";
import { claimKey, clientKey, keyOf, taskKey } from "../../../state/tables.ts";
import type { Turn } from "../../../state/turn.ts";

/** In the allocator's steps. The wishes that it does not reach get no forecast. */
const WORK_MOST = 2_000_000;
/** Only the first wishes are ordered by priority, so that later ones cannot use up their work. */
const SORTED_MAX = 16;

export interface ServiceWish extends Omit<rimrock.WhatIfService, "claim"> {
  readonly claim: AskedClaim;
}

/** How far the forecast of one wish has come. */
interface Progress {
  readonly claim: ClaimRow;
  /** The tasks that it has yet to replace. */
  readonly old: TaskRow[];
  readonly agents: string[];
  readonly avoidedAgents: string[];
  readonly choices: Chosen[];
  /** The choices of other wishes that have freed some of its room. */
  readonly shared: Set<Chosen>;
  /** How long the policy or other wishes' notices delay some of its preemptions. */
  waitMs: number;
}

type Chosen = NonNullable<ReturnType<typeof choose>> & {
  /** The victims of other claims whose room it takes. */
  readonly stopping?: readonly Members[];
};

/** Call it in a rehearsal, which restores all but the rows. */
export function forecast(
  state: MasterState,
  nowMs: number,
  wishes: readonly ServiceWish[],
): readonly rimrock.WhatIfRoom[] {
  const { claim, framework, hold, role } = state.tables;
  const services = framework.rows().find((it) => builtInOfPrincipal(it.principal) === "services");
  const isPreemptible = role.rows().some(({ noticeMs }) => noticeMs !== undefined);
  if (!services || (!isPreemptible && hold.size === 0)) return [];
  const roles = new Set(wishes.map((it) => it.claim.role));
  const turn = { state, nowMs, random: prng(1), principal: {}, effects: [] };
  state.claims.work = WORK_MOST;
  // A client that suppresses offers has no place in the policy's order.
  const suppressedRoles = services.suppressedRoles.filter((it) => !roles.has(it));
  framework.put({ ...services, suppressedRoles });
  for (const id of new Set(wishes.flatMap(({ drained = [] }) => drained))) deactivate(state, id);
  // A service that moves stops claiming for the instances that it adds.
  for (const wish of wishes) {
    const key = claimKey(services.id, wish.claim.id);
    // The caller may not see other roles' claims.
    if (claim.get(key)?.role !== wish.claim.role) continue;
    for (const it of state.index.holdsOfClaim(key)) hold.delete(keyOf.hold(it));
    claim.delete(key);
  }
  const all = wishes.map((wish) => ({ wish, progress: progressOf(turn, services.id, wish) }));
  const lasting = all.flatMap(({ wish, progress }) => (wish.is_temporary ? [] : progress));
  // Only a stored claim counts toward its role's fair share, and so lowers those of the others.
  for (const it of lasting) claim.put(it.claim);
  readPositions(state);
  const done = new Set<Progress>();
  // A more urgent service preempts first, which may bring its victims' team down to its fair share.
  const urgent = all
    .slice(0, SORTED_MAX)
    .filter(({ wish }) => !wish.is_temporary)
    .sort((a, b) => byPriority(state, a.progress.claim, b.progress.claim));
  const inOrder = all.map((it) => (it.wish.is_temporary ? it : (urgent.shift() ?? it)));
  for (const { wish, progress } of inOrder) {
    if (state.claims.work <= 0) break;
    const mark = state.changes.length;
    if (wish.stops_first) stopOld(state, progress, 1);
    advance(turn, progress, lasting);
    advanceLater(turn, progress, lasting);
    if (wish.is_temporary) undoFrom(state, mark);
    done.add(progress);
  }
  const end = all.findIndex(({ progress }) => !done.has(progress));
  const reached = all.slice(0, end < 0 ? undefined : end).map(({ progress }) => progress);
  if (lasting.length > 1) advanceAfterNotices(turn, lasting);
  const contested = reached.filter((it) => mayWinContest(turn, it));
  undoFrom(state, 0);
  return reached.map((it) => ({
    ...roomOf(state, it),
    ...(contested.includes(it) && { is_contested: true }),
  }));
}

function byPriority(state: MasterState, a: ClaimRow, b: ClaimRow): number {
  const [ofA, ofB] = [prioritiesOf(state, a.role), prioritiesOf(state, b.role)];
  const depth = (ofA.length > ofB.length ? ofA : ofB).findIndex(
    (_, at) => (ofA[at] ?? 0) !== (ofB[at] ?? 0),
  );
  return (ofB[depth] ?? 0) - (ofA[depth] ?? 0);
}

/** Whether it lacks room that a contest could take from holds. Nothing tells if one will open. */
function mayWinContest({ state, nowMs, random }: Turn, progress: Progress): boolean {
  const { claim, agents, avoidedAgents } = progress;
  const { allocation, claims, tables } = state;
  if (agents.length === claim.count) return false;
  const left = Object.entries(leftByLimit(state, claim, [], "LATER"));
  if (left.some(([kind, amount]) => amount < (claim.resources[kind] ?? 0))) return false;
  const fitter = new Fitter(state, { ...claim, avoidedAgents });
  const mayLose = (hold: HoldRow): boolean => {
    const holder = tables.claim.get(claimKeyOf(hold));
    if (holder === undefined || claims.work <= 0) return false;
    claims.work -= ORDER_WORK * tables.framework.size;
    const ahead = clientsAhead(state, holder, random, hold.agentId);
    return ahead.some((it) => clientKey(it) === clientKey(claim));
  };
  return groupsOf(tables.hold.rows(), ({ agentId }) => agentId).some((holds) => {
    const agent = tables.agent.get(holds[0]?.agentId ?? "");
    if (!agent || !fitter.mayHold(agent, nowMs)) return false;
    const fitsWith = (lost: readonly HoldRow[]): boolean =>
      fitter.instancesIn(add(allocation.free(agent) ?? [], resourcesOf(lost))) > 0;
    return !fitsWith([]) && fitsWith(holds) && fitsWith(holds.filter(mayLose));
  });
}

/** Its holds would count toward their teams' shares, and its free room toward guarantees. */
function deactivate({ index, tables }: MasterState, id: string): void {
  const agent = tables.agent.get(id);
  if (agent === undefined) return;
  for (const hold of index.holdsOfAgent(agent.id)) tables.hold.delete(keyOf.hold(hold));
  tables.agent.put({ ...agent, service: { state: "DEACTIVATED" } });
}

/**
 * A wish that may preempt nothing still gets what others leave of their victims' room. Or it may
 * preempt once they are served, because their claims no longer lower its fair share.
 */
function advanceAfterNotices(turn: Turn, all: readonly Progress[]): void {
  const { state } = turn;
  const served = all.filter(({ claim, agents }) => agents.length === claim.count);
  const noticeMs = 1_000 * Math.max(0, ...served.map((it) => roomOf(state, it).notice_seconds));
  for (const { claim } of served) state.tables.claim.delete(keyOf.claim(claim));
  for (const it of all.filter((other) => !served.includes(other))) {
    const known = it.choices.length;
    advance(turn, it, all);
    advanceLater(turn, it, all);
    if (it.choices.slice(known).some(({ victims }) => victims.length > 0))
      it.waitMs = Math.max(it.waitMs, noticeMs);
  }
}

function roomOf({ tables }: MasterState, progress: Progress): rimrock.WhatIfRoom {
  const { agents, choices, shared, waitMs } = progress;
  const awaited = [...choices, ...shared].flatMap((it) => [...it.victims, ...(it.stopping ?? [])]);
  const notices = new Set(awaited.map(({ role }) => noticeOf(tables.role, role) ?? 0));
  return {
    agents,
    victim_count: choices.flatMap(({ victims }) => victims).reduce((sum, it) => sum + it.tasks, 0),
    notice_seconds: Math.max(0, ...notices) / 1_000,
    wait_seconds: waitMs / 1_000,
  };
}

function progressOf({ state, nowMs }: Turn, frameworkId: FrameworkId, wish: ServiceWish): Progress {
  const { role, count, avoidedAgents = [] } = wish.claim;
  const seq = newSeq(state);
  const row = { seq, id: `what-if-${seq}`, frameworkId, position: 1, createdMs: nowMs };
  return {
    claim: { ...wish.claim, ...row, count: Math.min(count, CLAIM_AGENTS_MAX) },
    old: (wish.replaces ?? [])
      .flatMap((id) => state.tables.task.get(taskKey(frameworkId, id)) ?? [])
      .filter((task) => task.role === role),
    agents: [],
    avoidedAgents: [...avoidedAgents],
    choices: [],
    shared: new Set(),
    waitMs: 0,
  };
}

function undoFrom(state: MasterState, mark: number): void {
  const [earlier, later] = [state.changes.slice(0, mark), state.changes.slice(mark)];
  // A Change names one of the tables.
  for (const change of later.reverse()) state.tables[change.table as TableName].undo(change);
  state.changes = earlier;
}

/** Adds what the policy lets the claim reclaim once its delays have passed. */
function advanceLater(turn: Turn, progress: Progress, others: readonly Progress[]): void {
  const { claim, agents } = progress;
  const { reclaimAfterMs, minRunMs = 0 } = turn.state.tables.cluster.get("cluster")?.sharing ?? {};
  if (reclaimAfterMs === undefined || agents.length === claim.count) return;
  const [placed, waitMs] = [agents.length, Math.max(minRunMs, claim.reclaims ? 0 : reclaimAfterMs)];
  const reclaiming = { ...progress, claim: { ...claim, reclaims: true } } as const;
  advance({ ...turn, nowMs: turn.nowMs + waitMs }, reclaiming, others);
  if (agents.length > placed) progress.waitMs = waitMs;
}

/** Places as many more of the instances as it can. */
function advance(turn: Turn, progress: Progress, others: readonly Progress[]): void {
  const { state } = turn;
  const { tables, claims } = state;
  const { claim: whole, agents, avoidedAgents, choices, shared } = progress;
  // A claim that may preempt goes ahead of those that only wait.
  const waiting = tables.claim.rows().filter((it) => !outranks(state, it.role, whole.role));
  const passed = new Set(waiting.map(keyOf.claim).filter((key) => !isOwed(state, key)));
  let most = whole.count;
  while (most > 0 && agents.length < whole.count && claims.work > 0) {
    const count = Math.min(most, whole.count - agents.length);
    const size = { count, asked: { count, most: count }, avoidedAgents: [...avoidedAgents] };
    const choice = preempt(turn, { ...whole, ...size, position: 0 }, passed);
    if (choice === undefined) {
      most = count >> 1;
      continue;
    }
    for (const [id, instances] of choice.places) agents.push(...Array(instances).fill(id));
    if (whole.perAgent !== undefined) avoidedAgents.push(...choice.places.keys());
    const isShared = ({ victims, stopping, places }: Chosen): boolean =>
      [...victims.map(({ frees }) => frees), ...(stopping ? [places] : [])].some((agentIds) =>
        [...agentIds.keys()].some((id) => choice.places.has(id)),
      );
    for (const it of others.flatMap((other) => other.choices).filter(isShared)) shared.add(it);
    choices.push(choice);
    stopOld(state, progress, countIn(choice));
  }
  // A claim lasts until its victims have ended.
  const hasVictims = choices.some(({ victims }) => victims.length > 0);
  if (agents.length < whole.count || hasVictims) tables.claim.put(whole);
  else tables.claim.delete(keyOf.claim(whole));
}

function stopOld(state: MasterState, { old }: Progress, count: number): void {
  for (const task of old.splice(0, count)) {
    const pod = runningOn(state, task).filter(runsUnder(task.executorId ?? ""));
    const members = state.index.tasksOfAgent(task.agentId).filter((it) => pod.includes(it));
    remove(state, membersOf(state, members));
  }
}

/** An executor stands for the new instances on each agent. */
function preempt(turn: Turn, claim: ClaimRow, passed: Set<string>): Chosen | undefined {
  const { state } = turn;
  const { tables } = state;
  const { frameworkId, role } = claim;
  tables.claim.put(claim);
  // As in `entitled.ts`, it is in the queue beside its client's earlier claims if it may preempt.
  if (new Entitlement(state, claim).hasTargets())
    state.claims.entitled = new Map(state.claims.entitled).set(keyOf.claim(claim), 0);
  const queue = queueOf(state);
  state.claims.work -= QUEUE_WORK * tables.claim.size;
  const choice = chooseFree(turn, claim, queue) ?? chooseInQueue(turn, claim, { queue, passed });
  if (choice === undefined) return undefined;
  const fitter = new Fitter(state, claim);
  for (const victim of [...choice.victims, ...(choice.stopping ?? [])]) remove(state, victim);
  for (const [agentId, instances] of choice.places) {
    const [seq, agent] = [newSeq(state), defined(tables.agent.get(agentId), "it was chosen")];
    const [id, resources] = [`what-if-${seq}` as ExecutorId, fitter.wantedOn(agent, instances)];
    tables.executor.put({ seq, id, frameworkId, agentId: agent.id, role, resources, info: "{}" });
  }
  return choice;
}

/** A service first gets offers of the room that no claim holds. */
function chooseFree(turn: Turn, claim: ClaimRow, queue: readonly ClaimRow[]): Chosen | undefined {
  const { state, nowMs } = turn;
  const last = [...queue.filter(({ seq }) => seq !== claim.seq), claim];
  state.claims.ranks = new Map(last.map((it, at) => [keyOf.claim(it), at]));
  state.claims.passed = new Set();
  const places = new Map<string, number>();
  const open = openingsBy(turn, claim, nowMs);
  for (const { agentId, count } of bestOf(
    open.length > 0 ? open : unheld(turn, claim),
    claim.count,
  ))
    places.set(agentId, (places.get(agentId) ?? 0) + count);
  const choice = { places, victims: [] };
  return places.size > 0 && isChoiceCovered(state, claim, choice) ? choice : undefined;
}

/** Free room that holds lack the quota or the GPUs for. What the rehearsal frees may be held. */
function unheld({ state, nowMs }: Turn, claim: ClaimRow): readonly Opening[] {
  const { allocation, changes, claims, index, tables } = state;
  if (changes.some(({ table }) => table === "task")) return [];
  const fitter = new Fitter(state, claim);
  claims.work -= tables.hold.size;
  return [...new Set(tables.hold.rows().map(({ agentId }) => agentId))].flatMap((agentId) => {
    const agent = tables.agent.get(agentId);
    if (!agent || !fitter.mayHold(agent, nowMs)) return [];
    const offered = resourcesOf(index.offersOfAgent(agentId).filter(isOrdinary));
    const free = add(allocation.free(agent) ?? [], offered);
    const count = fitter.instancesIn(common(free, fitter.usableOf(agent)));
    return count > 0 ? { agentId, count, readyMs: 0, score: 0 } : [];
  });
}

/** What later claims hold is room for this one, and if it may preempt, what `passed` hold. */
function chooseInQueue(
  turn: Turn,
  claim: ClaimRow,
  { queue, passed }: { readonly queue: readonly ClaimRow[]; readonly passed: Set<string> },
): Chosen | undefined {
  const [{ state, nowMs }, { count }] = [turn, claim];
  state.claims.ranks = new Map(queue.map((it, at) => [keyOf.claim(it), at]));
  const entitlement = new Entitlement(state, claim);
  state.claims.passed = entitlement.hasTargets() ? passed : new Set();
  const chooseBeside = (known: readonly TaskRow[]): Chosen | undefined => {
    const openings = openingsBy(turn, claim, nowMs);
    const open = bestOf(openings, count).map(({ agentId }) => agentId);
    const chosen = choose(turn, new Fitter(state, claim), entitlement, { count, known, open });
    if (!chosen || countIn(chosen) === 0) return undefined;
    // `choose` counts the room of victims that end within the notice, but that room is not free.
    const readyOn = (id: AgentId): number =>
      openings.reduce((sum, it) => sum + (it.agentId === id ? it.count : 0), 0);
    const isAwaited = (id: AgentId): boolean =>
      (chosen.places.get(id) ?? 0) > readyOn(id) && !chosen.victims.some((it) => it.frees.has(id));
    return withStopping(state, chosen, isAwaited);
  };
  const at = queue.findIndex(({ seq }) => seq === claim.seq);
  const later = at < 0 ? [] : queue.slice(at + 1);
  const chooseCovered = (): Chosen | undefined => {
    const chosen = chooseBeside([]) ?? inVictimsRoom(state, later, chooseBeside);
    return chosen && isChoiceCovered(state, claim, chosen) ? chosen : undefined;
  };
  // The holds of later claims give up their quota too, unless it was freed or kept for them.
  const donors = (state.allocation.hasQuota() ? later : []).filter((it) => {
    const key = keyOf.claim(it);
    const keepsQuota = state.index.hasVictims(key) || isOwed(state, key) || creditOf(state, it);
    return (
      !keepsQuota && state.index.holdsOfClaim(key).some(({ resources }) => resources.length > 0)
    );
  });
  const choice =
    chooseCovered() ?? (donors.length > 0 && withoutHolds(state, donors, chooseCovered));
  if (!choice) return undefined;
  return choice.victims.length === 0 || canReserve(state, claim) ? choice : undefined;
}

/** A claim also gets what `later` claims that are preempting have collected, and wait for. */
function inVictimsRoom(
  state: MasterState,
  later: readonly ClaimRow[],
  chooseBeside: (known: readonly TaskRow[]) => Chosen | undefined,
): Chosen | undefined {
  const { index } = state;
  const known = index.victims().filter(holdsResources);
  if (known.length === 0) return undefined;
  const preempting = later.filter((it) => index.hasVictims(keyOf.claim(it)));
  return withoutHolds(state, preempting, () => {
    const collected = chooseBeside([]);
    const choice = collected ? undefined : chooseBeside(known);
    return choice ? withStopping(state, choice, () => true) : collected;
  });
}

/** Adds other claims' victims on those of the chosen agents where the choice awaits them. */
function withStopping(
  state: MasterState,
  choice: Chosen,
  isAwaited: (id: AgentId) => boolean,
): Chosen {
  const known = state.index
    .victims()
    .filter((it) => holdsResources(it) && choice.places.has(it.agentId) && isAwaited(it.agentId));
  if (known.length === 0) return choice;
  return { ...choice, stopping: unitsIn(known).map((it) => membersOf(state, it)) };
}

function withoutHolds<T>(state: MasterState, claims: readonly ClaimRow[], read: () => T): T {
  const mark = state.changes.length;
  for (const hold of claims.flatMap((it) => state.index.holdsOfClaim(keyOf.claim(it))))
    state.tables.hold.delete(keyOf.hold(hold));
  const result = read();
  undoFrom(state, mark);
  return result;
}

function remove({ tables }: MasterState, { members, executors, kept }: Members): void {
  for (const task of members) tables.task.delete(keyOf.task(task));
  for (const executor of executors) tables.executor.delete(keyOf.executor(executor));
  if (kept) tables.kept.delete(keyOf.kept(kept));
}
