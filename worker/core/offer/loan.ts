/** Begins the CPU loan of an accepted offer. `claim/cpu-loans.ts` ends it. */

import { isTerminal } from "../../protocol/task-state.ts";
import { add, common, isEmpty, NO_RESOURCES, subtract } from "../../resources/algebra.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import type { CpuLoan } from "../state/claim-rows.ts";
import type { ExecutorRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

export type Running = TaskRow | ExecutorRow;
export type Place = Pick<OfferRow, "agentId" | "frameworkId">;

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
    left = subtract(left, cpus);
    putRunning(state, {
      ...tied(row),
      resources: subtract(row.resources, cpus),
      loan: { ...loan, cpus },
    });
  }
  if (left !== loan.cpus)
    for (const row of rows.filter(runsUnder(loan.executorId))) putRunning(state, tied(row));
}

export function putRunning({ tables }: MasterState, row: Running): void {
  if ("state" in row) tables.task.put(row);
  else tables.executor.put(row);
}
