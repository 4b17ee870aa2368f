/**
 * Keeps the resources of a task that has ended for its successor, before the planner or the
 * allocator can give them away (docs/internals/claims.md#kept-resources).
 *
 * 1. A row begins with what one task had, and with its executor. It never grows otherwise.
 * 2. A launch for the same claim on the same agent uses it up, or on any agent if the row keeps
 *    only quota.
 * 3. It ends when its framework does not ask for it, and after `KEPT_MAX_MS` at the latest.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { add, common, NO_RESOURCES } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import type { Change } from "../../std/table.ts";
import { isInService } from "../facts/agent.ts";
import { executorOf, type Holder, holdsResources, keptFor } from "../facts/task.ts";
import type { KeptRow, KeptStage } from "../state/kept-rows.ts";
import type { AgentRow, ExecutorRow, OfferRow, OperationRow, TaskRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { claimKey, taskKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { KEPT_BYTES } from "../state/usage.ts";
import { noteFreedQuota } from "./at-limit.ts";
import { settleLoans } from "./cpu-loans.ts";
import { invite, setAsideOn } from "./every-agent.ts";
import { keptTouchedBy } from "./kept-offers.ts";
import { graceFrom, keepableIn, reviewKept, shrink } from "./kept-review.ts";
import { without } from "./openings.ts";
import { mayHaveRoom } from "./plans.ts";

export function settleKept(turn: Turn): void {
  settleRows(turn);
  const { allocation, changes, claims } = turn.state;
  if (!allocation.hasQuota() || claims.isNew || !changes.some(freesQuota)) return;
  claims.isQuotaFreed = true;
  mayHaveRoom(turn);
  noteFreedQuota(turn.state);
}

function freesQuota({ table, before }: Change): boolean {
  // The table name determines the row type.
  return table === "kept" && (before as KeptRow | undefined)?.quota !== undefined;
}

function settleRows(turn: Turn): void {
  const { state } = turn;
  const { tables, index } = state;
  const changes = state.changes.filter(({ table }) => table === "task" || table === "agent");
  const entering = new Set<AgentId>();
  // The table name determines the row type.
  for (const { table, before, after } of changes) {
    if (table === "task") noteTask(turn, before as TaskRow, after as TaskRow);
    else if (tables.everyAgent.size > 0 && enters(before as AgentRow, after as AgentRow))
      entering.add((after as AgentRow).id);
  }
  if (tables.kept.size + entering.size === 0) {
    settleLoans(turn);
    return;
  }
  const launches = launchesIn(state.changes);
  if (state.allocation.hasQuota()) spendQuota(state, launches);
  for (const change of [...state.changes]) noteOther(turn, change, launches);
  settleLoans(turn);
  const isRestart = state.startedMs === turn.nowMs;
  const touched = isRestart ? tables.kept.rows() : state.changes.flatMap(touchedBy(state));
  reviewKept(turn, touched);
  // What the agent's services had comes before what they had not.
  const invited = [...entering].flatMap((id) => setAsideOn(turn, id));
  if (invited.length > 0) reviewKept(turn, invited);
  const agentIds = new Set([...touched, ...invited].map(({ agentId }) => agentId));
  const isInviting = ({ stage }: KeptRow): boolean => stage.state === "INVITING";
  invite(turn, [...agentIds].flatMap(index.keptOfAgent).filter(isInviting));
}

/** `settleKept` reviews every row that has changed. */
export function keptDue({ state }: Turn, row: KeptRow): void {
  state.tables.kept.put({ ...row, dueMs: undefined });
}

/** A returning task may leave less room on its agent, and a lower limit less quota. */
function touchedBy(state: MasterState): (change: Change) => readonly KeptRow[] {
  return (change) => {
    const { table, after } = change;
    if (table === "role") return state.tables.kept.rows();
    if (table !== "task" && table !== "executor") return keptTouchedBy(state, change);
    // The table name determines the row type.
    const agent = after && state.tables.agent.get((after as TaskRow | ExecutorRow).agentId);
    const isOverCommitted = agent && state.allocation.free(agent) === undefined;
    return isOverCommitted ? state.index.keptOfAgent(agent.id) : keptTouchedBy(state, change);
  };
}

function enters(before: AgentRow | undefined, after: AgentRow | undefined): boolean {
  return after !== undefined && isInService(after) && !(before && isInService(before));
}

function noteTask(turn: Turn, before: TaskRow | undefined, after: TaskRow | undefined): void {
  const { state, nowMs } = turn;
  const { tables, index } = state;
  if (before?.terms === undefined || before.state === after?.state) return;
  const isOwn = (it: KeptRow): boolean =>
    it.taskId === before.id && it.frameworkId === before.frameworkId;
  const own = index.keptOfAgent(before.agentId).findLast(isOwn);
  if (isTerminal(before.state)) {
    if (after === undefined && own?.stage.state === "UNACKNOWLEDGED")
      tables.kept.put({ ...own, stage: graceFrom(nowMs, { isKnown: true }) });
    return;
  }
  // An unreachable task has returned, or is known to have ended. In that case it is kept anew.
  const earlier = holdsResources(before) ? undefined : own;
  if (earlier) shrink(state, earlier, NO_RESOURCES);
  if (after === undefined || !holdsResources(after)) keep(turn, after ?? before, earlier);
}

function keep({ state, nowMs }: Turn, task: TaskRow, earlier: KeptRow | undefined): void {
  const { tables, index } = state;
  const { frameworkId, role, agentId, author, user, id: taskId } = task;
  const claimId = keptFor(tables, task);
  const framework = tables.framework.get(frameworkId);
  if (claimId === undefined || !framework?.roles.includes(role) || framework.isBeingRemoved) return;
  const holdings = index.usage.claimHoldingsOf(framework.principal);
  if (holdings.refusal(framework.principal, { claimBytes: KEPT_BYTES }) !== undefined) return;
  // Only the earlier row still knows of the executor that was lost with the agent.
  const resources = add(
    task.resources,
    without(earlier?.wanted.filter((it) => !isIndivisible(it)) ?? NO_RESOURCES, task.resources),
  );
  const wanted = keepableIn(state, { ...task, resources });
  if (!wanted.some(({ kind }) => kind === "SCALAR")) return;
  const isPending = isTerminal(task.state) && tables.task.has(taskKey(frameworkId, taskId));
  const stage: KeptStage = isPending
    ? { state: "UNACKNOWLEDGED" }
    : graceFrom(nowMs, { isKnown: false });
  tables.kept.put({
    seq: newSeq(state),
    ...{ frameworkId, claimId, role, agentId, author, user, taskId },
    executorId: executorOf(task),
    createdMs: nowMs,
    wanted,
    resources: NO_RESOURCES,
    stage,
  });
}

/** The tasks, executors and offer operations that have begun in this turn. */
interface Launches {
  readonly rows: readonly (Holder & { readonly id: string } & Partial<
      Pick<TaskRow, "terms" | "executorId">
    >)[];
  readonly operations: readonly OperationRow[];
}

function launchesIn(changes: readonly Change[]): Launches {
  const newIn = <R>(...names: readonly string[]): R[] =>
    // The table name determines the row type.
    changes.flatMap(({ table, before, after }) =>
      names.includes(table) && !before ? [after as R] : [],
    );
  return { rows: newIn("task", "executor"), operations: newIn("operation") };
}

/** A successor that starts where nothing is kept for it uses up the quota of a lost task. */
function spendQuota(state: MasterState, launches: Launches): void {
  const executors = new Set(launches.rows.filter(({ terms }) => !terms));
  for (const { frameworkId, agentId, terms, resources, executorId } of launches.rows) {
    if (!terms?.keepFor || terms.everyAgent) continue;
    const rows = state.index.keptOfClaim(claimKey(frameworkId, terms.keepFor));
    if (rows.some((it) => it.agentId === agentId)) continue;
    const executor = [...executors].find(({ id }) => id === executorId);
    if (executor) executors.delete(executor);
    let left: Resources = add(resources, executor?.resources ?? NO_RESOURCES).filter(isMetered);
    for (const row of rows.filter(({ quota }) => quota)) {
      shrink(state, row, without(row.wanted, left));
      left = without(left, row.wanted);
    }
  }
}

function noteOther(turn: Turn, { table, before, after }: Change, launches: Launches): void {
  const { state } = turn;
  // The table name determines the row type.
  if (table === "executor" && !after) addExecutor(state, before as ExecutorRow);
  else if (table === "offer" && !after) offerEnded(state, before as OfferRow, launches);
}

function addExecutor(state: MasterState, executor: ExecutorRow): void {
  const { tables, index } = state;
  const { frameworkId, id, agentId, role, preemption } = executor;
  const isOwn = (it: KeptRow): boolean =>
    it.executorId === id && it.frameworkId === frameworkId && it.role === role;
  const rows = index.keptOfAgent(agentId).filter(isOwn);
  for (const [at, row] of rows.entries()) {
    const added = at === 0 && !preemption ? keepableIn(state, executor) : NO_RESOURCES;
    tables.kept.put({ ...row, executorId: undefined, wanted: add(row.wanted, added) });
  }
}

/**
 * Takes what the offer has started off the kept resources: all of it if they were in the offer,
 * and otherwise the tasks of their claim.
 */
function offerEnded(state: MasterState, offer: OfferRow, launches: Launches): void {
  const isHere = (it: { readonly agentId: AgentId; readonly frameworkId?: string }): boolean =>
    it.agentId === offer.agentId && it.frameworkId === offer.frameworkId;
  const isConverted = launches.operations.some(isHere);
  const spent = new Map<string, Resources>();
  for (const row of state.index.keptOfAgent(offer.agentId).filter(isHere)) {
    const wasOffered = row.offerId === offer.id;
    const isOfOtherOffer = offer.delivery?.isKept || row.offerId !== undefined;
    if (!wasOffered && isOfOtherOffer) continue;
    const left =
      spent.get(row.claimId) ??
      launches.rows
        .filter((it) => isHere(it) && (wasOffered || it.terms?.keepFor === row.claimId))
        .reduce((sum, it) => add(sum, it.resources), NO_RESOURCES);
    const used = common(wasOffered ? without(row.wanted, row.resources) : row.wanted, left);
    spent.set(row.claimId, without(left, used));
    shrink(state, row, wasOffered && isConverted ? row.resources : without(row.wanted, used));
  }
}
