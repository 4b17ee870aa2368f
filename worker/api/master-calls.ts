/**
 * Every call of the master's APIs: how it is served, which part of its message has to be there, and
 * what the authorizer is asked. The edge, the master's object and its core go by these tables. A
 * call without a permission does not compile.
 */
import type * as own from "../protocol/rimrock/operator.ts";
import type * as master from "../protocol/v1/master.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import { may, mayGet, mayWith, type Permission, PUBLIC, sees } from "./permission.ts";

export type CallKind =
  /** Answered between two turns. */
  | "READ"
  /** The same, made of a snapshot while it is read. */
  | "LONG_READ"
  /** A turn of the master; the audit log has those of operators. */
  | "CHANGE"
  /** Answered with a stream of events. */
  | "STREAM"
  /** Answered by the object around the core: it is about that, not about the cluster. */
  | "SHELL"
  | "NOT_SERVED";

export interface CallEntry<Call> {
  readonly kind: CallKind;
  /** The part of the message that the call cannot do without. */
  readonly needs?: keyof Call;
  readonly permission: Permission;
}

const NOT_SERVED = { kind: "NOT_SERVED", permission: PUBLIC } as const;

/** Frameworks, tasks, executors and agents at once. */
export const WHOLE_STATE: Permission = sees(
  ...(["VIEW_FRAMEWORK", "VIEW_TASK", "VIEW_EXECUTOR"] as const),
  ...(["VIEW_AGENT", "VIEW_ROLE", "VIEW_FLAGS"] as const),
);

const change = <Part extends string>(needs: Part, permission: Permission) =>
  ({ kind: "CHANGE", needs, permission }) as const;

/** The operator API. */
export const masterCalls = {
  UNKNOWN: NOT_SERVED,
  GET_HEALTH: { kind: "READ", permission: PUBLIC },
  GET_VERSION: { kind: "READ", permission: PUBLIC },
  // Where the master is: whoever asks has found it.
  GET_MASTER: { kind: "READ", permission: PUBLIC },
  GET_FLAGS: { kind: "READ", permission: may("VIEW_FLAGS") },
  GET_METRICS: { kind: "SHELL", needs: "get_metrics", permission: mayGet("/metrics/snapshot") },
  GET_LOGGING_LEVEL: { kind: "SHELL", permission: mayGet("/logging/toggle") },
  SET_LOGGING_LEVEL: {
    kind: "SHELL",
    needs: "set_logging_level",
    permission: may("SET_LOG_LEVEL"),
  },
  // There are no files: the master's log goes to the platform.
  LIST_FILES: { kind: "SHELL", needs: "list_files", permission: PUBLIC },
  READ_FILE: { kind: "SHELL", needs: "read_file", permission: PUBLIC },
  SUBSCRIBE: { kind: "STREAM", permission: WHOLE_STATE },
  GET_STATE: { kind: "LONG_READ", permission: WHOLE_STATE },
  GET_AGENTS: { kind: "LONG_READ", permission: sees("VIEW_AGENT", "VIEW_ROLE") },
  GET_FRAMEWORKS: { kind: "LONG_READ", permission: sees("VIEW_FRAMEWORK") },
  GET_EXECUTORS: { kind: "LONG_READ", permission: sees("VIEW_FRAMEWORK", "VIEW_EXECUTOR") },
  GET_TASKS: { kind: "LONG_READ", permission: sees("VIEW_FRAMEWORK", "VIEW_TASK") },
  GET_OPERATIONS: { kind: "READ", permission: sees("VIEW_FRAMEWORK", "VIEW_AGENT") },
  GET_ROLES: { kind: "LONG_READ", permission: sees("VIEW_ROLE") },
  GET_WEIGHTS: { kind: "READ", permission: sees("VIEW_ROLE") },
  GET_QUOTA: { kind: "READ", permission: sees("GET_QUOTA") },
  GET_MAINTENANCE_STATUS: { kind: "READ", permission: sees("GET_MAINTENANCE_STATUS") },
  GET_MAINTENANCE_SCHEDULE: { kind: "READ", permission: sees("GET_MAINTENANCE_SCHEDULE") },
  UPDATE_WEIGHTS: change("update_weights", mayWith("UPDATE_WEIGHT")),
  UPDATE_QUOTA: change("update_quota", mayWith("UPDATE_QUOTA")),
  SET_QUOTA: change("set_quota", mayWith("UPDATE_QUOTA")),
  REMOVE_QUOTA: change("remove_quota", mayWith("UPDATE_QUOTA")),
  RESERVE_RESOURCES: change("reserve_resources", mayWith("RESERVE_RESOURCES")),
  UNRESERVE_RESOURCES: change("unreserve_resources", mayWith("UNRESERVE_RESOURCES")),
  CREATE_VOLUMES: change("create_volumes", mayWith("CREATE_VOLUME")),
  DESTROY_VOLUMES: change("destroy_volumes", mayWith("DESTROY_VOLUME")),
  GROW_VOLUME: change("grow_volume", mayWith("RESIZE_VOLUME")),
  SHRINK_VOLUME: change("shrink_volume", mayWith("RESIZE_VOLUME")),
  UPDATE_MAINTENANCE_SCHEDULE: change(
    "update_maintenance_schedule",
    may("UPDATE_MAINTENANCE_SCHEDULE"),
  ),
  START_MAINTENANCE: change("start_maintenance", may("START_MAINTENANCE")),
  STOP_MAINTENANCE: change("stop_maintenance", may("STOP_MAINTENANCE")),
  DRAIN_AGENT: change("drain_agent", may("DRAIN_AGENT")),
  DEACTIVATE_AGENT: change("deactivate_agent", may("DEACTIVATE_AGENT")),
  REACTIVATE_AGENT: change("reactivate_agent", may("REACTIVATE_AGENT")),
  MARK_AGENT_GONE: change("mark_agent_gone", may("MARK_AGENT_GONE")),
  TEARDOWN: change("teardown", mayWith("TEARDOWN_FRAMEWORK")),
} as const satisfies { readonly [T in master.CallType]: CallEntry<master.Call> };

/** Rimrock's own calls, beside those of Mesos. */
export const rimrockCalls = {
  UNKNOWN: NOT_SERVED,
  WHY: { kind: "READ", needs: "why", permission: mayGet("/why") },
  WHAT_IF: { kind: "READ", needs: "what_if", permission: mayGet("/what-if") },
  GET_POLICY: { kind: "READ", permission: mayGet("/policy") },
  SET_POLICY: change("set_policy", may("UPDATE_POLICY")),
  GET_PRIORITIES: { kind: "READ", permission: sees("VIEW_ROLE") },
  SET_PRIORITIES: change("set_priorities", mayWith("UPDATE_PRIORITIES")),
  GET_AUDIT: { kind: "READ", needs: "get_audit", permission: mayGet("/audit") },
  GET_UNAVAILABLE_AGENTS: { kind: "READ", permission: sees("VIEW_AGENT") },
  GET_TASK_COMMAND: {
    kind: "READ",
    needs: "get_task_command",
    permission: sees("VIEW_FRAMEWORK", "VIEW_TASK"),
  },
  KILL_TASK: change("kill_task", mayWith("KILL_TASK")),
} as const satisfies { readonly [T in own.CallType]: CallEntry<own.Call> };

/** What a framework does on its own stream; what it asks for in a call is asked about there. */
const framework = { kind: "CHANGE", permission: mayWith("CALL_AS_FRAMEWORK") } as const;

/** The scheduler API. */
export const schedulerCalls = {
  UNKNOWN: NOT_SERVED,
  SUBSCRIBE: {
    kind: "STREAM",
    needs: "subscribe",
    permission: mayWith("REGISTER_FRAMEWORK"),
  },
  TEARDOWN: framework,
  ACCEPT: { ...framework, needs: "accept" },
  DECLINE: { ...framework, needs: "decline" },
  REVIVE: framework,
  KILL: { ...framework, needs: "kill" },
  SHUTDOWN: { ...framework, needs: "shutdown" },
  ACKNOWLEDGE: { ...framework, needs: "acknowledge" },
  RECONCILE: { ...framework, needs: "reconcile" },
  MESSAGE: { ...framework, needs: "message" },
  REQUEST: { ...framework, needs: "request" },
  SUPPRESS: framework,
  ACCEPT_INVERSE_OFFERS: { ...framework, needs: "accept_inverse_offers" },
  DECLINE_INVERSE_OFFERS: { ...framework, needs: "decline_inverse_offers" },
  ACKNOWLEDGE_OPERATION_STATUS: { ...framework, needs: "acknowledge_operation_status" },
  RECONCILE_OPERATIONS: { ...framework, needs: "reconcile_operations" },
  UPDATE_FRAMEWORK: { ...framework, needs: "update_framework" },
} as const satisfies { readonly [T in scheduler.CallType]: CallEntry<scheduler.Call> };
