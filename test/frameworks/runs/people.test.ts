import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { openShell } from "../api/shell.ts";

/** Every task takes `seconds`, except those of the command `forever`. */
async function startCluster(cpus: number, seconds: number) {
  const cluster = new TestCluster({ agents: { a: `cpus:${cpus};mem:65536;ports:[31000-31099]` } });
  onTestFinished(() => cluster.close());
  cluster.tasks(({ command }) => (command === "forever" ? {} : { after: `${seconds}s` }));
  await cluster.advance("2s");
  const { runs } = cluster.operator;
  const submit = (user: string, fields = {}) =>
    runs.create({ command: user, user, cpus: 1, ...fields });
  async function waitOf(id: string): Promise<number> {
    const { created, started } = await runs.get(id);
    return (Date.parse(started) - Date.parse(created)) / 1_000;
  }
  return { cluster, runs, submit, waitOf };
}

test.each([
  [1, 1, 60],
  [4, 1, 60],
  [4, 1, 2],
  [4, 4, 60],
])(
  "on %i CPUs, a colleague's run of %i CPUs waits for one task of an array of 10,000 (%i s each)",
  async (cpus, wanted, seconds) => {
    const { cluster, submit, waitOf } = await startCluster(cpus, seconds);
    await submit("alice", { instances: 10_000 });
    // The array's claim stands by then.
    await cluster.advance(`${seconds * 2 + 10}s`);
    const { id } = await submit("bob", { cpus: wanted });
    await cluster.advance(`${seconds * 3}s`);
    expect(await waitOf(id)).toBeLessThanOrEqual(seconds);
  },
);

test("many single runs of one person delay a colleague no more than an array does", async () => {
  const { cluster, submit, waitOf } = await startCluster(1, 60);
  for (let at = 0; at < 20; at++) await submit("alice");
  await cluster.advance("70s");
  const { id } = await submit("bob");
  await cluster.advance("200s");
  expect(await waitOf(id)).toBeLessThanOrEqual(60);
});

test("two arrays share the CPUs equally, whatever their tasks' durations", async () => {
  const { cluster, runs, submit } = await startCluster(8, 60);
  cluster.tasks(({ command }) => ({ after: command === "alice" ? "97s" : "7s" }));
  const { id } = await submit("alice", { instances: 10_000 });
  await submit("bob", { instances: 10_000 });
  await cluster.advance("400s");
  const { RUNNING } = (await runs.get(id)).counts;
  expect(Math.abs(RUNNING - 4)).toBeLessThanOrEqual(1);
});

test("a priority goes before people's turns, and the queue shows the order", async () => {
  const { cluster, runs, submit } = await startCluster(1, 60);
  await submit("alice", { command: "forever" });
  await cluster.advance("2s");
  const [a, b, urgent] = [
    await submit("alice"),
    await submit("bob"),
    await submit("alice", { priority: 1 }),
  ];
  expect((await runs.queue()).runs.map((it) => it.id)).toEqual([urgent.id, b.id, a.id]);
});

test("a large run keeps its held resources while its colleague's use falls below its own", async () => {
  const { cluster, submit, waitOf } = await startCluster(10, 60);
  let launches = 0;
  cluster.tasks(({ command }) =>
    command === "bob" ? { after: `${20 + (launches++ % 8) * 10}s` } : {},
  );
  await submit("alice", { cpus: 3 });
  await submit("bob", { instances: 10_000 });
  await cluster.advance("25s");
  const { id } = await submit("alice", { cpus: 7 });
  await cluster.advance("300s");
  expect(await waitOf(id)).toBeLessThanOrEqual(100);
});

test("a colleague who already runs something waits for one task of a larger array", async () => {
  const { cluster, submit, waitOf } = await startCluster(8, 60);
  await submit("bob", { command: "forever" });
  await submit("alice", { instances: 10_000 });
  await cluster.advance("130s");
  const { id } = await submit("bob");
  await cluster.advance("300s");
  expect(await waitOf(id)).toBeLessThanOrEqual(60);
});

test("usage is reported by the person who submitted, across a restart and the hour's end", async () => {
  const agents = [{ hostname: "a", resources: "cpus:8;mem:8192;gpus:4" }];
  const { cluster, start } = await openShell({ secure: true, agents });
  for (const [principal, cpus, gpus] of [
    ["ann", 1, 2],
    ["bo", 3, 0],
  ] as const) {
    const token = await cluster.token({ kind: "framework", principal });
    await cluster.request("POST", "/runs", { command: "x", cpus, gpus }, { token });
  }
  await cluster.advance(1_800_000);
  await cluster.restartMaster();
  await cluster.advance(5_400_000);
  const { out } = await start("usage --by user", {}).end();
  expect(out).toMatch(/^USER +CPUS-H +MEM GB-H +GPUS-H /);
  expect(out).toMatch(/^ann +2\.00 +0\.06\d +4\.00 /m);
  expect(out).toMatch(/^bo +6\.00 +0\.06\d +0 /m);
});
