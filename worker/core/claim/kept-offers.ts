/** Offers a claim what is kept for it, without a place in the queue and without a contest. */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, equals, isEmpty, NO_RESOURCES, subtract } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import type { Change } from "../../std/table.ts";
import { isInService } from "../facts/agent.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { AgentRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isAtStake } from "./contest.ts";
import { DELIVERED_MAX, extrasOf } from "./deliver.ts";
import { Fitter, without } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { updatePlan } from "./plans.ts";
import { isPorts, portFits } from "./ports.ts";
import { allowedGrowth } from "./quota.ts";
import { pauseOf, waitingOf } from "./standing.ts";

/** What looking at the kept resources on one agent costs, in the allocator's steps. */
const AGENT_WORK = 50;

/** The rows that the Change may concern. */
export function keptTouchedBy({ index }: MasterState, change: Change): readonly KeptRow[] {
  const { table, key, before, after } = change;
  // The table name determines the row type.
  if (table === "kept") return after ? [after as KeptRow] : [];
  if (table === "offer") return after ? [] : index.keptOfAgent((before as OfferRow).agentId);
  if (table === "agent") return index.keptOfAgent(key);
  return table === "framework" ? index.keptOfFramework(key) : [];
}

/** Has the claim look at what is kept for it. Nothing is delivered that is not requested. */
export function noteKept({ claims, tables }: MasterState, key: string): void {
  if (tables.keep.has(key) && tables.claim.has(key)) claims.toDeliverKept.add(key);
}

export function noteKeptChange(state: MasterState, change: Change): void {
  if (["keep", "claim", "plan"].includes(change.table)) noteKept(state, change.key);
  for (const { frameworkId, claimId } of keptTouchedBy(state, change))
    noteKept(state, claimKey(frameworkId, claimId));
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
  if (!isConnected || pauseOf(state, claim, nowMs) !== undefined || !tables.keep.has(key)) return;
  const fitter = new Fitter(state, claim);
  const plan = tables.plan.get(key);
  const waiting = waitingOf(claim, plan);
  const rows = index.keptOfClaim(key).filter(({ role }) => role === claim.role);
  const fits: Fit[] = [];
  let left = waiting;
  for (const group of groupsOf(rows, ({ agentId }) => agentId)) {
    if (left === 0 || (fits.length === DELIVERED_MAX && !claim.together)) break;
    claims.work -= AGENT_WORK;
    const fit = fitOn(turn, fitter, group, left);
    if (fit) fits.push(fit);
    left -= fit?.instances ?? 0;
  }
  if (fits.length === 0 || (claim.together && left > 0)) {
    freeQuota(state, key);
    return;
  }
  for (const fit of fits) offerFit(turn, fitter, fit, { outbox, offers: fits.length });
  updatePlan(state, claim, { offered: (plan?.offered ?? 0) + waiting - left });
  claims.toRecount.add(key);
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
  const offers = state.index.offersOfAgent(agent.id);
  if (offers.some(({ id }) => rows.some(({ offerId }) => offerId === id))) return undefined;
  const usable = (resources: Resources): Resources => common(resources, fitter.usableOf(agent));
  const kept = usable(sumOf(rows));
  const hold = holdOn(state, claim, agent.id);
  const held = hold && !isAtStake(state, hold) ? hold.resources : NO_RESOURCES;
  const more = add(held, usable(state.allocation.free(agent) ?? NO_RESOURCES));
  const offeredPorts = usable(sumOf(offers.filter(({ delivery }) => !delivery))).filter(isPorts);
  const withPorts = add(kept, add(more.filter(isPorts), offeredPorts));
  const own = Math.min(most, fitter.instancesIn(withPorts));
  const room = own > 0 ? withPorts : add(withPorts, more.filter(isScalar));
  if (fitter.instancesIn(room) === 0) return undefined;
  const scalars = fitter.take(room, Math.max(1, own)).filter(isScalar);
  const growth = without(scalars, add(kept, held));
  const allowed = allowedGrowth(turn, { role: claim.role, growth }, new Set());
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
  const keptPorts = sumOf(rows).filter(isPorts);
  const withPorts = claim.ports !== undefined && portFits(claim.ports, keptPorts) < instances;
  const hold = holdOn(turn.state, claim, agent.id);
  if (hold) {
    const added = add(without(scalars, sumOf(rows)), hold.resources.filter(isPorts));
    tables.hold.put({ ...hold, resources: without(hold.resources, added) });
  }
  const extras = extrasOf(turn, claim, { agent, withPorts });
  const delivery = { claimId: claim.id, instances, offers, isKept: true } as const;
  const room = add(scalars, keptPorts);
  offerRows(turn.state, rows, room, () =>
    outbox.offer(claim, agent, add(room, extras), { delivery }),
  );
  claims.roomChanged(agent.id);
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
  for (const row of capped ? index.keptOfClaim(key) : [])
    if (row.agentId !== capped?.agentId && !row.offerId && !isEmpty(row.resources))
      tables.kept.delete(keyOf.kept(row));
}

function holdOn({ index }: MasterState, { frameworkId, id }: ClaimRow, agentId: AgentId) {
  return index
    .holdsOfAgent(agentId)
    .find((hold) => hold.frameworkId === frameworkId && hold.claimId === id);
}

function sumOf(rows: readonly { readonly resources: Resources }[]): Resources {
  return rows.reduce((sum, { resources }) => add(sum, resources), NO_RESOURCES);
}

function isScalar({ kind }: Resources[number]): boolean {
  return kind === "SCALAR";
}
