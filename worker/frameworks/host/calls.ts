/** The scheduler calls that the host makes itself, and the edge's checks for those of a core. */

import { decoded } from "../../api/request.ts";
import { validateSchedulerCall } from "../../api/validate.ts";
import type { AuthoredCall } from "../../ports/built-in.ts";
import { builtInPrincipal } from "../../protocol/access/built-in-principal.ts";
import { OPERATIONS_PER_CALL, ROLES_PER_FRAMEWORK } from "../../protocol/limits.ts";
import { skippingStarting } from "../../protocol/tasks/skip-starting.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { decodeJson, encodeJson } from "../../protocol/wire/json.ts";
import { longLived } from "../../sdk/scheduler/long-lived.ts";
import type { Demand, MasterEvent } from "../core/contract.ts";

/** 200 years. The master accepts less than 293. */
const FAILOVER_SECONDS = 200 * 365 * 86_400;

/** In a fixed order. Beyond the master's limit, the roles that want nothing are left out first. */
export function boundedDemand(demand: Demand): Demand {
  const { roles, wanting, withoutMinimum = [], wantsSpare } = demand;
  const first = [...new Set(wanting)].slice(0, ROLES_PER_FRAMEWORK).sort();
  return {
    roles: [...new Set([...first, ...roles])].slice(0, ROLES_PER_FRAMEWORK).sort(),
    wanting: first,
    ...(withoutMinimum.length > 0 && {
      withoutMinimum: first.filter((role) => withoutMinimum.includes(role)),
    }),
    ...(wantsSpare && { wantsSpare }),
  };
}

export function frameworkRequest(
  name: string,
  id: mesos.FrameworkID,
  { roles, wanting, withoutMinimum, wantsSpare }: Demand,
): scheduler.CallUpdateFramework {
  const info = longLived({
    id,
    name,
    user: "",
    principal: builtInPrincipal(name),
    roles,
    checkpoint: true,
    failover_timeout: FAILOVER_SECONDS,
    labels: { labels: [{ key: "rimrock.agent_limits", value: "true" }] },
  });
  const wanted = new Set(wanting);
  return {
    framework_info: {
      ...skippingStarting(info),
      ...(withoutMinimum && {
        offer_filters: Object.fromEntries(
          withoutMinimum.map((role) => [role, { min_allocatable_resources: {} }]),
        ),
      }),
      capabilities: [
        ...(info.capabilities ?? []),
        { type: "GPU_RESOURCES" },
        { type: "REGION_AWARE" },
        ...(wantsSpare ? [{ type: "REVOCABLE_RESOURCES" } as const] : []),
      ],
    },
    suppressed_roles: roles.filter((role) => !wanted.has(role)),
  };
}

export function acknowledgementOf(event: MasterEvent): scheduler.Call | undefined {
  if (event.type === "UPDATE") {
    const { agent_id, task_id, uuid } = event.status;
    return agent_id && uuid && { type: "ACKNOWLEDGE", acknowledge: { agent_id, task_id, uuid } };
  }
  if (event.type !== "UPDATE_OPERATION_STATUS") return undefined;
  const { agent_id, operation_id, uuid } = event.status;
  return (
    operation_id &&
    uuid && {
      type: "ACKNOWLEDGE_OPERATION_STATUS",
      acknowledge_operation_status: { agent_id, operation_id, uuid: uuid.value },
    }
  );
}

/** The sentence with which the edge would refuse the call. */
export function problemOf(call: scheduler.Call): string | undefined {
  let text: string;
  try {
    text = encodeJson("mesos.v1.scheduler.Call", { ...call, framework_id: { value: "any" } });
  } catch (error) {
    // A value that its field cannot hold.
    return `The call cannot be encoded: ${String(error)}`;
  }
  const read = decoded(decodeJson("mesos.v1.scheduler.Call", text));
  if (!read.ok) return read.error.body;
  const body = new TextEncoder().encode(text);
  return validateSchedulerCall({ message: read.value, body, encoding: "application/json" }, {})
    ?.body;
}

/**
 * Takes the operations that the edge would refuse out of an ACCEPT, so that one definition cannot
 * hold up the others. The events report their tasks as the master would.
 */
export function siftAccept(
  { call, authors }: AuthoredCall,
  nowMs: number,
): { readonly kept: AuthoredCall; readonly events: readonly MasterEvent[] } {
  const operations = call.accept?.operations ?? [];
  const refusals = operations.map(refusalOf);
  const isKept = (_: unknown, at: number) => refusals[at] === undefined;
  const events = operations.flatMap(({ launch, launch_group }, at) => {
    const refusal = refusals[at];
    if (refusal === undefined) return [];
    return (launch?.task_infos ?? launch_group?.task_group.tasks ?? []).map(
      ({ task_id, agent_id }): MasterEvent => ({
        type: "UPDATE",
        status: {
          ...refusal,
          task_id,
          agent_id,
          source: "SOURCE_MASTER",
          timestamp: nowMs / 1_000,
        },
      }),
    );
  });
  const accept = { ...call.accept, operations: operations.filter(isKept) };
  return { kept: { call: { ...call, accept }, authors: authors?.filter(isKept) }, events };
}

function refusalOf(
  operation: mesos.OfferOperation,
  at: number,
): Pick<mesos.TaskStatus, "state" | "reason" | "message"> | undefined {
  if (at >= OPERATIONS_PER_CALL)
    return {
      state: "TASK_DROPPED",
      reason: "REASON_INVALID_OFFERS",
      message: `An offer can be accepted with at most ${OPERATIONS_PER_CALL} operations`,
    };
  const message = problemOf({ type: "ACCEPT", accept: { operations: [operation] } });
  return message === undefined
    ? undefined
    : { state: "TASK_ERROR", reason: "REASON_TASK_INVALID", message };
}
