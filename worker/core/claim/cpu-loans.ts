/**
 * Keeps the accounts of a service's instance that runs on another instance's CPUs
 * (docs/internals/claims.md#cpu-loans). `loan-offers.ts` offers them.
 *
 * Only the lender's rows have these CPUs, so the agent is not overcommitted. The agent itself runs
 * an ordinary task of full size.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { add, common, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import type { Change } from "../../std/table.ts";
import { holderOf, holdsResources } from "../facts/task.ts";
import {
  isCpus,
  type Place,
  putRunning,
  type Running,
  resourcesOf,
  runningOn,
  runsUnder,
} from "../offer/loan.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { CpuLoan } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { shrink } from "./kept-review.ts";
import { without } from "./openings.ts";

/** Call it once what has ended in this turn is kept, and before that is set aside. */
export function settleLoans(turn: Turn): void {
  const { state } = turn;
  const places = new Map<string, Place>();
  for (const change of state.changes) {
    const row = loanPartyOf(change);
    if (row) places.set(`${row.agentId} ${row.frameworkId}`, row);
  }
  for (const place of places.values()) {
    const { principal } = state.tables.framework.get(place.frameworkId) ?? {};
    if (builtInOfPrincipal(principal) !== "services") continue;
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

/** Restores the loans of executors, which the master adopts at full size after a partition. */
function restoreExecutors(state: MasterState, place: Place): void {
  const agent = state.tables.agent.get(place.agentId);
  const rows = runningOn(state, place);
  if (!agent || !rows.some(({ loan }) => loan) || state.allocation.free(agent)) return;
  for (const executor of rows.filter((it) => !("state" in it) && !it.loan)) {
    const loans = rows.filter(runsUnder(executor.id)).flatMap(({ loan }) => loan ?? []);
    if (loans[0] === undefined) continue;
    const lender = resourcesOf(rows.filter(runsUnder(loans[0].executorId))).filter(isCpus);
    const cpus = common(executor.resources, loans.map((it) => it.cpus).reduce(without, lender));
    if (!isEmpty(cpus))
      putRunning(state, {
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
    putRunning(state, { ...heir, resources: add(heir.resources, taken), loan: rest });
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
