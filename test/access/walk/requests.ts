/** A valid request for each row of the tables, aimed at the lab's agent, framework and role. */
import { sandboxOf } from "../../agent/api/paper-view.ts";
import type { Sent } from "../../control-plane/deployment.ts";
import {
  container_id,
  down,
  draining,
  infoOf,
  type Lab,
  MARK,
  OWNER,
  ROLE,
  registration,
  reserved,
  ROLE as role,
  scalar,
  schedule,
  TASK,
  volume,
} from "./lab.ts";

export interface Asked extends Sent {
  readonly path: string;
}

type Parts = Readonly<Record<string, object>>;

const level = { level: 0, duration: { nanoseconds: 1 } };
const quota = { role: "other", guarantee: [scalar("cpus", 1)] };
const weights = [{ role, weight: 3 }];

/** The required fields of the operator API, by name. */
export function masterParts({ session: { agent_id }, framework }: Lab): Parts {
  return {
    get_metrics: {},
    set_logging_level: level,
    list_files: { path: "/" },
    read_file: { path: "/master/log", offset: 0 },
    update_weights: { weight_infos: weights },
    update_quota: { quota_configs: [{ role, limits: { cpus: { value: 3 } } }] },
    set_quota: { quota_request: quota },
    remove_quota: { role },
    reserve_resources: { agent_id, resources: [reserved] },
    unreserve_resources: { agent_id, resources: [reserved] },
    create_volumes: { agent_id, volumes: [volume("new")] },
    destroy_volumes: { agent_id, volumes: [volume("v")] },
    grow_volume: { agent_id, volume: volume("v"), addition: reserved },
    shrink_volume: { agent_id, volume: volume("v"), subtract: { value: 1 } },
    update_maintenance_schedule: { schedule },
    start_maintenance: { machines: [draining] },
    stop_maintenance: { machines: [down] },
    drain_agent: { agent_id },
    deactivate_agent: { agent_id },
    reactivate_agent: { agent_id },
    mark_agent_gone: { agent_id },
    teardown: { framework_id: { value: framework.frameworkId } },
  };
}

export function schedulerParts({ session: { agent_id }, framework }: Lab): Parts {
  const framework_info = { ...infoOf("renamed", role), id: { value: framework.frameworkId } };
  const [task_id, executor_id] = [{ value: TASK }, { value: `${MARK}-executor` }];
  const uuid = "AAAAAAAAAAAAAAAAAAAAAA==";
  return {
    subscribe: { framework_info },
    update_framework: { framework_info },
    accept: {},
    decline: {},
    kill: { task_id },
    shutdown: { executor_id, agent_id },
    acknowledge: { agent_id, task_id, uuid },
    reconcile: {},
    message: { agent_id, executor_id, data: "" },
    request: {},
    accept_inverse_offers: {},
    decline_inverse_offers: {},
    acknowledge_operation_status: { agent_id, operation_id: { value: "o" }, uuid },
    reconcile_operations: {},
  };
}

const launch = { container_id, command: { value: "true" } };

export const agentParts: Parts = {
  get_metrics: {},
  set_logging_level: level,
  list_files: { path: sandboxOf(TASK) },
  read_file: { path: `${sandboxOf(TASK)}/stdout`, offset: 0 },
  attach_container_output: { container_id },
  launch_nested_container_session: launch,
  launch_container: launch,
  launch_nested_container: launch,
  wait_container: { container_id },
  wait_nested_container: { container_id },
  kill_container: { container_id },
  kill_nested_container: { container_id },
  remove_container: { container_id },
  remove_nested_container: { container_id },
};

/** `path` is what follows the endpoint's own path. */
/** The digest of no bytes. */
const EMPTY = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
const TRANSFER = `?role=${ROLE}&id=${"0".repeat(32)}&part=a`;
const BLOB = `?role=${ROLE}&digest=${EMPTY}`;

const get = (path = ""): Asked => ({ path });
const post = (body: unknown, path = ""): Asked => ({ path, body });
const put = (body: unknown, path = ""): Asked => ({ path, body, method: "PUT" });
const remove = (path: string): Asked => ({ path, method: "DELETE" });

function form(fields: Record<string, string>): Asked {
  const headers = { "Content-Type": "application/x-www-form-urlencoded" };
  return { path: "", headers, body: String(new URLSearchParams(fields)) };
}

/** Endpoints that a plain GET covers. */
const PLAIN = `/agent/install /agent/rimrock-agent.mjs /agent-link /health /redirect /version /state
  /state-summary /slaves /frameworks /tasks /roles /registrar(1)/registry /maintenance/status /help
  /allocator/offer_constraints_debug /__processes__ /flags /metrics/snapshot /system/stats.json
  /files/debug /profiler/start /profiler/stop /memory-profiler/start /memory-profiler/stop
  /memory-profiler/statistics /memory-profiler/state /memory-profiler/download /unavailable-agents
  /history/tasks /history/frameworks /history/agents /history/operations /history/audit
  /audit /whoami /openapi.json`.split(/\s+/);

type Requests = Readonly<Record<string, readonly Asked[]>>;

const app = { id: "/new", cmd: "true", role };
/** Chronos' jobs name no role, so any framework may add one. This replaces the owner's. */
const job = { name: "taken", command: "true", schedule: "R/2090-01-01T00:00:00Z/P1D" };

const builtInRequests: Requests = {
  "/ping": [get()],
  "/marathon/ping": [get()],
  "/services/endpoints": [get()],
  "/services/network": [
    post(
      {
        ...{ hostname: "m", machine: "m", range: "10.238.0.0/15", endpoint: "192.0.2.1:51837" },
        ...{ isRouter: false, heard: [], silent: [], members: [] },
      },
      "/report",
    ),
  ],
  "/services": [get(), post(app), post({}, "/transfer?id=/taken&to=new")],
  "/blobs/check": [post({ digests: [EMPTY] }, `?role=${ROLE}`)],
  "/blobs/part": [put("", `${BLOB}&part=${EMPTY}`)],
  "/blobs/commit": [post({ parts: [], layers: [] }, BLOB)],
  "/blobs/content": [get(BLOB)],
  "/blobs/prune": [post({}, `?role=${ROLE}`)],
  "/transfers": [put("", TRANSFER), get(TRANSFER), remove(TRANSFER)],
  "/volumes/usage": [get("?id=none")],
  "/volumes/archive": [get("?id=none"), put("", "?id=none")],
  "/volumes/link": [post({}, "?id=none")],
  "/volumes": [get()],
  "/runs/1/log": [get()],
  "/runs": [get(), post({ command: "true", role })],
  "/jobs": [get(), post({ name: "new", cmd: "true", role }, "?anyway=true")],
  "/chronos/ping": [get()],
  "/chronos": [get("/v1/scheduler/jobs"), post(job, "/v1/scheduler/iso8601")],
  "/v1/scheduler": [get("/graph/csv"), post(job, "/iso8601")],
  "/scheduler": [get("/jobs/summary"), put(job, "/iso8601")],
  "/marathon": [get("/v2/apps"), post(app, "/v2/apps")],
  "/v2": [get("/groups"), put(app, "/apps/new")],
};

/** By path: one request for each call of the endpoint, in the order of its row. */
export function endpointRequests(lab: Lab): Requests {
  const { frameworkId } = lab.framework;
  const slaveId = lab.session.agent_id.value;
  const resources = JSON.stringify([reserved]);
  const ofTask = `?framework=${TASK}&task=${TASK}`;
  return {
    ...Object.fromEntries(PLAIN.map((path) => [path, [get()]])),
    ...linkRequests(lab),
    ...accessRequests(lab),
    "/agent/:agent/upgrade": [get(), post({ sha256: "0".repeat(64) })],
    "/agent/:agent/port-forward": [post({ framework_id: TASK, task_id: TASK })],
    "/agent/:agent/port-forward/receive": [post({}, ofTask)],
    "/agent/:agent/port-forward/send": [post({}, ofTask)],
    "/session": [post({})],
    "/session/code": [post({})],
    "/session/refresh": [post({})],
    "/session/token": [post({})],
    "/session/begin": [get()],
    "/session/callback": [get()],
    "/ui": [get()],
    ...builtInRequests,
    "/events": [get("?after=0")],
    "/events/search": [get()],
    "/front-door/v1/hang-up": [post({ stream_id: lab.framework.id })],
    "/front-door/v1/unseen": [get()],
    "/tasks/search": [get()],
    "/agents/search": [get()],
    "/frameworks/search": [get()],
    "/metrics": [get("?shard=master")],
    "/metrics/targets": [get()],
    "/history/usage": [get("?by=role,framework,agent")],
    "/series/resources": [get()],
    "/series/tasks": [get()],
    "/series/task": [get(`?framework=${frameworkId}&task=${TASK}`)],
    "/teardown": [form({ frameworkId })],
    "/quota": [get(), post(quota), remove(`/${role}`)],
    "/weights": [get(), put(weights)],
    "/maintenance/schedule": [get(), post(schedule)],
    "/machine/down": [post([draining])],
    "/machine/up": [post([down])],
    "/logging/toggle": [get(), get("?level=0&duration=1secs")],
    "/files/browse": [get("?path=/")],
    "/files/download": [get("?path=/master/log")],
    "/files/read": [get("?path=/master/log")],
    "/reserve": [form({ slaveId, resources })],
    "/unreserve": [form({ slaveId, resources })],
    "/create-volumes": [form({ slaveId, volumes: JSON.stringify([volume("new")]) })],
    "/destroy-volumes": [form({ slaveId, volumes: JSON.stringify([volume("v")]) })],
    "/why": [get(`?agent=${slaveId}`), post({ framework: frameworkId })],
    "/what-if": [post({ tasks: [{ resources: "cpus:4" }, { resources: "cpus:8" }] })],
    "/claims": [get()],
    "/budgets": [get()],
    "/cost": [get()],
    "/policy": [get(), put({ policy: "random" })],
    "/priorities": [get(), put({ priorities: [{ role, priority: 3 }] })],
    "/preemptible": [get(), put({ roles: [{ role, notice_seconds: 30 }] })],
    "/person-limit": [put({ role, limits: { cpus: 2 } })],
    "/task-command": [get(`?framework=${frameworkId}&task=${TASK}`)],
    "/task-output": [get(`?agent=${slaveId}&framework=${frameworkId}&task=${TASK}`)],
    "/drain-agent": [post({ agent_id: slaveId })],
    "/kill-task": [post({ framework_id: frameworkId, task_id: TASK })],
  };
}

const KEY = Buffer.alloc(32, 1).toString("base64");

/** These name the machine's true session. */
function linkRequests({ session, framework }: Lab): Requests {
  const piece = { ...session, call_id: "c", sequence: 0 };
  const relay = "/agent-link/v1/relay/relay-1";
  return {
    "/agent-link/v1/join": [post({ public_key: KEY, hostname: "new" })],
    "/agent-link/v1/token": [post({ agent_id: session.agent_id })],
    "/agent-link/v1/register": [post(registration(session.session_id, session.agent_id))],
    "/agent-link/v1/blob": [get(BLOB)],
    "/agent-link/v1/transfer": [put("", TRANSFER), get(TRANSFER)],
    "/agent-link/v1/output": [post(session)],
    "/agent-link/v1/secrets": [
      post({ ...session, framework_id: { value: framework.frameworkId }, names: ["s"] }),
    ],
    [`${relay}/socket`]: [{ ...get(""), headers: { Upgrade: "websocket" } }],
    [`${relay}/poll`]: [post({ ...session, poll_number: 1, acknowledged_command: 0 })],
    [`${relay}/report`]: [post({ ...session, report_number: 9 })],
    [`${relay}/call-reply`]: [post(piece)],
    [`${relay}/call-input`]: [post(piece)],
  };
}

function accessRequests({ site }: Lab): Requests {
  const [credential] = site.plane().state.tables.credential.rows();
  const rules = [{ claims: { sub: "s" }, kind: "viewer", principal: "v" }];
  const issuer = { name: "new", issuer: "https://issuer.example", audience: "a", rules };
  return {
    "/acls/check": [post({ principal: OWNER, action: "view_flags" })],
    "/isolation": [get(), put({ mode: "trusted" })],
    "/acls": [get(), put({ view_flags: [] })],
    "/tokens": [get(), post({ kind: "operator", principal: "new" }), remove(`/${credential?.id}`)],
    "/credentials": [post({ credentials: [{ principal: "new", secret: "s" }] })],
    "/secrets": [
      get(),
      put({ value: KEY }, "/s"),
      remove("/s"),
      post({ name: "s", value: KEY }, "/compare"),
      post({}, "/reseal"),
    ],
    "/hooks": [
      post({ url: "https://receiver.example", types: ["task"] }),
      remove("/h"),
      post({}, "/h/enable"),
      post({}, "/h/disable"),
      post({}, "/h/test"),
      get(),
      get("/h"),
    ],
    "/fleets": [get()],
    "/fleets/sync": [post({ fleets: [{ name: "1", resources: "cpus:1;mem:1", max: 1 }] })],
    "/fleets/1/pause": [post({})],
    "/fleets/1/resume": [post({})],
    "/fleets/1": [remove("")],
    "/clusters": [
      get(),
      post({ name: "new" }),
      put({ name: "default", hosts: ["a.example"] }),
      remove("/new"),
    ],
    "/issuers": [get(), put(issuer), remove("/new")],
    "/export": [post({}), post({ key: KEY, salt: KEY })],
    "/import": [post({ line: "{}" })],
    "/restore": [post({ undo: true })],
    "/probe": [post({}, "?step=database")],
  };
}
