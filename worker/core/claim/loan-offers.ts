/**
 * Offers a service's claim the CPUs of one of its lenders, with the memory and ports that the
 * instance needs beside it. The framework sees an offer of full size. See `cpu-loans.ts`.
 */

import { add, common, equals, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { Change } from "../../std/table.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { isInService } from "../facts/agent.ts";
import { isOwed } from "../facts/claim.ts";
import { isPorts } from "../facts/claim-ports.ts";
import { holdsResources, keptFor } from "../facts/task.ts";
import { isCpus, resourcesOf, runningOn, runsUnder } from "../offer/loan.ts";
import { isOrdinary, rescindOffer } from "../offer/offer.ts";
import type { ClaimRow, CpuLoan, HoldRow } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { AgentRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf, taskKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { extrasOf } from "./deliver.ts";
import { offerRows } from "./kept-offers.ts";
import { claimKeyOf, Fitter, holdsInOrder, without } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { updatePlan } from "./plans.ts";
import { allowedGrowth } from "./quota.ts";
import { withSetAside } from "./set-aside.ts";
import { pauseOf, waitingOf } from "./standing.ts";

/** What looking at one lender costs, in the allocator's steps. */
const LENDER_WORK = 60;

/** One instance beside a lender. */
interface Fit {
  readonly agent: AgentRow;
  readonly loan: CpuLoan;
  /** Its scalars beyond the loan. They come from `kept`, then from free room, then from `holds`. */
  readonly room: Resources;
  readonly kept: readonly KeptRow[];
  readonly holds: readonly HoldRow[];
  /** The claim's holds on other agents, less the part whose quota `room` takes over. */
  readonly reduced: readonly HoldRow[];
  /** The part of `room` that its team's quota does not count yet. */
  readonly growth: Resources;
}

export function noteBorrower({ claims, tables }: MasterState, key: string): void {
  if (tables.claim.get(key)?.loans === undefined) claims.borrowing.delete(key);
  else for (const set of [claims.borrowing, claims.toDeliverKept]) set.add(key);
}

/**
 * Has the borrowers look again if the Change may have freed memory, quota or an agent's ports, or
 * connected their framework.
 */
export function wakeBorrowers(
  { claims }: MasterState,
  { table, key, before, after }: Change,
): void {
  if (table === "plan" && claims.borrowing.has(key)) claims.toDeliverKept.add(key);
  // The table name determines the row type.
  const isEnd = !after && (table === "offer" ? !isOrdinary(before as OfferRow) : table === "task");
  if (isEnd || ["role", "keep", "agent", "framework"].includes(table))
    for (const each of claims.borrowing) claims.toDeliverKept.add(each);
}

export function offerLoans(turn: Turn, claim: ClaimRow, outbox: Outbox): void {
  const { state, nowMs } = turn;
  const key = keyOf.claim(claim);
  const { connection } = state.tables.framework.get(claim.frameworkId) ?? {};
  if (!claim.loans || connection?.state !== "CONNECTED" || pauseOf(state, claim, nowMs)) return;
  const fitter = new Fitter(state, claim);
  for (const taskId of claim.loans.lenders) {
    const plan = state.tables.plan.get(key);
    const { offered = 0, served = 0 } = plan ?? {};
    if (waitingOf(claim, plan) === 0 || offered + served >= claim.loans.count) return;
    state.claims.work -= LENDER_WORK;
    const fit = fitBeside(state, fitter, taskId);
    if (fit === undefined || !isWithinQuota(turn, claim, fit)) continue;
    offerFit(turn, claim, fit, outbox);
    updatePlan(state, claim, { offered: offered + 1 });
    state.claims.toRecount.add(key);
  }
}

function fitBeside(state: MasterState, fitter: Fitter, taskId: string): Fit | undefined {
  const { allocation, index, tables } = state;
  const { claim, key } = fitter;
  const task = tables.task.get(taskKey(claim.frameworkId, taskId));
  const agent = task && tables.agent.get(task.agentId);
  if (!agent || !isInService(agent) || !fitter.accepts(agent)) return undefined;
  // A task that is being preempted is kept for no claim.
  const [lendersClaim, { executorId }] = [keptFor(tables, task), task];
  if (!lendersClaim || !executorId || task.role !== claim.role || !holdsResources(task))
    return undefined;
  const [running, offers] = [runningOn(state, task), index.offersOfAgent(agent.id)];
  const lender = running.filter(runsUnder(executorId));
  const isInLoan =
    lender.some((it) => it.loan) || running.some((it) => it.loan?.executorId === executorId);
  const free = allocation.free(agent);
  // An agent has one delivery at a time.
  if (isInLoan || free === undefined || offers.some(({ delivery }) => delivery)) return undefined;
  const kept = index
    .keptOfClaim(key)
    .filter((it) => it.agentId === agent.id && it.role === claim.role && tables.keep.has(key));
  const all = holdsInOrder(state, agent.id).reverse();
  const own = all.filter((it) => claimKeyOf(it) === key);
  // Memory that a hold cannot use without CPUs comes back when the lender ends.
  const idle = all.filter(
    (it) => !own.includes(it) && it.readyMs !== 0 && !isOwed(state, claimKeyOf(it)),
  );
  const lent = resourcesOf(lender);
  const spare = common(
    resourcesOf(idle),
    lent.filter(({ name }) => name === "mem" || name === "disk"),
  );
  const open = add(free, resourcesOf(offers.filter(isOrdinary)));
  const sources = [resourcesOf([...kept, ...own]), open, spare, lent.filter(isCpus)];
  const usable = common(sources.reduce(add), fitter.usableOf(agent));
  if (fitter.instancesIn(usable) === 0) return undefined;
  const needed = fitter.take(usable, 1).filter((it) => !isPorts(it));
  const cpus = common(without(needed, resourcesOf(kept)), lent.filter(isCpus));
  const room = without(needed, cpus);
  // A row without resources of its own would be no holder.
  if (isEmpty(cpus) || isEmpty(room)) return undefined;
  const loan = {
    taskId,
    executorId,
    cpus,
    ...(lendersClaim === claim.id && { sharedClaimId: claim.id }),
  };
  const quota = quotaFromHolds(state, key, agent, without(room, resourcesOf([...kept, ...own])));
  return { agent, loan, room, kept, holds: [...own, ...idle], ...quota };
}

/** Memory that the claim holds elsewhere, while it waits for CPUs, may be the last of its quota. */
function quotaFromHolds(
  state: MasterState,
  key: string,
  agent: AgentRow,
  needed: Resources,
): Pick<Fit, "growth" | "reduced"> {
  const reduced: HoldRow[] = [];
  let growth = needed;
  for (const hold of isOwed(state, key) ? [] : state.index.holdsOfClaim(key)) {
    const taken = common(hold.resources, growth);
    if (hold.agentId === agent.id || hold.readyMs === 0 || isEmpty(taken)) continue;
    reduced.push({ ...hold, resources: without(hold.resources, taken) });
    growth = without(growth, taken);
  }
  return { growth, reduced };
}

/**
 * The loan counts toward the team's limit, but takes nothing from other teams' guarantees. It is
 * short, so it may use quota that is set aside for a claim which preempts nothing.
 */
function isWithinQuota(turn: Turn, { role }: ClaimRow, { loan, growth }: Fit): boolean {
  const { state } = turn;
  const quota = allocationOf(state).quota();
  if (quota === undefined) return true;
  return withSetAside(state, { role, isChosen: (key) => !isOwed(state, key) }, () => {
    const cpus = quantityOf(meteredIn(add(loan.cpus, growth)), "cpus");
    return (
      equals(allowedGrowth(turn, { role, growth }, new Set()), growth) &&
      cpus <= quota.leftOf(topRole(role), quota.kinds.numberOf("cpus"))
    );
  });
}

function offerFit(turn: Turn, claim: ClaimRow, fit: Fit, outbox: Outbox): void {
  const { state } = turn;
  const { allocation, index, tables } = state;
  const { agent, loan, room, kept, holds } = fit;
  const lacking = (): Resources =>
    without(room, add(resourcesOf(kept), allocation.free(agent) ?? NO_RESOURCES));
  for (const offer of index.offersOfAgent(agent.id))
    if (isOrdinary(offer) && !isEmpty(lacking())) rescindOffer(turn, offer);
  for (const hold of holds.flatMap((it) => tables.hold.get(keyOf.hold(it)) ?? [])) {
    // The claim's own hold gives up its quota and its ports in any case.
    const isOwn = claimKeyOf(hold) === keyOf.claim(claim);
    const taken = isOwn ? add(room, hold.resources.filter(isPorts)) : lacking();
    tables.hold.put({ ...hold, resources: without(hold.resources, taken) });
  }
  for (const hold of fit.reduced) {
    tables.hold.put(hold);
    state.claims.roomChanged(hold.agentId);
  }
  const withPorts = add(room, resourcesOf(kept).filter(isPorts));
  const extras = extrasOf(turn, claim, { agent, withPorts: true });
  const delivery = { claimId: claim.id, instances: 1, offers: 1, isKept: true } as const;
  offerRows(state, kept, withPorts, () =>
    outbox.offer(claim, agent, add(withPorts, extras), { delivery, loan }),
  );
  state.claims.roomChanged(agent.id);
}
