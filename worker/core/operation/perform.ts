/** An offer operation of an ACCEPT, carried out on what is left of the accepted offers. */

import { checkForm, operations } from "../../operation/index.ts";
import type { OperationType, TypedOperation } from "../../operation/operation.ts";
import { describeOperationError } from "../../operation/operation-error.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { add, subtract } from "../../resources/algebra.ts";
import { meteredIn } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { covers } from "../../resources/shared.ts";
import { formatResources } from "../../resources/text.ts";
import { formatAmount } from "../../std/readable.ts";
import { type Pool, rescindOffer } from "../offer/offer.ts";
import { auditRefusal } from "../state/audit-log.ts";
import { countOperation } from "../state/counters.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { authorField, frameworkCaller } from "../state/turn.ts";
import { applyOperation, forbiddenAction, operationFacts, totalAfter } from "./apply.ts";
import { sendStatus } from "./feedback.ts";

/** The error message for a malformed operation. */
export function malformedOperation(
  type: OperationType,
  operation: mesos.OfferOperation,
  agent: AgentRow,
): string | undefined {
  const error = checkForm(type, operation);
  if (error !== undefined) return describeOperationError(error);
  if (operation.id === undefined) return undefined;
  const needed = ["RESOURCE_PROVIDER", "AGENT_OPERATION_FEEDBACK"] as const;
  const capability = needed.find((name) => !agent.capabilities.includes(name));
  if (capability === undefined) return undefined;
  return (
    `The operation sets an ID to receive status updates, but the agent lacks the capability ${capability}; ` +
    "omit the operation ID, or upgrade the agent"
  );
}

/** Returns what is left of the pool. A failed operation leaves it as it was. */
export function performOperation(
  turn: Turn,
  framework: FrameworkRow,
  operation: TypedOperation,
  pool: Pool,
): Pool {
  const { type } = operation;
  const fail = (message: string): Pool => {
    refuseOperation(turn, framework, operation, message);
    return pool;
  };
  const facts = operationFacts(turn.state, pool.agent, { framework, role: pool.role });
  const conversion = operations[type].convert(operation, facts);
  if (!conversion.ok) {
    const { id, hostname } = pool.agent;
    const what = describeOperationError(conversion.error);
    return fail(`${what}; on agent ${hostname} (${id})`);
  }
  const { consumed, converted } = conversion.value;
  const forbidden = forbiddenAction(
    frameworkCaller(turn, framework.principal),
    type,
    conversion.value,
  );
  if (forbidden !== undefined) {
    auditRefusal(turn, type, { code: "NOT_AUTHORIZED", action: forbidden });
    return fail(`Not authorized to ${forbidden}`);
  }
  if (!covers(pool.resources, consumed)) {
    const [left, needed] = [formatResources(pool.resources), formatResources(consumed)];
    return fail(`The operation needs ${needed}, but the accepted offers have only ${left} left`);
  }
  const borrowed = type === "RESERVE" && borrowedRefusal(turn, pool.role, consumed);
  if (borrowed) return fail(borrowed);
  const { holdings } = turn.state.index.usage;
  // Giving something back must work at the limit too. Only a row with an id can stay for long.
  const isExempt = operation.id === undefined && (type === "UNRESERVE" || type === "DESTROY");
  const taskBytes = encodeJson("mesos.v1.Offer.Operation", operation).length;
  const full =
    !isExempt &&
    holdings.refusal(authorField(turn).author ?? framework.principal, { tasks: 1, taskBytes });
  if (full) return fail(full);
  const total = totalAfter(holdings, pool.agent, conversion.value);
  if (!total.ok) return fail(describeOperationError(total.error));
  if (type === "DESTROY") rescindOffersWith(turn, pool.agent, consumed);
  const agent = applyOperation(turn, pool.agent, {
    operation: withRole(operation, pool.role),
    total: total.value,
    framework,
  });
  const rest = subtract(pool.resources, consumed);
  const { usableAtOnce } = operations[type];
  return { ...pool, agent, resources: usableAtOnce ? add(rest, converted) : rest };
}

/** Preemption frees no reservation, so the lender would never get these resources back. */
function borrowedRefusal({ state }: Turn, role: string, wanted: Resources): string | undefined {
  for (const [name, amount] of Object.entries(meteredIn(wanted))) {
    const most = state.allocation.reservableBy(role, name);
    if (amount <= most) continue;
    const [asked, left] = [amount, most].map((it) => formatAmount(name, it / 1_000));
    return (
      `Role '${role}' cannot reserve borrowed resources: it asked for ${asked} of '${name}', and all ` +
      `but ${left} is lent from another role's guarantee. Launch without a reservation, or ask an ` +
      "operator for a guarantee"
    );
  }
  return undefined;
}

/** An operation without an id is refused silently. */
export function refuseOperation(
  turn: Turn,
  framework: FrameworkRow,
  operation: mesos.OfferOperation,
  message: string,
): void {
  if (operation.id === undefined) return;
  countOperation(turn, operation, "error");
  sendStatus(turn, framework, { operation_id: operation.id, state: "OPERATION_ERROR", message });
}

/** Rescinds all offers that contain a volume about to be destroyed. */
export function rescindOffersWith(turn: Turn, agent: AgentRow, volumes: Resources): void {
  for (const offer of turn.state.index.offersOfAgent(agent.id)) {
    const isIn = volumes.some((volume) => covers(offer.resources, [volume]));
    if (isIn) rescindOffer(turn, offer);
  }
}

/** Allocates the resources to the offer's role, as Mesos shows them in operations. */
function withRole(operation: mesos.OfferOperation, role: string): mesos.OfferOperation {
  const allocated = (resource: mesos.Resource): mesos.Resource => ({
    ...resource,
    allocation_info: { role },
  });
  const { reserve, unreserve, create, destroy } = operation;
  const { grow_volume: grow, shrink_volume: shrink } = operation;
  return {
    ...operation,
    reserve: reserve && { ...reserve, resources: reserve.resources?.map(allocated) },
    unreserve: unreserve && { ...unreserve, resources: unreserve.resources?.map(allocated) },
    create: create && { ...create, volumes: create.volumes?.map(allocated) },
    destroy: destroy && { ...destroy, volumes: destroy.volumes?.map(allocated) },
    grow_volume: grow && { volume: allocated(grow.volume), addition: allocated(grow.addition) },
    shrink_volume: shrink && { ...shrink, volume: allocated(shrink.volume) },
  };
}
