/** What `agent drain` does to gangs, runs with retries and busy workers. */
import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

const [BUSY, IDLE] = [{ value: 0 }, { value: 1 }];

async function setUp() {
  const shell = await openShell({ agents: 3 });
  const { cluster } = shell;
  const drained = new Set<string>();
  cluster.onKill = (task) => {
    const reason = drained.has(task.agent.hostname) ? "REASON_AGENT_DRAINING" : undefined;
    task.report({ state: "TASK_KILLED", reason });
  };
  async function drain(hostname: string, flags = "") {
    drained.add(hostname);
    expect((await shell.start(`agent drain ${hostname}${flags}`).end()).code).toBe(0);
    await cluster.advance(60_000);
  }
  const serviceOf = async (id: string) =>
    (await shell.operator.records.search("agents", { id })).agents[0].service;
  return { ...shell, drain, serviceOf };
}

test.each([
  [{ instances: 2, gang: { perAgent: 1 } }, /^Member \d on agent-\d was stopped because its agent/],
  [{ instances: 1 }, /^Stopped because its agent was drained$/],
])(
  "without requeue, a drain uses a retry of %j, and then kills the run",
  async (fields, message) => {
    const { cluster, operator, drain } = await setUp();
    const { id } = await operator.runs.create({
      ...fields,
      retries: 1,
      requeue: false,
      command: "work",
    });
    await cluster.advance(3_000);
    await drain(cluster.tasks()[0].agent.hostname, " --deadline 5s");
    expect(cluster.tasks().map((task) => task.id.split("_")[1])).toEqual(
      Array(fields.instances).fill("try2"),
    );
    await drain(cluster.tasks()[0].agent.hostname, " --deadline 5s");
    const run = await operator.runs.get(id);
    expect(run).toMatchObject({ state: "KILLED", message: expect.stringMatching(message) });
    expect(cluster.tasks()).toEqual([]);
  },
);

test.each([
  ["it is idle", {}],
  ["it is idle", { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } }],
  ["the deadline", {}],
])("a drain keeps a busy worker until %s (%j)", async (end, fields) => {
  const { cluster, deploy, run, start, drain, serviceOf } = await setUp();
  await deploy(app("/worker", { ...fields, rimrock: { pool: { max: 5, busy: { cmd: "x" } } } }));
  await run("demand worker 1");
  const [worker] = cluster.tasks();
  const { hostname, id } = worker.agent;
  worker.measure("busy", BUSY);
  await cluster.advance(3_000);
  expect((await start(`agent drain ${hostname} --plan`).end()).out).toContain("1 busy instance");
  await drain(hostname);
  expect([worker.isLive, await serviceOf(id)]).toEqual([true, "DRAINING"]);
  if (end === "it is idle") worker.measure("busy", IDLE);
  await cluster.advance(end === "it is idle" ? 10_000 : 550_000);
  expect([worker.isLive, await serviceOf(id), cluster.tasks().length]).toEqual([
    false,
    "DRAINED",
    1,
  ]);
});
