/** The memory budget in workerd, with the heap capped at 128 MB. */
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from "vitest";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { Scheduler } from "../../../worker/sdk/index.ts";
import { strictControl } from "../cloudflare/strict.ts";
import { endEverything, startCluster, type TestCluster, until } from "../harness.ts";
import { RawConnection } from "../raw-connection.ts";

const JSON_TYPE = { "Content-Type": "application/json" };
const TASKS = 6;

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ agents: 0, args: ["--strict"] });
  await strictControl(cluster.url, { cutAfterMs: 0 });
});

afterEach(async () => {
  expect((await strictControl(cluster.url)).meter.runtimeRestarts).toBe(0);
});

afterAll(endEverything);

async function metric(name: string): Promise<number> {
  const response = await fetch(`${cluster.url}/metrics/snapshot`);
  return JSON.parse(await response.text())[`rimrock/memory/${name}`];
}

/** Together they have 7.7 MB. One wide character doubles a string's size in the heap. */
function tasksOf(prefix: string): mesos.TaskInfo[] {
  return Array.from({ length: TASKS }, (_, task) => ({
    name: "large",
    task_id: { value: `${prefix}-${task}` },
    agent_id: { value: "gone" },
    labels: { labels: [{ key: "k", value: `€${prefix}${task}`.padEnd(1_280_000, "x") }] },
  }));
}

/** An operator's call of this length, which the master answers with 200. */
function padded(bytes: number): string {
  return '{"type":"GET_VERSION"}'.padEnd(bytes);
}

function post(body: string): Promise<Response> {
  return fetch(`${cluster.url}/api/v1`, { method: "POST", headers: JSON_TYPE, body });
}

/** Sends most of a large body, and then nothing. Resolves when that is counted. */
async function stall(): Promise<RawConnection> {
  const before = await metric("requests_bytes");
  const { port, host } = new URL(cluster.url);
  const connection = await RawConnection.open(Number(port));
  connection.send(
    `POST /api/v1 HTTP/1.1\r\nHost: ${host}\r\nContent-Type: application/json\r\n` +
      `Content-Length: 8000000\r\n\r\n${padded(7_900_000)}`,
  );
  await until(async () => (await metric("requests_bytes")) >= before + 7_900_000, {
    what: () => "the body is counted",
  });
  return connection;
}

test("twelve ACCEPTs of 7.7 MB at once are each applied once, while small calls pass", async () => {
  const frameworks = await Promise.all(
    [..."abcdefghijkl"].map(async (name) => {
      const framework = { user: "", name };
      const scheduler = new Scheduler({ master: cluster.url, framework, callTimeoutMs: 120_000 });
      const events = scheduler.subscribe();
      await events.next();
      return { scheduler, events, task_infos: tasksOf(name) };
    }),
  );
  // Without the budget, the requests would all be in the heap while they travel to the master.
  await strictControl(cluster.url, { callLatencyMs: 400 });
  onTestFinished(async () => void (await strictControl(cluster.url, { callLatencyMs: 10 })));
  const launches = frameworks.map(async ({ scheduler, events, task_infos }) => {
    const operations = [{ type: "LAUNCH", launch: { task_infos } }] as const;
    await scheduler.accept({ offer_ids: [{ value: "gone" }], operations });
    // The offer does not exist, so each task gets one update. The reconciliation's comes last.
    const last = { task_id: { value: "last" } };
    await scheduler.reconcile({ tasks: [last] });
    const updated: mesos.TaskID[] = [];
    for await (const event of events) {
      if (event.type === "UPDATE") updated.push(event.status.task_id);
      if (updated.at(-1)?.value === "last") break;
    }
    expect(updated).toEqual([...task_infos, last].map(({ task_id }) => task_id));
  });
  const small = frameworks.map(async () => expect((await post(padded(50_000))).status).toBe(200));
  await Promise.all([...launches, ...small]);
  expect(await metric("waits")).toBeGreaterThan(0);
  expect(await metric("requests_bytes")).toBe(0);
}, 240_000);

test("eight large definitions at once are all checked", async () => {
  const labels = { text: "€".padEnd(70_000, "x") };
  const apps = Array.from({ length: 100 }, (_, at) => ({ id: `a${at}`, cmd: "true", labels }));
  const body = JSON.stringify({ id: "/large", apps });
  const plan = async (): Promise<string> => {
    const url = `${cluster.url}/marathon/v2/groups?dryRun=true`;
    const response = await fetch(url, { method: "PUT", headers: JSON_TYPE, body });
    const text = await response.text();
    if (response.status === 429) return await plan();
    return response.ok ? "planned" : text.slice(0, 300);
  };
  expect(await Promise.all(Array.from({ length: 8 }, plan))).toEqual(Array(8).fill("planned"));
}, 240_000);

test("clients that stall in their bodies give way to others, and get 429", async () => {
  const stalled = [await stall(), await stall(), await stall()];
  expect((await post(padded(50_000))).status).toBe(200);
  await until(async () => (await post(padded(8 * 1024 * 1024))).status === 200, {
    what: () => "the largest request passes",
  });
  const head = await Promise.any(stalled.map((connection) => connection.readHead()));
  expect([head.status, head.lines]).toEqual([429, expect.arrayContaining(["Retry-After: 5"])]);
  for (const { socket } of stalled) socket.destroy();
}, 120_000);

test("the memory of a client that hangs up is released", async () => {
  await until(async () => (await metric("requests_bytes")) === 0, { what: () => "all is free" });
  const { socket } = await stall();
  socket.resetAndDestroy();
  await until(async () => (await metric("requests_bytes")) === 0, { what: () => "it is free" });
}, 120_000);
