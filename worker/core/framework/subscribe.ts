/**
 * SUBSCRIBE (new, returning or failing over) and UPDATE_FRAMEWORK.
 *
 * Mesos' rules: A well-formed SUBSCRIBE always gets 200. To refuse it, the master sends one ERROR
 * event and closes the stream. It refuses a removed framework, an invalid id, invalid or repeated
 * roles, `role` with MULTI_ROLE, `roles` without it, suppression or constraints for a role that is
 * not the framework's, invalid `offer_filters`, and a `failover_timeout` that overflows 64 bits of
 * nanoseconds. An unknown id creates a framework with that id.
 *
 * A second subscription replaces the first, whose offers lapse without RESCIND. Both it and
 * UPDATE_FRAMEWORK replace the framework's info, suppressed roles and constraints. Neither may
 * change the principal. A changed `user` or `checkpoint` is ignored by SUBSCRIBE and refused by
 * UPDATE_FRAMEWORK.
 */

import { mayAttempt } from "../../api/authorizer.ts";
import { isTenant } from "../../api/identity.ts";
import type { FrameworkId, StreamId } from "../../protocol/ids.ts";
import { KNOWN } from "../../protocol/known-messages.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { err, ok } from "../../std/result.ts";
import {
  type FrameworkRequest,
  frameworkFacts,
  frameworkInfo,
  idOf,
  rolesOf,
} from "../facts/framework.ts";
import { masterInfo } from "../facts/master-info.ts";
import { rescindOffer, withdrawOffers } from "../offer/offer.ts";
import { dropAllFilters, dropFilters, liftFilters } from "../offer/refuse.ts";
import { resendOperations } from "../operation/feedback.ts";
import { enqueueCommand } from "../relay/commands.ts";
import { dropClaims } from "../request/request.ts";
import { auditRefusal } from "../state/audit-log.ts";
import { HEARTBEAT_INTERVAL_MS } from "../state/constants.ts";
import { count, countFor } from "../state/counters.ts";
import type { FrameworkConnection, FrameworkRow } from "../state/rows.ts";
import { clusterId, newSeq, takeNumber } from "../state/state.ts";
import { carryOut, refuse, reply, sendCommands, sendEvent, type Turn } from "../state/turn.ts";
import { builtInOfStream, isImpostor } from "./built-in.ts";
import { refreshFleets, reportFleetsTo } from "./fleet-notice.ts";
import { auditAdoption, checkClaim, isAdoption, mayUseRoles, withPrincipal } from "./ownership.ts";
import { validateSubscribe, validateUpdate } from "./validate.ts";

const DENIED = { code: "NOT_AUTHORIZED", action: "REGISTER_FRAMEWORK" } as const;

export function subscribe(turn: Turn, streamId: StreamId, asked: scheduler.CallSubscribe): void {
  if (!mayAttempt(turn.principal, "REGISTER_FRAMEWORK")) {
    refuse(turn, DENIED);
    return;
  }
  const call = withPrincipal(turn, asked);
  reply(turn, { type: "STREAMING", streamId });
  const info = call.framework_info;
  count(turn, info.id ? "messages_reregister_framework" : "messages_register_framework");
  const known = turn.state.tables.framework.get(idOf(info) ?? "");
  const refusal = checkSubscribe(turn, call, known);
  if (refusal !== undefined) {
    turn.effects.push({ type: "SEND_EVENT", streamId, event: errorEvent(refusal) });
    turn.effects.push({ type: "CLOSE_STREAM", streamId });
    return;
  }
  const framework =
    known === undefined ? admit(turn, streamId, call) : resubscribe(turn, streamId, call, known);
  countFor(turn, framework.id, "calls", "subscribe");
  if (known !== undefined && isAdoption(turn, known)) auditAdoption(turn, framework);
  greet(turn, framework, streamId);
  if (known !== undefined) catchUp(turn, framework, known.connection);
}

function checkSubscribe(
  turn: Turn,
  call: scheduler.CallSubscribe,
  known: FrameworkRow | undefined,
): string | undefined {
  const { framework_info: info } = call;
  const deny = (message: string): string => {
    auditRefusal(turn, "SUBSCRIBE", DENIED);
    return message;
  };
  if (isImpostor(turn, info.principal) || isImpostor(turn, known?.principal))
    return deny("Not authorized to subscribe as a built-in framework");
  const foreign = checkClaim(turn, info, known);
  if (foreign !== undefined) return deny(foreign);
  const owned = known && isAdoption(turn, known) ? { ...known, principal: info.principal } : known;
  const invalid = validateSubscribe(turn.state, call, owned);
  if (invalid !== undefined) return invalid;
  if (!mayUseRoles(turn, info)) {
    const granted = turn.principal.roles?.join(", ");
    const hint = granted === undefined ? "" : ` (the credential has the roles ${granted})`;
    return deny(
      `${KNOWN.notAuthorized} to register a framework in roles ${rolesOf(info).join(", ")}${hint}`,
    );
  }
  const id = idOf(info);
  if (known?.isBeingRemoved || (id !== undefined && turn.state.tables.completedFramework.has(id))) {
    return "Framework has been removed";
  }
  return undefined;
}

function admit(turn: Turn, streamId: StreamId, call: scheduler.CallSubscribe): FrameworkRow {
  const { state, nowMs } = turn;
  const id = (idOf(call.framework_info) ?? newFrameworkId(turn)) as FrameworkId;
  const info = { ...call.framework_info, id: { value: id } };
  return state.tables.framework.put({
    seq: newSeq(state),
    id,
    ...frameworkFacts(info, call),
    ...(isTenantStream(turn, streamId) && { isTenant: true }),
    registeredMs: nowMs,
    reregisteredMs: nowMs,
    connection: { state: "CONNECTED", streamId },
  });
}

/** A built-in framework serves tenants and operators, so each launch's author counts. */
function isTenantStream({ principal }: Turn, streamId: StreamId): boolean {
  return builtInOfStream(streamId) === undefined && isTenant(principal);
}

function newFrameworkId(turn: Turn): string {
  const prefix = clusterId(turn.state);
  for (;;) {
    const number = takeNumber(turn.state, "framework").toString().padStart(4, "0");
    const id = `${prefix}-${number}`;
    const { framework, completedFramework } = turn.state.tables;
    // A client may have chosen such an id itself.
    if (!framework.has(id) && !completedFramework.has(id)) return id;
  }
}

function resubscribe(
  turn: Turn,
  streamId: StreamId,
  call: scheduler.CallSubscribe,
  known: FrameworkRow,
): FrameworkRow {
  const { tables } = turn.state;
  if (known.connection.state === "CONNECTED") {
    sendEvent(turn, known, errorEvent("Framework failed over"));
    turn.effects.push({ type: "CLOSE_STREAM", streamId: known.connection.streamId });
    tables.stream.delete(known.connection.streamId);
    dropAllFilters(turn, known);
  }
  withdrawOffers(turn, known.id);
  const { isTenant: _, ...rest } = known;
  const row: FrameworkRow = isTenantStream(turn, streamId) ? { ...rest, isTenant: true } : rest;
  return replaceFacts(turn, row, call, {
    reregisteredMs: turn.nowMs,
    connection: { state: "CONNECTED", streamId },
  });
}

function greet(turn: Turn, framework: FrameworkRow, streamId: StreamId): void {
  const hasHeartbeats = builtInOfStream(streamId) === undefined;
  turn.state.tables.stream.put({
    seq: newSeq(turn.state),
    id: streamId,
    frameworkId: framework.id,
    ...(turn.principal.proof && { proof: turn.principal.proof }),
    ...(hasHeartbeats && { heartbeatDueMs: turn.nowMs + HEARTBEAT_INTERVAL_MS }),
  });
  sendEvent(turn, framework, {
    type: "SUBSCRIBED",
    subscribed: {
      framework_id: { value: framework.id },
      heartbeat_interval_seconds: HEARTBEAT_INTERVAL_MS / 1_000,
      master_info: masterInfo(turn.state, turn.principal.address),
    },
  });
  if (hasHeartbeats) sendEvent(turn, framework, { type: "HEARTBEAT" });
  if (turn.state.tables.fleet.size > 0) reportFleetsTo(turn, framework);
}

export function errorEvent(message: string): scheduler.Event {
  return { type: "ERROR", error: { message } };
}

/**
 * Replaces the framework's settings and keeps its tasks. Rescinds the offers of dropped roles, and
 * clears the filters of dropped and unsuppressed roles.
 */
export function replaceFacts(
  turn: Turn,
  known: FrameworkRow,
  request: FrameworkRequest,
  changes: Partial<Pick<FrameworkRow, "reregisteredMs" | "connection">> = {},
): FrameworkRow {
  // `user` and `checkpoint` keep their first value: silently in SUBSCRIBE, as in Mesos.
  const { user, checkpoint } = frameworkInfo(known);
  const info = { ...request.framework_info, id: { value: known.id }, user, checkpoint };
  const { state } = turn;
  const now = { ...known, ...frameworkFacts(info, request), ...changes };
  const roles = new Set(now.roles);
  for (const offer of state.index.offersOfFramework(known.id)) {
    if (!roles.has(offer.role)) rescindOffer(turn, offer);
  }
  const unsuppressed = known.suppressedRoles.filter((role) => !now.suppressedRoles.includes(role));
  const left = known.roles.filter((role) => !roles.has(role));
  dropFilters(turn, known.id, left);
  if (left.length > 0) dropClaims(state, known.id, now.roles);
  liftFilters(turn, known.id, unsuppressed);
  // New capabilities or looser constraints may allow new offers for the same roles.
  state.allocation.queueAll();
  const framework = state.tables.framework.put(now);
  if (framework.info !== known.info) updateAgents(turn, framework);
  return framework;
}

/** Agents that run the framework's tasks need its current capabilities. */
function updateAgents(turn: Turn, { id }: FrameworkRow): void {
  const { index, tables } = turn.state;
  const rows = [...index.tasksOfFramework(id), ...index.executorsOfFramework(id)];
  for (const agentId of new Set(rows.map((row) => row.agentId))) {
    const agent = tables.agent.get(agentId);
    if (agent) enqueueCommand(turn, agent, { type: "UPDATE_FRAMEWORK", frameworkId: id });
  }
}

export function updateFramework(
  turn: Turn,
  framework: FrameworkRow,
  asked: scheduler.CallUpdateFramework,
): void {
  const call = withPrincipal(turn, asked);
  const problem = validateUpdate(turn.state, call, framework);
  if (problem !== undefined) {
    refuse(turn, { code: "FRAMEWORK_INVALID", problem });
    return;
  }
  carryOut(turn, mayUseRoles(turn, call.framework_info) ? ok(call) : err(DENIED), () => {
    countFor(turn, framework.id, "calls", "update_framework");
    refreshFleets(turn, replaceFacts(turn, framework, call));
  });
}

/**
 * Resends unacknowledged updates and the news of unreachable tasks, which no agent can repeat. Asks
 * the agents for updates that were queued before the master restarted.
 */
export function catchUp(turn: Turn, framework: FrameworkRow, before: FrameworkConnection): void {
  const tasks = turn.state.index.tasksOfFramework(framework.id);
  if (framework.connection.state === "CONNECTED") {
    const taskIds = tasks.map(({ id }) => id);
    turn.state.outflow.enqueueNews(framework.connection.streamId, taskIds);
  }
  resendOperations(turn, framework);
  const queueIsWhole = before.state === "CONNECTED" || before.sinceMs > turn.state.startedMs;
  if (queueIsWhole) return;
  for (const agentId of new Set(tasks.map((task) => task.agentId))) {
    const agent = turn.state.tables.agent.get(agentId);
    if (agent === undefined) continue;
    const resume_updates = { framework_id: { value: framework.id } };
    sendCommands(turn, agent, [{ type: "RESUME_UPDATES", resume_updates }]);
  }
}
