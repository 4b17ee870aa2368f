/** What a caller sees of records and events. They hold all that this takes, so no state is read. */

import type { ClaimRecord } from "../../protocol/records/claims.ts";
import type { ClusterEvent, Subject } from "../../protocol/records/events.ts";
import type { AgentRecord, FrameworkRef, TaskRecord } from "../../protocol/records/records.ts";
import type { UsageRow } from "../../protocol/records/usage.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { unreachable } from "../../std/assert.ts";
import { isAuthorized, sightOf } from "../authorizer.ts";
import type { Identity } from "../identity.ts";
import type { Question, Sight } from "./actions.ts";
import { isRoleSeen } from "./seen-roles.ts";

export function seesFramework(sees: Sight, { user, principal: owner }: FrameworkRef): boolean {
  return sees({ type: "VIEW_FRAMEWORK", user, owner });
}

/** A service or a run. */
export function seesDefinition(
  sees: Sight,
  { owner, user = "" }: Pick<Question, "owner" | "user">,
): boolean {
  return sees({ type: "VIEW_FRAMEWORK", user, owner }) && sees({ type: "VIEW_TASK", user, owner });
}

type Part = Pick<TaskRecord, "framework" | "user" | "author">;

export function seesTask(sees: Sight, task: Part): boolean {
  const { author: owner, user } = task;
  return owner === undefined
    ? seesPart(sees, "VIEW_TASK", task)
    : seesDefinition(sees, { owner, user });
}

/** Like the tasks that it is for, and only in a visible role. */
export function seesClaim(sees: Sight, claim: ClaimRecord): boolean {
  return seesTask(sees, claim) && (claim.role === ANY_ROLE || isRoleSeen(sees, claim.role));
}

function seesPart(
  sees: Sight,
  type: "VIEW_TASK" | "VIEW_EXECUTOR",
  { framework, user }: Part,
): boolean {
  return (
    seesFramework(sees, framework) &&
    sees({ type, user: user || framework.user, owner: framework.principal })
  );
}

export function seesUsage(
  sees: Sight,
  { role, framework }: Pick<UsageRow, "role" | "framework">,
): boolean {
  return seesFramework(sees, framework) && (role === ANY_ROLE || isRoleSeen(sees, role));
}

/** Without the reservations for hidden roles. */
export function agentRecordSeen<A extends AgentRecord>(sees: Sight, agent: A): A | undefined {
  if (!sees({ type: "VIEW_AGENT" })) return undefined;
  const reserved = Object.entries(agent.reserved).filter(([role]) => isRoleSeen(sees, role));
  return { ...agent, reserved: Object.fromEntries(reserved) };
}

/** Returns the event itself if the caller sees all of it. */
export function eventSeen(identity: Identity, event: ClusterEvent): ClusterEvent | undefined {
  if ("audit" in event) return isAuthorized(identity, { type: "READ_AUDIT" }) ? event : undefined;
  if ("hook" in event) return isAuthorized(identity, { type: "MANAGE_HOOKS" }) ? event : undefined;
  if ("token" in event)
    return isAuthorized(identity, { type: "MANAGE_ACCESS" }) ? event : undefined;
  const sees = sightOf(identity);
  if (sees === undefined) return event;
  if ("usage" in event) {
    const rows = event.usage.rows.filter((row) => seesUsage(sees, row));
    return rows.length === 0 ? undefined : { ...event, usage: { ...event.usage, rows } };
  }
  if ("task" in event && event.preemption?.claim && !seesClaim(sees, event.preemption.claim))
    return eventSeen(identity, { ...event, preemption: { ground: event.preemption.ground } });
  if (!("agent" in event)) return isSeen(sees, event) ? event : undefined;
  const agent = agentRecordSeen(sees, event.agent);
  return agent && { ...event, agent };
}

function isSeen(
  sees: Sight,
  event: ClusterEvent<Exclude<Subject, "audit" | "hook" | "token" | "agent" | "usage">>,
): boolean {
  if ("task" in event) return seesTask(sees, event.task);
  if ("claim" in event) return seesClaim(sees, event.claim);
  if ("executor" in event) return seesPart(sees, "VIEW_EXECUTOR", event.executor);
  if ("framework" in event) return seesFramework(sees, event.framework);
  if ("definition" in event) return seesDefinition(sees, event.definition);
  if ("offers" in event) return seesFramework(sees, event.offers.framework);
  if ("inverse_offer" in event) return seesFramework(sees, event.inverse_offer.framework);
  if ("fleet" in event) return sees({ type: "VIEW_AGENT" });
  if ("machine" in event)
    return sees({ type: "GET_MAINTENANCE_SCHEDULE", machine: event.machine.hostname });
  if ("operation" in event) {
    const { framework, roles } = event.operation;
    return (
      (!framework || seesFramework(sees, framework)) &&
      roles.every((role) => isRoleSeen(sees, role))
    );
  }
  switch (event.type) {
    case "quota.changed":
      return sees({ type: "GET_QUOTA", role: event.role });
    case "weight.changed":
    case "priority.changed":
    case "preemptible.changed":
    case "role.below_share":
    case "role.resolved":
      return isRoleSeen(sees, event.role);
    case "policy.changed":
    case "master.started":
    case "master.degraded":
    case "master.recovered":
      return true;
    default:
      return unreachable(event);
  }
}
