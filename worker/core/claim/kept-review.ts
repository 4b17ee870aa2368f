/** Decides how much of the kept resources stays, and sets that aside. */

import { KEPT_MAX_MS, KEPT_MS } from "../../protocol/claim-limits.ts";
import { add, common, contains, equals, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import {
  addQuantities,
  isEmptyQuantities,
  isMetered,
  meteredIn,
  quantitiesOf,
  quantityOf,
} from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { defined } from "../../std/assert.ts";
import { isSameJson } from "../../std/plain-json.ts";
import type { Change } from "../../std/table.ts";
import { isInService, isRegistered } from "../facts/agent.ts";
import { isForSuccessor, RETURN_MS, returnedIdleOf } from "../facts/kept.ts";
import type { Holder } from "../facts/task.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { KeptRow, KeptStage } from "../state/kept-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { without } from "./openings.ts";

/** How long a framework that has heard of an end has to ask for the resources. */
const GRACE_MS = 5_000;

export function graceFrom(nowMs: number, { isKnown }: { readonly isKnown: boolean }): KeptStage {
  return { state: "GRACE", endsMs: nowMs + GRACE_MS, isKnown };
}

export function reviewKept(turn: Turn, rows: readonly KeptRow[]): void {
  const { state } = turn;
  const keys = [...new Set(rows.map(keyOf.kept))];
  const each = (act: (turn: Turn, row: KeptRow) => void): void => {
    for (const key of keys) {
      const row = state.tables.kept.get(key);
      if (row) act(turn, row);
    }
  };
  each(advance);
  for (const key of new Set(state.changes.flatMap((it) => claimToTrim(state, it))))
    trim(state, key);
  each(setAside);
}

/** Trimming reads all rows of a claim, so it happens only if they may now exceed the request. */
function claimToTrim(
  { index }: MasterState,
  { table, key, before, after }: Change,
): readonly string[] {
  if (table === "agent" && !after)
    return index.keptOfAgent(key).map((it) => claimKey(it.frameworkId, it.claimId));
  if (table === "keep" || table === "everyAgent") return [key];
  // The table name determines the row type.
  const [old, row] =
    table === "kept" ? [before as KeptRow | undefined, after as KeptRow | undefined] : [];
  if (row?.stage.state !== "REQUESTED") return [];
  const isCovered = old?.stage.state === "REQUESTED" && contains(old.wanted, row.wanted);
  return isCovered ? [] : [claimKey(row.frameworkId, row.claimId)];
}

/** Lowers what the row wants. Ports alone are not worth keeping. */
export function shrink(state: MasterState, row: KeptRow, wanted: Resources): void {
  const { tables } = state;
  const quota = row.quota && quotaOf(state, { ...row, wanted });
  if (!wanted.some(({ kind }) => kind === "SCALAR")) tables.kept.delete(keyOf.kept(row));
  else if (!equals(wanted, row.wanted))
    tables.kept.put({ ...row, wanted, quota, resources: common(row.resources, wanted) });
}

/**
 * Nobody else can take an instance's reservation or a volume. But both stop counting toward the
 * quota when their agent is lost. Spare CPUs are not the task's.
 */
export function keepableIn(state: MasterState, { role, agentId, resources }: Holder): Resources {
  const keepsAll = hasQuota(state, role) && isLost(state, agentId);
  return resources.filter(
    (it) =>
      !it.revocable &&
      !it.shared &&
      (keepsAll || !(isReservedForInstance(it) || isIndivisible(it))),
  );
}

/** For a row whose agent is out of service. */
function quotaOf(state: MasterState, { role, agentId, wanted }: KeptRow): Quantities | undefined {
  if (!hasQuota(state, role)) return undefined;
  const { resources } = state.allocation.counted({ agentId, resources: wanted });
  return isLost(state, agentId) ? quantitiesOf(resources) : meteredIn(resources);
}

function hasQuota({ tables }: MasterState, role: string): boolean {
  return tables.role.get(topRole(role))?.quota !== undefined;
}

function isLost({ tables }: MasterState, agentId: string): boolean {
  const agent = tables.agent.get(agentId);
  return agent === undefined || !isRegistered(agent);
}

/** Ends the row or its stage if the time has come, and sets its timer. */
function advance({ state, nowMs }: Turn, row: KeptRow): void {
  const { tables } = state;
  const { connection } = defined(tables.framework.get(row.frameworkId), "it ends with its owner");
  const offer = tables.offer.get(row.offerId ?? "");
  const isConnected = connection.state === "CONNECTED";
  let { stage } = row;
  if (stage.state === "INVITING" && row.offerId !== undefined && !offer && isConnected)
    stage = graceFrom(nowMs, { isKnown: false });
  // A framework that has just subscribed again hears of the end only now.
  const reconnectedMs = tables.framework.get(row.frameworkId)?.reregisteredMs ?? 0;
  const graceEndsMs =
    stage.state === "GRACE" && isConnected
      ? Math.max(stage.endsMs, reconnectedMs + GRACE_MS)
      : Infinity;
  if (graceEndsMs <= nowMs) stage = { state: "REQUESTED" };
  const endsMs = Math.min(
    row.createdMs + (stage.state === "REQUESTED" ? KEPT_MAX_MS : KEPT_MS),
    isConnected ? Infinity : connection.sinceMs + KEPT_MS,
  );
  if (endsMs <= nowMs || !(tables.agent.has(row.agentId) || hasQuota(state, row.role))) {
    tables.kept.delete(keyOf.kept(row));
    return;
  }
  const dueMs = Math.min(
    endsMs,
    ...[graceEndsMs, settledMsOf(state, row)].filter((ms) => ms > nowMs),
  );
  if (stage !== row.stage || dueMs !== row.dueMs || offer?.id !== row.offerId)
    tables.kept.put({ ...row, stage, dueMs, offerId: offer?.id });
}

/** Cuts the rows down to what the framework asks for. What is most likely to be of use stays. */
function trim(state: MasterState, key: string): void {
  const keep = state.tables.keep.get(key);
  const rows = state.index
    .keptOfClaim(key)
    .filter((it) => it.stage.state === "REQUESTED" && !awaitsAgent(state, it));
  const sums = new Map<string, Quantities>();
  for (const { agentId, wanted } of rows)
    sums.set(agentId, addQuantities(sums.get(agentId) ?? {}, quantitiesOf(wanted)));
  const ranks = (row: KeptRow): readonly number[] => [
    Number(row.offerId !== undefined),
    Number(agentInService(state, row) !== undefined),
    ...["gpus", "cpus", "mem"].map((kind) => quantityOf(sums.get(row.agentId) ?? {}, kind)),
    -(state.tables.agent.get(row.agentId)?.seq ?? 0),
  ];
  const ranked = rows.map((row) => ({ row, ranks: ranks(row) }));
  ranked.sort((a, b) => b.ranks.reduce((sign, it, at) => sign || it - (a.ranks[at] ?? 0), 0));
  const left = new Map(Object.entries(keep?.resources ?? {}));
  for (const { row } of ranked) {
    if (keep?.role !== row.role) shrink(state, row, NO_RESOURCES);
    else if (!isEmptyQuantities(keep.resources)) shrink(state, row, takeUpTo(row.wanted, left, 0));
  }
}

/** A service on every agent has no instance for a lost one, but will need its quota again. */
function awaitsAgent(
  state: MasterState,
  { frameworkId, claimId, role, agentId }: KeptRow,
): boolean {
  const { everyAgent, agent: agents } = state.tables;
  const agent = agents.get(agentId);
  if (agent === undefined || agent.fleet || isInService(agent)) return false;
  return hasQuota(state, role) && everyAgent.get(claimKey(frameworkId, claimId))?.role === role;
}

/** Cuts the scalars down to `left`, and lowers that. A kind that it lacks has `otherwise`. */
function takeUpTo(resources: Resources, left: Map<string, number>, otherwise: number): Resources {
  return resources.flatMap((it): Resources => {
    if (it.kind !== "SCALAR") return [it];
    const most = left.get(it.name) ?? otherwise;
    const thousandths = Math.max(0, Math.min(it.thousandths, most));
    left.set(it.name, most - thousandths);
    return thousandths > 0 ? [{ ...it, thousandths }] : [];
  });
}

/** Takes what the row wants, and gives up for good what the agent or a limit no longer has. */
function setAside(turn: Turn, row: KeptRow): void {
  const { state } = turn;
  const { tables, index, allocation } = state;
  const agent = agentInService(state, row);
  if (agent === undefined) {
    const quota = quotaOf(state, row);
    if (!isEmpty(row.resources) || !isSameJson(quota, row.quota))
      tables.kept.put({ ...row, resources: NO_RESOURCES, quota });
    return;
  }
  if (row.offerId !== undefined) return;
  // Only after the wait does it show which of the returned reservations stay idle.
  const allowed =
    turn.nowMs < settledMsOf(state, row)
      ? row.wanted
      : withinLimit(state, row, { idle: returnedIdleOf(state, [row]) });
  const wanted = keepableIn(state, { ...row, resources: allowed });
  const roomOf = (): Resources | undefined => {
    const free = allocation.free(agent);
    return free && add(free, row.resources);
  };
  const isShort = (): boolean => !contains(roomOf() ?? NO_RESOURCES, wanted);
  for (const offer of index.offersOfAgent(agent.id).reverse())
    if (!offer.delivery?.isKept && isShort() && isInTheWay(offer.resources, wanted, roomOf()))
      rescindOffer(turn, offer);
  // The planner fills the holds again with what is left.
  for (const hold of index.holdsOfAgent(agent.id))
    if (isShort()) tables.hold.put({ ...hold, resources: NO_RESOURCES, earlyRoom: undefined });
  const resources = common(wanted, roomOf() ?? NO_RESOURCES);
  if (equals(resources, row.resources) && equals(resources, row.wanted)) return;
  shrink(state, tables.kept.put({ ...row, resources, quota: undefined }), resources);
}

/** Until then, a limit does not cut the row, because the role's excess is about to end. */
function settledMsOf(state: MasterState, { agentId, role }: KeptRow): number {
  const returnedMs = state.tables.agent.get(agentId)?.returnedMs;
  return returnedMs !== undefined && hasQuota(state, role) ? returnedMs + RETURN_MS : 0;
}

/** Whether the row cannot be offered yet, because its role is over its limit. */
export function awaitsQuota({ state, nowMs }: Turn, row: KeptRow): boolean {
  if (nowMs >= settledMsOf(state, row)) return false;
  const offered = state.tables.offer
    .rows()
    .filter(({ role, delivery }) => delivery?.isKept && topRole(role) === topRole(row.role))
    .flatMap(({ resources }) => resources);
  return !equals(withinLimit(state, row, { offered: meteredIn(offered) }), row.wanted);
}

/** `room` is undefined on an agent that is overcommitted. */
function isInTheWay(offered: Resources, wanted: Resources, room: Resources | undefined): boolean {
  return room === undefined || !isEmpty(common(offered, without(wanted, room)));
}

/** Holds, and offers beyond `offered`, give way and do not count. Nor do others' guarantees. */
function withinLimit(
  state: MasterState,
  row: KeptRow,
  { offered = {}, idle = {} }: { readonly offered?: Quantities; readonly idle?: Quantities },
): Resources {
  const { tables, allocation } = state;
  const top = topRole(row.role);
  const limits = tables.role.get(top)?.quota?.limits;
  if (limits === undefined) return row.wanted;
  const [own, use] = [meteredIn(row.resources), allocation.roleUse()];
  const takenOf = (kind: string): number =>
    isForSuccessor(state, row)
      ? use.lastingOrKeptIn(top, kind) - quantityOf(idle, kind)
      : use.usedBy(top, kind);
  const left = new Map(
    Object.entries(limits).map(([kind, limit]) => [
      kind,
      limit - takenOf(kind) - quantityOf(offered, kind) + quantityOf(own, kind),
    ]),
  );
  const exempt = row.wanted.filter((it) => !isMetered(it));
  return add(exempt, takeUpTo(row.wanted.filter(isMetered), left, Infinity));
}

function agentInService({ tables }: MasterState, { agentId }: KeptRow): AgentRow | undefined {
  const agent = tables.agent.get(agentId);
  return agent && isInService(agent) ? agent : undefined;
}
