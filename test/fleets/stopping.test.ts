/** When machines stop, and what happens when their commands or their provider fail. */
import { expect, test } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { queueFramework } from "../support/endless-queue.ts";
import { open } from "./open.ts";
import { CLOUD, RACK, SIZE } from "./site.ts";

const FIXED = { agents: { fixed: SIZE } };
const DAEMON = {
  id: "/metrics",
  cmd: "collect",
  cpus: 0.5,
  mem: 64,
  rimrock: { everyAgent: true },
};
const failing = (wanted: string, outcome = { acts: false, fails: true }) => ({
  outcome: (verb: string, fleet: string) => (`${verb} ${fleet}` === wanted ? outcome : {}),
});

test("a rack machine is switched off and on again, keeps its ID, and sends no alert", async () => {
  const site = await open([RACK], { agents: { n1: SIZE, n2: SIZE } });
  for (const name of ["n1", "n2"]) site.periods.push({ fleet: "rack", name, fromMs: 0 });
  const { id } = site.cluster.agent("n1");
  await site.cluster.advance("8min");
  expect([site.on(), await site.whys()]).toEqual([[], ["not needed", "not needed"]]);
  await expect(site.cluster.cli("agent reactivate n1")).rejects.toThrow(/raise the fleet's 'min'/);
  for (let round = 0; round < 3; round++) {
    const run = await site.submit(30);
    await site.cluster.advance("10min");
    expect([await site.stateOf(run), site.on()]).toEqual(["FINISHED", []]);
  }
  expect([site.cluster.agent("n1").id, site.starts(), await site.alerts()]).toEqual([id, 3, []]);
});

test.each(["drain", "deactivate"])("a machine is not woken after a person's %s", async (verb) => {
  const site = await open([RACK]);
  await site.submit(30, { cpus: 4, instances: 2 });
  await site.cluster.advance("10min");
  await site.cluster.cli(`agent ${verb} n1${verb === "drain" ? " -y" : ""}`);
  await site.submit(300, { cpus: 4, instances: 2 });
  await site.cluster.advance("3min");
  expect(site.on()).toEqual(["n2"]);
  expect((await site.whys())[0]).toBe("an operator has taken it out of service");
});

test("a daemon runs on a new machine, keeps none on, and sends no alert", async () => {
  const site = await open([CLOUD]);
  await site.cluster.apply(DAEMON);
  await site.cluster.advance("2min");
  expect(site.starts()).toBe(0);
  await site.submit(100, { instances: 4 });
  await site.cluster.advance("100s");
  // The daemon leaves room for three tasks on each machine.
  expect([site.starts(), site.running().length]).toEqual([2, 6]);
  await site.cluster.advance("15min");
  expect([site.on(), await site.alerts()]).toEqual([[], []]);
});

test("a rack machine with a volume stays on", async () => {
  const site = await open([CLOUD, RACK]);
  const volumes = [{ name: "data", size: 10 }];
  await site.cluster.apply({ id: "/db", cmd: "db", cpus: 1, mem: 64, volumes });
  await site.cluster.advance("3min");
  await site.cluster.cli("service scale /db 0");
  await site.cluster.advance("20min");
  expect([site.on(), (await site.whys())[0]]).toEqual([["n1"], "has volumes"]);
});

test("a service moves without a gap once it fits on a machine that stays", async () => {
  const site = await open([CLOUD], FIXED);
  await site.submit(900, { cpus: 4 });
  await site.cluster.advance("5s");
  await site.cluster.apply({ id: "/web", cmd: "serve", cpus: 2, mem: 64 });
  await site.cluster.advance("14min");
  expect([await site.whys(), site.cluster.ran().length]).toEqual([["runs 1 service instance"], 2]);
  await site.cluster.advance("6min");
  const [, old, moved] = site.cluster.ran();
  expect([site.on(), moved.agent, moved.startedMs <= old.endedMs]).toEqual([[], "fixed", true]);
  expect([site.starts(), await site.alerts()]).toEqual([1, []]);
});

test.each([
  ["moves", "15min", []],
  ["stays after an hour", "10h", ["cloud"]],
])("a service that is slow to become healthy %s", async (_, healthy, fleets) => {
  const site = await open([CLOUD], FIXED);
  site.cluster.tasks(({ command, agent }) => {
    if (command !== "serve") return { after: "2min" };
    return { healthy: agent === "fixed" ? healthy : "1s" };
  });
  await site.submit(120, { cpus: 4 });
  await site.cluster.advance("5s");
  const healthChecks = [
    { protocol: "COMMAND", command: { value: "true" }, gracePeriodSeconds: 86_400 },
  ];
  await site.cluster.apply({ id: "/web", cmd: "serve", cpus: 2, mem: 64, healthChecks });
  await site.cluster.advance("80min");
  expect(site.on().map((name) => name.split("-")[0])).toEqual(fleets);
  expect([site.running().length, site.cluster.ran().length]).toEqual([1, 3]);
});

test("a service that the master wrongly expects to fit elsewhere stays, and buys nothing", async () => {
  const site = await open([CLOUD], FIXED);
  const constraints = [["fleet", "LIKE", "cloud"]];
  await site.cluster.apply({ id: "/web", cmd: "serve", cpus: 2, mem: 64, constraints });
  await site.cluster.advance("130min");
  expect([site.starts(), site.cluster.ran().length, site.running().length]).toEqual([1, 1, 1]);
  expect(await site.alerts()).toEqual([]);
});

test("a service's two instances stay on two machines", async () => {
  const site = await open([CLOUD]);
  await site.submit(200, { cpus: 2, mem: 5_000, instances: 2 });
  await site.cluster.advance("2min");
  await site.cluster.apply({ id: "/web", cmd: "serve", instances: 2, cpus: 1, mem: 64 });
  await site.cluster.advance("30min");
  expect(new Set(site.running().map(({ agent }) => agent)).size).toBe(2);
});

test("a machine that its provider takes back costs no retry, and sends no alert", async () => {
  const site = await open([CLOUD]);
  const run = await site.submit(300, { retries: 0 });
  await site.cluster.advance("2min");
  site.switchOff(site.on()[0]);
  await site.cluster.advance("15min");
  expect([await site.stateOf(run), site.starts(), site.on()]).toEqual(["FINISHED", 2, []]);
  expect(await site.alerts()).toEqual([]);
});

test("a machine that is cut off but listed keeps its task, and sends an alert", async () => {
  const site = await open([CLOUD]);
  await site.submit(3_600, { retries: 0 });
  await site.cluster.advance("2min");
  const [name] = site.on();
  site.cluster.agent(name).cut("30min");
  await site.cluster.advance("29min");
  expect(site.running(name)).toHaveLength(1);
  expect(await site.alerts()).toContain("fleet.failing fleet.unreachable");
  await site.cluster.advance("3min");
  expect(await site.alerts()).toContain("fleet.resolved fleet.unreachable");
});

test("an empty list stops no machine whose agent is connected, and sends an alert", async () => {
  const site = await open([CLOUD]);
  await site.submit(900);
  await site.cluster.advance("2min");
  site.behavior.lagMs = () => 86_400_000;
  await site.cluster.advance("10min");
  expect([site.running().length, await site.alerts()]).toEqual([
    1,
    ["fleet.failing fleet.list_failing"],
  ]);
});

test("machines that never join are stopped, and retried one at a time with growing pauses", async () => {
  const site = await open([{ ...CLOUD, startSeconds: 120 }], { bootMs: () => Infinity });
  await site.submit(100, { cpus: 4, instances: 4 });
  await site.cluster.advance("30min");
  expect([site.starts(), await site.alerts()]).toEqual([8, ["fleet.failing fleet.not_joining"]]);
  site.behavior.bootMs = () => 30_000;
  await site.cluster.advance("30min");
  expect([site.cluster.ran().length, site.on()]).toEqual([4, []]);
  expect((await site.alerts()).at(-1)).toBe("fleet.resolved fleet.not_joining");
});

test("a later fleet takes over from one whose starts fail", async () => {
  const site = await open([CLOUD, { ...CLOUD, name: "dear" }], failing("start cloud"));
  await site.submit(900, { cpus: 4, instances: 3 });
  await site.cluster.advance("2min");
  expect([site.running().length, site.on("dear").length]).toEqual([3, 3]);
  expect(await site.alerts()).toEqual(["fleet.failing fleet.start_failing"]);
});

test("a rack skips only the machine whose start has failed", async () => {
  const outcomes = [{ acts: false, fails: true }];
  const site = await open([RACK], {
    outcome: (verb) => (verb === "start" && outcomes.pop()) || {},
  });
  await site.submit(900);
  await site.cluster.advance("100s");
  expect(site.running().map(({ agent }) => agent)).toEqual(["n2"]);
});

test("a start that fails after it has created its machine leaks nothing", async () => {
  const site = await open([CLOUD], failing("start cloud", { acts: true, fails: true }));
  const run = await site.submit(100);
  await site.cluster.advance("30s");
  await site.cluster.wait(site.operator.runs.kill(run.id));
  await site.cluster.advance("3min");
  expect([site.starts(), site.on()]).toEqual([1, []]);
});

test("a machine that cannot be stopped counts toward the maximum, and sends an alert", async () => {
  const site = await open([{ ...CLOUD, max: 1 }], failing("stop cloud"));
  await site.submit(10);
  await site.cluster.advance("8min");
  const run = await site.submit(10);
  await site.cluster.advance("12min");
  expect([site.starts(), await site.alerts()]).toEqual([1, ["fleet.failing fleet.stop_failing"]]);
  site.behavior.outcome = () => ({});
  await site.cluster.advance("3min");
  expect(await site.stateOf(run)).toBe("FINISHED");
});

test("a stray with the fleet's prefix is stopped, and one with a working agent is adopted", async () => {
  const site = await open([CLOUD]);
  await site.submit(10);
  await site.cluster.advance("10min");
  const prefix = site.periods[0].name.replace(/-\w+$/, "");
  site.cluster.addAgent(`${prefix}-busy`);
  await site.submit(600);
  await site.cluster.advance("1s");
  for (const name of [`${prefix}-busy`, `${prefix}-idle`, "cloud-0ther000-1"])
    site.periods.push({ fleet: "cloud", name, fromMs: 0 });
  await site.cluster.advance("1min");
  expect(site.on()).toEqual([`${prefix}-busy`, "cloud-0ther000-1"]);
  await site.cluster.advance("20min");
  expect(site.on()).toEqual(["cloud-0ther000-1"]);
});

test("a machine whose agent has another name is not switched off under its task", async () => {
  const site = await open([{ ...RACK, machines: ["bmc1"] }], { bootMs: () => Infinity });
  await site.submit(3_600);
  await site.cluster.advance("1min");
  site.cluster.addAgent("node1");
  await site.cluster.advance("20min");
  expect([site.on(), await site.alerts()]).toEqual([["bmc1"], ["fleet.failing fleet.not_joining"]]);
});

test("a silent runner sends an alert only while it matters", async () => {
  const site = await open([CLOUD]);
  site.runner.restart("20min");
  await site.cluster.advance("10min");
  expect(await site.alerts()).toEqual([]);
  await site.submit(10);
  await site.cluster.advance("4min");
  expect(await site.reasons()).toBe("Fleet cloud has a runner that is silent.");
  await site.cluster.advance("8min");
  site.runner.restart("1h");
  await site.cluster.advance("5min");
  expect(await site.alerts()).toEqual(
    ["failing", "resolved", "failing"].map((verb) => `fleet.${verb} fleet.silent`),
  );
});

test("a lower maximum and a deletion end machines after their tasks, beside an endless queue", async () => {
  const site = await open([{ ...CLOUD, max: 3 }], FIXED);
  await site.submit(100, { instances: 1_000 });
  await site.cluster.advance("3min");
  site.edit([{ ...CLOUD, max: 2 }]);
  await site.cluster.advance("4min");
  expect(site.on()).toHaveLength(2);
  await site.cluster.wait(site.operator.fleets.remove("cloud"));
  await site.cluster.advance("4min");
  expect([site.on(), (await site.list())[0].state]).toEqual([[], "DELETING"]);
  site.edit([]);
  await site.cluster.advance("2min");
  expect([await site.list(), site.starts(), await site.alerts()]).toEqual([[], 3, []]);
  expect(site.cluster.ran().filter(({ state }) => state === "killed")).toEqual([]);
});

test("a service does not move onto the machine that 'ready' keeps empty", async () => {
  const site = await open([{ ...CLOUD, ready: 1 }]);
  await site.cluster.apply({ id: "/web", cmd: "serve", cpus: 1, mem: 64 });
  await site.cluster.advance("30min");
  expect([site.starts(), site.cluster.ran().length]).toEqual([2, 1]);
});

test("a drained machine does not count as the one that 'ready' keeps empty", async () => {
  const site = await open([{ ...CLOUD, ready: 1 }]);
  await site.cluster.advance("2min");
  const [first] = site.on();
  await site.cluster.cli(`agent drain ${first} -y`);
  await site.cluster.advance("8min");
  expect([site.on().length, site.on().includes(first)]).toEqual([1, false]);
});

test("a rack machine that has died under a task is skipped once its start fails", async () => {
  const site = await open([RACK]);
  await site.submit(3_600, { cpus: 4, instances: 3 });
  await site.cluster.advance("2min");
  site.behavior.outcome = (verb) => (verb === "start" ? { acts: false, fails: true } : {});
  site.switchOff("n1");
  await site.cluster.advance("10min");
  expect(site.starts() - 2).toBeLessThanOrEqual(4);
  expect(await site.alerts()).toContain("fleet.failing fleet.start_failing");
});

test("a rack machine with a volume is switched on again after a power cut", async () => {
  const site = await open([RACK]);
  const volumes = [{ name: "data", size: 10 }];
  await site.cluster.apply({ id: "/db", cmd: "db", cpus: 1, mem: 64, volumes });
  await site.cluster.advance("3min");
  site.switchOff("n1");
  await site.cluster.advance("5min");
  expect(site.running().map(({ agent }) => agent)).toEqual(["n1"]);
});

test("machines that were off before their fleet was defined are no longer a problem", async () => {
  const site = await open([], { agents: { n1: SIZE, n2: SIZE } });
  for (const name of RACK.machines) site.cluster.agent(name).kill();
  await site.cluster.advance("2min");
  site.edit([RACK]);
  await site.cluster.advance("1min");
  expect(await site.alerts()).toEqual(["agent.down", "agent.down", "agent.up", "agent.up"]);
});

test("a machine that is off can be scheduled for maintenance, and is not woken in it", async () => {
  const site = await open([RACK]);
  await site.submit(30, { cpus: 4, instances: 2 });
  await site.cluster.advance("10min");
  await site.cluster.cli("maintenance schedule n1 --in 1m --for 30m");
  await site.submit(300, { cpus: 4, instances: 2 });
  await site.cluster.advance("3min");
  expect(site.on()).toEqual(["n2"]);
});

test("work does not wait for a machine that is left on for another agent's sake", async () => {
  const boots = [60_000, Infinity];
  const site = await open([{ ...CLOUD, startSeconds: 120 }], { bootMs: () => boots.pop() });
  await site.submit(3_600, { cpus: 4 });
  await site.cluster.advance("30s");
  site.cluster.addAgent("small", "cpus:1;mem:1024");
  await site.submit(3_600);
  await site.cluster.advance("5min");
  expect(site.running()).toHaveLength(2);
});

test("an endless queue of spare work keeps no machine on, and is not interrupted", async () => {
  const site = await open([CLOUD], FIXED);
  await site.submit(200, { constraints: [["fleet", "IS", "cloud"]] });
  await site.submit(900, { role: "lab", spare: true, instances: 1_000 });
  await site.cluster.advance("30min");
  const there = site.cluster.ran().filter(({ agent }) => agent !== "fixed");
  expect([site.starts(), site.on(), there.length > 1]).toEqual([1, [], true]);
  expect(there.filter(({ state }) => state !== "exited")).toEqual([]);
});

test("other work reopens a machine that is only finishing spare work", async () => {
  const site = await open([{ ...CLOUD, max: 1, idleSeconds: 30 }]);
  await site.submit(30);
  await site.submit(7_200, { role: "lab", spare: true, instances: 4 });
  await site.cluster.advance("5min");
  expect(await site.whys()).toEqual(["its tasks are moving or finishing"]);
  const run = await site.submit(10, { cpus: 4 });
  await site.cluster.advance("2min");
  expect(await site.stateOf(run)).toBe("FINISHED");
});

test.each([
  [4, 2],
  [8, 6],
])(
  "a machine with only spare work reopens for a guarantee, beside %i CPUs for a run of %i",
  async (fixed, cpus) => {
    const agents = { fixed: { resources: `cpus:${fixed};mem:8192` } };
    const site = await open([{ ...CLOUD, max: 1, idleSeconds: 30 }], { agents });
    await site.submit(200, { cpus: fixed });
    await site.submit(30, { cpus: 4 });
    await site.submit(7_200, { role: "lab", spare: true });
    await site.cluster.advance("5min");
    expect(await site.whys()).toEqual(["its tasks are moving or finishing"]);
    await site.cluster.cli("quota set web --guarantee cpus=3");
    const run = await site.submit(10, { cpus });
    await site.cluster.advance("2min");
    expect(await site.stateOf(run)).toBe("FINISHED");
  },
);

test.each([
  ["spare work", (site) => site.submit(100, { spare: true, instances: 1_000 }), 1],
  [
    "a constrained service",
    (site) =>
      site.cluster.apply({
        id: "/web",
        cmd: "serve",
        cpus: 1,
        mem: 64,
        constraints: [["fleet", "IS", "cloud"]],
      }),
    2,
  ],
])("'ready' starts no machine after another for %s", async (_, submit, starts) => {
  const site = await open([{ ...CLOUD, ready: 1, idleSeconds: 60 }], FIXED);
  await submit(site);
  await site.cluster.advance("15min");
  expect(site.starts()).toBe(starts);
});

test("a stop is repeated while 'list' fails", async () => {
  const outcome = (verb) => (verb === "start" ? {} : { acts: false, fails: true });
  const site = await open([{ ...CLOUD, idleSeconds: 0 }], { outcome });
  await site.submit(100);
  await site.cluster.advance("5min");
  site.behavior.outcome = (verb) => (verb === "list" ? { fails: true } : {});
  await site.cluster.advance("1min");
  expect([site.starts(), site.on()]).toEqual([1, []]);
});

test("a daemon that starts slowly on the first machine sends an alert only after 5 minutes", async () => {
  const site = await open([CLOUD]);
  site.cluster.tasks(({ command }) => (command === "collect" ? { starts: "8min" } : {}));
  await site.cluster.apply(DAEMON);
  await site.cluster.advance("1min");
  await site.submit(3_600);
  await site.cluster.advance("5min");
  expect(await site.alerts()).toEqual([]);
  await site.cluster.advance("6min");
  expect(await site.alerts()).toEqual(["service.down", "service.up"]);
});

test("a gang that can never start keeps no machine on for spare work", async () => {
  const site = await open([{ ...CLOUD, max: 1, idleSeconds: 30 }]);
  await site.submit(30);
  await site.submit(100, { role: "lab", spare: true, instances: 1_000 });
  await site.submit(30, { cpus: 4, instances: 10, gang: {} });
  await site.cluster.advance("10min");
  expect([site.starts(), site.on()]).toEqual([1, []]);
});

test("a slow move is not cancelled for work that waits for its whole machine", async () => {
  const site = await open([{ ...CLOUD, max: 2, idleSeconds: 30 }]);
  site.cluster.tasks(({ command }) =>
    command === "serve" ? { starts: "40s" } : { after: "200s" },
  );
  for (const id of ["/a", "/b"]) {
    await site.submit(200, { cpus: 3, mem: 128 });
    await site.cluster.apply({ id, cmd: "serve", cpus: 1, mem: 64 });
    await site.cluster.advance("90s");
  }
  const run = await site.submit(200, { cpus: 4 });
  await site.cluster.advance("15min");
  expect(await site.stateOf(run)).toBe("FINISHED");
});

test("a move is cancelled for work that fits beside the services, and can get no machine", async () => {
  const site = await openMoving();
  await site.cluster.wait(site.operator.fleets.pause("cloud"));
  const run = await site.submit(200, { cpus: 3 });
  await site.cluster.advance("30s");
  expect(await site.stateOf(run)).toBe("RUNNING");
});

/** Two machines with a service each, one of which has begun a slow move. */
async function openMoving(prepare = async (_site) => {}) {
  const site = await open([{ ...CLOUD, max: 2, idleSeconds: 30 }]);
  await prepare(site);
  site.cluster.tasks(({ command }) =>
    command === "serve" ? { starts: "100s" } : { after: "200s" },
  );
  for (const id of ["/a", "/b"]) {
    await site.submit(200, { cpus: 3, mem: 128 });
    await site.cluster.apply({ id, cmd: "serve", cpus: 1, mem: 64 });
    await site.cluster.advance("90s");
  }
  await site.cluster.until(async () =>
    (await site.operator.fleets.list()).fleets[0].machines.some(
      ({ state }) => state === "DRAINING",
    ),
  );
  return site;
}

test("a move is not cancelled for a gang that fits only after it", async () => {
  const site = await openMoving();
  const gang = await site.submit(200, { cpus: 2, instances: 3, gang: {} });
  await site.cluster.advance("15min");
  expect(await site.stateOf(gang)).toBe("FINISHED");
});

test("a move is not cancelled for work that has ignored the fleet's machines", async () => {
  const claims = [{ id: "picky", role: "lab", resources: { cpus: 3 } }];
  let scheduler: Scheduler;
  const site = await openMoving(async ({ cluster }) => {
    const framework = queueFramework({ role: "lab" });
    scheduler = new Scheduler({ ...cluster.connection, framework });
    void scheduler
      .run({
        SUBSCRIBED: () => scheduler.claim(claims),
        OFFERS: ({ offers }) => scheduler.decline({ offer_ids: offers.map(({ id }) => id) }),
      })
      .catch(() => {});
    await cluster.advance("10min");
    await cluster.wait(scheduler.claim([]));
  });
  await site.cluster.wait(scheduler.claim(claims));
  await site.cluster.advance("10min");
  expect(site.on()).toHaveLength(1);
});
