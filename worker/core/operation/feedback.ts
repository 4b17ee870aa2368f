/**
 * Offer operation feedback. An operation with an id is reported when it
 * finishes, and again with back-off until it is acknowledged; the others finish silently. The
 * operations of an unreachable agent are hidden, but their rows wait for its return.
 *
 * Mesos' rules: Only an operation with an `id` gets status updates. An update with a `uuid` is
 * repeated like a task's until it is acknowledged; one without is sent once. FINISHED, FAILED,
 * ERROR, DROPPED and GONE_BY_OPERATOR are terminal.
 */

import type { OperationUuid } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { uuidBytes } from "../../std/uuid.ts";
import { OPERATION_RESEND_MAX_MS, OPERATION_RESEND_MS } from "../state/constants.ts";
import { count, countOperation, countValidity } from "../state/counters.ts";
import type { AgentRow, FrameworkRow, OperationRow } from "../state/rows.ts";
import { decodeStored, storedUuid } from "../state/stored.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

/** The agent has the operation on disk. */
export function operationApplied(turn: Turn, uuid: OperationUuid): void {
  const { tables } = turn.state;
  const row = tables.operation.get(uuid);
  if (row === undefined) return;
  countOperation(turn, operationInfo(row), "finished");
  count(turn, "messages_operation_status_update");
  count(turn, "valid_operation_status_updates");
  const status: mesos.OperationStatus = {
    operation_id: operationStatus(row).operation_id,
    state: "OPERATION_FINISHED",
    uuid: { value: uuidBytes(turn.random) },
    agent_id: { value: row.agentId },
  };
  const finished = tables.operation.put({
    ...row,
    status: encodeJson("mesos.v1.OperationStatus", status),
    state: status.state,
  });
  const framework = tables.framework.get(row.frameworkId ?? "");
  // No acknowledgement will come.
  if (framework === undefined || row.operationId === undefined) tables.operation.delete(uuid);
  else sendFinished(turn, framework, finished);
}

export function resendStatus(turn: Turn, row: OperationRow): void {
  const framework = turn.state.tables.framework.get(row.frameworkId ?? "");
  if (framework !== undefined) sendFinished(turn, framework, row, row.resend?.intervalMs);
}

/** A disconnected framework gets the status when it returns (`resendOperations`). */
function sendFinished(
  turn: Turn,
  framework: FrameworkRow,
  row: OperationRow,
  afterMs = OPERATION_RESEND_MS,
): void {
  const { operation } = turn.state.tables;
  if (framework.connection.state !== "CONNECTED") {
    operation.put({ ...row, resend: undefined });
    return;
  }
  sendStatus(turn, framework, operationStatus(row));
  const intervalMs = Math.min(2 * afterMs, OPERATION_RESEND_MAX_MS);
  operation.put({ ...row, resend: { dueMs: turn.nowMs + afterMs, intervalMs } });
}

export function sendStatus(
  turn: Turn,
  framework: FrameworkRow,
  status: mesos.OperationStatus,
): void {
  sendEvent(turn, framework, {
    type: "UPDATE_OPERATION_STATUS",
    update_operation_status: { status },
  });
}

/** Sends a returning framework the statuses that it missed or has not acknowledged. */
export function resendOperations(turn: Turn, framework: FrameworkRow): void {
  for (const row of turn.state.index.operationsOfFramework(framework.id)) {
    if (row.operationId === undefined) continue;
    if (isAway(turn, row)) sendStatus(turn, framework, unreachableStatus(row));
    else if (row.state === "OPERATION_FINISHED") sendFinished(turn, framework, row);
  }
}

/** ACKNOWLEDGE_OPERATION_STATUS; ignored unless it names an unacknowledged status. */
export function acknowledgeOperation(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallAcknowledgeOperationStatus,
): void {
  const { index, tables } = turn.state;
  const uuid = encodeBase64(call.uuid);
  const row = index.operationsOfFramework(framework.id).find((candidate) => {
    if (candidate.operationId !== call.operation_id.value) return false;
    const sent = operationStatus(candidate).uuid;
    return sent !== undefined && encodeBase64(sent.value) === uuid;
  });
  const named = call.agent_id?.value;
  const isValid = row !== undefined && (named === undefined || named === row.agentId);
  countValidity(turn, "operation_status_update_acknowledgements", isValid);
  if (isValid) tables.operation.delete(row.uuid);
}

export function operationsUnreachable(turn: Turn, agent: AgentRow): void {
  const { index, tables } = turn.state;
  for (const row of index.operationsOfAgent(agent.id)) {
    tables.operation.put({ ...row, resend: undefined });
    const framework = tables.framework.get(row.frameworkId ?? "");
    if (framework === undefined || row.operationId === undefined) continue;
    sendStatus(turn, framework, unreachableStatus(row));
  }
}

/** The agent is back: resend unacknowledged statuses. */
export function operationsReturned(turn: Turn, agent: AgentRow): void {
  for (const row of turn.state.index.operationsOfAgent(agent.id)) {
    if (row.state === "OPERATION_FINISHED") resendStatus(turn, { ...row, resend: undefined });
  }
}

/** The agent will never come back. */
export function operationsGone(turn: Turn, agent: AgentRow): void {
  const { index, tables } = turn.state;
  for (const row of index.operationsOfAgent(agent.id)) {
    countOperation(turn, operationInfo(row), "gone_by_operator");
    tables.operation.delete(row.uuid);
    const framework = tables.framework.get(row.frameworkId ?? "");
    if (framework === undefined || row.operationId === undefined) continue;
    sendStatus(turn, framework, endStatus(row, "OPERATION_GONE_BY_OPERATOR", "was marked gone"));
  }
}

/** The framework is removed. Pending operations end when their agents have checkpointed them. */
export function endOperations(turn: Turn, framework: FrameworkRow): void {
  for (const row of turn.state.index.operationsOfFramework(framework.id)) {
    if (row.state === "OPERATION_PENDING") continue;
    turn.state.tables.operation.delete(row.uuid);
  }
}

/** Whether the operation's agent is unreachable or gone. */
export function isAway(turn: Pick<Turn, "state">, row: OperationRow): boolean {
  return turn.state.tables.agent.get(row.agentId)?.connection.state !== "CONNECTED";
}

export function unreachableStatus(row: OperationRow): mesos.OperationStatus {
  return endStatus(row, "OPERATION_UNREACHABLE", "is unreachable");
}

function endStatus(
  row: OperationRow,
  state: mesos.OperationState,
  what: string,
): mesos.OperationStatus {
  return {
    operation_id: operationStatus(row).operation_id,
    state,
    message: `Agent ${row.agentId} ${what}`,
    agent_id: { value: row.agentId },
  };
}

export function reconcileOperations(
  turn: Turn,
  framework: FrameworkRow,
  call: scheduler.CallReconcileOperations,
): void {
  const known = new Map<string, OperationRow>();
  // Ids may repeat: a later operation hides an earlier one.
  for (const row of turn.state.index.operationsOfFramework(framework.id)) {
    if (row.operationId !== undefined) known.set(row.operationId, row);
  }
  const asked = call.operations ?? [];
  if (asked.length === 0) {
    for (const row of known.values()) {
      if (!isAway(turn, row)) sendStatus(turn, framework, latestStatus(row));
    }
    return;
  }
  for (const operation of asked) {
    const row = known.get(operation.operation_id.value);
    const status =
      row === undefined
        ? unknownStatus(turn, operation)
        : isAway(turn, row)
          ? unreachableStatus(row)
          : latestStatus(row);
    sendStatus(turn, framework, status);
  }
}

function latestStatus(row: OperationRow): mesos.OperationStatus {
  return { ...operationStatus(row), uuid: undefined };
}

/** Agents have no resource providers that could know more. */
function unknownStatus(
  turn: Turn,
  operation: scheduler.CallReconcileOperationsOperation,
): mesos.OperationStatus {
  const { tables } = turn.state;
  const { operation_id, agent_id, resource_provider_id } = operation;
  const facts = { operation_id, agent_id, resource_provider_id };
  const id = agent_id?.value ?? "";
  if (tables.agent.get(id)?.connection.state === "UNREACHABLE") {
    const message = "Reconciliation: The operation's agent is unreachable";
    return { ...facts, state: "OPERATION_UNREACHABLE", message };
  }
  if (tables.goneAgent.has(id)) {
    const message = "Reconciliation: The operation's agent is gone";
    return { ...facts, state: "OPERATION_GONE_BY_OPERATOR", message };
  }
  return { ...facts, state: "OPERATION_UNKNOWN", message: "Reconciliation: Operation is unknown" };
}

/** The latest status; it has a uuid if it needs acknowledging. */
export function operationStatus(row: OperationRow): mesos.OperationStatus {
  return decodeStored("mesos.v1.OperationStatus", row.status);
}

/** The operation as GET_OPERATIONS shows it. */
export function operationMessage(row: OperationRow): mesos.Operation {
  const status = operationStatus(row);
  return {
    framework_id: row.frameworkId === undefined ? undefined : { value: row.frameworkId },
    agent_id: { value: row.agentId },
    info: operationInfo(row),
    latest_status: status,
    // The agent has not reported on a pending operation.
    statuses: row.state === "OPERATION_PENDING" ? [] : [status],
    uuid: { value: storedUuid(row.uuid) },
  };
}

export function operationInfo(row: OperationRow): mesos.OfferOperation {
  return decodeStored("mesos.v1.Offer.Operation", row.info);
}
