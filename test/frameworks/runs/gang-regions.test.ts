import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { prng } from "../../../worker/std/prng.ts";
import { sample } from "../../support/repetitions.ts";

const FOUR = "east-a1 east-a2 west-a1 west-a2";
const ZONES = "east-a1 east-b1 east-a2 east-b2";

/** "east-a1" is machine 1 in zone a of region east. Each member needs a whole machine. */
async function clusterOf(names: string, seed = 1) {
  const cluster = new TestCluster({ agents: {}, seed });
  onTestFinished(() => cluster.close());
  const add = (name: string) =>
    cluster.addAgent(name, {
      resources: "cpus:2",
      ...(name.includes("-") && { region: name.split("-")[0], zone: name.slice(-2, -1) }),
    });
  for (const name of names.split(" ")) add(name);
  await cluster.advance("2s");
  const { runs } = cluster.operator;
  const fillers = new Map<string, string>();
  const agentsOf = (name = "gang") =>
    cluster
      .ran()
      .flatMap(({ command, agent }) => (command === name ? agent : []))
      .sort()
      .join(" ");
  return {
    cluster,
    add,
    agentsOf,
    async gang(fields = {}, name = "gang") {
      await runs.create({ name, command: name, cpus: 2, instances: 2, gang: {}, ...fields });
      await cluster.advance("1s");
      return agentsOf(name);
    },
    async fill(hosts: string, fields = {}) {
      for (const hostname of hosts.split(" ")) {
        const filler = { command: "fill", role: "batch", cpus: 2, attributes: { hostname } };
        fillers.set(hostname, (await runs.create({ ...filler, ...fields })).id);
      }
      await cluster.advance("3s");
    },
    async free(hosts: string) {
      for (const hostname of hosts.split(" ")) {
        await runs.kill(fillers.get(hostname));
        await cluster.advance("3s");
      }
      return agentsOf();
    },
    async held() {
      const { claims } = await cluster.operator.allocation.claims();
      const { agents } = claims.find(({ name }) => name.startsWith("run gang"));
      return agents
        .map(({ hostname }) => hostname)
        .sort()
        .join(" ");
    },
  };
}

test.each([
  [2, /^west-b1 west-b2$/],
  [3, /^west-a1 west-b1 west-b2$/],
  [4, /^east.* west/],
])("an idle cluster keeps a gang of %i as close as it can", async (instances, expected) => {
  for (const seed of [1, 2, 3]) {
    const { gang } = await clusterOf("east-a1 west-a1 east-b1 west-b1 west-b2", seed);
    expect(await gang({ instances })).toMatch(expected);
  }
});

test("gangs that are submitted together each get a zone", async () => {
  const { cluster, agentsOf } = await clusterOf(`${ZONES} west-a1 west-a2`);
  const names = ["x", "y", "z"];
  const fields = { cpus: 2, instances: 2, gang: {} };
  await Promise.all(names.map((command) => cluster.operator.runs.create({ command, ...fields })));
  await cluster.advance("5s");
  expect(names.map(agentsOf).sort()).toEqual([
    "east-a1 east-a2",
    "east-b1 east-b2",
    "west-a1 west-a2",
  ]);
});

test("a gang that asks to be spread uses several zones, and waits for no region", async () => {
  const idle = await clusterOf(ZONES);
  expect(await idle.gang({ placement: "spread" })).toMatch(/^east-a. east-b.$/);
  const { gang, fill } = await clusterOf(FOUR);
  await fill("east-a1 west-a1");
  expect(await gang({ placement: "spread" })).toBe("east-a2 west-a2");
});

test("a gang waits for one region although two have room together, and says so", async () => {
  const { cluster, gang, fill, free, agentsOf } = await clusterOf(FOUR);
  await fill("east-a1 west-a1");
  const plan = await cluster.operator.runs.plan({ command: "x", cpus: 2, instances: 2, gang: {} });
  expect(plan).toMatchObject({ starts: "LATER", sentence: expect.stringMatching(/one region/) });
  await gang();
  cluster.master.restart();
  await cluster.advance("2m");
  expect(agentsOf()).toBe("");
  expect(await cluster.cli("why gang")).toMatch(/one region/);
  expect(await free("west-a1")).toBe("west-a1 west-a2");
});

test.each([
  ["east-a1 west-a1 west-a2", "west-a1 west-a2"],
  ["west-a2 east-a2 east-a1", "east-a1 east-a2"],
])("on a full cluster that frees %s, the holds move only as a whole", async (order, expected) => {
  const { gang, fill, free, held } = await clusterOf(FOUR);
  await fill(FOUR);
  await gang();
  await free(order.slice(0, 15));
  expect(await held()).toMatch(/^(\w+)-a1 \1-a2$/);
  expect(await free(order.slice(16))).toBe(expected);
});

test("a gang plans on the region that is free first", async () => {
  const { gang, fill, held } = await clusterOf(FOUR);
  await fill("east-a1", { timeLimitSeconds: 100 });
  await fill("west-a1 west-a2", { timeLimitSeconds: 500 });
  await fill("east-a2", { timeLimitSeconds: 900 });
  await gang();
  expect(await held()).toBe("west-a1 west-a2");
});

test("the holds of earlier claims do not split a gang", async () => {
  const { cluster, gang, fill, free, agentsOf } = await clusterOf(FOUR);
  await fill("east-a1 west-a1");
  for (const hostname of ["east-a1", "west-a1"]) {
    const run = { command: "early", role: hostname, cpus: 2, attributes: { hostname } };
    await cluster.operator.runs.create({ ...run, timeLimitSeconds: 20 });
  }
  await cluster.advance("10s");
  expect(await gang()).toBe("");
  expect(await cluster.cli("runs queue --json")).toMatch(/only 1 of its 2 instances in one region/);
  await free("east-a1");
  await cluster.advance("40s");
  expect(agentsOf()).toBe("east-a1 east-a2");
});

test("a gang spans regions if services or maintenance leave no region large enough", async () => {
  const { cluster, gang } = await clusterOf(FOUR);
  const constraints = [["hostname", "IS", "east-a1"]];
  await cluster.apply({ kind: "service", name: "web", command: "web", cpus: 1, constraints });
  await cluster.cli("maintenance schedule west-a1 --in 10m");
  await cluster.advance("5s");
  expect(await gang({ timeLimitSeconds: 3_600 })).toBe("east-a2 west-a2");
});

test("a gang that fits no region starts on a full cluster, unless a region grows", async () => {
  const small = await clusterOf(FOUR);
  await small.fill(FOUR);
  await small.gang({ instances: 3 });
  expect(await small.free("west-a2 east-a1 west-a1")).toBe("east-a1 west-a1 west-a2");
  const { gang, fill, free, add } = await clusterOf(FOUR);
  await fill(FOUR);
  await gang({ instances: 3 });
  add("east-b1");
  expect(await free("west-a1 west-a2 east-a1")).toBe("");
  expect(await free("east-a2")).toBe("east-a1 east-a2 east-b1");
});

test("agents without a region count as one region", async () => {
  const { gang } = await clusterOf("east-a1 plain1 west-a1 plain2");
  expect(await gang()).toBe("plain1 plain2");
});

test("a gang starts across zones at once if only they have room", async () => {
  const { gang, fill } = await clusterOf(ZONES);
  await fill("east-a1 east-b1");
  expect(await gang()).toBe("east-a2 east-b2");
});

test("a pending gang waits for a zone, but only for half a minute", async () => {
  const soon = await clusterOf(ZONES);
  await soon.fill(ZONES);
  await soon.gang();
  expect(await soon.free("east-a1 east-b1 east-b2")).toBe("east-b1 east-b2");
  const { cluster, gang, fill, free, agentsOf } = await clusterOf(ZONES);
  await fill(ZONES);
  await gang();
  expect(await free("east-a1 east-b1")).toBe("");
  await cluster.advance("30s");
  expect(agentsOf()).toBe("east-a1 east-b1");
});

test("a retry leaves its zone to avoid the machine on which it could not start", async () => {
  const { cluster, gang } = await clusterOf("east-a1 east-a2 east-b1");
  cluster.tasks(({ agent }) => (agent === "east-a1" ? { failsToStart: "ENOSPC" } : {}));
  await gang();
  await cluster.advance("20s");
  expect(await cluster.cli("runs show gang")).toMatch(/east-b1/);
});

test("a gang preempts in one region, where that stops the fewest tasks", async () => {
  const { cluster, gang, fill, agentsOf } = await clusterOf(FOUR);
  await cluster.cli("role preemptible batch=5s");
  await cluster.cli("role priority urgent=1");
  await fill("west-a1 west-a2 east-a1");
  await fill("east-a2", { cpus: 1, instances: 2 });
  await gang({ role: "urgent" });
  await cluster.advance("15s");
  expect(agentsOf()).toBe("west-a1 west-a2");
  const stopped = cluster.ran().filter(({ state }) => state !== "running");
  expect(stopped.map(({ agent }) => agent).sort()).toEqual(["west-a1", "west-a2"]);
});

test("free room in another region does not put off the review of a stalled gang", async () => {
  const { cluster, gang, fill, free } = await clusterOf("east-a1 east-a2 west-a1");
  await fill("east-a1");
  await gang();
  for (let round = 0; round < 4; round++) {
    await fill("west-a1");
    await cluster.advance("16m");
    await free("west-a1");
  }
  expect(await cluster.cli("runs queue --json")).toMatch(/It waited an hour/);
});

test.each(sample(1, [1, 2, 3]))(
  "all gangs of a busy cluster start, and none is split: %i",
  async (seed) => {
    const random = prng(seed);
    const upTo = (most: number) => 1 + Math.floor(random.next() * most);
    const { cluster, agentsOf } = await clusterOf(
      `${ZONES} west-a1 west-a2 west-b1 north-a1`,
      seed,
    );
    cluster.tasks(({ command }) => ({ after: `${command.split(" ")[1]}s` }));
    await cluster.cli("role preemptible r1=5s");
    await cluster.cli("role priority r2=1");
    const gangs = new Map<string, number>();
    for (let at = 0; at < 24; at++) {
      const [command, instances, isGang] = [`w${at} ${upTo(40)}`, upTo(6), upTo(2) === 1];
      await cluster.operator.runs.create({
        command,
        instances,
        role: `r${isGang ? 1 + upTo(2) : upTo(3)}`,
        ...(isGang ? { cpus: 2, gang: {} } : { cpus: upTo(2) }),
        ...(upTo(2) === 1 && { timeLimitSeconds: 40 + upTo(100) }),
      });
      if (isGang) gangs.set(command, instances);
      if (upTo(10) === 1) cluster.master.restart();
      await cluster.advance(`${upTo(10)}s`);
    }
    await cluster.advance("15m");
    for (const [command, instances] of gangs) {
      const regions = agentsOf(command).match(/east|west|north/g) ?? [];
      expect(regions, command).toHaveLength(instances);
      if (instances <= 4) expect(new Set(regions).size).toBe(1);
    }
  },
);
