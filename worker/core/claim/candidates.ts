/** Which tasks a claim may preempt, described for `preemption/victims.ts`. */

import type { AgentId } from "../../protocol/ids.ts";
import {
  addQuantities,
  isEmptyQuantities,
  meteredIn,
  quantitiesOf,
  quantityOf,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { noticeOf, outranks, prioritiesOf } from "../facts/role.ts";
import { type Holder, holdsResources } from "../facts/task.ts";
import { healthyMembers } from "../preemption/budgets.ts";
import { executorsOf, leavingIn, unitsIn } from "../preemption/units.ts";
import type { Unit } from "../preemption/victims.ts";
import type { Reclaim } from "../share/reclaim.ts";
import type { ClaimRow, Preemption } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { AgentRow, ExecutorRow, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { type Fitter, isSpareExecutor } from "./openings.ts";
import { isWithinGuarantee, reclaimingOf } from "./queue.ts";

/** What is preempted together. An executor without tasks has no members. */
export interface Members {
  readonly role: string;
  readonly members: readonly TaskRow[];
  readonly executors: readonly ExecutorRow[];
  /** Instead of both: what is kept for a preemptible role is no safer than its tasks. */
  readonly kept?: KeptRow;
}

export interface Candidate extends Unit, Members {}

/** What the planner's steps cost for each task that it passes, and for each that it weighs. */
const PASSED_WORK = 1;
const WEIGHED_WORK = 60;

/** Decides by role what one claim may take. */
export class Entitlement {
  readonly isGuaranteed: boolean;
  /** Set if the claim may take back its role's fair share. */
  readonly reclaim: Reclaim | undefined;
  readonly #state: MasterState;
  readonly #role: string;
  readonly #grounds = new Map<string, Preemption["ground"] | undefined>();

  constructor(state: MasterState, claim: ClaimRow) {
    this.isGuaranteed = isWithinGuarantee(state, claim, promisedAhead(state, claim));
    this.reclaim = reclaimingOf(state, claim);
    this.#state = state;
    this.#role = claim.role;
  }

  /** Undefined if the claim may not preempt the role's tasks. */
  noticeOf(role: string): number | undefined {
    return this.groundOf(role) && noticeOf(this.#state.tables.role, role);
  }

  /** The strongest reason that the claim has against the role, if that is preemptible. */
  groundOf(role: string): Preemption["ground"] | undefined {
    if (!this.#grounds.has(role)) this.#grounds.set(role, this.#groundOf(role));
    return this.#grounds.get(role);
  }

  /** False only if no role's tasks can be taken, which saves reading them. */
  isPossible(): boolean {
    const roles = this.#state.tables.role.rows();
    if (!roles.some(({ noticeMs }) => noticeMs !== undefined)) return false;
    if (this.isGuaranteed || this.reclaim) return true;
    return roles.some(({ priority }) => priority !== undefined);
  }

  /** Whether a role that the claim may preempt uses anything, in this team or in any. */
  hasTargets(team?: string): boolean {
    if (!this.isPossible()) return false;
    for (const [role, use] of this.#state.allocation.roleUse().byRole()) {
      this.#state.claims.work -= PASSED_WORK;
      if (team !== undefined && topRole(role) !== team) continue;
      if (!isEmptyQuantities(use) && this.noticeOf(role) !== undefined) return true;
    }
    return false;
  }

  #groundOf(role: string): Preemption["ground"] | undefined {
    if (this.isGuaranteed && topRole(role) !== topRole(this.#role)) return "GUARANTEE";
    if (outranks(this.#state, this.#role, role)) return "PRIORITY";
    return this.reclaim?.isRival(role) ? "SHARE" : undefined;
  }
}

/**
 * What the team's claims are about to use, if they preempt, or are more urgent and fit into the
 * guarantee. Otherwise a further claim would find it unused, and preempt another team for it.
 */
function promisedAhead(state: MasterState, claim: ClaimRow): Quantities {
  const top = topRole(claim.role);
  if (!state.tables.role.get(top)?.quota) return {};
  let sum: Quantities = {};
  const offered = state.tables.plan.rows().filter((it) => it.offered > 0);
  for (const key of new Set([...state.claims.starts.keys(), ...offered.map(keyOf.plan)])) {
    const other = state.tables.claim.get(key);
    if (!other || topRole(other.role) !== top || other.seq === claim.seq) continue;
    const isAhead = state.index.hasVictims(key)
      ? !outranks(state, claim.role, other.role)
      : outranks(state, other.role, claim.role) && isWithinGuarantee(state, other);
    if (!isAhead) continue;
    const holds = state.index.holdsOfClaim(key);
    const count = holds.reduce(
      (all, it) => all + it.instances,
      state.tables.plan.get(key)?.offered ?? 0,
    );
    const amounts = Object.entries(other.resources).map(([kind, each]) => [kind, count * each]);
    if (count > 0) sum = addQuantities(sum, Object.fromEntries(amounts));
  }
  return sum;
}

/** Whether the claim waits for time limits that end after any notice would. */
export function startsLate(
  { state, nowMs }: Pick<Turn, "state" | "nowMs">,
  claim: ClaimRow,
): boolean {
  const key = keyOf.claim(claim);
  const waitMs = (state.claims.starts.get(key) ?? 0) - nowMs;
  if (waitMs <= 0 || state.index.hasVictims(key)) return false;
  return [...state.allocation.roleUse().byRole()].every(
    ([role, use]) => isEmptyQuantities(use) || waitMs > (noticeOf(state.tables.role, role) ?? 0),
  );
}

/** The preemptible roles with a claim. Holds must not matter here, since they follow from this. */
export function preemptibleClaimants({ tables, claims }: MasterState): readonly string[] {
  if (!claims.mayPreempt) return [];
  const roles = new Set(tables.claim.rows().map(({ role }) => role));
  return [...roles].filter((role) => noticeOf(tables.role, role) !== undefined);
}

/** The priority of the role's team, and that of its subrole within the team. */
export function ranksOf(state: MasterState, role: string): readonly [team: number, own: number] {
  const [team = 0, own = 0] = prioritiesOf(state, role);
  return [team, own];
}

/** An executor that has a notice of its own counts as room already. */
export function membersOf(state: MasterState, members: readonly TaskRow[]): Members {
  const executors = executorsOf(state, members).filter(({ preemption }) => !preemption);
  return { role: members[0]?.role ?? "", members, executors };
}

/** By agent, the units that may be taken whole and have no notice yet. It reads every task. */
export function unitsByAgent(
  state: MasterState,
  entitlement: Entitlement,
): ReadonlyMap<AgentId, readonly Members[]> {
  const { task: allTasks, executor: allExecutors } = state.tables;
  // What runs on spare CPUs counts as room already.
  const isBeaten = (row: TaskRow | ExecutorRow | KeptRow) =>
    entitlement.noticeOf(row.role) !== undefined && !isSpareWork(row);
  const tasks = allTasks.rows().filter((task) => holdsResources(task) && isBeaten(task));
  const isStaying = ({ preemption, killedBy }: TaskRow): boolean => !preemption && !killedBy;
  const units = unitsIn(tasks)
    .filter((members) => members.every(isStaying))
    .map((members) => membersOf(state, members));
  const busy = new Set(executorsOf(state, tasks));
  for (const executor of allExecutors.values()) {
    if (isBeaten(executor) && !executor.preemption && !busy.has(executor))
      units.push({ role: executor.role, members: [], executors: [executor] });
  }
  for (const kept of state.tables.kept.values())
    if (isBeaten(kept) && kept.resources.length > 0)
      units.push({ role: kept.role, members: [], executors: [], kept });
  const byAgent = new Map<AgentId, Members[]>();
  for (const unit of units) {
    // An executor is on the agent of its tasks.
    for (const { agentId } of unit.members.length > 0 ? unit.members : rowsOf(unit)) {
      const known = byAgent.get(agentId);
      if (known === undefined) byAgent.set(agentId, [unit]);
      else if (known.at(-1) !== unit) known.push(unit);
    }
  }
  state.claims.work -= PASSED_WORK * (allTasks.size + allExecutors.size);
  return byAgent;
}

export function rowsOf({ members, executors, kept }: Members): readonly Holder[] {
  return kept ? [kept] : [...members, ...executors];
}

/** What reaches its time limit by `atMs` frees nothing, since it counts as room already. */
function lastingOf({ members, executors, kept }: Members, atMs: number): readonly Holder[] {
  if (kept) return [kept];
  const lasting = members.filter(({ terms }) => (terms?.endsMs ?? Infinity) > atMs);
  // A group's executor exits with it.
  const isOver = lasting.length === 0 && members.length > 0 && members.every(({ group }) => group);
  return isOver || executors.length === 0 ? lasting : [...lasting, ...executors];
}

/** By agent, what the claim gains by `atMs` if the unit goes. */
export function freedBy(
  state: MasterState,
  fitter: Fitter,
  { unit, atMs }: { readonly unit: Members; readonly atMs: number },
): ReadonlyMap<string, Quantities> {
  const frees = new Map<string, Quantities>();
  for (const { agentId, resources } of lastingOf(unit, atMs)) {
    const agent = state.tables.agent.get(agentId);
    addTo(frees, agentId, agent ? fitter.usableIn(agent, resources) : {});
  }
  return frees;
}

function addTo(sums: Map<string, Quantities>, key: string, added: Quantities): void {
  const known = sums.get(key);
  sums.set(key, known ? addQuantities(known, added) : added);
}

export function candidateOf(
  { state, nowMs }: { readonly state: MasterState; readonly nowMs: number },
  fitter: Fitter,
  { unit, atMs }: { readonly unit: Members; readonly atMs: number },
): Candidate {
  const { members, executors } = unit;
  const consumes = new Map<string, Quantities>();
  for (const row of lastingOf(unit, atMs))
    addTo(consumes, topRole(row.role), meteredIn(state.allocation.counted(row).resources));
  const tasks = Math.max(1, members.length);
  state.claims.work -= WEIGHED_WORK * tasks;
  return {
    role: unit.role,
    members,
    executors,
    kept: unit.kept,
    priority: ranksOf(state, unit.role)[0],
    tasks,
    lost: members.reduce((sum, task) => sum + lostBy(task, nowMs), 0),
    frees: freedBy(state, fitter, { unit, atMs }),
    disrupts: healthyMembers(state, members),
    consumes,
  };
}

/** CPU time. A task that is being killed has nothing left to lose. */
function lostBy({ state, launchedMs = 0, resources }: TaskRow, nowMs: number): number {
  if (state === "TASK_KILLING") return 0;
  return Math.max(1, nowMs - launchedMs) * Math.max(1, quantityOf(quantitiesOf(resources), "cpus"));
}

/** What the claim has on the agent by then. Negative while earlier claims still lack it. */
export function roomBy(
  fitter: Fitter,
  { agent, atMs }: { readonly agent: AgentRow; readonly atMs: number },
): Quantities {
  const room: Record<string, number> = { ...fitter.amountsIn(fitter.paperOf(agent, atMs)) };
  for (const { resources, endMs } of fitter.occupantsOf(agent)) {
    if (endMs <= atMs) break;
    const used = fitter.usableIn(agent, resources);
    for (const kind of Object.keys(used))
      room[kind] = quantityOf(room, kind) - quantityOf(used, kind);
  }
  return room;
}

/**
 * By top-level role with a guarantee: how far it is above that once its victims have gone. A
 * guarantee does not protect a team from its own claims.
 */
export function excessOf(state: MasterState, claim: ClaimRow): Map<string, Quantities> {
  const excess = new Map<string, Record<string, number>>();
  for (const { name, quota } of state.tables.role.values()) {
    const amounts = Object.entries(quota?.guarantees ?? {}).map(([kind, guarantee]) => [
      kind,
      allocationOf(state).roleUse().usedBy(name, kind) - guarantee,
    ]);
    if (amounts.length > 0 && name !== topRole(claim.role))
      excess.set(name, Object.fromEntries(amounts));
  }
  // Their memory must not expose a role's ordinary tasks, since tasks on spare CPUs go first.
  const spare = excess.size > 0 ? onSpareCpus(state) : [];
  for (const task of new Set([...leavingIn(state), ...spare])) {
    const amounts = excess.get(topRole(task.role)) ?? {};
    const used = meteredIn(state.allocation.counted(task).resources);
    for (const kind of Object.keys(amounts))
      amounts[kind] = quantityOf(amounts, kind) - quantityOf(used, kind);
  }
  return excess;
}

function onSpareCpus({ tables }: MasterState): readonly (TaskRow | ExecutorRow)[] {
  const rows = [...tables.task.rows().filter(holdsResources), ...tables.executor.rows()];
  return rows.filter(isSpareWork);
}

export function spareUnits(state: MasterState, tasks: readonly TaskRow[]): Members[] {
  const staying = tasks.filter((it) => holdsResources(it) && isSpareWork(it) && !it.preemption);
  return unitsIn(staying).map((members) => ({
    role: members[0]?.role ?? "",
    members,
    executors: executorsOf(state, members).filter((it) => isSpareExecutor(it, members)),
  }));
}

/** What runs on the agent's spare CPUs and is not being ended yet, oldest first. */
export function stayingUnits(state: MasterState, agentId: AgentId): readonly Members[] {
  const { index } = state;
  const tasks = index.tasksOfAgent(agentId).filter(holdsResources);
  const busy = new Set(executorsOf(state, tasks));
  const idle = index
    .executorsOfAgent(agentId)
    .filter((it) => hasSpare(it.resources) && !it.preemption && !busy.has(it));
  return [
    ...spareUnits(state, tasks),
    ...idle.map((it) => ({ role: it.role, members: [], executors: [it] })),
  ];
}
