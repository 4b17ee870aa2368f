/** Filters the state by what a principal may see. A principal who sees everything costs nothing. */

import { sightOf } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import { deniedAction, type Permission } from "../../api/permission.ts";
import type { Sight, View } from "../../api/rights/actions.ts";
import { resourcesSeen } from "../../api/rights/seen-roles.ts";
import { defined } from "../../std/assert.ts";
import { Table } from "../../std/table.ts";
import { resourcesNamed } from "../facts/operation.ts";
import { agentSeen, isFrameworkSeen, isPartSeen } from "../facts/seen.ts";
import type { AnyFramework, OperationRow, Rows, TableName } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored } from "../state/stored.ts";
import { keyOf, type Tables } from "../state/tables.ts";

/** Checks the part of a permission that does not depend on the state. */
export function permissionError(identity: Identity, permission: Permission): CallError | undefined {
  const action = deniedAction(identity, permission);
  return action === undefined ? undefined : { code: "NOT_AUTHORIZED", action };
}

/** The state as `identity` may see it in the answer to a call that needs `permission`. */
export function stateSeenBy(
  state: MasterState,
  identity: Identity,
  permission: Permission,
): MasterState {
  const sees = permission.kind === "VIEW" ? sightOf(identity) : undefined;
  if (permission.kind !== "VIEW" || sees === undefined) return state;
  const tables = { ...state.tables };
  for (const view of permission.views) Object.assign(tables, visible[view]?.(tables, sees));
  return { ...state, tables, sees, whole: state.tables };
}

/** The tables that each view filters. */
const visible: {
  readonly [V in View["type"]]?: (tables: Tables, sees: Sight) => Partial<Tables>;
} = {
  VIEW_FRAMEWORK: (tables, sees) => {
    const isSeen = (row: AnyFramework): boolean => isFrameworkSeen(sees, row);
    const framework = only(tables, "framework", isSeen);
    const isOfSeen = ({ frameworkId }: { readonly frameworkId?: string }): boolean =>
      frameworkId === undefined || framework.has(frameworkId);
    return {
      framework,
      completedFramework: only(tables, "completedFramework", isSeen),
      task: only(tables, "task", isOfSeen),
      executor: only(tables, "executor", isOfSeen),
      inverseAnswer: only(tables, "inverseAnswer", isOfSeen),
      offer: only(tables, "offer", isOfSeen),
      operation: only(tables, "operation", isOfSeen),
    };
  },
  VIEW_TASK: (tables, sees) => ({
    task: only(tables, "task", ({ frameworkId, user }) =>
      isPartSeen(sees, frameworkIn(tables, frameworkId), { type: "VIEW_TASK", user }),
    ),
  }),
  VIEW_EXECUTOR: (tables, sees) => ({
    executor: only(tables, "executor", ({ frameworkId, info }) => {
      const user = decodeStored("mesos.v1.ExecutorInfo", info).command?.user;
      return isPartSeen(sees, frameworkIn(tables, frameworkId), { type: "VIEW_EXECUTOR", user });
    }),
  }),
  VIEW_AGENT: (tables, sees) =>
    sees({ type: "VIEW_AGENT" }) ? {} : { agent: only(tables, "agent", () => false) },
  VIEW_ROLE: (tables, sees) => ({
    role: only(tables, "role", ({ name: role }) => sees({ type: "VIEW_ROLE", role })),
    agent: only(
      tables,
      "agent",
      () => true,
      (row) => agentSeen(sees, row),
    ),
    operation: only(tables, "operation", (row) => isOperationSeen(sees, row)),
  }),
  GET_QUOTA: (tables, sees) => ({
    role: only(tables, "role", ({ name: role }) => sees({ type: "GET_QUOTA", role })),
  }),
  GET_MAINTENANCE_SCHEDULE: (tables, sees) => ({
    machine: only(tables, "machine", ({ hostname: machine }) =>
      sees({ type: "GET_MAINTENANCE_SCHEDULE", machine }),
    ),
  }),
  GET_MAINTENANCE_STATUS: (tables, sees) => ({
    machine: only(tables, "machine", ({ hostname: machine }) =>
      sees({ type: "GET_MAINTENANCE_STATUS", machine }),
    ),
  }),
};

/** A copy of a table with the visible rows, mapped by `shown`. */
function only<T extends TableName>(
  tables: Tables,
  name: T,
  isSeen: (row: Rows[T]) => boolean,
  shown: (row: Rows[T]) => Rows[T] = (row) => row,
): Table<Rows[T]> {
  const table = new Table<Rows[T]>({ name, keyOf: keyOf[name], record: () => {} });
  table.load(tables[name].rows().filter(isSeen).map(shown));
  return table;
}

function frameworkIn({ framework }: Tables, id: string): AnyFramework {
  return defined(framework.get(id), "a task or executor has its framework");
}

function isOperationSeen(sees: Sight, { info }: OperationRow): boolean {
  const resources = resourcesNamed(decodeStored("mesos.v1.Offer.Operation", info));
  return resourcesSeen(sees, resources).length === resources.length;
}
