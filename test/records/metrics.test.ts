/** Scrapes of a cluster in memory. `test/e2e/monitoring/` uses a real Prometheus. */
import { afterEach, expect, test, vi } from "vitest";
import { Exposition, gauge } from "../../worker/api/metrics/exposition.ts";
import { hostTable } from "../../worker/durable/metrics/host-series.ts";
import { ObjectOlder } from "../../worker/ports/ports.ts";
import type { RelayId } from "../../worker/protocol/ids.ts";
import { systemRuntime } from "../../worker/runtime/runtime.ts";
import { ok } from "../../worker/std/result.ts";
import { infoOf, Lab, MARK, ROLE, registration, scalar } from "../access/walk/lab.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { edge } from "../http/edge.ts";

afterEach(() => {
  vi.restoreAllMocks();
});

/** By name and labels, without the common prefix. */
async function seriesIn(answering: Promise<Response>): Promise<Record<string, number>> {
  const answer = await answering;
  expect(answer.headers.get("Content-Type")).toBe("text/plain; version=0.0.4; charset=utf-8");
  const lines = [...(await answer.text()).matchAll(/^rimrock_(.*) (\S+)$/gm)];
  return Object.fromEntries(lines.map(([, series, value]) => [series, Number(value)]));
}

function scrape({ site, tokens }: Lab, query = "", as = tokens.operator) {
  // The edge would give up on the relay in real time.
  vi.spyOn(systemRuntime, "after").mockReturnValue(() => {});
  return seriesIn(site.request(`/metrics${query}`, { as }));
}

function link(lab: Lab, verb: string, message: object) {
  const body = { ...lab.session, ...message };
  return lab.json(`/agent-link/v1/relay/relay-1/${verb}`, { as: lab.tokens.agent, body });
}

const labelsOf = ({ session }: Lab) => `agent_id="${session.agent_id.value}",hostname="host"`;
const namesIn = (series: object, family: string) =>
  Object.keys(series).filter((name) => name.startsWith(`${family}{`));

test("one scrape has the master and its agents, in base units, and writes nothing", async () => {
  const lab = await Lab.start();
  void lab.serveCalls();
  expect(await scrape(lab)).toMatchObject({
    'agents{state="active"}': 1,
    'tasks{state="staging"}': 1,
    'tasks_ended_total{state="failed"}': 0,
    'resource_capacity{resource="mem",unit="byte"}': 2 ** 30,
    'resource_allocated{resource="mem",unit="byte"}': 96 * 2 ** 20,
    [`role_resource_allocated{role="${ROLE}",resource="cpus",unit="core"}`]: 1,
    [`role_quota_limit{role="${ROLE}",resource="cpus",unit="core"}`]: 9,
    [`framework_tasks{framework="${MARK}-name",state="staging"}`]: 1,
    [`agent_up{${labelsOf(lab)}}`]: 1,
    [`agent_tasks{${labelsOf(lab)},state="staging"}`]: 1,
    'scrape_omitted{kind="agents"}': 0,
  });
  // The agent's second poll acknowledges its first commands, which does write.
  await scrape(lab);
  await lab.site.settle(undefined);
  const { store } = lab.site.plane();
  const { rowsWritten } = store;
  await scrape(lab);
  expect(store.rowsWritten).toBe(rowsWritten);
});

test("every metric of the followers has a series", async () => {
  const site = await TestDeployment.start();
  const names = Object.keys(await site.json("/metrics/snapshot"));
  const own = names.filter((name) => /^rimrock\/(?!roles|frameworks)/.test(name));
  expect(own.filter((name) => !hostTable.has(name))).toEqual([]);
});

test("hidden roles and frameworks count only in the totals, and access lists apply", async () => {
  const lab = await Lab.start();
  const as = await lab.token("framework", "other", ["other"]);
  const seen = await scrape(lab, "?shard=master", as);
  expect(JSON.stringify(seen)).not.toContain(MARK);
  expect(seen['resource_allocated{resource="cpus",unit="core"}']).toBe(1);
  await lab.setAcls({
    get_quotas: [{ principals: { type: "ANY" }, roles: { type: "NONE" } }],
    get_endpoints: [{ principals: { values: ["other"] }, paths: { type: "NONE" } }],
  });
  expect(JSON.stringify(await scrape(lab, "?shard=master"))).not.toContain("role_quota");
  for (const path of ["/metrics", "/metrics?shard=0", "/metrics/targets"]) {
    expect([await lab.site.status(path), await lab.site.status(path, { as })]).toEqual([401, 403]);
  }
});

test("a silent agent is down without hiding the others, and scrapes share its one call", async () => {
  const lab = await Lab.start();
  const as = await lab.machine();
  const { agent_id } = await lab.register(as, "silent");
  void lab.serveCalls();
  await scrape(lab, "?shard=0");
  const { clock } = lab.site;
  const relay = lab.site.plane().cluster.relay("relay-1" as RelayId);
  const agentIds = [lab.session.agent_id.value, agent_id.value];
  const asked = [500, 4_000].map((waitMs) =>
    relay.agentMetrics("relay-1" as RelayId, agentIds, waitMs),
  );
  await lab.site.settle(undefined);
  await clock.runUntil(clock.nowMs + 4_000);
  for (const answers of await Promise.all(asked))
    expect(answers.map(([id]) => id)).toEqual(agentIds.slice(0, 1));
  const body = { agent_id, session_id: "silent", poll_number: 1, acknowledged_command: 0 };
  const { commands } = await lab.json("/agent-link/v1/relay/relay-1/poll", { as, body });
  expect(commands.filter(({ type }: { type: string }) => type === "CALL")).toHaveLength(1);
});

test("an agent that was stopped is down without a call to its relay", async () => {
  const lab = await Lab.start();
  await link(lab, "report", { report_number: 1, standing: { number: 1, leaves: true } });
  const relay = vi.spyOn(lab.site.plane().cluster, "relay");
  expect(await scrape(lab)).toMatchObject({
    'agents{state="stopped"}': 1,
    [`agent_up{${labelsOf(lab)}}`]: 0,
  });
  expect(relay).not.toHaveBeenCalled();
});

const metricsNamed = (name: string) =>
  JSON.stringify({ get_metrics: { metrics: [{ name, value: 1 }] } });

test.each([
  ["an error", 503, metricsNamed("slave/registered"), 0],
  ["broken JSON", 200, "{", 0],
  ["too much", 200, metricsNamed("x".repeat(20_000)), 0],
  ["an unknown metric", 200, metricsNamed("__proto__"), 1],
])("an agent that answers with %s adds no series", async (_, status, text, up) => {
  const lab = await Lab.start();
  const scraping = scrape(lab, "?shard=0");
  let call_id: string | undefined;
  for (let poll_number = 1; call_id === undefined; poll_number++) {
    const { commands } = await link(lab, "poll", { poll_number, acknowledged_command: 0 });
    call_id = commands.at(-1).call?.call_id;
  }
  await link(lab, "call-reply", { call_id, sequence: 0, status, data: btoa(text), last: true });
  expect(await scraping).toEqual({ [`agent_up{${labelsOf(lab)}}`]: up });
});

test.each([
  ["is of an older release", () => Promise.reject(new ObjectOlder("relay-1: older"))],
  ["hangs", () => new Promise<never>(() => {})],
])("a relay that %s costs only its own agents", async (_, fail) => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  const agents = [1, 2].map((n) => ({ id: `a${n}`, hostname: "h", relayId: `relay-${n}` }));
  const { request, asked } = edge({
    master: {
      query: async () => ok({ found: { text: "", agents }, cursor: { number: 0, life: "" } }),
    },
    relay: {
      agentMetrics: async (id, agentIds) =>
        id === "relay-1" ? fail() : agentIds.map((agentId) => [agentId, metricsNamed("x")]),
    },
  });
  const headers = { "X-Prometheus-Scrape-Timeout-Seconds": "0.02" };
  expect(await seriesIn(request("/metrics", { headers }))).toEqual({
    'agent_up{agent_id="a1",hostname="h"}': 0,
    'agent_up{agent_id="a2",hostname="h"}': 1,
  });
  expect(asked[1]).toEqual(["relay.agentMetrics", "relay-1", ["a1"], 10]);
  expect(warn.mock.calls.join()).toContain("relay-1");
});

test("a scrape of a large cluster counts the agents that it omits; the shards have each once", async () => {
  const site = await TestDeployment.start({ openRealms: ["agents", "readonly"] });
  const standing = { number: 1, leaves: true };
  await Promise.all(
    Array.from({ length: 503 }, (_, at) =>
      site.status("/agent-link/v1/register", { body: { ...registration(`s${at}`), standing } }),
    ),
  );
  const whole = await seriesIn(site.request("/metrics"));
  expect([namesIn(whole, "agent_up").length, whole['scrape_omitted{kind="agents"}']]).toEqual([
    500, 3,
  ]);
  const all: string[][] = [];
  for (const { targets, labels } of await site.json("/c/default/metrics/targets")) {
    expect(`${targets}${labels.__metrics_path__}`).toBe("master.example/c/default/metrics");
    all.push(
      namesIn(await seriesIn(site.request(`/metrics?shard=${labels.__param_shard}`)), "agent_up"),
    );
  }
  expect(all.map(({ length }) => length)).toEqual([0, 126, 126, 126, 125]);
  expect(new Set(all.flat()).size).toBe(503);
});

test("roles and resources are bounded, and frameworks of one name share their series", async () => {
  const lab = await Lab.start();
  const weight_infos = Array.from({ length: 210 }, (_, at) => ({ role: `r${at}`, weight: 2 }));
  await lab.call("UPDATE_WEIGHTS", { weight_infos });
  await lab.call("UPDATE_QUOTA", {
    quota_configs: [{ role: "z", limits: { cpus: { value: 0 } } }],
  });
  const resources = ["constructor", ..."efghijklmnopq"].map((name) => scalar(name, 1));
  const body = { ...registration("s"), agent_info: { hostname: "host", resources } };
  await lab.json("/agent-link/v1/register", { as: await lab.machine(), body });
  await lab.subscribe(lab.tokens.framework, infoOf(`${MARK}-name`, ROLE));
  const series = await scrape(lab, "?shard=master");
  expect(series).toMatchObject({
    'scrape_omitted{kind="roles"}': 13,
    'scrape_omitted{kind="resources"}': 2,
    'role_quota_limit{role="z",resource="cpus",unit="core"}': 0,
  });
  expect(namesIn(series, "role_dominant_share_ratio")).toHaveLength(200);
  expect(namesIn(series, "role_quota_limit")).toHaveLength(2);
  expect(namesIn(series, "framework_disconnected")).toHaveLength(1);
});

test("a label's value stays text, and values that read the same make one series", () => {
  const [exposition, family] = [new Exposition(), gauge("g", "Help.")];
  const long = "x".repeat(255);
  for (const a of ['"} 1\n\\', "\ud800", "\u001b", `${long}1`, `${long}2`])
    exposition.add(family, 1, { a });
  expect(exposition.text().split("\n").slice(2, -1)).toEqual([
    String.raw`rimrock_g{a="\"} 1\n\\"} 1`,
    'rimrock_g{a="\ufffd"} 2',
    `rimrock_g{a="${long}"} 2`,
  ]);
});

test.each(["?shard=-1", "?shard=x", "?shard=1&shard=2", "?shards=1", "/targets?shard=1"])(
  "/metrics%s is refused",
  async (rest) => {
    expect((await edge().request(`/metrics${rest}`)).status).toBe(400);
  },
);
