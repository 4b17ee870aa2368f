/**
 * The steps common to offer operations of frameworks and operators. The agent's total changes at
 * once, so the result can be offered or used immediately. The operation is finished when the agent
 * has checkpointed it (decision 12).
 */

import { isAuthorized } from "../../api/authorizer.ts";
import type { Action } from "../../api/rights/actions.ts";
import { Holdings, overShare } from "../../api/totals.ts";
import type { OperationFacts, OperationType } from "../../operation/operation.ts";
import type { OperationError } from "../../operation/operation-error.ts";
import type { OperationUuid } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { add, normalize, reservedRole, subtract } from "../../resources/algebra.ts";
import type { Conversion } from "../../resources/conversion.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { uuidBytes } from "../../std/uuid.ts";
import { holdsResources } from "../facts/task.ts";
import { enqueueNumbered } from "../relay/commands.ts";
import type { Principal } from "../state/input.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { authorField, type Turn } from "../state/turn.ts";
import { addReservations, claimantOf, isClaimed } from "../state/usage.ts";

export interface Applicable {
  readonly operation: mesos.OfferOperation;
  /** The agent's new total: see `totalAfter`. */
  readonly total: Resources;
  /** Absent if an operator requested it. */
  readonly framework?: FrameworkRow;
}

/** Returns the updated agent. */
export function applyOperation(
  turn: Turn,
  agent: AgentRow,
  { operation, total, framework }: Applicable,
): AgentRow {
  const { state } = turn;
  const changed = state.tables.agent.put({ ...agent, total });
  const uuid = encodeBase64(uuidBytes(turn.random)) as OperationUuid;
  const operationId = framework === undefined ? undefined : operation.id?.value;
  const status: mesos.OperationStatus = {
    operation_id: operation.id,
    state: "OPERATION_PENDING",
    agent_id: { value: agent.id },
  };
  state.tables.operation.put({
    seq: newSeq(state),
    uuid,
    frameworkId: framework?.id,
    agentId: agent.id,
    operationId,
    ...authorField(turn),
    info: encodeJson("mesos.v1.Offer.Operation", operation),
    status: encodeJson("mesos.v1.OperationStatus", status),
    state: status.state,
  });
  enqueueNumbered(turn, changed, { type: "APPLY_OPERATION", uuid }, newSeq(state));
  return changed;
}

/** `asks`: the requester, either a framework with offers or an operator. */
export function operationFacts(
  state: MasterState,
  agent: AgentRow,
  asks:
    | { readonly framework: FrameworkRow; readonly role: string }
    | { readonly principal?: string },
): OperationFacts {
  const facts = {
    agentCapabilities: agent.capabilities,
    temporaryIn: agent.fleet?.isTemporary ? agent.fleet.name : undefined,
    total: agent.total,
    used: usedOf(state, agent),
  };
  if (!("framework" in asks)) return { ...facts, principal: asks.principal };
  const { roles, capabilities, principal } = asks.framework;
  return { ...facts, principal, framework: { role: asks.role, roles, capabilities } };
}

/** The resources that tasks and executors use on the agent. */
function usedOf(state: MasterState, agent: AgentRow): Resources {
  const tasks = state.index.tasksOfAgent(agent.id).filter(holdsResources);
  const holders = [...tasks, ...state.index.executorsOfAgent(agent.id)];
  return normalize(holders.flatMap(({ resources }) => resources));
}

const roleOf = (resource: Resource): string => reservedRole(resource) ?? "*";

/** One authorizer action for each resource that the operation produces or consumes. */
const actions: {
  readonly [T in OperationType]: (conversion: Conversion) => readonly Action[];
} = {
  RESERVE: ({ consumed, converted }) => [
    ...converted.map((made) => ({ type: "RESERVE_RESOURCES", role: roleOf(made) }) as const),
    // Moving resources out of another reservation unreserves them.
    ...consumed.filter(isElsewhere(converted)).map(unreserving),
  ],
  UNRESERVE: ({ consumed }) => consumed.map(unreserving),
  CREATE: ({ converted }) =>
    converted
      .filter(({ disk }) => disk?.persistence !== undefined)
      .map((volume) => ({ type: "CREATE_VOLUME", role: roleOf(volume) })),
  DESTROY: ({ consumed }) =>
    consumed.map((volume) => ({
      type: "DESTROY_VOLUME",
      role: roleOf(volume),
      owner: volume.disk?.persistence?.principal,
    })),
  GROW_VOLUME: resizing,
  SHRINK_VOLUME: resizing,
  CREATE_DISK: () => [],
  DESTROY_DISK: () => [],
};

/** The first action that the caller may not take, if any. */
export function forbiddenAction(
  principal: Principal,
  type: OperationType,
  conversion: Conversion,
): Action["type"] | undefined {
  return actions[type](conversion).find((action) => !isAuthorized(principal, action))?.type;
}

function unreserving(resource: Resource): Action {
  const owner = resource.reservations.at(-1)?.principal;
  return { type: "UNRESERVE_RESOURCES", role: roleOf(resource), owner };
}

/** Matches dynamic reservations that nothing in `made` refines. */
function isElsewhere(made: readonly Resource[]): (resource: Resource) => boolean {
  return ({ reservations }) =>
    reservations.at(-1)?.type === "DYNAMIC" &&
    !made.some(
      (target) =>
        JSON.stringify(target.reservations.slice(0, reservations.length)) ===
        JSON.stringify(reservations),
    );
}

function resizing({ converted }: Conversion): readonly Action[] {
  return converted.map((resource) => ({ type: "RESIZE_VOLUME", role: roleOf(resource) }));
}

/**
 * The agent's total after the operation. Its length is limited, because each distinct label or
 * principal adds an entry to the agent's row and commands. Asserts that the agent has `consumed`.
 */
export function totalAfter(
  holdings: Holdings,
  agent: AgentRow,
  { consumed, converted }: Conversion,
): Result<Resources, OperationError> {
  const total = add(subtract(agent.total, consumed), converted);
  const [before, after] = [lengthOf(agent.total), lengthOf(total)];
  // Always allow an operation that shortens it.
  if (after <= before) return ok(total);
  const growth = new Holdings();
  addReservations(growth, converted, 1);
  addReservations(growth, consumed, -1);
  const claimed = converted.find(isClaimed);
  const holder = claimed && claimantOf(claimed);
  const own = lengthOf(agent.total.filter((it) => isClaimed(it) && claimantOf(it) === holder));
  const onAgent = { holder, own, others: before - own, added: after - before };
  const reason =
    claimed && (overShare("agentReservationBytes", onAgent) ?? holdings.refusalOf(growth));
  return reason === undefined ? ok(total) : err({ code: "OVER_SHARE", reason });
}

function lengthOf(resources: Resources): number {
  return JSON.stringify(resources).length;
}
