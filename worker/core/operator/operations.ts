/**
 * GET_OPERATIONS, and the calls by which operators reserve resources and make volumes.
 *
 * Mesos' rules: The order of checks is method, `Content-Type`, decoding, required fields, `Accept`.
 * A read leaves out what the caller may not see. A reservation or volume call rescinds offers one
 * by one until enough is free, and answers 202, or 409 if that does not suffice.
 */

import type { CallError } from "../../api/master-errors.ts";
import { checkForm, operations } from "../../operation/index.ts";
import type { TypedOperation } from "../../operation/operation.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { add, common, isEmpty, subtract } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { covers, leftOf } from "../../resources/shared.ts";
import { drawnFrom } from "../../resources/spare.ts";
import { assert } from "../../std/assert.ts";
import { withEarlyRoom } from "../facts/claim.ts";
import { isStale } from "../facts/stale.ts";
import { rescindOffer } from "../offer/offer.ts";
import { addFilter } from "../offer/refuse.ts";
import { applyOperation, forbiddenAction, operationFacts, totalAfter } from "../operation/apply.ts";
import { operationMessage } from "../operation/feedback.ts";
import { rescindOffersWith } from "../operation/perform.ts";
import { DEFAULT_REFUSE_MS } from "../state/constants.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { refuse, reply, type Turn } from "../state/turn.ts";

/** Omits operations on unreachable agents, whose fate is unknown. */
export function getOperations(state: MasterState): master.Response {
  const operations = [...state.tables.operation.values()]
    .filter(({ agentId }) => state.tables.agent.get(agentId)?.connection.state === "CONNECTED")
    .map(operationMessage);
  return {
    type: "GET_OPERATIONS",
    get_operations: { operations: operations.length === 0 ? undefined : operations },
  };
}

export function reserveResources(turn: Turn, { reserve_resources: call }: master.Call): void {
  const { agent_id, resources, source } = call ?? {};
  convertFree(turn, agent_id, { type: "RESERVE", reserve: { resources, source } });
}

export function unreserveResources(turn: Turn, { unreserve_resources: call }: master.Call): void {
  const { agent_id, resources } = call ?? {};
  convertFree(turn, agent_id, { type: "UNRESERVE", unreserve: { resources } });
}

export function createVolumes(turn: Turn, { create_volumes: call }: master.Call): void {
  const { agent_id, volumes } = call ?? {};
  convertFree(turn, agent_id, { type: "CREATE", create: { volumes } });
}

export function destroyVolumes(turn: Turn, { destroy_volumes: call }: master.Call): void {
  const { agent_id, volumes } = call ?? {};
  convertFree(turn, agent_id, { type: "DESTROY", destroy: { volumes } });
}

export function growVolume(turn: Turn, { grow_volume: call }: master.Call): void {
  if (call === undefined) return;
  const { agent_id, volume, addition } = call;
  convertFree(turn, agent_id, { type: "GROW_VOLUME", grow_volume: { volume, addition } });
}

export function shrinkVolume(turn: Turn, { shrink_volume: call }: master.Call): void {
  if (call === undefined) return;
  const { agent_id, volume, subtract } = call;
  convertFree(turn, agent_id, { type: "SHRINK_VOLUME", shrink_volume: { volume, subtract } });
}

/**
 * Converts free resources of an agent, rescinding offers if needed.
 */
function convertFree(
  turn: Turn,
  agentId: mesos.AgentID | undefined,
  operation: TypedOperation,
): void {
  const error = tryConversion(turn, agentId?.value ?? "", operation);
  if (error !== undefined) refuse(turn, error);
}

function tryConversion(
  turn: Turn,
  agentId: string,
  operation: TypedOperation,
): CallError | undefined {
  const { type } = operation;
  const malformed = checkForm(type, operation);
  if (malformed !== undefined) return { code: "OPERATION_MALFORMED", reason: malformed };
  const agent = turn.state.tables.agent.get(agentId);
  if (agent?.connection.state !== "CONNECTED" || isStale(agent))
    return { code: "AGENT_UNKNOWN", agentId };
  const named = { agentId, hostname: agent.hostname };
  const facts = operationFacts(turn.state, agent, { principal: turn.principal.value });
  const conversion = operations[type].convert(operation, facts);
  if (!conversion.ok) return { code: "OPERATION_INVALID", ...named, reason: conversion.error };
  const forbidden = forbiddenAction(turn.principal, type, conversion.value);
  if (forbidden !== undefined) return { code: "NOT_AUTHORIZED", action: forbidden };
  const needed = conversion.value.consumed;
  const free = freeWithoutOffers(turn, agent);
  if (!covers(free, needed)) return { code: "RESOURCES_NOT_FREE", ...named, free, needed };
  const total = totalAfter(turn.state.index.usage.holdings, agent, conversion.value);
  if (!total.ok) return { code: "OPERATION_INVALID", ...named, reason: total.error };
  if (type === "DESTROY") rescindOffersWith(turn, agent, needed);
  makeFree(turn, agent, needed);
  reply(turn, { type: "ACCEPTED" });
  applyOperation(turn, agent, { operation, total: total.value });
  return undefined;
}

/** The resources free once all offers are rescinded. If these do not suffice, the offers stay. */
function freeWithoutOffers(turn: Turn, agent: AgentRow): Resources {
  const { allocation, index } = turn.state;
  const offers = [
    ...index.offersOfAgent(agent.id),
    ...index.holdsOfAgent(agent.id).map(withEarlyRoom),
  ];
  const offered = offers.reduce<Resources>((sum, offer) => add(sum, offer.resources), []);
  const kept = drawnFrom(agent.total, subtract(allocation.held(agent.id), offered));
  return covers(agent.total, kept) ? leftOf(agent.total, kept) : [];
}

/**
 * Rescinds offers until `needed` is free. As in Mesos, a 5 s filter keeps their frameworks from
 * taking the rest straight back.
 */
function makeFree(turn: Turn, agent: AgentRow, needed: Resources): void {
  const isFree = (): boolean => {
    const free = turn.state.allocation.free(agent);
    return free !== undefined && covers(free, needed);
  };
  // The planner fills the holds again with what the operation leaves.
  for (const hold of turn.state.index.holdsOfAgent(agent.id))
    turn.state.tables.hold.put({ ...hold, resources: [], earlyRoom: undefined });
  for (const offer of turn.state.index.offersOfAgent(agent.id)) {
    if (isFree()) return;
    if (isEmpty(common(offer.resources, needed))) continue;
    rescindOffer(turn, offer);
    const refused = offer.resources;
    addFilter(turn, offer, { refused, durationMs: DEFAULT_REFUSE_MS, cause: "LEFT_OVER" });
  }
  assert(isFree(), "without any offer it was free");
}
