/**
 * The rights that travel with a call to an agent. The master decides by the caller's kind; only the
 * agent knows whose container or sandbox a call names.
 */

import type * as link from "../protocol/link/messages.ts";
import { agentCalls, type RelayedCallType, relayedCalls } from "./agent-calls.ts";
import { limitedBy } from "./authorizer.ts";
import type { Identity } from "./identity.ts";
import { ifNested, type Permission } from "./permission.ts";
import { aclsJson, parseAcls } from "./rights/acl-json.ts";
import { type ListName, NO_ACLS } from "./rights/acls.ts";
import { rights } from "./rights/table.ts";

/** Undefined if the master's decision is complete, so that any agent may get the call. */
export function rightsToRelay(
  caller: Identity,
  type: RelayedCallType,
): link.CallerRights | undefined {
  // An edge of an older release does not name the call.
  const calls = type === "UNKNOWN" ? Object.values(agentCalls) : [relayedCalls[type]];
  const lists = calls.flatMap(({ permission }) => listsOf(permission));
  const limited = lists.length > 0 && limitedBy(caller, lists);
  if (!limited) return undefined;
  const { kind, roles, acls = NO_ACLS } = limited;
  return { is_framework: kind === "framework", roles, acls: aclsJson(acls) };
}

function listsOf(permission: Permission): readonly ListName[] {
  if (permission.kind === "VIEW")
    return permission.views.flatMap((view) => rights[view].list ?? []);
  if (permission.kind !== "CONTAINER") return [];
  // The same calls read the agent's own log.
  if (permission.action === "ACCESS_SANDBOX") return ["access_sandboxes", "access_mesos_logs"];
  return [permission.action, ifNested[permission.action] ?? permission.action].flatMap((action) => {
    const { list = [], asUser } = rights[action];
    return [list, asUser ? ([asUser, "run_tasks"] as const) : []].flat();
  });
}

/** The caller as an agent must see it. Undefined if the lists are from a newer release. */
export function relayedCaller(
  value: string | undefined,
  relayed: link.CallerRights | undefined,
): Identity | undefined {
  if (relayed === undefined) return { value };
  const acls = parseAcls(relayed.acls);
  if (!acls.ok) return undefined;
  return {
    value,
    acls: acls.value,
    ...(relayed.is_framework && { kind: "framework", roles: relayed.roles }),
  };
}
