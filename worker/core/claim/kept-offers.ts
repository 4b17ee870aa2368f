/** Offers a claim what is kept for it, without a place in the queue and without a contest. */

import type { AgentId } from "../../protocol/ids.ts";
import {
  add,
  common,
  contains,
  equals,
  isEmpty,
  NO_RESOURCES,
  resourcesFor,
  subtract,
} from "../../resources/algebra.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { containsQuantities } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import type { Change } from "../../std/table.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { isInService } from "../facts/agent.ts";
import { isPorts, portFits } from "../facts/claim-ports.ts";
import { runsServices } from "../facts/framework.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { type Holder, holderOf } from "../facts/task.ts";
import { resourcesOf } from "../offer/loan.ts";
import { isOrdinary, rescindOffer } from "../offer/offer.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { AgentRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isAtStake } from "./contest.ts";
import { DELIVERED_MAX, extrasOf } from "./deliver.ts";
import { creditOf, withKeptQuota } from "./kept-quota.ts";
import { awaitsQuota } from "./kept-review.ts";
import { Fitter, without } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { updatePlan } from "./plans.ts";
import { allowedGrowth } from "./quota.ts";
import { asClaimant, withSetAside } from "./set-aside.ts";
import { pauseOf, waitingOf } from "./standing.ts";

/** What looking at the kept resources on one agent costs, in the allocator's steps. */
const AGENT_WORK = 50;
/** The same for a look at its free resources. */
const LOOK_WORK = 10;

/** The rows that the Change may concern. */
export function keptTouchedBy(
  { index, allocation }: MasterState,
  change: Change,
): readonly KeptRow[] {
  const { table, key, before, after } = change;
  // The quota that a neighbor frees may end `awaitsQuota`.
  const freed = allocation.hasQuota() && table !== "offer" && freedBy(change);
  if (freed) return index.keptOfAgent(freed.agentId);
  // The table name determines the row type.
  if (table === "kept") return after ? [after as KeptRow] : [];
  if (table === "offer") return after ? [] : index.keptOfAgent((before as OfferRow).agentId);
  if (table === "agent") return index.keptOfAgent(key);
  return table === "framework" ? index.keptOfFramework(key) : [];
}

function freedBy({ table, before, after }: Change): Holder | undefined {
  const old = holderOf(table, before);
  return old?.resources === holderOf(table, after)?.resources ? undefined : old;
}

/** Has the claim look at what is kept for it. Nothing is delivered that is not requested. */
export function noteKept(state: MasterState, key: string): void {
  const { claims, tables } = state;
  const claim = tables.claim.get(key);
  if (claim && (tables.keep.has(key) || creditOf(state, claim))) claims.toDeliverKept.add(key);
}

export function noteKeptChange(state: MasterState, change: Change): void {
  if (["keep", "claim", "plan"].includes(change.table)) noteKept(state, change.key);
  for (const { frameworkId, claimId } of keptTouchedBy(state, change))
    noteKept(state, claimKey(frameworkId, claimId));
  noteRoom(state, change);
}

/** Wakes the claims with kept quota that fit into what has become free. */
function noteRoom(state: MasterState, change: Change): void {
  const { tables, claims } = state;
  const keptQuota = allocationOf(state).keptQuota();
  // An ordinary offer has counted as free already. The table name determines the row type.
  if (
    !keptQuota ||
    (change.table === "offer" && (!change.before || isOrdinary(change.before as OfferRow)))
  )
    return;
  const agent = tables.agent.get(
    change.table === "agent" ? change.key : (freedBy(change)?.agentId ?? ""),
  );
  if (agent === undefined) return;
  for (const { frameworkId, claimId } of keptQuota.claims()) {
    const claim = tables.claim.get(claimKey(frameworkId, claimId));
    const fitter = claim && new Fitter(state, claim);
    if (fitter?.accepts(agent) && freeRoomOn(state, fitter, agent))
      claims.toDeliverKept.add(fitter.key);
  }
}

/** Instances of a claim that fit on one agent, and where their resources come from. */
interface Fit {
  readonly agent: AgentRow;
  readonly rows: readonly KeptRow[];
  readonly instances: number;
  readonly scalars: Resources;
}

export function deliverKept(turn: Turn, claim: ClaimRow, outbox: Outbox): void {
  const { state, nowMs } = turn;
  const { tables, index, claims } = state;
  const key = keyOf.claim(claim);
  const isConnected = tables.framework.get(claim.frameworkId)?.connection.state === "CONNECTED";
  if (!isConnected || pauseOf(state, claim, nowMs) !== undefined) return;
  const fitter = new Fitter(state, claim);
  const plan = tables.plan.get(key);
  const waiting = waitingOf(claim, plan);
  const rows = index
    .keptOfClaim(key)
    .filter(({ role }) => role === claim.role && tables.keep.has(key));
  const fits: Fit[] = [];
  let left = waiting;
  for (const group of groupsOf(rows, ({ agentId }) => agentId)) {
    if (left === 0 || (fits.length === DELIVERED_MAX && !claim.together)) break;
    claims.work -= AGENT_WORK;
    const fit = fitOn(turn, fitter, group, left);
    if (fit) fits.push(fit);
    left -= fit?.instances ?? 0;
  }
  if (fits.length === 0 && !claim.together)
    left -= offerElsewhere(turn, fitter, { outbox, most: left });
  if (left === waiting || (claim.together && left > 0)) {
    freeQuota(state, key);
    return;
  }
  for (const fit of fits) offerFit(turn, fitter, fit, { outbox, offers: fits.length });
  updatePlan(state, claim, { offered: (plan?.offered ?? 0) + waiting - left });
  claims.toRecount.add(key);
}

/**
 * Offers free room against kept quota, and returns for how many instances. Ordinary offers lack
 * that quota, and holds need a plan for all instances.
 */
function offerElsewhere(
  turn: Turn,
  fitter: Fitter,
  { outbox, most }: { readonly outbox: Outbox; readonly most: number },
): number {
  const { state, nowMs } = turn;
  const { claim } = fitter;
  const hasCredit = (): boolean =>
    containsQuantities(creditOf(state, claim) ?? {}, countedSizeOf(state, claim));
  if (most === 0 || !hasCredit()) return 0;
  const exhausted = new Set<string>();
  let offered = 0;
  for (const agent of state.tables.agent.values()) {
    state.claims.work -= LOOK_WORK;
    const room = fitter.mayHold(agent, nowMs) && freeRoomOn(state, fitter, agent);
    if (!room) continue;
    const withinLedger = (): Resources => {
      const resources = allowedGrowth(turn, { role: claim.role, growth: room }, exhausted);
      return allocationOf(state).withinGpuLimit({ role: claim.role, agentId: agent.id, resources });
    };
    const allowed = asClaimant(state, claim, () => withKeptQuota(state, claim, withinLedger));
    if (!equals(allowed, room)) continue;
    for (const offer of state.index.offersOfAgent(agent.id).filter(isOrdinary))
      if (!contains(state.allocation.free(agent) ?? NO_RESOURCES, room)) rescindOffer(turn, offer);
    const extras = extrasOf(turn, claim, { agent, withPorts: true });
    const delivery = { claimId: claim.id, instances: 1, offers: 1 };
    outbox.offer(claim, agent, add(room, extras), { delivery });
    state.claims.roomChanged(agent.id);
    if (++offered === Math.min(most, DELIVERED_MAX) || !hasCredit()) break;
  }
  return offered;
}

/** The scalars of one instance, if it fits now. An agent has one delivery at a time. */
function freeRoomOn(state: MasterState, fitter: Fitter, agent: AgentRow): Resources | undefined {
  const [free, offers] = [state.allocation.free(agent), state.index.offersOfAgent(agent.id)];
  if (free === undefined || offers.some(({ delivery }) => delivery)) return undefined;
  const room = common(add(free, resourcesOf(offers.filter(isOrdinary))), fitter.usableOf(agent));
  return fitter.instancesIn(room) > 0 ? fitter.take(room, 1).filter(isScalar) : undefined;
}

/** A larger instance adds what its claim holds on the agent, and what nobody else has taken. */
function fitOn(
  turn: Turn,
  fitter: Fitter,
  rows: readonly KeptRow[],
  most: number,
): Fit | undefined {
  const { state } = turn;
  const { claim } = fitter;
  const agent = state.tables.agent.get(rows[0]?.agentId ?? "");
  if (!agent || !isInService(agent) || !fitter.accepts(agent)) return undefined;
  if (rows.some((row) => awaitsQuota(turn, row))) return undefined;
  const offers = state.index.offersOfAgent(agent.id);
  if (offers.some(({ id }) => rows.some(({ offerId }) => offerId === id))) return undefined;
  const usable = (resources: Resources): Resources => common(resources, fitter.usableOf(agent));
  const kept = usable(resourcesOf(rows));
  const hold = holdOn(state, claim, agent.id);
  const held = hold && !isAtStake(state, hold) ? hold.resources : NO_RESOURCES;
  const more = add(held, usable(state.allocation.free(agent) ?? NO_RESOURCES));
  const offeredPorts = usable(resourcesOf(offers.filter(({ delivery }) => !delivery))).filter(
    isPorts,
  );
  const withPorts = add(kept, add(more.filter(isPorts), offeredPorts));
  const own = Math.min(most, fitter.instancesIn(withPorts));
  const room = own > 0 ? withPorts : add(withPorts, more.filter(isScalar));
  if (fitter.instancesIn(room) === 0) return undefined;
  const scalars = fitter.take(room, Math.max(1, own)).filter(isScalar);
  const growth = without(scalars, add(kept, held));
  const allowed = withSetAside(state, { role: claim.role, isChosen: () => true }, () =>
    allowedGrowth(turn, { role: claim.role, growth }, new Set()),
  );
  return equals(allowed, growth)
    ? { agent, rows, instances: Math.max(1, own), scalars }
    : undefined;
}

function offerFit(
  turn: Turn,
  { claim }: Fitter,
  { agent, rows, instances, scalars }: Fit,
  { outbox, offers }: { readonly outbox: Outbox; readonly offers: number },
): void {
  const { tables, claims } = turn.state;
  const keptPorts = resourcesOf(rows).filter(isPorts);
  const withPorts = claim.ports !== undefined && portFits(claim.ports, keptPorts) < instances;
  const hold = holdOn(turn.state, claim, agent.id);
  if (hold) {
    const added = add(without(scalars, resourcesOf(rows)), hold.resources.filter(isPorts));
    tables.hold.put({ ...hold, resources: without(hold.resources, added) });
  }
  const reserved = reservedOn(turn, claim, agent);
  const extras = add(reserved, without(extrasOf(turn, claim, { agent, withPorts }), reserved));
  const delivery = { claimId: claim.id, instances, offers, isKept: true } as const;
  const room = add(scalars, keptPorts);
  offerRows(turn.state, rows, room, () =>
    outbox.offer(claim, agent, add(room, extras), { delivery }),
  );
  claims.roomChanged(agent.id);
}

/** An instance that could reserve only some of its resources needs both parts in one offer. */
function reservedOn(turn: Turn, claim: ClaimRow, agent: AgentRow): Resources {
  const { tables, index, allocation } = turn.state;
  const framework = tables.framework.get(claim.frameworkId);
  if (!claim.agents || !framework || !runsServices(framework)) return NO_RESOURCES;
  const reservedIn = (resources: Resources): Resources =>
    resourcesFor(resources, claim.role).filter((it) => isReservedForInstance(it) && !it.shared);
  for (const offer of index.offersOfAgent(agent.id))
    if (!offer.delivery && !isEmpty(reservedIn(offer.resources))) rescindOffer(turn, offer);
  return reservedIn(allocation.free(agent) ?? NO_RESOURCES);
}

/** Moves `room` from the rows into the offer that `make` makes. */
export function offerRows(
  { tables }: MasterState,
  rows: readonly KeptRow[],
  room: Resources,
  make: () => OfferRow,
): void {
  let left = room;
  const emptied = rows.map((row) => {
    const taken = common(row.resources, left);
    left = subtract(left, taken);
    return tables.kept.put({ ...row, resources: subtract(row.resources, taken) });
  });
  // The allocator may rescind the offer after `settleKept`, so the rows are due when it times out.
  const { id: offerId, timeoutAtMs = Infinity } = make();
  for (const row of emptied)
    tables.kept.put({ ...row, offerId, dueMs: Math.min(timeoutAtMs, row.dueMs ?? Infinity) });
}

/** If only quota keeps the claim from free room elsewhere, what it cannot use is in its own way. */
function freeQuota({ tables, index, claims }: MasterState, key: string): void {
  const capped = index
    .holdsOfClaim(key)
    .find(({ agentId, readyMs }) => readyMs === 0 && claims.capped.has(agentId));
  // Until the framework has heard of an end, its claim may be for another instance.
  const requested = index.keptOfClaim(key).filter(({ stage }) => stage.state === "REQUESTED");
  for (const row of capped ? requested : [])
    if (row.agentId !== capped?.agentId && !row.offerId && !isEmpty(row.resources))
      tables.kept.delete(keyOf.kept(row));
}

function holdOn({ index }: MasterState, { frameworkId, id }: ClaimRow, agentId: AgentId) {
  return index
    .holdsOfAgent(agentId)
    .find((hold) => hold.frameworkId === frameworkId && hold.claimId === id);
}

function isScalar({ kind }: Resources[number]): boolean {
  return kind === "SCALAR";
}
