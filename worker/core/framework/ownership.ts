/**
 * Which principal a framework belongs to. An authenticated framework has its caller's principal,
 * for good. A framework from an open cluster may have none, and gets one when it returns.
 */

import { isAuthorized } from "../../api/authorizer.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { type FrameworkRequest, frameworkInfo, idOf, rolesOf } from "../facts/framework.ts";
import { appendAudit, auditText } from "../state/audit-log.ts";
import { COMPLETED_FRAMEWORKS_MAX } from "../state/constants.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { clusterId, type MasterState } from "../state/state.ts";
import { frameworkCaller, type Turn } from "../state/turn.ts";

/** Fills in the principal that an authenticated framework has omitted. */
export function withPrincipal<R extends FrameworkRequest>(turn: Turn, request: R): R {
  const { framework_info: info } = request;
  const principal = info.principal ?? turn.principal.value;
  return principal === info.principal
    ? request
    : { ...request, framework_info: { ...info, principal } };
}

export function mayUseRoles(turn: Turn, info: mesos.FrameworkInfo): boolean {
  const caller = frameworkCaller(turn, info.principal);
  return isAuthorized(caller, { type: "REGISTER_FRAMEWORK", roles: rolesOf(info) });
}

export function isAdoption({ principal }: Turn, known: FrameworkRow): boolean {
  return known.principal === undefined && principal.proof !== undefined;
}

/** Why an authenticated caller may not subscribe with this id. It reveals nothing of the owner. */
export function checkClaim(
  turn: Turn,
  info: mesos.FrameworkInfo,
  known: FrameworkRow | undefined,
): string | undefined {
  const { principal: caller } = turn;
  if (caller.proof === undefined) return undefined;
  if (known === undefined) {
    const isReused = caller.kind === "framework" && isForgotten(turn.state, idOf(info) ?? "");
    return isReused ? "Framework has been removed" : undefined;
  }
  const refusal = "Not authorized to subscribe with this framework id";
  if (known.principal !== undefined) {
    return known.principal === caller.value
      ? undefined
      : `${refusal}: it belongs to another principal`;
  }
  const before = frameworkInfo(known);
  const isSame =
    info.name === before.name && info.user === before.user && mayUseRoles(turn, before);
  if (isSame) return undefined;
  return (
    `${refusal}: a framework without a principal must resubscribe with the same name and user, ` +
    "and with credentials for all its roles"
  );
}

/** Agents may still keep the sandboxes of a framework that has left the list of completed ones. */
function isForgotten(state: MasterState, id: string): boolean {
  const prefix = `${clusterId(state)}-`;
  const wasIssued =
    id.startsWith(prefix) && Number(id.slice(prefix.length)) < (state.next.get("framework") ?? 0);
  return wasIssued && state.tables.completedFramework.size >= COMPLETED_FRAMEWORKS_MAX;
}

export function auditAdoption(turn: Turn, { id, principal }: FrameworkRow): void {
  const change = { subject: auditText(`framework ${id}`), field: "principal", after: principal };
  appendAudit(turn, { call: "SUBSCRIBE", changes: [change] });
}
