/**
 * Lends held room while the claim's start is known. The offers are marked with that time, go only
 * to frameworks that asked for them, and launch only tasks whose time limit ends before it.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { notShared } from "../../resources/shared.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { applyRules } from "../allocator/rules.ts";
import { isOrdinary, rescindOffer } from "../offer/offer.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { UNKNOWN } from "./blockers.ts";
import { likelyUse } from "./contest.ts";
import { Fitter } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { withSetAside } from "./set-aside.ts";

/** Room is not lent for less. */
const SHORTEST_LOAN_MS = 1_000;
/** What asking one client costs, in the allocator's steps. */
const CLIENT_WORK = 25;

/** When the claim needs the hold's room: 0 if now, or if that is unknown. */
export function neededMsOf(state: MasterState, hold: HoldRow, agent: AgentRow): number {
  const key = claimKey(hold.frameworkId, hold.claimId);
  const claim = state.tables.claim.get(key);
  if (claim === undefined || claim.together) return state.claims.starts.get(key) ?? 0;
  const readyMs = new Fitter(state, claim).openingsOf(agent)[0]?.readyMs ?? 0;
  return readyMs === UNKNOWN ? 0 : readyMs;
}

/** Rescinds a backfill offer that no hold needs any more, or that a hold needs back sooner. */
export function rescindLateBackfill(turn: Turn, agent: AgentRow): void {
  const { state } = turn;
  for (const offer of state.index.offersOfAgent(agent.id)) {
    const { untilMs } = offer;
    if (untilMs === undefined || offer.delivery) continue;
    const lenders = state.index
      .holdsOfAgent(agent.id)
      .filter((hold) => !isEmpty(common(hold.wanted, offer.resources)));
    if (lenders.length === 0 || lenders.some((hold) => neededMsOf(state, hold, agent) < untilMs))
      rescindOffer(turn, offer);
  }
}

/** Offers the held room, with what is free beside it, to the first client that may have it. */
export function backfill(turn: Turn, agentId: AgentId, outbox: Outbox): void {
  const { state, nowMs } = turn;
  const { tables, index, claims } = state;
  const agent = tables.agent.get(agentId);
  if (agent === undefined || claims.toFillNow.has(agentId) || claims.toFill.has(agentId)) return;
  if (claims.contests.has(agentId) || !index.offersOfAgent(agentId).every(isOrdinary)) return;
  const times = index
    .holdsOfAgent(agentId)
    .map((hold) => ({ hold, neededMs: neededMsOf(state, hold, agent) }));
  const isLent = ({ hold, neededMs }: (typeof times)[number]): boolean =>
    !isEmpty(hold.resources) && neededMs >= nowMs + SHORTEST_LOAN_MS;
  const lenders = times.filter(isLent).map(({ hold }) => hold);
  const lent = lenders.reduce((sum, { resources }) => add(sum, resources), NO_RESOURCES);
  const room = add(lent, notShared(state.allocation.free(agent) ?? []));
  // A hold that lends nothing counts too: an earlier one that lends may take its room.
  const waiting = times.filter(({ hold }) => !isEmpty(common(hold.wanted, room)));
  const untilMs = Math.min(...waiting.map(({ neededMs }) => neededMs));
  if (lenders.length === 0 || untilMs < nowMs + SHORTEST_LOAN_MS) return;
  if (isEmpty(likelyUse(agent, room))) return;
  // The rules must see the room as free, also in the quota of the claim's role.
  for (const hold of lenders) tables.hold.put({ ...hold, resources: NO_RESOURCES });
  const taker = takerOf(turn, agent, { room, lent, untilMs });
  if (taker === undefined) {
    for (const hold of lenders) tables.hold.put(hold);
    return;
  }
  outbox.offer(taker.client, agent, taker.resources, { untilMs });
  allocationOf(state).engine().sorter.tookTurn(taker.client);
  for (const hold of lenders) claims.holdsChanged(claimKey(hold.frameworkId, hold.claimId));
  claims.roomChanged(agentId);
}

function takerOf(
  { state, nowMs, random }: Turn,
  agent: AgentRow,
  { room, lent, untilMs }: { room: Resources; lent: Resources; untilMs: number },
): { readonly client: Client; readonly resources: Resources } | undefined {
  const { sorter } = allocationOf(state).engine();
  for (const client of sorter.order({ random }, state.allocation.slotOf(agent.id))) {
    const { frameworkId, role } = client;
    const framework = state.tables.framework.get(frameworkId);
    state.claims.work -= 2;
    if (!framework?.backfillRoles?.includes(role)) continue;
    state.claims.work -= CLIENT_WORK;
    const candidate = { state, nowMs, framework, role, agent, stage: "REST", untilMs } as const;
    // Backfill gives the quota back in time for these claims.
    const isChosen = (key: string): boolean => (state.claims.starts.get(key) ?? 0) >= untilMs;
    const { rejectedBy, resources } = withSetAside(state, { role, isChosen }, () =>
      applyRules(candidate, room),
    );
    if (rejectedBy === undefined && !isEmpty(common(resources, lent))) return { client, resources };
  }
  return undefined;
}
