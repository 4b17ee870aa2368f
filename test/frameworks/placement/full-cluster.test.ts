import { describe, expect, test } from "vitest";
import { sleep } from "../../../worker/sdk/clock.ts";
import { replaceVolumes } from "../../../worker/sdk/volume-operations/replace.ts";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { fullCluster, MACHINE, QUEUES, STOP_FIRST } from "./full-cluster.ts";

const checked = { ports: ["http"], healthChecks: [{ path: "/", intervalSeconds: 1 }] };
const everyAgent = { name: "logs", command: "logs", cpus: 0.5, rimrock: { everyAgent: true } };

describe.each(sample(1, Object.keys(QUEUES)))("beside %s, a service", (queue) => {
  const start = (fields = {}) => fullCluster([{ instances: 5, ...fields }], { queue });

  test("returns after each of many crashes, and the queue gains nothing", async () => {
    const { cluster, count, crash } = await start();
    expect([count("v1"), count("crunch")]).toEqual([5, 2]);
    for (let crashes = 0; crashes < 12; crashes++) {
      crash();
      await cluster.advance("8s");
      expect(count("v1")).toBe(5);
    }
    expect(cluster.ran().filter(({ command }) => command === "crunch")).toHaveLength(2);
  });

  test("returns after a failed health check, and after exiting with status 0", async () => {
    const { cluster, count, crash, running } = await start(checked);
    const [{ id }] = running("v1");
    cluster.task(id).setHealthy(false);
    await cluster.until(() => running("v1").every((it) => it.id !== id));
    await cluster.advance("3s");
    expect(count("v1")).toBe(5);
    crash("v1", 0);
    await cluster.advance("5s");
    expect([count("v1"), count("crunch")]).toEqual([5, 2]);
  });

  test.each([
    ["all at once", STOP_FIRST],
    ["one by one", { upgradeStrategy: { minimumHealthCapacity: 0.8, maximumOverCapacity: 0 } }],
    ["within a budget", { upgradeStrategy: { minimumHealthCapacity: 0.5 } }],
  ])("is updated %s", async (_, strategy) => {
    const { cluster, count, update } = await start(strategy);
    await update({ command: "v2" });
    await cluster.advance("150s");
    expect([count("v1"), count("v2")]).toEqual([0, 5]);
  });

  test.each(["30s", "3min", "40min"])("returns with its machine after %s", async (downtime) => {
    const { cluster, count } = await start();
    const name = ["a", "b", "c"].find((it) => count("crunch", it) === 0);
    cluster.agent(name).kill(downtime);
    await cluster.advance(downtime);
    await cluster.advance("20s");
    expect([count("v1"), count("crunch")]).toEqual([
      5,
      queue === "spare runs" ? count("crunch") : 2,
    ]);
  });

  test("that runs on every agent starts first on a new machine, and on a reactivated one", async () => {
    const { cluster, count } = await fullCluster([everyAgent, { instances: 3 }], { queue });
    cluster.addAgent("new", MACHINE);
    await cluster.advance("20s");
    expect([count("logs", "new"), count("crunch", "new")]).toEqual([1, 3]);
    await cluster.cli("agent drain new --now --yes");
    await cluster.advance("2min");
    expect(count("logs", "new")).toBe(0);
    await cluster.cli("agent reactivate new");
    await cluster.advance("20s");
    expect([count("logs", "new"), count("crunch", "new")]).toEqual([1, 3]);
  });
});

describe("a service on a full cluster", () => {
  test("rolls back a smaller version that fails", async () => {
    const { cluster, count, update } = await fullCluster([{ instances: 5, ...STOP_FIRST }]);
    await update({ command: "bad", cpus: 1, rimrock: { deadlineSeconds: 60 } });
    await cluster.advance("80s");
    expect([count("v1"), count("crunch")]).toEqual([5, 2]);
  });

  test("rolls back a version that exits with status 0 at once", async () => {
    const behave = ({ command }) => (command === "v2" ? { exits: 0 } : undefined);
    const { cluster, count, update } = await fullCluster([STOP_FIRST], { agents: ["a"], behave });
    await update({ command: "v2", rimrock: { deadlineSeconds: 30 } });
    await cluster.advance("1min");
    expect([count("v1"), count("crunch")]).toEqual([1, 2]);
  });

  test("gives the difference back once a smaller version works", async () => {
    const { cluster, count, update } = await fullCluster([{ instances: 5, ...STOP_FIRST }]);
    await update({ command: "v2", cpus: 1 });
    await cluster.advance("40s");
    expect([count("v2"), count("crunch")]).toEqual([5, 7]);
  });

  test("rolls back a larger version that does not fit", async () => {
    const { cluster, count, update } = await fullCluster([STOP_FIRST], { agents: ["a"] });
    await update({ command: "v2", cpus: 3, rimrock: { deadlineSeconds: 1_800 } });
    await cluster.advance("31min");
    expect([count("v1"), count("crunch")]).toEqual([1, 2]);
  });

  test("grows with what it had and what a task frees", async () => {
    const { cluster, count, update, crash } = await fullCluster([STOP_FIRST], { agents: ["a"] });
    await cluster.cli("weight set prod=10");
    await update({ command: "v2", cpus: 3 });
    await cluster.advance("30s");
    // The queue's own claim has its turn already.
    for (let ends = 0; ends < 2; ends++) {
      crash("crunch", 0);
      await cluster.advance("10s");
    }
    expect([count("v2"), count("crunch")]).toEqual([1, 1]);
  });

  test("hands CPUs to another service of the same deployment", async () => {
    const sized = (web: number, db: number) => [
      { kind: "service", name: "web", role: "prod", command: "v1", cpus: web, ...STOP_FIRST },
      { kind: "service", name: "db", role: "prod", command: "db", cpus: db, ...STOP_FIRST },
    ];
    const { cluster, count } = await fullCluster(sized(3, 1), { agents: ["a"], queue: "none" });
    await cluster.apply(sized(1, 3));
    await cluster.advance("40s");
    expect([count("v1"), count("db")]).toEqual([1, 1]);
  });

  test("restarts an old instance that crashes while a larger version waits", async () => {
    const { cluster, count, crash, update } = await fullCluster([{ instances: 3 }]);
    await update({ command: "v2", cpus: 3 });
    await cluster.advance("20s");
    crash();
    await cluster.advance("10s");
    expect(count("v1")).toBe(3);
  });

  test("keeps its room through a backoff of an hour", async () => {
    const backoff = { backoffSeconds: 3_600, maxLaunchDelaySeconds: 3_600 };
    const { cluster, count, crash } = await fullCluster([{ instances: 5, ...backoff }]);
    crash();
    await cluster.advance("61min");
    expect([count("v1"), count("crunch")]).toEqual([5, 2]);
  });

  test.each(["0s", "2min"])("keeps its room while the master is down for %s", async (downtime) => {
    const { cluster, count, crash } = await fullCluster([{ instances: 5, backoffSeconds: 30 }]);
    crash();
    await cluster.advance("2s");
    cluster.master.restart(downtime);
    await cluster.advance("4min");
    expect([count("v1"), count("crunch")]).toEqual([5, 2]);
  });

  test("does not lose its room to a pending service of the same size and role", async () => {
    const { cluster, count, crash } = await fullCluster([{ instances: 5 }]);
    await cluster.apply({ kind: "service", name: "api", role: "prod", command: "api", cpus: 2 });
    await cluster.advance("1min");
    crash();
    await cluster.advance("10s");
    expect([count("v1"), count("api")]).toEqual([5, 0]);
  });

  if (runsAllCases)
    test("returns with 200 others that crash together", async () => {
      const names = Array.from({ length: 200 }, (_, at) => `s${at}`);
      const services = names.map((name) => ({ name, cpus: 0.05, mem: 32, portDefinitions: [] }));
      const { cluster, count, running } = await fullCluster(services);
      for (const { id } of running("v1")) cluster.task(id).exit(1);
      await cluster.advance("10s");
      expect(count("v1")).toBe(200);
    });

  test("returns as a pod, with its executor", async () => {
    const { cluster, count, crash } = await fullCluster([], { agents: ["a"], queue: "none" });
    const containers = ["v1", "helper"].map((name) => ({
      name,
      exec: { command: { shell: name } },
      resources: { cpus: 1, mem: 64 },
    }));
    const pod = { id: "/pod", role: "prod", containers, executorResources: { cpus: 1 } };
    await cluster.apply({ kind: "service", ...pod });
    await cluster.advance("1min");
    await QUEUES["another team's runs"](cluster);
    await cluster.advance("1min");
    crash();
    await cluster.advance("15s");
    expect([count("v1"), count("helper"), count("crunch")]).toEqual([1, 1, 1]);
  });

  test("returns within its role's limit, beside a queue of that role", async () => {
    const setUp = ["quota set prod --limit cpus=6"];
    const queue = "runs of the same role";
    const { cluster, count, crash } = await fullCluster([{ instances: 2 }], { setUp, queue });
    crash();
    await cluster.advance("10s");
    expect([count("v1"), count("crunch")]).toEqual([2, 2]);
  });

  test("moves to another agent although what it keeps uses up its quota", async () => {
    const on = (name) => ({ constraints: [["hostname", "IS", name]] });
    const setUp = ["quota set prod --limit cpus=2"];
    const service = { ...STOP_FIRST, ...on("a") };
    const { cluster, count, update } = await fullCluster([service], { setUp, queue: "none" });
    await update({ ...on("b"), command: "v2" });
    await cluster.advance("20s");
    expect(count("v2", "b")).toBe(1);
  });

  test("changes its role on a machine that has room for one instance", async () => {
    const options = { agents: ["a"], queue: "none" } as const;
    const { cluster, count, update } = await fullCluster([{ ...STOP_FIRST, cpus: 3 }], options);
    await update({ role: "other", command: "v2" });
    await cluster.advance("20s");
    expect(count("v2")).toBe(1);
  });
});

describe("nobody hoards: the queue gets the room of", () => {
  test.each([
    ["service scale web=4", 4],
    ["service stop web", 12],
    ["service delete web --yes", 12],
  ])("'%s' within two seconds, also during a backoff", async (command, tasks) => {
    const { cluster, count, crash } = await fullCluster([{ instances: 5, backoffSeconds: 200 }]);
    crash();
    await cluster.advance("20s");
    await cluster.cli(command);
    await cluster.until(() => count("v1") === (12 - tasks) / 2);
    await cluster.advance("2s");
    expect(count("crunch")).toBe(tasks);
  });

  test("a worker that is done", async () => {
    const { cluster, count, crash } = await fullCluster([{ instances: 5 }]);
    crash("v1", 0);
    await cluster.advance("10s");
    expect([count("v1"), count("crunch")]).toEqual([4, 4]);
  });

  test("an instance that is not restarted", async () => {
    const { cluster, count, crash } = await fullCluster([
      { instances: 5, rimrock: { restart: "no" } },
    ]);
    crash();
    await cluster.advance("2s");
    expect(count("crunch")).toBe(4);
  });

  test("a service that has been given up, after 15 minutes", async () => {
    const behave = ({ command }) => (command === "v1" ? { exits: 1 } : undefined);
    const { cluster, count } = await fullCluster([{}], { agents: ["a"], behave });
    expect(count("crunch")).toBe(2);
    await cluster.advance("15min");
    expect(count("crunch")).toBe(4);
  });

  test("a preemptible service in its backoff, if the queue may preempt it", async () => {
    const setUp = ["role preemptible prod=1s", "role priority lab=1"];
    const service = { instances: 2, backoffSeconds: 200 };
    const options = { agents: ["a"], setUp, queue: "none" } as const;
    const { cluster, count, crash } = await fullCluster([service], options);
    crash();
    await cluster.advance("5s");
    await cluster.operator.runs.create({ command: "urgent", role: "lab", cpus: 2 });
    await cluster.advance("10s");
    expect([count("urgent"), count("v1")]).toEqual([1, 1]);
  });

  test("a new machine, if an everyAgent service wants most of it", async () => {
    const { cluster, count } = await fullCluster([{ ...everyAgent, cpus: 3 }]);
    cluster.addAgent("new", MACHINE);
    await cluster.advance("20s");
    expect([count("logs", "new"), count("crunch", "new")]).toEqual([0, 4]);
  });
});

describe("work that asked for spare CPUs yields its ordinary ones", () => {
  test("to a project's service whose constraints move it to another agent", async () => {
    const on = (name) => ({ constraints: [["hostname", "IS", name]] });
    const networks = [{ mode: "container", name: "rimrock-private", segments: [{ name: "n" }] }];
    const service = { name: "shop/web", networks, ...STOP_FIRST, ...on("a") };
    const options = { queue: "spare runs", networks: ["rimrock-private"] } as const;
    const { cluster, count, update } = await fullCluster([service], options);
    await update({ ...on("b"), command: "v2" });
    await cluster.advance("20s");
    expect(count("v2", "b")).toBe(1);
  });

  test("to a default update", async () => {
    const { cluster, count, update } = await fullCluster([{ instances: 2 }], {
      queue: "spare runs",
    });
    await update({ command: "v2" });
    await cluster.advance("1min");
    expect([count("v1"), count("v2"), count("crunch")]).toEqual([0, 2, 8]);
  });

  test.each([
    ["run", { spare: true }],
    [
      "group",
      {
        spare: true,
        command: undefined,
        cpus: undefined,
        tasks: [{ name: "t", command: "crunch", cpus: 0.9 }],
      },
    ],
    ["job", { spare: true }],
  ])("as a %s, to a run of a role with a larger share", async (kind, fields) => {
    const { cluster, count } = await fullCluster([{ instances: 5 }], { queue: "none" });
    const work = {
      name: "crunch",
      role: "lab",
      command: "crunch",
      cpus: 1,
      instances: 9,
      ...fields,
    };
    const input = JSON.stringify(work);
    await cluster.cli(kind === "job" ? "job create -" : "runs submit -", { input });
    if (kind === "job") await cluster.cli("job run crunch");
    await cluster.advance("20s");
    expect(count("crunch")).toBe(2);
    await cluster.operator.runs.create({ command: "report", role: "prod", cpus: 2 });
    await cluster.advance("15s");
    expect(count("report")).toBe(1);
    expect(cluster.ran().filter(({ command }) => command === "crunch")).toHaveLength(2);
  });
});

describe("people see", () => {
  test("what is kept, in why and in the list of agents", async () => {
    const service = { instances: 2, backoffSeconds: 200 };
    const { cluster, crash } = await fullCluster([service], { agents: ["a"] });
    crash();
    await cluster.advance("10s");
    expect(await cluster.cli("why service web")).toMatch(
      /Keeping 2 cpus, 128 MB mem for it on a\./,
    );
    expect(await cluster.cli("why crunch")).toMatch(/kept for service \/web/);
    const { agents } = await cluster.operator.records.search("agents", { state: ["held"] });
    expect(agents[0].holds).toContainEqual(
      expect.objectContaining({ kept: true, held: { cpus: 2, mem: 128 } }),
    );
  });

  test.each([
    [
      "an update that must start first",
      { upgradeStrategy: { minimumHealthCapacity: 1 } },
      { command: "v2" },
      /would stall.*old instances keep running.*add an agent/s,
    ],
    ["a larger stop-first update", STOP_FIRST, { cpus: 3 }, /would be down until.*add an agent/s],
  ])("in the plan that %s waits", async (_, strategy, change, expected) => {
    const { plan } = await fullCluster([strategy], { agents: ["a"] });
    expect(await plan(change)).toMatch(expected);
  });

  test.each([
    ["a stop-first update", STOP_FIRST, "another team's runs"],
    ["an update beside spare runs", {}, "spare runs"],
  ])("no warning for %s", async (_, strategy, queue) => {
    const { plan } = await fullCluster([strategy], { agents: ["a"], queue });
    expect(await plan({ command: "v2" })).not.toMatch(/keep waiting/);
  });

  test("no warning for the fix of a service that is in its backoff", async () => {
    const { cluster, plan, crash } = await fullCluster([{ backoffSeconds: 200 }], {
      agents: ["a"],
    });
    crash();
    await cluster.advance("10s");
    expect(await plan({ command: "v2" })).not.toMatch(/keep waiting/);
    expect(await plan({ name: "other" })).toMatch(/may keep waiting/);
  });

  test("what a drain would wait for", async () => {
    const { cluster, running } = await fullCluster([{}], { agents: ["a", "b"] });
    const drain = await cluster.cli(`agent drain ${running("v1")[0].agent} --plan`).catch(String);
    expect(drain).toMatch(/capacity for 0 of 1 instance\. To make room/);
  });
});

describe.each(
  sample(1, [
    ["its own volume", { persistent: { size: 10 } }],
    ["a shared volume", { shared: { name: "data" } }],
  ]),
)("a database with %s", (_, kind) => {
  async function start(queue) {
    const volumes = [{ containerPath: "data", mode: "RW", ...kind }];
    const database = { name: "shop/db", container: { type: "MESOS", volumes }, ...STOP_FIRST };
    const full = await fullCluster([database], { agents: ["a", "b"], queue });
    const [{ agent: own }] = full.running("v1");
    const replace = (agent: string) => {
      const { operator } = full.cluster;
      const fill = async ({ stopWriters }) => {
        await stopWriters();
        await sleep(operator.clock, 20 * 60_000);
      };
      const replacement = { service: "/shop/db", agent: full.cluster.agent(agent).id, fill };
      return full.cluster.wait(replaceVolumes({ operator }, replacement), { within: "1h" });
    };
    return { ...full, own, other: own === "a" ? "b" : "a", replace };
  }

  test("returns after a long restore", async () => {
    const { count, own, replace } = await start("another team's runs");
    await replace(own);
    expect([count("v1", own), count("crunch")]).toEqual([1, 6]);
  });

  test("is not stopped for a move to a full agent", async () => {
    const { cluster, other, replace } = await start("another team's runs");
    await expect(replace(other)).rejects.toThrow(/short of CPU.*Nothing was stopped/);
    const launches = cluster.ran().filter(({ command }) => command === "v1");
    expect(launches).toMatchObject([{ state: "running" }]);
  });

  test("moves to an agent that spare runs fill", async () => {
    const { count, other, replace } = await start("spare runs");
    await replace(other);
    expect(count("v1", other)).toBe(1);
  });
});
