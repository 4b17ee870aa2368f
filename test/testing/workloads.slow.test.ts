/** The simulated machines run what real service and job definitions ask for. */
import { expect, test } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";
import { Operator } from "../../worker/sdk/index.ts";

test("a service with an image, a network, a secret, a volume and checks runs", async () => {
  const cluster = new TestCluster({ agents: { a1: {}, a2: { networks: ["backend"] } } });
  const { secrets, services } = new Operator(cluster.connection);
  cluster.tasks(() => ({ ready: false }));
  await secrets.set("db", { value: Buffer.from("hunter2") });
  const app = {
    id: "/db",
    container: {
      type: "MESOS",
      docker: { image: "postgres:17" },
      portMappings: [{ containerPort: 5432, name: "sql" }],
      volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 100 } }],
    },
    networks: [{ mode: "container", name: "backend" }],
    env: { MODE: "test", PASSWORD: { secret: "password" } },
    secrets: { password: { source: "db" } },
    healthChecks: [{ protocol: "MESOS_HTTP", path: "/", portIndex: 0 }],
    readinessChecks: [{ name: "up", portName: "sql", intervalSeconds: 5, timeoutSeconds: 1 }],
  };
  await cluster.apply(app);
  await cluster.until(() => cluster.ran().length === 1);
  cluster.task("db").setReady(true);
  await cluster.until(async () => (await services.list()).services[0]?.counts.ready === 1);
  expect(cluster.ran()).toMatchObject([
    { agent: "a2", image: "postgres:17", environment: { MODE: "test", PASSWORD: "hunter2" } },
  ]);
  expect(cluster.trace().join()).not.toContain("hunter2");
});

test("a drain moves a Docker service to an agent that was added", async () => {
  const cluster = new TestCluster();
  const container = {
    type: "DOCKER",
    docker: { image: "nginx" },
    portMappings: [{ containerPort: 80, hostPort: 0 }],
  };
  await cluster.apply({ id: "/web", container, networks: [{ mode: "container/bridge" }] });
  await cluster.until(() => cluster.ran().length === 1);
  cluster.addAgent("new", { resources: "cpus:2", attributes: "rack:r2", region: "eu", zone: "a" });
  await cluster.agent("a1").drain();
  await cluster.until(() => cluster.ran()[0]?.state === "killed");
  expect(cluster.ran()[1]).toMatchObject({ agent: "new", image: "nginx", state: "running" });
});

test("a job runs on its schedule, counted from the cluster's own start", async () => {
  const cluster = new TestCluster({ now: "2030-05-01T02:50:00Z" });
  cluster.tasks(() => ({ after: "1min" }));
  await cluster.apply({ name: "backup", schedule: "0 3 * * *", command: "backup" });
  const { startedMs } = await cluster.until(() => cluster.ran()[0]);
  expect(new Date(startedMs).toISOString()).toMatch(/^2030-05-01T03:00:00/);
});

test("a relative time in a query counts from the virtual present", async () => {
  const cluster = new TestCluster();
  await cluster.advance("10min");
  const count = async (since: string) =>
    (await cluster.operator.records.read("GET /events/search", { since })).events.length;
  expect(await count("11m")).toBeGreaterThan(0);
  expect(await count("9m")).toBe(0);
});

test("services and jobs go on through restarts of the master and outages of all agents", async () => {
  const cluster = new TestCluster({ agents: 3 });
  cluster.tasks(({ command }) => (command === "tick" ? { after: "5s" } : { starts: "3s" }));
  await cluster.apply({ id: "/web", cmd: "serve", instances: 3 });
  await cluster.apply({ name: "tick", schedule: "*/10 * * * *", command: "tick" });
  for (const fault of ["crash", "cut", "kill"] as const) {
    for (const name of ["a1", "a2", "a3"]) {
      cluster.agent(name)[fault]("2min");
      cluster.master.restart("20s");
      await cluster.advance("50s");
    }
  }
  await cluster.advance("3min");
  await cluster.quiet();
  const running = cluster.ran().filter(({ state }) => state === "running");
  expect(running.map(({ command }) => command)).toEqual(["serve", "serve", "serve"]);
  expect(cluster.ran()).toContainEqual(expect.objectContaining({ command: "tick", exitCode: 0 }));
});
