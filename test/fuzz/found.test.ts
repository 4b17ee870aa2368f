/** What the fuzzer found, one test each, so that it stays fixed whatever the seeds are. */
import { expect, test } from "vitest";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import type { StreamId } from "../../worker/protocol/ids.ts";
import { EXECUTOR_INFO_BYTES, TASK_INFO_BYTES } from "../../worker/protocol/limits.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { openApp } from "../control-plane/deployment.ts";
import { MasterHost } from "../support/master-host.ts";
import { Episode } from "./episode.ts";

const cpus: mesos.Resource = { name: "cpus", type: "SCALAR", scalar: { value: 4 } };

function registration(facts: Partial<link.RegisterRequest> = {}): link.RegisterRequest {
  return {
    protocol_version: 1,
    session_id: "session",
    agent_info: { hostname: "host", resources: [cpus] },
    ip: "10.0.0.1",
    version: "1.11.0",
    capabilities: [{ type: "MULTI_ROLE" }, { type: "RESERVATION_REFINEMENT" }],
    ...facts,
  };
}

function agentTask(run_number: bigint, task: Partial<mesos.Task> = {}): link.AgentTask {
  return {
    run_number,
    task: {
      name: "task",
      task_id: { value: "t1" },
      framework_id: { value: "framework" },
      agent_id: { value: "agent" },
      state: "TASK_RUNNING",
      ...task,
    },
  };
}

const reserved: mesos.Resource = { ...cpus, reservations: [{ type: "DYNAMIC", role: "web" }] };

const refused: Readonly<Record<string, Partial<link.RegisterRequest>>> = {
  "tasks.run_number": { tasks: [agentTask(2n ** 64n - 1n)] },
  "tasks.task.name": { tasks: [agentTask(1n, { name: "x".repeat(2_500_000) })] },
  "tasks.task.task_id": { tasks: [agentTask(1n, { task_id: { value: "../t1" } })] },
  version: { version: "x".repeat(2_500_000) },
  "executors.executor": {
    executors: [
      {
        framework_id: { value: "framework" },
        executor: { executor_id: { value: "e" }, source: "x".repeat(2_500_000) },
      },
    ],
  },
  "agent_info.resources": { agent_info: { hostname: "host", resources: [reserved] } },
  "agent_info.attributes": {
    agent_info: {
      hostname: "host",
      attributes: [{ name: "speed", type: "SCALAR", scalar: { value: Number.POSITIVE_INFINITY } }],
    },
  },
};

test.each(Object.entries(refused))(
  "a registration whose %s no row or document can hold is refused",
  (field, facts) => {
    const host = new MasterHost();
    const { effects, changes } = host.apply({
      type: "AGENT_REGISTER",
      request: registration(facts),
    });
    expect(effects).toMatchObject([
      { type: "REPLY", reply: { type: "REFUSED", error: { code: "AGENT_INVALID", field } } },
    ]);
    expect(changes).toEqual([]);
  },
);

test("what a master has accepted can be named at a registration, with what was added to it", () => {
  const allocation_info = { role: "r".repeat(255) };
  const resources = Array.from(
    { length: 500 },
    (): mesos.Resource => ({ ...cpus, allocation_info }),
  );
  const source = "漢".repeat((EXECUTOR_INFO_BYTES - 50_000) / 3);
  const framework_id = { value: "framework" };
  const request = registration({
    tasks: [agentTask(1n, { name: "漢".repeat((TASK_INFO_BYTES - 1_000) / 3) })],
    executors: [
      { framework_id, executor: { executor_id: { value: "e" }, framework_id, source, resources } },
    ],
  });
  const { effects } = new MasterHost().apply({ type: "AGENT_REGISTER", request });
  const replies = effects.flatMap((effect) => (effect.type === "REPLY" ? [effect.reply.type] : []));
  expect(replies).toEqual(["REGISTERED"]);
});

test("an agent that registers twice with one session but another name is not asked for back", () => {
  const host = new MasterHost();
  host.apply({ type: "AGENT_REGISTER", request: registration() });
  const framework_info = { user: "root", name: "framework", roles: ["web"] };
  const capabilities = [{ type: "MULTI_ROLE" }] as const;
  const call = {
    type: "SUBSCRIBE",
    subscribe: { framework_info: { ...framework_info, capabilities } },
  } as const;
  host.apply({ type: "SUBSCRIBE", streamId: "stream" as StreamId, call });
  const machine_ids = [{ hostname: "host", ip: "10.0.0.1" }];
  const unavailability = { start: { nanoseconds: 1n } };
  const windows = [{ machine_ids, unavailability }];
  host.apply({
    type: "OPERATOR_CALL",
    call: {
      type: "UPDATE_MAINTENANCE_SCHEDULE",
      update_maintenance_schedule: { schedule: { windows } },
    },
  });
  expect(host.state.tables.inverseOffer.size).toBe(1);
  const renamed = registration({ agent_info: { hostname: "other", resources: [cpus] } });
  host.apply({ type: "AGENT_REGISTER", request: renamed });
  expect(host.state.tables.inverseOffer.size).toBe(0);
});

test("the share of a role with the smallest weight is valid JSON", async () => {
  const { cluster, clock } = new ControlPlane();
  const app = openApp(cluster);
  const post = async (path: string, call: object): Promise<Response> => {
    const headers = { "Content-Type": "application/json" };
    return app.request(path, { method: "POST", headers, body: JSON.stringify(call) });
  };
  await cluster.master.apply({}, { type: "AGENT_REGISTER", request: registration() });
  const framework_info = { user: "root", name: "framework", role: "web" };
  const stream = await post("/api/v1/scheduler", {
    type: "SUBSCRIBE",
    subscribe: { framework_info },
  });
  await clock.runUntil(clock.nowMs + 2_000);
  const reader = stream.body.getReader();
  let events = "";
  while (!events.includes('"OFFERS"')) events += Buffer.from((await reader.read()).value);
  const [offer] = JSON.parse(events.slice(events.indexOf('{"type":"OFFERS"'))).offers.offers;
  const { id, framework_id, agent_id, resources } = offer;
  const task = { name: "a", task_id: { value: "a" }, agent_id, resources, command: { value: "a" } };
  const accept = {
    offer_ids: [id],
    operations: [{ type: "LAUNCH", launch: { task_infos: [task] } }],
  };
  await app.request("/api/v1/scheduler", {
    method: "POST",
    headers: {
      "Content-Type": "application/json",
      "Mesos-Stream-Id": stream.headers.get("Mesos-Stream-Id"),
    },
    body: JSON.stringify({ type: "ACCEPT", framework_id, accept }),
  });
  const weight_infos = [{ role: "web", weight: Number.MIN_VALUE }];
  await post("/api/v1", { type: "UPDATE_WEIGHTS", update_weights: { weight_infos } });
  await clock.runUntil(clock.nowMs + 2_000);
  const response = await post("/api/v1", { type: "GET_ROLES" });
  const { roles } = JSON.parse(await response.text()).get_roles;
  expect(roles.at(-1).rimrock.share).toBeGreaterThan(1e308);
});

test("a route that loads a module is not taken for one that never answers", async () => {
  const request = { method: "GET", headers: [], advanceMs: 0, seed: 1, isChunked: false };
  const episode = new Episode();
  expect(await episode.repeat([{ ...request, path: "/master/openapi.json?a=b" }])).toBeUndefined();
  expect([...episode.statuses]).toEqual([[200, 1]]);
});
