/**
 * Admits and dispatches scheduler calls except SUBSCRIBE.
 *
 * Mesos' rules: A request gets the status of the first check that it fails: method (405), missing
 * or unknown `Content-Type` (400, 415), decoding and required fields (400), then `Accept` (406;
 * only for SUBSCRIBE and RECONCILE_OPERATIONS). Every call but SUBSCRIBE also needs a known
 * framework (400), that framework's principal (400), an open subscription (403) and that
 * subscription's `Mesos-Stream-Id` (400).
 *
 * A call that passes gets an empty 202. Later problems arrive as events or go unreported: a REVIVE
 * or SUPPRESS that names a role the framework does not have is ignored as a whole. Only
 * UPDATE_FRAMEWORK answers with its outcome: 200, 400 or 403. A REQUEST with invalid claims, which
 * Mesos does not have, gets 400.
 */

import { isGranted } from "../../api/authorizer.ts";
import type { CallError } from "../../api/master-errors.ts";
import { decodeExecRights } from "../../protocol/access/exec-rights.ts";
import { VOLUME_SYNC } from "../../protocol/agents/volume-sync.ts";
import type { ExecutorId, StreamId } from "../../protocol/ids.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { runsServices } from "../facts/framework.ts";
import { answerInverseOffers } from "../maintenance/inverse-offer.ts";
import { endBackoff } from "../offer/repeated-declines.ts";
import { acknowledgeOperation, reconcileOperations } from "../operation/feedback.ts";
import { enqueueCommand } from "../relay/commands.ts";
import { request } from "../request/request.ts";
import { count, countFor, countValidity } from "../state/counters.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { authorized, refuse, reply, sendCommands, type Turn } from "../state/turn.ts";
import { kill } from "../task/kill.ts";
import { reconcile } from "../task/reconcile.ts";
import { acknowledge } from "../task/update.ts";
import { isImpostor } from "./built-in.ts";
import { answerExecRights } from "./exec-rights.ts";
import { accept, decline, revive, suppress } from "./offers.ts";
import { removeFramework } from "./remove.ts";
import { updateFramework } from "./subscribe.ts";

type Handler = (turn: Turn, framework: FrameworkRow, call: scheduler.Call) => void;

/** Undefined: not served here. The edge has refused calls that lack a required sub-message. */
const handlers: { readonly [T in scheduler.CallType]: Handler | undefined } = {
  UNKNOWN: undefined,
  SUBSCRIBE: undefined,
  TEARDOWN: (turn, framework) => removeFramework(turn, framework),
  ACCEPT: (turn, framework, { accept: call }) => call && accept(turn, framework, call),
  DECLINE: (turn, framework, { decline: call }) => call && decline(turn, framework, call),
  ACCEPT_INVERSE_OFFERS: (turn, framework, { accept_inverse_offers: call }) =>
    answerInverseOffers(turn, framework, {
      status: "ACCEPT",
      ids: call?.inverse_offer_ids ?? [],
      filters: call?.filters,
    }),
  DECLINE_INVERSE_OFFERS: (turn, framework, { decline_inverse_offers: call }) =>
    answerInverseOffers(turn, framework, {
      status: "DECLINE",
      ids: call?.inverse_offer_ids ?? [],
      filters: call?.filters,
    }),
  REVIVE: (turn, framework, { revive: call }) => revive(turn, framework, call?.roles ?? []),
  SUPPRESS: (turn, framework, { suppress: call }) => suppress(turn, framework, call?.roles ?? []),
  KILL: (turn, framework, { kill: call }) => call && kill(turn, framework, call),
  SHUTDOWN: (turn, framework, { shutdown: call }) =>
    call && shutdownExecutor(turn, framework, call),
  ACKNOWLEDGE: (turn, framework, { acknowledge: call }) =>
    call && acknowledge(turn, framework, call),
  ACKNOWLEDGE_OPERATION_STATUS: (turn, framework, { acknowledge_operation_status: call }) =>
    call && acknowledgeOperation(turn, framework, call),
  RECONCILE: (turn, framework, { reconcile: call }) => call && reconcile(turn, framework, call),
  RECONCILE_OPERATIONS: (turn, framework, { reconcile_operations: call }) =>
    call && reconcileOperations(turn, framework, call),
  MESSAGE: (turn, framework, { message: call }) => call && messageToExecutor(turn, framework, call),
  REQUEST: (turn, framework, { request: call }) => {
    endBackoff(turn, framework.id);
    request(turn, framework, call?.rimrock);
  },
  UPDATE_FRAMEWORK: (turn, framework, { update_framework: call }) =>
    call && updateFramework(turn, framework, call),
};

/** TEARDOWN has no counter: "messages_unregister_framework" is for non-HTTP drivers. */
const callCounters: { readonly [T in scheduler.CallType]?: string } = {
  DECLINE: "messages_decline_offers",
  REVIVE: "messages_revive_offers",
  SUPPRESS: "messages_suppress_offers",
  KILL: "messages_kill_task",
  ACKNOWLEDGE: "messages_status_update_acknowledgement",
  ACKNOWLEDGE_OPERATION_STATUS: "messages_operation_status_update_acknowledgement",
  RECONCILE: "messages_reconcile_tasks",
  RECONCILE_OPERATIONS: "messages_reconcile_operations",
  MESSAGE: "messages_framework_to_executor",
  REQUEST: "messages_resource_request",
};

export function schedulerCall(
  turn: Turn,
  streamId: StreamId | undefined,
  call: scheduler.Call,
): void {
  const type = call.type ?? "UNKNOWN";
  const framework = admit(turn, streamId, call);
  if (!framework.ok) {
    refuse(turn, framework.error);
    return;
  }
  const handler = handlers[type];
  if (handler === undefined) {
    refuse(turn, { code: "CALL_NOT_SERVED", callType: type });
    return;
  }
  // These two send their own reply; other calls report their outcome as events.
  if (type !== "UPDATE_FRAMEWORK" && type !== "REQUEST") {
    reply(turn, { type: "ACCEPTED" });
    countFor(turn, framework.value.id, "calls", type);
  }
  if (callCounters[type] !== undefined) count(turn, callCounters[type]);
  handler(turn, framework.value, call);
}

/** The calling framework must be known, match the principal, and use its live stream. */
function admit(
  turn: Turn,
  streamId: StreamId | undefined,
  call: scheduler.Call,
): Result<FrameworkRow, CallError> {
  const allowed = authorized(turn, { type: "CALL_AS_FRAMEWORK" }, undefined);
  if (!allowed.ok) return allowed;
  const frameworkId = call.framework_id?.value ?? "";
  const framework = turn.state.tables.framework.get(frameworkId);
  if (framework === undefined) return err({ code: "FRAMEWORK_NOT_FOUND", frameworkId });
  const principal = turn.principal.value;
  if (principal !== undefined && principal !== framework.principal) {
    return err({ code: "PRINCIPAL_MISMATCH", frameworkId, principal });
  }
  if (isImpostor(turn, framework.principal))
    return err({ code: "NOT_AUTHORIZED", action: "CALL_AS_FRAMEWORK" });
  // Two tokens of one principal may have different roles.
  if (!isGranted(turn.principal, { type: "REGISTER_FRAMEWORK", roles: framework.roles })) {
    return err({ code: "NOT_AUTHORIZED", action: "CALL_AS_FRAMEWORK" });
  }
  if (framework.connection.state !== "CONNECTED") {
    return err({ code: "FRAMEWORK_NOT_SUBSCRIBED", frameworkId });
  }
  if (streamId === undefined) return err({ code: "STREAM_ID_MISSING", frameworkId });
  if (streamId !== framework.connection.streamId) {
    return err({ code: "STREAM_ID_MISMATCH", frameworkId, streamId });
  }
  return ok(framework);
}

/** Best effort, as in Mesos: dropped when the agent is unknown or away. */
export function messageToExecutor(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallMessage,
): void {
  const asked = turn.authors && decodeExecRights(call.data);
  if (asked) {
    answerExecRights(turn, framework, call, asked);
    return;
  }
  // An agent without tasks cannot tell which framework runs the services.
  if (call.executor_id.value === VOLUME_SYNC && !runsServices(framework)) return;
  const agent = turn.state.tables.agent.get(call.agent_id.value);
  countValidity(turn, "framework_to_executor_messages", agent?.connection.state === "CONNECTED");
  if (agent === undefined) return;
  const framework_message = {
    framework_id: { value: framework.id },
    executor_id: call.executor_id,
    data: call.data,
  };
  sendCommands(turn, agent, [{ type: "FRAMEWORK_MESSAGE", framework_message }]);
}

/** Asks the executor to exit; its container is destroyed after the grace period. */
export function shutdownExecutor(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallShutdown,
): void {
  const agent = turn.state.tables.agent.get(call.agent_id.value);
  if (agent?.connection.state !== "CONNECTED") return;
  enqueueCommand(turn, agent, {
    type: "SHUTDOWN_EXECUTOR",
    frameworkId: framework.id,
    executorId: call.executor_id.value as ExecutorId,
  });
}
