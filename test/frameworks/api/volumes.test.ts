import { describe, expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

function withVolumes(sizes: Record<string, number>) {
  const volumes = Object.entries(sizes).map(([containerPath, size]) => ({
    containerPath,
    mode: "RW",
    persistent: { size },
  }));
  return { container: { type: "MESOS", volumes } };
}

const db = (fields = {}) => app("/t/db", { ...withVolumes({ data: 10 }), ...fields });
const WITHOUT_DB = { id: "/t", apps: [app("api", { instances: 0 })], pods: [] };
const pod = (mem: number, size: number) => ({
  id: "/t/db",
  volumes: [{ name: "data", persistent: { size } }],
  containers: [
    {
      name: "main",
      resources: { cpus: 1, mem },
      exec: { command: { shell: "serve" } },
      volumeMounts: [{ name: "data", mountPath: "data" }],
    },
  ],
  rimrock: { proofSeconds: 0, drainSeconds: 0 },
});

async function setUp(file: object = db(), options = {}) {
  const shell = await openShell({ agents: 2, ...options });
  const { cluster, services } = shell;
  const resources = () => cluster.agents.flatMap((it) => it.resources ?? []);
  const onDisk = () => resources().flatMap((it) => it.disk?.persistence?.id ?? []);
  expect(await shell.deploy(file)).toMatchObject({ code: 0, err: "" });
  return {
    ...shell,
    onDisk: () => onDisk().sort(),
    /** The volumes of the instances that run. */
    inUse: async () =>
      (await services.get("/t/db")).instances
        .flatMap(({ state, volumes }) => (state === "running" ? volumes : []))
        .sort(),
    /** By volume path or resource name. */
    reserved() {
      const sums: Record<string, number> = {};
      for (const { name, disk, scalar, reservations } of resources()) {
        const key = disk?.volume?.container_path ?? name;
        if (reservations?.length && scalar) sums[key] = (sums[key] ?? 0) + scalar.value;
      }
      return sums;
    },
    async volume(line: string, how = {}) {
      const result = await shell.start(`volume ${line}`, how).end();
      await cluster.advance(3_000);
      return result;
    },
  };
}

describe("removal", () => {
  test.each([
    ["an app", db({ instances: 2 })],
    ["a set", db({ instances: 3, rimrock: { set: {} } })],
    ["a service on every agent", db({ rimrock: { everyAgent: true } })],
    ["a pod", pod(64, 10)],
  ])("%s that a group file leaves out gets its volumes back", async (_, file) => {
    const { cluster, ...shell } = await setUp(file);
    const before = await shell.inUse();
    expect((await shell.deploy(WITHOUT_DB, "--wait")).out).toMatch(/and keeps \d persistent vol/);
    expect([cluster.tasks(), shell.onDisk()]).toEqual([[], before]);
    cluster.restartFramework();
    for (const path of ["/v2/tasks", "/v2/queue", "/v2/pods/::status", "/services/metrics"])
      expect((await cluster.request("GET", path)).status).toBe(200);
    expect((await shell.deploy(file, "--wait")).out).toMatch(/gets \d persistent volumes? back/);
    expect([await shell.inUse(), shell.onDisk()]).toEqual([before, before]);
  });

  test("service delete and a group of Marathon's API destroy volumes", async () => {
    const { cluster, ...shell } = await setUp();
    expect((await shell.run("delete /t/db")).out).toMatch(/destroys 1 persistent volume/);
    expect(shell.reserved()).toEqual({});
    await shell.deploy(db());
    await cluster.request("PUT", "/v2/groups/t", WITHOUT_DB);
    await cluster.advance(3_000);
    expect(shell.reserved()).toEqual({});
  });

  test.each(["ours", "Marathon's"])("cancelling a return in %s API keeps the data", async (api) => {
    const { cluster, services, ...shell } = await setUp();
    const before = shell.onDisk();
    await shell.deploy(WITHOUT_DB);
    await shell.deploy(db({ rimrock: { proofSeconds: 99 } }));
    const { deployment } = await services.get("/t/db");
    expect(deployment).toBeDefined();
    if (api === "ours") await shell.run("cancel /t/db");
    else await cluster.request("DELETE", `/v2/deployments/${deployment}`);
    await cluster.advance(3_000);
    expect([cluster.tasks(), shell.onDisk()]).toEqual([[], before]);
  });

  test("cancelling the deployment that created a service keeps what it has written", async () => {
    const shell = await setUp(db({ rimrock: { proofSeconds: 99 } }));
    await shell.run("cancel /t/db");
    expect([shell.cluster.tasks().length, shell.onDisk().length]).toEqual([0, 1]);
  });

  test("a service that returns with other volumes is warned, and the old ones stay", async () => {
    const shell = await setUp();
    const [old] = shell.onDisk();
    await shell.deploy(WITHOUT_DB);
    const { out } = await shell.deploy(db(withVolumes({ other: 10 })), "--wait");
    expect(out).toMatch(/warning: It does not get 1 persistent volume of the removed service back/);
    expect(await shell.inUse()).toEqual([expect.stringMatching(/#other$/)]);
    expect(shell.onDisk()).toContain(old);
  });

  test("scaling down and importing the group without the service destroy nothing", async () => {
    const { services, cluster, ...shell } = await setUp(db({ instances: 2 }));
    const before = shell.onDisk();
    await shell.run("scale /t/db 1");
    await services.import({ services: [], groups: [{ id: "/t", apps: [] }] }, { replace: true });
    await cluster.advance(3_000);
    expect([cluster.tasks().length, shell.onDisk()]).toEqual([1, before]);
  });

  test("replacing an instance on a lost machine keeps its volume there", async () => {
    const { cluster, ...shell } = await setUp();
    const [old] = shell.onDisk();
    const [{ agent, id }] = cluster.tasks();
    agent.disconnect();
    await cluster.advance(100_000);
    expect((await shell.run(`kill /t/db ${id} --replace`)).code).toBe(0);
    agent.reconnect();
    await cluster.advance(5_000);
    expect([cluster.tasks().length, shell.onDisk().length]).toEqual([1, 2]);
    expect(await shell.inUse()).not.toContain(old);
  });
});

describe("resizing", () => {
  test("CPU, memory and two volumes grow and shrink in place", async () => {
    const small = db({ mem: 64, ...withVolumes({ data: 10, log: 5 }) });
    const shell = await setUp(small);
    const before = await shell.inUse();
    const large = db({ cpus: 2, mem: 256, ...withVolumes({ data: 20, log: 50 }) });
    expect((await shell.deploy(large, "--wait")).code).toBe(0);
    expect(shell.reserved()).toEqual({ cpus: 2, mem: 256, data: 20, log: 50 });
    expect((await shell.run("rollback /t/db --wait")).code).toBe(0);
    expect(shell.reserved()).toEqual({ cpus: 1, mem: 64, data: 10, log: 5 });
    expect([await shell.inUse(), shell.onDisk()]).toEqual([before, before]);
  });

  test.each([
    ["a pod", pod(64, 10), pod(128, 30), 30],
    [
      "a set",
      db({ instances: 2, rimrock: { set: {} } }),
      db({ instances: 2, mem: 200, rimrock: { set: {} }, ...withVolumes({ data: 30 }) }),
      60,
    ],
  ])("%s grows in place", async (_, small, large, data) => {
    const shell = await setUp(small);
    const before = await shell.inUse();
    expect((await shell.deploy(large, "--wait")).code).toBe(0);
    expect([await shell.inUse(), shell.reserved().data]).toEqual([before, data]);
  });

  test("growth that its own agent has no room for is refused before anything stops", async () => {
    const { cluster, operator, ...shell } = await setUp();
    const [task] = cluster.tasks();
    const { hostname } = task.agent;
    const [{ total }] = (await operator.records.search("agents", {})).agents;
    const constraints = [["hostname", "IS", hostname]];
    await shell.deploy(app("/filler", { cpus: total.cpus - 1.5, constraints }));
    const { code, err } = await shell.deploy(db({ cpus: 2 }));
    expect(err).toContain(`pinned to ${hostname} by its volume, and needs 1 more cpus there`);
    expect([code, task.isLive]).toEqual([1, true]);
  });

  test("a volume cannot be renamed", async () => {
    const { err } = await (await setUp()).deploy(db(withVolumes({ other: 10 })));
    expect(err).toContain("Only the size of a volume can change");
  });
});
