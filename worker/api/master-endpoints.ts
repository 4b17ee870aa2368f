/**
 * Every path that the edge serves and who may call it, in the order in which the router tries them.
 * A pattern that ends in a star also matches the path without it. `protocol/http/` has the methods
 * and types of Rimrock's own routes.
 */

import type { OwnRoutes } from "../protocol/http/contract.ts";
import { credentialErrors, directoryErrors, machineErrors } from "./access-errors.ts";
import { relayedCalls } from "./agent-calls.ts";
import { forwardErrors, upgradeErrors, volumeErrors } from "./agent-errors.ts";
import type { ErrorTable } from "./answer.ts";
import { backupErrors } from "./backup-errors.ts";
import { blobErrors } from "./blob-errors.ts";
import type { BuiltInName } from "./built-ins.ts";
import type { EndpointEntry } from "./call.ts";
import { linkErrors, relayErrors } from "./edge-errors.ts";
import { eventErrors } from "./event-errors.ts";
import { historyErrors } from "./history-errors.ts";
import { hookErrors } from "./hook-errors.ts";
import { type masterCalls, type rimrockCalls, WHOLE_STATE } from "./master-calls.ts";
import { registrationErrors } from "./master-errors.ts";
import { logErrors, outputErrors } from "./output-errors.ts";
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
import { sessionErrors } from "./session-errors.ts";
import { usageErrors } from "./usage-errors.ts";

type CallName = keyof typeof masterCalls | keyof typeof rimrockCalls;

/** A built-in framework answers. If the entry is a read, other methods need `BUILT_IN_CHANGE`. */
export interface BuiltInEndpoint extends EndpointEntry {
  readonly builtIn: BuiltInName;
  /** Set for the API of another product: the framework sees every path below this one. */
  readonly foreignRoot?: string;
}

export const BUILT_IN_CHANGE = { kind: "CHANGE", permission: mayWith("RUN_TASK") } as const;

export type Endpoint =
  /** `isExact`: below its star, only the paths of the contract exist. */
  | (EndpointEntry & { readonly isAtEdge?: true; readonly isExact?: true })
  | BuiltInEndpoint
  /** Each method stands for a call, with that call's permission and errors. */
  | { readonly methods: Readonly<Record<string, CallName>> }
  /** Likewise, but the endpoint's route chooses and builds the call. */
  | { readonly calls: readonly CallName[] }
  /** Takes all calls of an API. */
  | { readonly api: "SCHEDULER" | "OPERATOR" | "AGENT"; readonly errors?: readonly ErrorTable[] };

/** A registered agent's secret is its session id, which is valid only with its key's token. */
const bySession = { kind: "CHANGE", permission: SECRET, errors: [linkErrors] } as const;
const document = (permission: Permission) => ({ kind: "LONG_READ", permission }) as const;
const history = (permission: Permission) => ({ ...document(permission), errors: [historyErrors] });
/** The edge answers without calling the master. */
const atEdge = (permission: Permission) => ({ kind: "READ", permission, isAtEdge: true }) as const;
const open = atEdge(PUBLIC);
/** Each checks credentials of its own, and stores nothing. */
const session = { kind: "READ", permission: SECRET, errors: [sessionErrors] } as const;
const administer = {
  kind: "CHANGE",
  permission: may("ADMINISTER"),
  errors: [directoryErrors, backupErrors],
  isAtEdge: true,
} as const;

const upload = { ...BUILT_IN_CHANGE, errors: [blobErrors] } as const;

const portForward = {
  kind: "CHANGE",
  permission: relayedCalls.LAUNCH_NESTED_CONTAINER_SESSION.permission,
  errors: [relayErrors, forwardErrors],
} as const;

const definitions = (builtIn: BuiltInName) => ({
  ...document(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  builtIn,
});
const marathon = { ...definitions("services"), foreignRoot: "/marathon" };
const chronos = { ...definitions("jobs"), foreignRoot: "/chronos" };

export const masterEndpoints = {
  "/api/v1/scheduler/*": { api: "SCHEDULER" },
  "/api/v1/*": { api: "OPERATOR" },
  // The local front door has a key.
  "/front-door/v1/hang-up": { kind: "CHANGE", permission: SECRET },
  "/front-door/v1/unseen": { kind: "READ", permission: SECRET },
  "/agent/install": open,
  "/agent/rimrock-agent.mjs": open,
  "/agent/:agent/api/v1/*": { api: "AGENT", errors: [relayErrors] },
  "/agent/:agent/upgrade": { ...relayedCalls.UPGRADE_AGENT, errors: [relayErrors, upgradeErrors] },
  "/agent/:agent/port-forward": portForward,
  "/agent/:agent/port-forward/receive": portForward,
  "/agent/:agent/port-forward/send": portForward,
  "/agent-link/v1/register": {
    kind: "CHANGE",
    permission: mayWith("REGISTER_AGENT"),
    errors: [linkErrors, registrationErrors, machineErrors],
  },
  "/agent-link/v1/join": {
    kind: "CHANGE",
    permission: may("JOIN"),
    errors: [linkErrors, machineErrors, credentialErrors],
  },
  // The secret is the machine's key.
  "/agent-link/v1/token": {
    kind: "CHANGE",
    permission: SECRET,
    errors: [linkErrors, machineErrors, credentialErrors, registrationErrors],
  },
  "/agent-link/v1/relay/:relay/socket": bySession,
  "/agent-link/v1/relay/:relay/poll": bySession,
  "/agent-link/v1/relay/:relay/report": bySession,
  "/agent-link/v1/relay/:relay/call-reply": bySession,
  "/agent-link/v1/relay/:relay/call-input": bySession,
  "/agent-link/v1/output": {
    kind: "READ",
    permission: mayWith("REGISTER_AGENT"),
    errors: [linkErrors, outputErrors],
  },
  "/agent-link/v1/secrets": { ...bySession, kind: "READ", permission: mayWith("REGISTER_AGENT") },
  "/agent-link/v1/blob": {
    kind: "READ",
    permission: mayWith("REGISTER_AGENT"),
    errors: [linkErrors, blobErrors],
  },
  "/agent-link/v1/transfer": {
    kind: "CHANGE",
    permission: mayWith("REGISTER_AGENT"),
    errors: [linkErrors, blobErrors],
  },
  "/agent-link/*": open,
  "/ui/*": open,
  "/openapi.json": open,
  "/session/code": session,
  "/session/refresh": session,
  "/session/token": session,
  "/session/begin": session,
  "/session/callback": session,
  "/session": session,
  "/health/*": open,
  "/redirect/*": open,
  "/teardown/*": { methods: { POST: "TEARDOWN" } },
  "/version/*": open,
  "/state/*": document(WHOLE_STATE),
  "/state-summary/*": document(WHOLE_STATE),
  "/slaves/*": document(sees("VIEW_AGENT", "VIEW_ROLE")),
  "/agents/search": document(sees("VIEW_AGENT", "VIEW_ROLE")),
  "/frameworks/search": document(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  "/claims": document(sees("VIEW_FRAMEWORK", "VIEW_ROLE")),
  "/budgets": document(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  "/tasks/search": document(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  "/frameworks/*": document(sees("VIEW_FRAMEWORK", "VIEW_TASK", "VIEW_EXECUTOR")),
  "/tasks/*": document(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  "/roles/*": document(sees("VIEW_ROLE", "VIEW_FRAMEWORK")),
  "/registrar(1)/registry/*": document(may("READ_REGISTRY")),
  "/allocator/offer_constraints_debug/*": document(sees("VIEW_FRAMEWORK")),
  "/quota/*": { methods: { GET: "GET_QUOTA", POST: "SET_QUOTA", DELETE: "REMOVE_QUOTA" } },
  "/weights/*": { methods: { GET: "GET_WEIGHTS", PUT: "UPDATE_WEIGHTS" } },
  "/maintenance/schedule/*": {
    methods: { GET: "GET_MAINTENANCE_SCHEDULE", POST: "UPDATE_MAINTENANCE_SCHEDULE" },
  },
  "/maintenance/status/*": { methods: { GET: "GET_MAINTENANCE_STATUS" } },
  "/machine/down/*": { methods: { POST: "START_MAINTENANCE" } },
  "/machine/up/*": { methods: { POST: "STOP_MAINTENANCE" } },
  "/help/*": open,
  "/__processes__/*": atEdge(mayGet("/__processes__")),
  "/flags/*": document(may("VIEW_FLAGS")),
  "/metrics/snapshot/*": document(mayGet("/metrics/snapshot")),
  // One entry of an access list covers the metrics in both formats, and the cost.
  "/metrics": document(mayGet("/metrics/snapshot")),
  "/metrics/targets": document(mayGet("/metrics/snapshot")),
  "/cost": document(mayGet("/metrics/snapshot")),
  "/system/stats.json/*": document(mayGet("/system/stats.json")),
  "/logging/toggle/*": { calls: ["GET_LOGGING_LEVEL", "SET_LOGGING_LEVEL"] },
  "/files/debug/*": atEdge(mayGet("/files/debug")),
  "/files/browse/*": atEdge(may("ACCESS_MESOS_LOG")),
  "/files/download/*": atEdge(may("ACCESS_MESOS_LOG")),
  "/files/read/*": atEdge(may("ACCESS_MESOS_LOG")),
  "/profiler/start/*": atEdge(mayGet("/profiler/start")),
  "/profiler/stop/*": atEdge(mayGet("/profiler/stop")),
  "/memory-profiler/start/*": atEdge(mayGet("/memory-profiler/start")),
  "/memory-profiler/stop/*": atEdge(mayGet("/memory-profiler/stop")),
  "/memory-profiler/statistics/*": atEdge(mayGet("/memory-profiler/statistics")),
  "/memory-profiler/state/*": atEdge(mayGet("/memory-profiler/state")),
  "/memory-profiler/download/*": atEdge(mayGet("/memory-profiler/download")),
  "/reserve/*": { methods: { POST: "RESERVE_RESOURCES" } },
  "/unreserve/*": { methods: { POST: "UNRESERVE_RESOURCES" } },
  "/create-volumes/*": { methods: { POST: "CREATE_VOLUMES" } },
  "/destroy-volumes/*": { methods: { POST: "DESTROY_VOLUMES" } },
  "/why/*": { methods: { GET: "WHY", POST: "WHY" } },
  "/what-if/*": { methods: { POST: "WHAT_IF" } },
  "/policy/*": { methods: { GET: "GET_POLICY", PUT: "SET_POLICY" } },
  "/priorities/*": { methods: { GET: "GET_PRIORITIES", PUT: "SET_PRIORITIES" } },
  "/person-limit": { methods: { PUT: "SET_PERSON_LIMIT" } },
  "/preemptible/*": { methods: { GET: "GET_PREEMPTIBLE", PUT: "SET_PREEMPTIBLE" } },
  "/unavailable-agents/*": { methods: { GET: "GET_UNAVAILABLE_AGENTS" } },
  "/task-command/*": { methods: { GET: "GET_TASK_COMMAND" } },
  "/task-output": { kind: "READ", permission: mayOn("ACCESS_SANDBOX"), errors: [outputErrors] },
  "/kill-task/*": { methods: { POST: "KILL_TASK" } },
  "/drain-agent/*": { methods: { POST: "SAFE_DRAIN" } },
  "/history/tasks": history(sees("VIEW_FRAMEWORK", "VIEW_TASK")),
  "/history/frameworks": history(sees("VIEW_FRAMEWORK")),
  "/history/agents": history(sees("VIEW_AGENT", "VIEW_ROLE")),
  "/history/operations": history(sees("VIEW_FRAMEWORK", "VIEW_ROLE")),
  "/history/audit": history(may("READ_AUDIT")),
  "/history/usage": { ...document(WHOLE_STATE), errors: [usageErrors, historyErrors] },
  "/series/resources": { ...document(WHOLE_STATE), errors: [usageErrors] },
  "/series/tasks": document(WHOLE_STATE),
  "/series/task": { ...document(WHOLE_STATE), errors: [usageErrors] },
  "/audit/*": { methods: { GET: "GET_AUDIT" } },
  "/events/search": { ...document(WHOLE_STATE), errors: [eventErrors] },
  "/events": { kind: "STREAM", permission: WHOLE_STATE, errors: [eventErrors] },
  "/services/endpoints/*": { ...definitions("services"), permission: may("READ_ENDPOINTS") },
  "/services/network/*": { kind: "CHANGE", builtIn: "services", permission: may("REGISTER_AGENT") },
  "/services/*": definitions("services"),
  "/volumes/usage": {
    kind: "READ",
    permission: sees("VIEW_FRAMEWORK", "VIEW_TASK"),
    errors: [relayErrors, volumeErrors],
  },
  "/volumes/archive": {
    kind: "STREAM",
    permission: BUILT_IN_CHANGE.permission,
    errors: [relayErrors, volumeErrors],
  },
  "/volumes/link": {
    kind: "STREAM",
    permission: BUILT_IN_CHANGE.permission,
    errors: [relayErrors, volumeErrors],
  },
  "/volumes/*": definitions("services"),
  "/blobs/check": upload,
  "/blobs/part": upload,
  "/blobs/commit": upload,
  "/blobs/prune": upload,
  "/blobs/content": { kind: "READ", permission: may("MANAGE_ACCESS"), errors: [blobErrors] },
  "/transfers": upload,
  "/runs/:id/log": {
    kind: "STREAM",
    permission: mayOn("ACCESS_SANDBOX"),
    errors: [logErrors, relayErrors, outputErrors],
  },
  "/runs/*": definitions("runs"),
  "/jobs/*": definitions("jobs"),
  "/ping": open,
  "/marathon/ping": open,
  "/marathon/*": marathon,
  "/v2/*": marathon,
  "/chronos/ping": open,
  "/chronos/*": chronos,
  "/v1/scheduler/*": chronos,
  "/scheduler/*": chronos,
  "/acls/check/*": { calls: ["CHECK_ACCESS"] },
  "/acls/*": { calls: ["GET_ACLS", "SET_ACLS"] },
  "/isolation/*": { methods: { GET: "GET_ISOLATION", PUT: "SET_ISOLATION" } },
  "/secrets/*": {
    calls: ["GET_SECRETS", "SET_SECRET", "REMOVE_SECRET", "GET_SEALED_SECRETS", "RESEAL_SECRETS"],
  },
  "/hooks/*": {
    kind: "CHANGE",
    permission: may("MANAGE_HOOKS"),
    errors: [hookErrors],
    isExact: true,
    calls: ["ADD_HOOK", "REMOVE_HOOK", "ENABLE_HOOK", "DISABLE_HOOK"],
  },
  "/fleets": document(sees("VIEW_AGENT", "VIEW_ROLE")),
  "/fleets/sync": { calls: ["SYNC_FLEETS"] },
  "/fleets/:name/pause": { calls: ["PAUSE_FLEET"] },
  "/fleets/:name/resume": { calls: ["RESUME_FLEET"] },
  "/fleets/:name": { calls: ["DELETE_FLEET"] },
  "/whoami/*": { calls: ["WHOAMI"] },
  "/tokens/*": { calls: ["GET_TOKENS", "CREATE_TOKEN", "REVOKE_TOKEN"] },
  "/credentials/*": { calls: ["SET_PASSWORDS"] },
  "/clusters/*": administer,
  "/issuers/*": administer,
  "/export/*": { calls: ["EXPORT", "EXPORT_SECRETS"] },
  "/import/*": administer,
  "/restore/*": administer,
  "/probe": administer,
} as const satisfies Readonly<Record<string, Endpoint>>;

type Endpoints = typeof masterEndpoints;
type CallsOf<E> = E extends { readonly methods: infer Methods } ? Methods[keyof Methods] : never;

export type MasterPath = keyof Endpoints;
export type EndpointCall = CallsOf<Endpoints[MasterPath]>;

type OwnPath = keyof OwnRoutes extends `${string} ${infer Path}` ? Path : never;

/** The paths that are outside the contract, and whose route reads the method itself. */
export type RoutedPath = {
  [P in MasterPath]: Endpoints[P] extends { readonly methods: object } | BuiltInEndpoint
    ? never
    : P extends OwnPath | `${OwnPath}/*`
      ? never
      : P;
}[MasterPath];

/** What `/help` and the docs list: the fixed paths, except for agents, front door and UI. */
export const listedPaths = Object.keys(masterEndpoints)
  .filter((path) => !/^\/(?:agent|agent-link|front-door|ui|session)(?:\/|$)/.test(path))
  .filter((path) => !path.includes("/:"))
  .map((path) => path.replace(/\/\*$/, ""))
  .sort();
