/**
 * With an authorizer that denies everything, no request reveals or changes anything in a real
 * cluster. Each request must also put the question that its row names, with the caller's identity.
 * A call or endpoint that is added to the tables fails here until it has a request.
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
import { post, request, scalar, TestAgent, type TestCommand, TestFramework } from "./cluster.ts";

const rules = vi.hoisted(() => ({
  deniesAll: false,
  deniesViews: false,
  asked: [] as { identity: unknown; type: string }[],
}));
vi.mock("../../worker/api/authorizer.ts", () => {
  const allows = (identity: unknown, { type }: { type: string }) => {
    rules.asked.push({ identity, type });
    return !rules.deniesAll;
  };
  return {
    authenticate: () => ({ value: "caller" }),
    isAuthorized: allows,
    sightOf: (identity: unknown) => (view: { type: string }) =>
      allows(identity, view) && !rules.deniesViews,
  };
});

/** Every name in the cluster contains this word. */
const MARK = "topsecret";
const role = `${MARK}-role`;
const machines = [{ hostname: `${MARK}-host`, ip: "10.0.0.9" }];
const schedule = {
  windows: [{ machine_ids: machines, unavailability: { start: { nanoseconds: 0 } } }],
};
const reservations = [{ type: "DYNAMIC", role, principal: "caller" }];
const reserved = { ...scalar("disk", 8), reservations };
const volume = (id: string) => ({
  ...reserved,
  disk: {
    persistence: { id, principal: "caller" },
    volume: { mode: "RW", container_path: "data" },
  },
});

const capabilities = [
  "MULTI_ROLE",
  "HIERARCHICAL_ROLE",
  "RESERVATION_REFINEMENT",
  "RESIZE_VOLUME",
  "AGENT_DRAINING",
];

let agent: TestAgent;
let framework: TestFramework;

type Needy<Calls> = {
  [T in keyof Calls]: Calls[T] extends { readonly needs: string } ? T : never;
}[keyof Calls];

/** The required field of each call. */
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

/** The fields of all scheduler calls; each call reads only its own. */
const schedulerParts = {
  accept: {},
  decline: {},
  kill: { task_id: { value: "t" } },
  shutdown: { executor_id: { value: "e" }, agent_id: { value: "a" } },
  acknowledge: {
    agent_id: { value: "a" },
    task_id: { value: "t" },
    uuid: "AAAAAAAAAAAAAAAAAAAAAA==",
  },
  reconcile: {},
  message: { agent_id: { value: "a" }, executor_id: { value: "e" }, data: "" },
  request: {},
  accept_inverse_offers: {},
  decline_inverse_offers: {},
  acknowledge_operation_status: {
    agent_id: { value: "a" },
    operation_id: { value: "o" },
    uuid: "AAAAAAAAAAAAAAAAAAAAAA==",
  },
  reconcile_operations: {},
};

type Ask = () => Promise<Response>;

/** The endpoints of whole APIs are tested call by call instead. */
type Walked = {
  [P in MasterPath]: (typeof masterEndpoints)[P] extends { readonly api: string } ? never : P;
}[MasterPath];

/** One request for each call of an endpoint, in the order of the table. */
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
    send("POST", "/agent-link/v1/relay/relay-1/poll", () => ({
      ...stranger(),
      poll_number: 1,
      acknowledged_command: 0,
    })),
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

/** A caller that knows an agent's id but not its session. */
const stranger = () => ({ agent_id: { value: agent.id }, session_id: "another" });

const allCalls: { readonly [T in string]?: CallEntry<never> } = { ...masterCalls, ...rimrockCalls };

function permissionsOf(endpoint: Endpoint): readonly Permission[] {
  if ("permission" in endpoint) return [endpoint.permission];
  if ("api" in endpoint) return [];
  const calls = "calls" in endpoint ? endpoint.calls : Object.values(endpoint.methods);
  return calls.flatMap((of) => allCalls[of]?.permission ?? []);
}

/** Sends the request, and checks who was asked about and for which action. */
async function authorized(ask: Ask, permission: Permission): Promise<[number, string]> {
  rules.asked.length = 0;
  const answer = await ask();
  const text = await firstText(answer);
  for (const { identity } of rules.asked) expect(identity).toMatchObject({ value: "caller" });
  const asked = rules.asked.map(({ type }) => type);
  if ("action" in permission) {
    const { action } = permission;
    expect(asked).toEqual([typeof action === "string" ? action : action.type]);
  } else if (permission.kind === "VIEW") {
    expect(asked).not.toEqual([]);
    expect(permission.views).toEqual(expect.arrayContaining(asked));
  }
  return [answer.status, text];
}

const secrets = () => new RegExp([MARK, agent.id, framework.id].join("|"));

async function expectNothing(ask: Ask, permission: Permission): Promise<void> {
  const [status, text] = await authorized(ask, permission);
  // A hidden task looks like a missing one, and the error repeats the ids in the request.
  const missingTask = `The framework ${framework.id} has no task '${MARK}-task' that is alive.`;
  if (text !== missingTask) expect(text).not.toMatch(secrets());
  if ("action" in permission) {
    expect([status, text]).toEqual([403, expect.stringContaining("is not authorized to")]);
  } else if (permission.kind === "SECRET") expect([404, 409, 410]).toContain(status);
  else if (permission.kind === "VIEW") expect(status).toBe(text === missingTask ? 400 : 200);
  else expect(status).not.toBe(403);
}

/** The whole body, or the first event of a stream. */
async function firstText(answer: Response): Promise<string> {
  if (answer.headers.get("Cache-Control") !== "no-transform") return await answer.text();
  const stream = new TestFramework(answer);
  const event = await stream.nextEvent();
  await stream.close();
  return JSON.stringify(event);
}

beforeAll(async () => {
  agent = await TestAgent.register({ disk: 100, capabilities });
  const { RESERVE_RESOURCES, UPDATE_QUOTA, UPDATE_WEIGHTS } = parts;
  await post("/api/v1", { type: "RESERVE_RESOURCES", reserve_resources: RESERVE_RESOURCES() });
  const create_volumes = { agent_id: { value: agent.id }, volumes: [volume("v")] };
  await post("/api/v1", { type: "CREATE_VOLUMES", create_volumes });
  framework = await TestFramework.subscribe({
    name: `${MARK}-framework`,
    principal: "caller",
    roles: [role],
    capabilities: [{ type: "MULTI_ROLE" }],
  });
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  const executor = {
    executor_id: { value: `${MARK}-executor` },
    command: { value: MARK },
    resources: [scalar("cpus", 0.1), scalar("mem", 32)],
  };
  await framework.launch(offer, `${MARK}-task`, { command: undefined, executor });
  await send("PUT", "/priorities", () => ({ priorities: [{ role, priority: 2 }] }))();
  await post(`/agent-link/v1/relay/${agent.relayId}/report`, {
    agent_id: { value: agent.id },
    session_id: agent.sessionId,
    report_number: 1,
    standing: { number: 1, obstacle: `${MARK}-obstacle` },
  });
  await post("/api/v1", { type: "UPDATE_QUOTA", update_quota: UPDATE_QUOTA() });
  await post("/api/v1", { type: "UPDATE_WEIGHTS", update_weights: UPDATE_WEIGHTS() });
  const update_maintenance_schedule = { schedule };
  await post("/api/v1", { type: "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule });
});
afterAll(reset);

test("with nothing denied, every filtered read has something to hide", async () => {
  for (const type of Object.keys(masterCalls) as (keyof typeof masterCalls)[]) {
    if (masterCalls[type].permission.kind !== "VIEW") continue;
    expect(await firstText(await call(type)), type).toMatch(secrets());
  }
  for (const path of Object.keys(asks) as Walked[]) {
    for (const [at, ask] of asks[path].entries()) {
      if (permissionsOf(masterEndpoints[path])[at]?.kind !== "VIEW") continue;
      const answer = await ask();
      expect([answer.status, await answer.text()], path).toEqual([
        200,
        expect.stringMatching(secrets()),
      ]);
    }
  }
});

test("the endpoints cover all of Rimrock's calls", () => {
  const covered: string[] = Object.values(masterEndpoints).flatMap((endpoint) =>
    "methods" in endpoint ? Object.values(endpoint.methods) : [],
  );
  expect(Object.keys(rimrockCalls).filter((type) => !covered.includes(type))).toEqual(["UNKNOWN"]);
});

describe("with everything denied", () => {
  let before: readonly string[];
  const stateNow = () =>
    Promise.all(
      [
        "/state",
        "/tasks",
        "/audit",
        "/weights",
        "/quota",
        "/priorities",
        "/maintenance/schedule",
      ].map(textAt),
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
    await expectNothing(() => call(type), masterCalls[type].permission);
  });

  test.each(Object.keys(asks) as Walked[])("%s", async (path) => {
    const permissions = permissionsOf(masterEndpoints[path]);
    expect(asks[path]).toHaveLength(permissions.length);
    for (const [at, ask] of asks[path].entries()) {
      await expectNothing(ask, permissions[at] ?? { kind: "PUBLIC" });
    }
  });

  const relayed = Object.entries<CallEntry<agentApi.Call>>(agentCalls);
  const agentPath = () => `/agent/${agent.id}/api/v1`;

  test.each(relayed.filter(([, { permission }]) => "action" in permission))(
    "%s reaches no agent",
    async (type, { needs, permission }) => {
      const body = { type, ...(needs && { [needs]: agentParts[needs] ?? id }) };
      await expectNothing(() => post(agentPath(), body), permission);
    },
  );

  test("a stream of input reaches no agent", async () => {
    const ask = () => post(agentPath(), {}, { "Content-Type": "application/recordio" });
    await expectNothing(ask, agentCalls.ATTACH_CONTAINER_INPUT.permission);
  });

  test.each(relayed.filter(([, { permission }]) => permission.kind === "VIEW"))(
    "%s reaches the agent with the caller's identity, so that the agent can filter it",
    async (type) => {
      const answered = post(agentPath(), { type });
      let sent: TestCommand["call"];
      while (sent === undefined) sent = (await agent.commands()).find((one) => one.call)?.call;
      expect(sent).toMatchObject({ call: { type }, principal: "caller" });
      await post(`/agent-link/v1/relay/${agent.relayId}/call-reply`, {
        agent_id: { value: agent.id },
        session_id: agent.sessionId,
        call_id: sent.call_id,
        sequence: 0,
        status: 200,
        content_type: "application/json",
        last: true,
      });
      expect(await (await answered).text()).toBe("");
    },
  );

  test("a framework cannot subscribe", async () => {
    const subscribe = { framework_info: { user: "u", name: "other" } };
    const ask = () => post("/api/v1/scheduler", { type: "SUBSCRIBE", subscribe });
    const [, text] = await authorized(ask, schedulerCalls.SUBSCRIBE.permission);
    expect(text).toMatch(/^\{"type":"ERROR"/);
  });

  test.each(Object.entries(schedulerCalls).filter(([, { kind }]) => kind === "CHANGE"))(
    "a subscribed framework cannot send %s",
    async (type, { permission }) => {
      const framework_info = { user: "u", name: "n", id: { value: framework.id } };
      const body = { ...schedulerParts, update_framework: { framework_info } };
      await expectNothing(() => framework.call(type, body), permission);
    },
  );
});

test("an event stream omits the events that its reader may not see", async () => {
  const stream = new TestFramework(await call("SUBSCRIBE"));
  await stream.next("SUBSCRIBED");
  rules.deniesViews = true;
  await TestAgent.register();
  await TestFramework.subscribe({ name: `${MARK}-second` });
  expect((await call("TEARDOWN")).status).toBe(200);
  expect((await call("MARK_AGENT_GONE")).status).toBe(200);
  rules.deniesViews = false;
  await TestFramework.subscribe({ name: "visible" });
  let event = await stream.nextEvent();
  while (event?.type === "HEARTBEAT") event = await stream.nextEvent();
  expect(JSON.stringify(event)).toContain('"name":"visible"');
  await stream.close();
});

test("every endpoint has a request here, unless its calls are tested one by one", () => {
  const walked = Object.entries(masterEndpoints).filter(([, row]) => !("api" in row));
  expect(Object.keys(asks).sort()).toEqual(walked.map(([path]) => path).sort());
});
