/**
 * An authorizer that denies everything: nothing of a real cluster gets past it, whatever is asked,
 * and nothing in it changes. The requests are complete by their types: a call or an endpoint that
 * is added to the tables does not compile without one here.
 */
import { reset } from "cloudflare:test";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { agentCalls } from "../../worker/api/agent-calls.ts";
import type { CallEntry } from "../../worker/api/call.ts";
import { masterCalls, rimrockCalls, schedulerCalls } from "../../worker/api/master-calls.ts";
import {
  type Endpoint,
  type MasterPath,
  masterEndpoints,
} from "../../worker/api/master-endpoints.ts";
import type { Permission } from "../../worker/api/permission.ts";
import type * as agentApi from "../../worker/protocol/v1/agent.ts";
import { post, request, scalar, TestAgent, TestFramework } from "./cluster.ts";

const rules = vi.hoisted(() => ({ deniesAll: false }));
vi.mock("../../worker/api/authorizer.ts", () => ({
  isAuthorized: () => !rules.deniesAll,
  sightOf: () => (rules.deniesAll ? () => false : undefined),
}));

/** In the names of everything that there is to see. */
const MARK = "hidden";
const role = `${MARK}-role`;
const machines = [{ hostname: `${MARK}-host`, ip: "10.0.0.9" }];
const schedule = {
  windows: [{ machine_ids: machines, unavailability: { start: { nanoseconds: 0 } } }],
};
const reservations = [{ type: "DYNAMIC", role }];
const reserved = { ...scalar("disk", 8), reservations };
const volume = (id: string) => ({
  ...reserved,
  disk: { persistence: { id }, volume: { mode: "RW", container_path: "data" } },
});

const capabilities = [
  ...["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT"],
  ...["RESIZE_VOLUME", "AGENT_DRAINING"],
];

let agent: TestAgent;
let framework: TestFramework;

type Needy<Calls> = {
  [T in keyof Calls]: Calls[T] extends { readonly needs: string } ? T : never;
}[keyof Calls];

/** The part of each call that has one; all of them would be carried out. */
const parts: { readonly [T in Needy<typeof masterCalls>]: () => object } = {
  GET_METRICS: () => ({}),
  SET_LOGGING_LEVEL: () => ({ level: 1, duration: { nanoseconds: 1_000_000_000 } }),
  LIST_FILES: () => ({ path: "/" }),
  READ_FILE: () => ({ path: "/master/log", offset: 0 }),
  UPDATE_WEIGHTS: () => ({ weight_infos: [{ role, weight: 3 }] }),
  UPDATE_QUOTA: () => ({ quota_configs: [{ role, limits: { cpus: { value: 3 } } }] }),
  SET_QUOTA: () => ({ quota_request: { role: "other", guarantee: [scalar("cpus", 1)] } }),
  REMOVE_QUOTA: () => ({ role }),
  RESERVE_RESOURCES: () => ({ agent_id: { value: agent.id }, resources: [reserved] }),
  UNRESERVE_RESOURCES: () => ({ agent_id: { value: agent.id }, resources: [reserved] }),
  CREATE_VOLUMES: () => ({ agent_id: { value: agent.id }, volumes: [volume("new")] }),
  DESTROY_VOLUMES: () => ({ agent_id: { value: agent.id }, volumes: [volume("v")] }),
  GROW_VOLUME: () => ({ agent_id: { value: agent.id }, volume: volume("v"), addition: reserved }),
  SHRINK_VOLUME: () => ({
    agent_id: { value: agent.id },
    volume: volume("v"),
    subtract: { value: 1 },
  }),
  UPDATE_MAINTENANCE_SCHEDULE: () => ({ schedule: { windows: [] } }),
  START_MAINTENANCE: () => ({ machines }),
  STOP_MAINTENANCE: () => ({ machines }),
  DRAIN_AGENT: () => ({ agent_id: { value: agent.id } }),
  DEACTIVATE_AGENT: () => ({ agent_id: { value: agent.id } }),
  REACTIVATE_AGENT: () => ({ agent_id: { value: agent.id } }),
  MARK_AGENT_GONE: () => ({ agent_id: { value: agent.id } }),
  TEARDOWN: () => ({ framework_id: { value: framework.id } }),
};

const call = (type: keyof typeof masterCalls) => {
  const part = type in parts ? parts[type as keyof typeof parts]() : undefined;
  return post("/api/v1", { type, ...(part && { [type.toLowerCase()]: part }) });
};

const get = (path: string) => () => request(path);
const send = (method: string, path: string, body: () => unknown) => () =>
  request(path, {
    method,
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body()),
  });
const form = (path: string, fields: () => Record<string, unknown>) => () => {
  const texts = Object.entries(fields()).map(([name, value]) => [
    name,
    typeof value === "string" ? value : JSON.stringify(value),
  ]);
  return request(path, { method: "POST", body: new URLSearchParams(texts) });
};

const id = { container_id: { value: "c", parent: { value: "p" } } };
const agentParts: { readonly [P in keyof agentApi.Call]?: object } = {
  get_metrics: {},
  set_logging_level: parts.SET_LOGGING_LEVEL(),
  list_files: { path: "/" },
  read_file: { path: "/", offset: 0 },
};

/** Those of all scheduler calls at once: each looks at its own. */
const schedulerParts = {
  accept: {},
  decline: {},
  kill: { task_id: { value: "t" } },
  shutdown: { executor_id: { value: "e" }, agent_id: { value: "a" } },
  acknowledge: {
    ...{ agent_id: { value: "a" }, task_id: { value: "t" } },
    uuid: "AAAAAAAAAAAAAAAAAAAAAA==",
  },
  reconcile: {},
  message: { agent_id: { value: "a" }, executor_id: { value: "e" }, data: "" },
  request: {},
  accept_inverse_offers: {},
  decline_inverse_offers: {},
  acknowledge_operation_status: {
    ...{ agent_id: { value: "a" }, operation_id: { value: "o" } },
    uuid: "AAAAAAAAAAAAAAAAAAAAAA==",
  },
  reconcile_operations: {},
};

type Ask = () => Promise<Response>;

/** Endpoints that take all calls of an API are walked over by the calls. */
type Walked = {
  [P in MasterPath]: (typeof masterEndpoints)[P] extends { readonly api: string } ? never : P;
}[MasterPath];

/** What every endpoint is asked: one request for each of its calls, in their order. */
const asks: { readonly [P in Walked]: readonly Ask[] } = {
  "/front-door/v1/hang-up": [send("POST", "/front-door/v1/hang-up", () => ({}))],
  "/agent/install": [get("/agent/install")],
  "/agent/rimrock-agent.mjs": [get("/agent/rimrock-agent.mjs")],
  "/agent-link/v1/register": [
    send("POST", "/agent-link/v1/register", () => ({
      protocol_version: 1,
      session_id: "s",
      ip: "10.0.0.2",
      version: "1.12.0",
      agent_info: { hostname: "other" },
    })),
  ],
  "/agent-link/v1/relay/:relay/poll": [
    send("POST", "/agent-link/v1/relay/relay-1/poll", () => ({ ...stranger(), poll_number: 1 })),
  ],
  "/agent-link/v1/relay/:relay/report": [
    send("POST", "/agent-link/v1/relay/relay-1/report", () => ({
      ...stranger(),
      report_number: 1,
    })),
  ],
  "/agent-link/v1/relay/:relay/call-reply": [
    send("POST", "/agent-link/v1/relay/relay-1/call-reply", () => ({
      ...stranger(),
      call_id: "c",
      sequence: 0,
    })),
  ],
  "/agent-link/v1/relay/:relay/call-input": [
    send("POST", "/agent-link/v1/relay/relay-1/call-input", () => ({
      ...stranger(),
      call_id: "c",
      sequence: 0,
    })),
  ],
  "/agent-link/*": [get("/agent-link/other")],
  "/health/*": [get("/health")],
  "/redirect/*": [() => request("/redirect", { redirect: "manual" })],
  "/teardown/*": [form("/teardown", () => ({ frameworkId: framework.id }))],
  "/version/*": [get("/version")],
  "/state/*": [get("/state")],
  "/state-summary/*": [get("/state-summary")],
  "/slaves/*": [get("/slaves")],
  "/frameworks/*": [get("/frameworks")],
  "/tasks/*": [get("/tasks")],
  "/roles/*": [get("/roles")],
  "/registrar(1)/registry/*": [get("/registrar(1)/registry")],
  "/allocator/offer_constraints_debug/*": [get("/allocator/offer_constraints_debug")],
  "/quota/*": [
    get("/quota"),
    send("POST", "/quota", () => ({ role: "other", guarantee: [scalar("cpus", 1)] })),
    send("DELETE", `/quota/${role}`, () => ({})),
  ],
  "/weights/*": [get("/weights"), send("PUT", "/weights", () => [{ role, weight: 3 }])],
  "/maintenance/schedule/*": [
    get("/maintenance/schedule"),
    send("POST", "/maintenance/schedule", () => ({ windows: [] })),
  ],
  "/maintenance/status/*": [get("/maintenance/status")],
  "/machine/down/*": [send("POST", "/machine/down", () => machines)],
  "/machine/up/*": [send("POST", "/machine/up", () => machines)],
  "/help/*": [get("/help")],
  "/__processes__/*": [get("/__processes__")],
  "/flags/*": [get("/flags")],
  "/metrics/snapshot/*": [get("/metrics/snapshot")],
  "/system/stats.json/*": [get("/system/stats.json")],
  "/logging/toggle/*": [get("/logging/toggle"), get("/logging/toggle?level=1&duration=1secs")],
  "/files/debug/*": [get("/files/debug")],
  "/files/browse/*": [get("/files/browse?path=/")],
  "/files/download/*": [get("/files/download?path=/master/log")],
  "/files/read/*": [get("/files/read?path=/master/log")],
  "/profiler/start/*": [get("/profiler/start")],
  "/profiler/stop/*": [get("/profiler/stop")],
  "/memory-profiler/start/*": [get("/memory-profiler/start")],
  "/memory-profiler/stop/*": [get("/memory-profiler/stop")],
  "/memory-profiler/statistics/*": [get("/memory-profiler/statistics")],
  "/memory-profiler/state/*": [get("/memory-profiler/state")],
  "/memory-profiler/download/*": [get("/memory-profiler/download")],
  "/reserve/*": [form("/reserve", () => ({ slaveId: agent.id, resources: [reserved] }))],
  "/unreserve/*": [form("/unreserve", () => ({ slaveId: agent.id, resources: [reserved] }))],
  "/create-volumes/*": [
    form("/create-volumes", () => ({ slaveId: agent.id, volumes: [volume("new")] })),
  ],
  "/destroy-volumes/*": [
    form("/destroy-volumes", () => ({ slaveId: agent.id, volumes: [volume("v")] })),
  ],
  "/why/*": [() => request(`/why?role=${role}`), send("POST", "/why", () => ({ role }))],
  "/what-if/*": [send("POST", "/what-if", () => ({ tasks: [{ resources: "cpus:1", role }] }))],
  "/policy/*": [get("/policy"), send("PUT", "/policy", () => ({ policy: "random" }))],
  "/priorities/*": [
    get("/priorities"),
    send("PUT", "/priorities", () => ({ priorities: [{ role, priority: 3 }] })),
  ],
  "/unavailable-agents/*": [get("/unavailable-agents")],
  "/task-command/*": [() => request(`/task-command?framework=${framework.id}&task=${MARK}-task`)],
  "/kill-task/*": [
    send("POST", "/kill-task", () => ({ framework_id: framework.id, task_id: `${MARK}-task` })),
  ],
  "/audit/*": [get("/audit")],
};

/** A request that names an agent but not its session. */
const stranger = () => ({ agent_id: { value: agent.id }, session_id: "another" });

const allCalls: { readonly [T in string]?: CallEntry<never> } = { ...masterCalls, ...rimrockCalls };

function permissionsOf(endpoint: Endpoint): readonly Permission[] {
  if ("permission" in endpoint) return [endpoint.permission];
  if ("api" in endpoint) return [];
  const calls = "calls" in endpoint ? endpoint.calls : Object.values(endpoint.methods);
  return calls.flatMap((of) => allCalls[of]?.permission ?? []);
}

/** What an answer may be, by what its permission says. */
async function expectNothing(answer: Response, { kind }: Permission): Promise<void> {
  const text = await firstText(answer);
  // What the caller may not see is not there, by the name that was asked for.
  if (kind === "VIEW" && answer.status === 400) return;
  expect(text).not.toContain(MARK);
  expect(text).not.toContain(agent.id);
  expect(text).not.toContain(framework.id);
  if (kind === "DOOR" || kind === "OBJECTS") expect([answer.status, text]).toEqual([403, text]);
  else if (kind === "SECRET") expect(answer.status).toBeGreaterThanOrEqual(400);
  else expect(answer.status).not.toBe(403);
}

/** All of it, or the first records of a stream. */
async function firstText(answer: Response): Promise<string> {
  if (answer.headers.get("Cache-Control") !== "no-transform") return await answer.text();
  const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
  const text = (await reader?.read())?.value ?? "";
  await reader?.cancel();
  return text;
}

beforeAll(async () => {
  agent = await TestAgent.register({ disk: 100, capabilities });
  const { RESERVE_RESOURCES, UPDATE_QUOTA, UPDATE_WEIGHTS } = parts;
  await post("/api/v1", { type: "RESERVE_RESOURCES", reserve_resources: RESERVE_RESOURCES() });
  const create_volumes = { agent_id: { value: agent.id }, volumes: [volume("v")] };
  await post("/api/v1", { type: "CREATE_VOLUMES", create_volumes });
  framework = await TestFramework.subscribe({
    name: `${MARK}-framework`,
    roles: [role],
    capabilities: [{ type: "MULTI_ROLE" }],
  });
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  await framework.launch(offer, `${MARK}-task`);
  await post("/api/v1", { type: "UPDATE_QUOTA", update_quota: UPDATE_QUOTA() });
  await post("/api/v1", { type: "UPDATE_WEIGHTS", update_weights: UPDATE_WEIGHTS() });
  const update_maintenance_schedule = { schedule };
  await post("/api/v1", { type: "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule });
});
afterAll(reset);

describe("with everything denied", () => {
  let before: readonly string[];
  const stateNow = () =>
    Promise.all(
      ["/state", "/tasks", "/audit", "/weights", "/quota", "/maintenance/schedule"].map(textAt),
    );
  const textAt = async (path: string) => await (await request(path)).text();

  beforeAll(async () => {
    before = await stateNow();
    for (const text of before) expect(text).toContain(MARK);
    rules.deniesAll = true;
  });
  afterAll(async () => {
    rules.deniesAll = false;
    expect(await stateNow()).toEqual(before);
  });

  test.each(Object.keys(masterCalls) as (keyof typeof masterCalls)[])("%s", async (type) => {
    await expectNothing(await call(type), masterCalls[type].permission);
  });

  test.each(Object.keys(asks) as Walked[])("%s", async (path) => {
    const permissions = permissionsOf(masterEndpoints[path]);
    expect(asks[path]).toHaveLength(permissions.length);
    for (const [at, ask] of asks[path].entries()) {
      await expectNothing(await ask(), permissions[at] ?? { kind: "PUBLIC" });
    }
  });

  // The agent's own authorizer decides what the agent shows.
  const byMaster = Object.entries(agentCalls).filter(([, { permission }]) =>
    ["DOOR", "CONTAINER"].includes(permission.kind),
  );
  test.each(byMaster)("%s reaches no agent", async (type, { needs }: CallEntry<agentApi.Call>) => {
    const path = `/agent/${agent.id}/api/v1`;
    const answer = await post(path, { type, ...(needs && { [needs]: agentParts[needs] ?? id }) });
    expect([answer.status, await answer.text()]).toEqual([
      403,
      expect.stringContaining("The caller is not authorized to"),
    ]);
  });

  test("a new framework is refused, and a subscribed framework can do nothing", async () => {
    const info = { framework_info: { user: "u", name: "other" } };
    const answer = await post("/api/v1/scheduler", { type: "SUBSCRIBE", subscribe: info });
    expect(await answer.text()).toMatch(/^\d+\n\{"type":"ERROR"/);
    for (const type of Object.keys(schedulerCalls)) {
      if (type === "UNKNOWN" || type === "SUBSCRIBE") continue;
      const update_framework = {
        framework_info: { user: "u", name: "n", id: { value: framework.id } },
      };
      const answer = await framework.call(type, { ...schedulerParts, update_framework });
      expect([type, answer.status]).toEqual([type, 403]);
    }
  });
});
