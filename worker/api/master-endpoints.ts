/**
 * Every path that the edge serves, in the order in which the router tries them. A pattern that ends
 * in a star also matches the path without it.
 */
import type { ErrorTable } from "./answer.ts";
import type { CallEntry } from "./call.ts";
import { linkErrors, relayErrors } from "./edge-errors.ts";
import { type masterCalls, type rimrockCalls, WHOLE_STATE } from "./master-calls.ts";
import { registrationErrors } from "./master-errors.ts";
import { may, mayGet, mayWith, PUBLIC, SECRET, sees } from "./permission.ts";

type CallName = keyof typeof masterCalls | keyof typeof rimrockCalls;

export type Endpoint =
  | Pick<CallEntry<unknown>, "permission" | "errors">
  /** Each method stands for a call, with that call's permission and errors. */
  | { readonly methods: Readonly<Record<string, CallName>> }
  /** Likewise, but the query chooses the call. */
  | { readonly calls: readonly CallName[] }
  /** Takes all calls of an API. */
  | { readonly api: "SCHEDULER" | "OPERATOR" | "AGENT"; readonly errors?: readonly ErrorTable[] };

/** A registered agent's secret is its session id. */
const bySession = { permission: SECRET, errors: [linkErrors] };
const open = { permission: PUBLIC };

export const masterEndpoints = {
  "/api/v1/scheduler/*": { api: "SCHEDULER" },
  "/api/v1/*": { api: "OPERATOR" },
  // The local front door has a key.
  "/front-door/v1/hang-up": { permission: SECRET },
  "/agent/install": open,
  "/agent/rimrock-agent.mjs": open,
  "/agent/:agent/api/v1/*": { api: "AGENT", errors: [relayErrors] },
  "/agent-link/v1/register": {
    permission: mayWith("REGISTER_AGENT"),
    errors: [linkErrors, registrationErrors],
  },
  "/agent-link/v1/relay/:relay/poll": bySession,
  "/agent-link/v1/relay/:relay/report": bySession,
  "/agent-link/v1/relay/:relay/call-reply": bySession,
  "/agent-link/v1/relay/:relay/call-input": bySession,
  "/agent-link/*": open,
  "/health/*": open,
  "/redirect/*": open,
  "/teardown/*": { methods: { POST: "TEARDOWN" } },
  "/version/*": open,
  "/state/*": { permission: WHOLE_STATE },
  "/state-summary/*": { permission: WHOLE_STATE },
  "/slaves/*": { permission: sees("VIEW_AGENT", "VIEW_ROLE") },
  "/frameworks/*": { permission: sees("VIEW_FRAMEWORK", "VIEW_TASK", "VIEW_EXECUTOR") },
  "/tasks/*": { permission: sees("VIEW_FRAMEWORK", "VIEW_TASK") },
  "/roles/*": { permission: sees("VIEW_ROLE") },
  "/registrar(1)/registry/*": { permission: mayGet("/registrar(1)/registry") },
  "/allocator/offer_constraints_debug/*": {
    permission: mayGet("/allocator/offer_constraints_debug"),
  },
  "/quota/*": { methods: { GET: "GET_QUOTA", POST: "SET_QUOTA", DELETE: "REMOVE_QUOTA" } },
  "/weights/*": { methods: { GET: "GET_WEIGHTS", PUT: "UPDATE_WEIGHTS" } },
  "/maintenance/schedule/*": {
    methods: { GET: "GET_MAINTENANCE_SCHEDULE", POST: "UPDATE_MAINTENANCE_SCHEDULE" },
  },
  "/maintenance/status/*": { methods: { GET: "GET_MAINTENANCE_STATUS" } },
  "/machine/down/*": { methods: { POST: "START_MAINTENANCE" } },
  "/machine/up/*": { methods: { POST: "STOP_MAINTENANCE" } },
  "/help/*": open,
  "/__processes__/*": open,
  "/flags/*": { permission: may("VIEW_FLAGS") },
  "/metrics/snapshot/*": { permission: mayGet("/metrics/snapshot") },
  "/system/stats.json/*": { permission: mayGet("/system/stats.json") },
  "/logging/toggle/*": { calls: ["GET_LOGGING_LEVEL", "SET_LOGGING_LEVEL"] },
  // The master has no files and no profiler, so these reveal nothing.
  "/files/debug/*": open,
  "/files/browse/*": open,
  "/files/download/*": open,
  "/files/read/*": open,
  "/profiler/start/*": open,
  "/profiler/stop/*": open,
  "/memory-profiler/start/*": open,
  "/memory-profiler/stop/*": open,
  "/memory-profiler/statistics/*": open,
  "/memory-profiler/state/*": open,
  "/memory-profiler/download/*": open,
  "/reserve/*": { methods: { POST: "RESERVE_RESOURCES" } },
  "/unreserve/*": { methods: { POST: "UNRESERVE_RESOURCES" } },
  "/create-volumes/*": { methods: { POST: "CREATE_VOLUMES" } },
  "/destroy-volumes/*": { methods: { POST: "DESTROY_VOLUMES" } },
  "/why/*": { methods: { GET: "WHY", POST: "WHY" } },
  "/what-if/*": { methods: { POST: "WHAT_IF" } },
  "/policy/*": { methods: { GET: "GET_POLICY", PUT: "SET_POLICY" } },
  "/priorities/*": { methods: { GET: "GET_PRIORITIES", PUT: "SET_PRIORITIES" } },
  "/unavailable-agents/*": { methods: { GET: "GET_UNAVAILABLE_AGENTS" } },
  "/task-command/*": { methods: { GET: "GET_TASK_COMMAND" } },
  "/kill-task/*": { methods: { POST: "KILL_TASK" } },
  "/audit/*": { methods: { GET: "GET_AUDIT" } },
} as const satisfies Readonly<Record<string, Endpoint>>;

type Endpoints = typeof masterEndpoints;
type CallsOf<E> = E extends { readonly methods: infer Methods } ? Methods[keyof Methods] : never;

export type MasterPath = keyof Endpoints;
export type EndpointCall = CallsOf<Endpoints[MasterPath]>;

/** The paths that need a route of their own. */
export type RoutedPath = {
  [P in MasterPath]: Endpoints[P] extends { readonly methods: object } ? never : P;
}[MasterPath];

/** The paths that `/help` and the docs list: all but those for agents and the front door. */
export const listedPaths = Object.keys(masterEndpoints)
  .filter((path) => !/^\/(?:agent|agent-link|front-door)\//.test(path))
  .map((path) => path.replace(/\/\*$/, ""))
  .sort();
