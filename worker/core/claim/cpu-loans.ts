/**
 * Keeps the accounts of a service's instance that runs on another instance's CPUs
 * (docs/internals/claims.md#cpu-loans). `loan-offers.ts` offers them.
 *
 * Only the lender's rows have these CPUs, so the agent is not overcommitted. The agent itself runs
 * an ordinary task of full size.
 */

import { isTerminal } from "../../protocol/task-state.ts";
import { add, common, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import type { Change } from "../../std/table.ts";
import { holderOf, holdsResources } from "../facts/task.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { CpuLoan } from "../state/claim-rows.ts";
import type { ExecutorRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { shrink } from "./kept-review.ts";
import { without } from "./openings.ts";

type Running = TaskRow | ExecutorRow;
type Place = Pick<OfferRow, "agentId" | "frameworkId">;

/** The framework's tasks and executors on the agent that are not known to have ended. */
export function runningOn({ index }: MasterState, { agentId, frameworkId }: Place): Running[] {
  const tasks = index.tasksOfAgent(agentId).filter(({ state }) => !isTerminal(state));
  return [...tasks, ...index.executorsOfAgent(agentId)].filter(
    (it) => it.frameworkId === frameworkId,
  );
}

export function runsUnder(executorId: string): (row: Running) => boolean {
  return (row) => ("state" in row ? row.executorId : row.id) === executorId;
}

export function isCpus({ name }: Resource): boolean {
  return name === "cpus";
}

export function resourcesOf(rows: readonly { readonly resources: Resources }[]): Resources {
  return rows.reduce((sum, { resources }) => add(sum, resources), NO_RESOURCES);
}

/** Call it after an ACCEPT, whose launches have the full size and begin at the Change `from`. */
export function beginLoan(state: MasterState, offer: Place, loan: CpuLoan, from: number): void {
  const launched = new Set(state.changes.slice(from).map(({ after }) => after));
  const rows = runningOn(state, offer);
  // Preempting the lender alone would free no CPUs, since the borrower inherits them.
  const tied = (row: Running): Running =>
    "state" in row && loan.sharedClaimId
      ? { ...row, terms: { ...row.terms, unit: loan.executorId } }
      : row;
  let left = loan.cpus;
  for (const row of rows.filter((it) => launched.has(it))) {
    const cpus = common(row.resources, left);
    if (isEmpty(cpus)) continue;
    left = without(left, cpus);
    put(state, { ...tied(row), resources: without(row.resources, cpus), loan: { ...loan, cpus } });
  }
  if (left !== loan.cpus)
    for (const row of rows.filter(runsUnder(loan.executorId))) put(state, tied(row));
}

/** Call it once what has ended in this turn is kept, and before that is set aside. */
export function settleLoans(turn: Turn): void {
  const { state } = turn;
  const places = new Map<string, Place>();
  for (const change of state.changes) {
    const row = loanPartyOf(change);
    if (row) places.set(`${row.agentId} ${row.frameworkId}`, row);
  }
  for (const place of places.values()) {
    restoreExecutors(state, place);
    const rows = runningOn(state, place);
    const unbacked = ({ executorId }: CpuLoan, cpus: Resources): Resources =>
      without(cpus, resourcesOf(rows.filter(runsUnder(executorId))));
    // A launch on a rescinded offer does not count as a crash.
    for (const offer of state.index.offersOfAgent(place.agentId))
      if (
        offer.frameworkId === place.frameworkId &&
        offer.loan &&
        !isEmpty(unbacked(offer.loan, offer.loan.cpus))
      )
        rescindOffer(turn, offer);
    const heirs = rows.filter(
      (it) => it.loan?.sharedClaimId && (!("state" in it) || holdsResources(it)),
    );
    for (const own of groupsOf(heirs, ({ loan }) => loan?.executorId)) {
      const loans = own.flatMap(({ loan }) => loan ?? []);
      const borrowed = loans.reduce((sum, { cpus }) => add(sum, cpus), NO_RESOURCES);
      if (loans[0]) inherit(state, own, unbacked(loans[0], borrowed));
    }
  }
}

/** The row, if the Change may be the end of a lender or the return of a borrower. */
function loanPartyOf({ table, before, after }: Change): Place | undefined {
  if (table === "executor") return before && after ? undefined : holderOf(table, before ?? after);
  if (table !== "task") return undefined;
  // The table name determines the row type.
  const [old, now] = [before as TaskRow | undefined, after as TaskRow | undefined];
  if (old?.terms?.budget === undefined || isTerminal(old.state)) return undefined;
  return !now || isTerminal(now.state) || (now.loan && !holdsResources(old)) ? old : undefined;
}

/** The master forgets the executors of an unreachable agent, and adopts them at their full size. */
function restoreExecutors(state: MasterState, place: Place): void {
  const agent = state.tables.agent.get(place.agentId);
  if (agent === undefined || state.allocation.free(agent) !== undefined) return;
  const rows = runningOn(state, place);
  for (const executor of rows.filter((it) => !("state" in it) && !it.loan)) {
    const loans = rows.filter(runsUnder(executor.id)).flatMap(({ loan }) => loan ?? []);
    if (loans[0] === undefined) continue;
    const lender = resourcesOf(rows.filter(runsUnder(loans[0].executorId))).filter(isCpus);
    const cpus = common(executor.resources, loans.map((it) => it.cpus).reduce(without, lender));
    if (!isEmpty(cpus))
      put(state, {
        ...executor,
        resources: without(executor.resources, cpus),
        loan: { ...loans[0], cpus },
      });
  }
}

function inherit(state: MasterState, heirs: readonly Running[], freed: Resources): void {
  let left = freed;
  for (const heir of heirs) {
    const { loan, agentId, frameworkId } = heir;
    let taken = common(loan?.cpus ?? NO_RESOURCES, left);
    if (loan === undefined || isEmpty(taken)) continue;
    left = without(left, taken);
    const cpus = without(loan.cpus, taken);
    const rest = isEmpty(cpus) ? undefined : { ...loan, cpus };
    put(state, { ...heir, resources: add(heir.resources, taken), loan: rest });
    for (const row of state.index.keptOfAgent(agentId)) {
      const isLenders = row.frameworkId === frameworkId && row.claimId === loan.sharedClaimId;
      // What is set aside or offered already was left by another instance.
      const fresh = without(row.wanted, row.taskId === loan.taskId ? NO_RESOURCES : row.resources);
      const given = isLenders && !row.offerId ? common(fresh, taken) : NO_RESOURCES;
      shrink(state, row, without(row.wanted, given));
      taken = without(taken, given);
    }
  }
}

function put({ tables }: MasterState, row: Running): void {
  if ("state" in row) tables.task.put(row);
  else tables.executor.put(row);
}
