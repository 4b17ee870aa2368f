import { TestCluster } from "rimrock/testing";
import { afterEach, beforeEach, expect, test } from "vitest";

const file = (name: string) => new URL(name, import.meta.url);
let cluster: TestCluster;

beforeEach(async () => {
  cluster = new TestCluster({
    agents: { a1: "cpus:2;mem:4096", a2: "cpus:2;mem:4096" },
    now: "2026-03-02T00:00:00Z",
  });
  await cluster.cli("secret set db-password --team prod", { input: "example" });
});
afterEach(() => cluster.close());

const running = (program: string) =>
  cluster.ran().filter((task) => task.command.startsWith(program) && task.state === "running");

test("an update that fails its health check is rolled back", async () => {
  cluster.tasks(({ command }) => ({ healthy: command !== "./serve --version 2" }));
  await cluster.cli(["apply", "-f", file("web.yaml"), "--wait"]);
  const before = running("./serve");

  const web = await cluster.operator.services.definition("web");
  await cluster.apply({ ...web, cmd: "./serve --version 2" });
  await expect(cluster.cli("service wait web")).rejects.toThrow("Rollback of /web succeeded");

  expect(running("./serve")).toEqual(before);
});

test("the report runs every night at 02:30 in Tokyo", async () => {
  cluster.tasks(() => ({ exits: 0, after: "10min" }));
  await cluster.apply(file("report.yaml"));
  await cluster.advance("7d");

  const starts = cluster.ran().map(({ startedMs }) => new Date(startedMs).toISOString());
  expect(starts.map((time) => time.slice(11, 16))).toEqual(Array(7).fill("17:30"));
});

test("the report survives two failed attempts", async () => {
  cluster.tasks(({ environment }) => ({ exits: environment.CHRONOS_JOB_RUN_ATTEMPT === "2" ? 0 : 1 }));
  await cluster.apply(file("report.yaml"));
  await cluster.cli("job run report --wait");

  expect(cluster.ran().map(({ exitCode }) => exitCode)).toEqual([1, 1, 0]);
});

test("batch work stays within its quota", async () => {
  await cluster.cli("team set batch --limit cpus=3");
  await cluster.operator.runs.create({ name: "crunch", role: "batch", instances: 4, cpus: 1, command: "./crunch" });
  await cluster.advance("1h");

  expect(running("./crunch")).toHaveLength(3);
  expect(await cluster.cli("why run crunch")).toContain("quota");
});

test("production takes its guarantee back from batch work", async () => {
  await cluster.cli("quota set prod --guarantee cpus=2 --lend");
  await cluster.cli("team set batch --preemptible 30s");
  await cluster.operator.runs.create({ name: "crunch", role: "batch", instances: 4, cpus: 1, command: "./crunch" });
  await cluster.until(() => running("./crunch").length === 4);

  await cluster.apply(file("web.yaml"));
  await cluster.until(() => running("./serve").length === 2, { within: "1min" });
  expect(running("./crunch")).toHaveLength(2);
});

test("a drain starts the replacement before it stops an instance", async () => {
  await cluster.cli(["apply", "-f", file("web.yaml"), "--wait"]);
  await cluster.cli("agent drain a1 --wait");

  expect(running("./serve").map(({ agent }) => agent)).toEqual(["a2", "a2"]);
  const old = cluster.ran().find(({ agent }) => agent === "a1");
  expect(old?.endedMs).toBeGreaterThan(Math.max(...running("./serve").map((it) => it.startedMs)));
});

test("the solver waits until all its members fit", async () => {
  await cluster.cli(["runs", "submit", file("solver.yaml")]);
  await cluster.advance("10min");
  expect(cluster.ran()).toEqual([]);

  cluster.addAgent("a3", "cpus:2;mem:4096");
  await cluster.until(() => running("./solver").length === 3);
});
