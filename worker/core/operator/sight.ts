/** Filters the state by what a principal may see. A principal who sees everything costs nothing. */
import { type Sight, sightOf, type View } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import { deniedAction, type Permission } from "../../api/permission.ts";
import type * as master from "../../protocol/v1/master.ts";
import { Table } from "../../std/table.ts";
import { frameworkInfo } from "../facts/framework.ts";
import type { AgentRow, AnyFramework, Rows, TableName } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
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
  return { ...state, tables, sees };
}

/** Whether a subscriber may see the event. */
export function isEventSeen({ tables }: MasterState, sees: Sight, event: master.Event): boolean {
  const { task_added, task_updated, agent_added } = event;
  const frameworkId = task_added?.task.framework_id ?? task_updated?.framework_id;
  if (frameworkId !== undefined) {
    const user = userOf(tables, frameworkId.value);
    return sees({ type: "VIEW_FRAMEWORK", user }) && sees({ type: "VIEW_TASK", user });
  }
  const info =
    event.framework_added?.framework.framework_info ??
    event.framework_updated?.framework.framework_info ??
    event.framework_removed?.framework_info;
  if (info !== undefined) return sees({ type: "VIEW_FRAMEWORK", user: info.user });
  if (event.type !== "AGENT_ADDED" && event.type !== "AGENT_REMOVED") return true;
  const reserved = (agent_added?.agent.total_resources ?? []).flatMap(
    ({ reservations }) => reservations?.at(-1)?.role ?? [],
  );
  return (
    sees({ type: "VIEW_AGENT" }) && reserved.every((role) => sees({ type: "VIEW_ROLE", role }))
  );
}

/** The tables that each view filters. */
const visible: {
  readonly [V in View["type"]]?: (tables: Tables, sees: Sight) => Partial<Tables>;
} = {
  VIEW_FRAMEWORK: (tables, sees) => {
    const isSeen = (row: AnyFramework): boolean =>
      sees({ type: "VIEW_FRAMEWORK", user: frameworkInfo(row).user });
    const framework = only(tables, "framework", isSeen);
    const isOfSeen = ({ frameworkId }: { readonly frameworkId?: string }): boolean =>
      frameworkId === undefined || framework.has(frameworkId);
    return {
      framework,
      completedFramework: only(tables, "completedFramework", isSeen),
      task: only(tables, "task", isOfSeen),
      executor: only(tables, "executor", isOfSeen),
      offer: only(tables, "offer", isOfSeen),
      operation: only(tables, "operation", isOfSeen),
    };
  },
  VIEW_TASK: (tables, sees) => ({
    task: only(tables, "task", ({ frameworkId }) =>
      sees({ type: "VIEW_TASK", user: userOf(tables, frameworkId) }),
    ),
  }),
  VIEW_EXECUTOR: (tables, sees) => ({
    executor: only(tables, "executor", ({ frameworkId }) =>
      sees({ type: "VIEW_EXECUTOR", user: userOf(tables, frameworkId) }),
    ),
  }),
  VIEW_AGENT: (tables, sees) =>
    sees({ type: "VIEW_AGENT" }) ? {} : { agent: only(tables, "agent", () => false) },
  VIEW_ROLE: (tables, sees) => ({
    role: only(tables, "role", ({ name: role }) => sees({ type: "VIEW_ROLE", role })),
    agent: only(
      tables,
      "agent",
      () => true,
      (row) => withoutHiddenRoles(row, sees),
    ),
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

function userOf({ framework, completedFramework }: Tables, id: string): string {
  const row = framework.get(id) ?? completedFramework.get(id);
  return row === undefined ? "" : frameworkInfo(row).user;
}

/** Drops reservations for hidden roles. */
function withoutHiddenRoles(agent: AgentRow, sees: Sight): AgentRow {
  const total = agent.total.filter(({ reservations }) =>
    reservations.every(({ role }) => sees({ type: "VIEW_ROLE", role })),
  );
  return total.length === agent.total.length ? agent : { ...agent, total };
}
