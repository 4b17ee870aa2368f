/** A Mesos operator's files close a local cluster that was open, and it stays closed. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  logsOf,
  newFolder,
  rimrock,
  startCluster,
  succeed,
  type TestCluster,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

const RIMROCK_SECRET = "a-root-secret-that-no-task-may-see";
const headers = { Authorization: `Basic ${btoa("p:hunter2")}` };
const acls = JSON.stringify({
  register_agents: [
    { principals: { values: ["node"] }, agents: { type: "ANY" } },
    { principals: { type: "ANY" }, agents: { type: "NONE" } },
  ],
  get_endpoints: [{ principals: { type: "ANY" }, paths: { type: "NONE" } }],
});

const read = async ({ url }: TestCluster, path: string) =>
  Object(await (await fetch(`${url}${path}`, { headers })).json());

async function stop(cluster: TestCluster): Promise<void> {
  cluster.child.kill("SIGINT");
  await succeed(cluster);
}

test("credentials and access lists hold from the first request on, and at later starts", async () => {
  const env = { RIMROCK_SECRET };
  const open = await startCluster({ env });
  const { url, dataDir } = open;
  const same = { env, dataDir, port: Number(new URL(url).port) };
  const [{ id }] = (await read(open, "/slaves")).slaves;
  await stop(open);

  const file = join(newFolder(), "credentials");
  writeFileSync(file, "p hunter2\n");
  const statusOfMetrics = () =>
    fetch(`${url}/metrics/snapshot`, { headers }).then(
      ({ status }) => status !== 503 && status,
      () => false,
    );
  const [closed, first] = await Promise.all([
    startCluster({ ...same, args: [`--credentials=file://${file}`, `--acls=${acls}`] }),
    until(statusOfMetrics, { what: () => "the cluster answers", withinMs: 60_000 }),
  ]);
  expect(first).toBe(403);
  const password = { RIMROCK_MASTER: url, RIMROCK_PRINCIPAL: "p", RIMROCK_PASSWORD: "hunter2" };
  const task = await succeed(rimrock(["run", "--", "env"], { env: password }));
  expect(textOf(task)).toContain("MESOS_SANDBOX=");
  const ofAgent = readFileSync(`/proc/${closed.pidOf("agent-1")}/environ`, "utf8");
  const said = textOf(task) + textOf(closed) + logsOf(dataDir);
  expect(said + ofAgent).not.toContain(RIMROCK_SECRET);
  expect(said).not.toMatch(/hunter2|eyJhbGci/);
  const { slaves, flags } = await read(closed, "/state");
  expect(slaves).toMatchObject([{ id }]);
  expect(flags).toMatchObject({ authenticate_agents: "true", authenticate_http_readonly: "true" });
  expect((await fetch(`http://127.0.0.1:${slaves[0].port}/state`)).status).toBe(401);
  await stop(closed);

  const later = await startCluster({ ...same, agents: 0 });
  expect([(await fetch(`${url}/state`)).status, await statusOfMetrics()]).toEqual([401, 403]);
  // Many clients send a whole call first, and their password only after the challenge.
  const body = '{"type":"GET_HEALTH"}'.padEnd(200_000);
  for (let round = 0; round < 20; round++) {
    for (const [given, status] of [
      [{}, 401],
      [headers, 200],
    ] as const) {
      const all = { ...given, "Content-Type": "application/json" };
      const answer = await fetch(`${url}/api/v1`, { method: "POST", headers: all, body });
      expect(answer.status, await answer.text()).toBe(status);
    }
  }
  await stop(later);
  expect(textOf(later)).toContain("authentication is required, because an earlier");
});

test("bad access lists stop the start, in one line", async () => {
  const refused = rimrock([
    "start",
    "--data",
    newFolder(),
    "--port",
    "0",
    '--acls={"run_tasks":1}',
  ]);
  expect(await refused.ended).toBe(1);
  expect([...refused.out, ...refused.err]).toEqual([expect.stringContaining("run_tasks")]);
});
