/**
 * The calls of an agent's APIs and the paths of its server. The agent answers operator calls on its
 * machine and through the link; the edge relays those that are served.
 */
import type * as agent from "../protocol/v1/agent.ts";
import type * as executor from "../protocol/v1/executor.ts";
import { containerErrors, executorErrors, fileErrors, malformed } from "./agent-errors.ts";
import { type CallTable, type EndpointEntry, NOT_SERVED } from "./call.ts";
import {
  may,
  mayGet,
  mayOn,
  mayWith,
  type Permission,
  PUBLIC,
  SECRET,
  sees,
} from "./permission.ts";
import type { ContainerActionType, View } from "./rights/actions.ts";

const read = (permission: Permission) => ({ kind: "READ", permission }) as const;

const shows = (...views: readonly View["type"][]) => read(sees("VIEW_FRAMEWORK", ...views));

/** A call on the container, or the sandbox, that its required field names. */
const on = <Field extends string>(
  needs: Field,
  action: ContainerActionType,
  kind: "READ" | "CHANGE" = "CHANGE",
) => {
  const errors = [action === "ACCESS_SANDBOX" ? fileErrors : containerErrors];
  return { kind, needs, permission: mayOn(action), errors };
};

export const agentCalls = {
  UNKNOWN: NOT_SERVED,
  GET_HEALTH: read(PUBLIC),
  GET_VERSION: read(PUBLIC),
  GET_FLAGS: read(may("VIEW_FLAGS")),
  GET_METRICS: { ...read(mayGet("/metrics/snapshot")), needs: "get_metrics" },
  GET_LOGGING_LEVEL: read(mayGet("/logging/toggle")),
  SET_LOGGING_LEVEL: {
    kind: "CHANGE",
    needs: "set_logging_level",
    permission: may("SET_LOG_LEVEL"),
  },
  LIST_FILES: on("list_files", "ACCESS_SANDBOX", "READ"),
  READ_FILE: on("read_file", "ACCESS_SANDBOX", "READ"),
  GET_STATE: shows("VIEW_TASK", "VIEW_EXECUTOR"),
  GET_CONTAINERS: read(sees("VIEW_CONTAINER", "VIEW_STANDALONE_CONTAINER")),
  GET_FRAMEWORKS: shows(),
  GET_EXECUTORS: shows("VIEW_EXECUTOR"),
  GET_TASKS: shows("VIEW_TASK"),
  GET_AGENT: read(sees("VIEW_AGENT", "VIEW_ROLE")),
  // Both lists are always empty.
  GET_OPERATIONS: shows("VIEW_AGENT"),
  GET_RESOURCE_PROVIDERS: read(sees("VIEW_AGENT")),
  ATTACH_CONTAINER_INPUT: {
    kind: "CHANGE",
    permission: mayOn("ATTACH_CONTAINER_INPUT"),
    errors: [containerErrors],
  },
  ATTACH_CONTAINER_OUTPUT: {
    ...on("attach_container_output", "ATTACH_CONTAINER_OUTPUT", "READ"),
    isStreamed: true,
  },
  LAUNCH_NESTED_CONTAINER_SESSION: {
    ...on("launch_nested_container_session", "LAUNCH_NESTED_CONTAINER_SESSION"),
    isStreamed: true,
  },
  // The calls without "NESTED" also take nested containers, and then need the nested action.
  LAUNCH_CONTAINER: on("launch_container", "LAUNCH_STANDALONE_CONTAINER"),
  LAUNCH_NESTED_CONTAINER: on("launch_nested_container", "LAUNCH_NESTED_CONTAINER"),
  WAIT_CONTAINER: on("wait_container", "WAIT_STANDALONE_CONTAINER", "READ"),
  WAIT_NESTED_CONTAINER: on("wait_nested_container", "WAIT_NESTED_CONTAINER", "READ"),
  KILL_CONTAINER: on("kill_container", "KILL_STANDALONE_CONTAINER"),
  KILL_NESTED_CONTAINER: on("kill_nested_container", "KILL_NESTED_CONTAINER"),
  REMOVE_CONTAINER: on("remove_container", "REMOVE_STANDALONE_CONTAINER"),
  REMOVE_NESTED_CONTAINER: on("remove_nested_container", "REMOVE_NESTED_CONTAINER"),
  PRUNE_IMAGES: { kind: "CHANGE", permission: may("PRUNE_IMAGES") },
  ADD_RESOURCE_PROVIDER_CONFIG: NOT_SERVED,
  UPDATE_RESOURCE_PROVIDER_CONFIG: NOT_SERVED,
  REMOVE_RESOURCE_PROVIDER_CONFIG: NOT_SERVED,
  MARK_RESOURCE_PROVIDER_GONE: NOT_SERVED,
} as const satisfies CallTable<agent.Call>;

/** All that the edge relays: Mesos' calls, and those for upgrades and volumes. */
export const relayedCalls = {
  ...agentCalls,
  GET_UPGRADE: read(may("UPGRADE_AGENT")),
  UPGRADE_AGENT: { kind: "CHANGE", permission: may("UPGRADE_AGENT") },
  // A change is audited, and a copy of a whole volume deserves that. An upload is audited once.
  DOWNLOAD_VOLUME: { kind: "CHANGE", permission: mayWith("RUN_TASK") },
  UPLOAD_VOLUME: { kind: "CHANGE", permission: mayWith("RUN_TASK") },
  UPLOAD_VOLUME_PART: read(mayWith("RUN_TASK")),
} as const;

export type RelayedCallType = keyof typeof relayedCalls;

/** How to audit a call that borrows another call's permission. Older masters ignore it. */
export interface CallAudit {
  readonly call: string;
  /** Of a READ, only a denial is recorded. */
  readonly kind: "READ" | "CHANGE";
  /** What the call reaches on the agent. */
  readonly target?: string;
}

export type ServedAgentCall = {
  [T in agent.CallType]: (typeof agentCalls)[T] extends typeof NOT_SERVED ? never : T;
}[agent.CallType];

/** An executor's token is its permission. */
const byToken = {
  kind: "CHANGE",
  permission: SECRET,
  errors: [malformed, executorErrors],
} as const;

export const executorCalls: CallTable<executor.Call> = {
  UNKNOWN: NOT_SERVED,
  SUBSCRIBE: { ...byToken, kind: "STREAM", needs: "subscribe" },
  UPDATE: { ...byToken, needs: "update" },
  MESSAGE: { ...byToken, needs: "message" },
  HEARTBEAT: { ...byToken, kind: "READ" },
};

export interface AgentEndpoint extends EndpointEntry {
  /** Answers without a token and during recovery, as in Mesos. */
  readonly isProbe?: true;
}

const probe = { ...read(PUBLIC), isProbe: true } as const;
const files = { ...read(mayOn("ACCESS_SANDBOX")), errors: [fileErrors] };

/** Each entry also covers the paths below it. */
export const agentEndpoints = {
  // Each call has its own permission.
  "/api/v1": { kind: "CHANGE", permission: PUBLIC },
  "/api/v1/executor": byToken,
  "/api/v1/executor/transfers": byToken,
  "/api/v1/resource_provider": NOT_SERVED,
  "/health": probe,
  "/version": probe,
  "/containerizer/debug": read(mayGet("/containerizer/debug")),
  "/containers": agentCalls.GET_CONTAINERS,
  "/flags": agentCalls.GET_FLAGS,
  "/monitor/statistics": read(mayGet("/monitor/statistics")),
  "/state": shows("VIEW_TASK", "VIEW_EXECUTOR", "VIEW_AGENT", "VIEW_FLAGS"),
  "/files/browse": files,
  "/files/debug": read(mayGet("/files/debug")),
  "/files/download": files,
  "/files/read": files,
  // Setting the level also needs the permission of SET_LOGGING_LEVEL.
  "/logging/toggle": read(mayGet("/logging/toggle")),
  "/metrics": read(mayGet("/metrics/snapshot")),
  "/metrics/snapshot": read(mayGet("/metrics/snapshot")),
  "/system/stats.json": read(mayGet("/system/stats.json")),
} as const satisfies Readonly<Record<string, AgentEndpoint>>;

export type AgentPath = keyof typeof agentEndpoints;
