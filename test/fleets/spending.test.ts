/** What a fleet buys, and what it reports, while its provider misbehaves. */
import { expect, test } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { queueFramework } from "../support/endless-queue.ts";
import { loseMachines, open, problemsOf } from "./open.ts";
import { CLOUD, RACK, SIZE } from "./site.ts";

const WHOLE = { cpus: 4 };
const BLIND = { isBlind: () => true };

test.each([0, 300, 3_600])(
  "a gang above the provider's quota is tried rarely, with one alert (idleSeconds %i)",
  async (idleSeconds) => {
    const site = await open([{ ...CLOUD, idleSeconds }], { quota: () => 4 });
    const gang = await site.submit(60, { ...WHOLE, instances: 5, gang: {} });
    await site.cluster.advance("2h");
    expect(site.hours()).toBeLessThan(2.5);
    expect(await site.alerts()).toEqual(["fleet.failing fleet.start_failing"]);
    expect(await problemsOf(site)).toMatch(/'start' failed .* for a gang of 5 ran no task/);
    expect(await site.reasons()).toMatch(/tries again in \d+ min, because .* ran no task/);
    site.behavior.quota = () => Infinity;
    await site.cluster.advance("65min");
    expect(await site.stateOf(gang)).toBe("FINISHED");
    expect((await site.alerts()).slice(1)).toEqual(["fleet.resolved fleet.start_failing"]);
  },
);

test("small runs get machines beside such a gang, and do not make it buy more", async () => {
  const site = await open([CLOUD], { quota: () => 4 });
  await site.submit(60, { ...WHOLE, instances: 5, gang: {} });
  const runs = [];
  for (let round = 0; round < 6; round++) {
    await site.cluster.advance("15min");
    runs.push(await site.submit(60));
  }
  await site.cluster.advance("10min");
  for (const run of runs) expect(await site.stateOf(run)).toBe("FINISHED");
  expect(site.hours()).toBeLessThan(3);
  expect(await site.alerts()).toEqual(["fleet.failing fleet.start_failing"]);
});

test("a gang keeps its machines while a failed one is replaced", async () => {
  const boots = [60_000, Infinity, 60_000, 60_000, Infinity];
  const site = await open([{ ...CLOUD, idleSeconds: 0, startSeconds: 120 }], {
    bootMs: () => boots.pop(),
  });
  const gang = await site.submit(60, { ...WHOLE, instances: 3, gang: {} });
  await site.cluster.advance("9min");
  expect([await site.stateOf(gang), site.starts()]).toEqual(["FINISHED", 5]);
});

test("a gang as large as its fleet keeps its machines through two failed starts", async () => {
  const fails = [true, false, true];
  const site = await open([{ ...CLOUD, max: 2, idleSeconds: 0 }], {
    outcome: (verb) => (verb === "start" && fails.shift() ? { acts: false, fails: true } : {}),
  });
  const gang = await site.submit(60, { ...WHOLE, instances: 2, gang: {} });
  await site.cluster.advance("12min");
  expect([await site.stateOf(gang), site.starts()]).toEqual(["FINISHED", 4]);
});

test("a gang that gets one more machine with each attempt is not given up", async () => {
  const site = await open([{ ...CLOUD, max: 40 }]);
  const sinceMs = site.cluster.connection.clock.now();
  site.behavior.quota = () =>
    1 + Math.floor((site.cluster.connection.clock.now() - sinceMs) / 120_000);
  const gang = await site.submit(60, { ...WHOLE, instances: 8, gang: {} });
  await site.cluster.advance("20min");
  expect([await site.stateOf(gang), site.periods.length]).toEqual(["FINISHED", 8]);
});

test("a queue of such gangs keeps no machine on that earlier work has left", async () => {
  const site = await open([{ ...CLOUD, idleSeconds: 3_600 }], { quota: () => 4 });
  await site.submit(60, { ...WHOLE, instances: 4 });
  await site.cluster.advance("3min");
  for (let left = 6; left > 0; left--) await site.submit(60, { ...WHOLE, instances: 5, gang: {} });
  await site.cluster.advance("10min");
  expect(site.on()).toEqual([]);
});

test.each([CLOUD, { ...RACK, machines: ["n1"] }])(
  "machines of a $name that are always lost soon after they join start rarely, with one alert",
  async (spec) => {
    const site = await open([{ ...spec, min: 1 }]);
    await loseMachines(site, 60);
    expect(site.starts()).toBeLessThanOrEqual(8);
    const alerts = async () => (await site.alerts()).filter((it) => it.startsWith("fleet"));
    expect(await alerts()).toEqual(["fleet.failing fleet.start_failing"]);
    await site.cluster.advance("40min");
    expect((await alerts()).slice(1)).toEqual(["fleet.resolved fleet.start_failing"]);
  },
);

test("early losses between machines that work until they are idle send no alert", async () => {
  const site = await open([{ ...CLOUD, idleSeconds: 0 }]);
  for (let round = 0; round < 3; round++) {
    await site.submit(100);
    await loseMachines(site, 2);
    await site.cluster.advance("8min");
  }
  expect([site.starts(), await site.alerts()]).toEqual([6, []]);
});

test("dead rack machines do not keep a good one off", async () => {
  const site = await open([{ ...RACK, machines: ["n1", "n2", "n3"] }]);
  site.behavior.bootMs = () => (site.periods.at(-1).name === "n3" ? 60_000 : Infinity);
  const run = await site.submit(10);
  await site.cluster.advance("23min");
  expect(await site.stateOf(run)).toBe("FINISHED");
});

test("a rack machine that is lost soon after it joins gives way to another", async () => {
  const site = await open([RACK]);
  await site.cluster.apply({ id: "/web", cmd: "serve", cpus: 1, mem: 64 });
  await site.cluster.advance("2min");
  site.switchOff("n1");
  await site.cluster.advance("15min");
  expect(site.running().map(({ agent }) => agent)).toEqual(["n2"]);
});

test("an outage in which no machine starts does not delay a gang further", async () => {
  const site = await open([CLOUD], { quota: () => 0 });
  const gang = await site.submit(60, { ...WHOLE, instances: 2, gang: {} });
  await site.cluster.advance("5min");
  site.behavior.quota = () => Infinity;
  await site.cluster.advance("7min");
  expect(await site.stateOf(gang)).toBe("FINISHED");
});

test("a gang that needs a dead rack machine keeps the other mostly off", async () => {
  const site = await open([{ ...RACK, idleSeconds: 3_600 }], {
    outcome: (verb, _, name) =>
      `${verb} ${name}` === "start n2" ? { acts: false, fails: true } : {},
  });
  await site.submit(60, { ...WHOLE, instances: 2, gang: {} });
  await site.cluster.advance("2h");
  expect(site.hours()).toBeLessThan(0.6);
  expect(await site.alerts()).toEqual(["fleet.failing fleet.start_failing"]);
});

test("work that ignores its machines has one alert, which ends with the work", async () => {
  const site = await open([{ ...CLOUD, idleSeconds: 3_600 }]);
  const framework = queueFramework({ role: "lab" });
  const scheduler = new Scheduler({ ...site.cluster.connection, framework });
  void scheduler
    .run({
      SUBSCRIBED: () => scheduler.claim([{ id: "picky", role: "lab", resources: { cpus: 1 } }]),
      OFFERS: ({ offers }) => scheduler.decline({ offer_ids: offers.map(({ id }) => id) }),
    })
    .catch(() => {});
  await site.cluster.advance("80min");
  expect([site.starts(), site.hours() < 0.2]).toEqual([2, true]);
  const alerts = async () => (await site.alerts()).filter((it) => it.startsWith("fleet"));
  expect(await alerts()).toEqual(["fleet.failing fleet.start_failing"]);
  await site.cluster.wait(scheduler.claim([]));
  await site.cluster.advance("1min");
  expect((await alerts()).slice(1)).toEqual(["fleet.resolved fleet.start_failing"]);
});

test("machines that are always too small get an alert, which ends once one is used", async () => {
  const site = await open([CLOUD], { agent: () => ({ resources: "cpus:2;mem:8192" }) });
  await site.submit(600, { ...WHOLE, instances: 100 });
  await site.cluster.advance("150min");
  expect([site.starts(), await site.alerts()]).toEqual([12, ["fleet.failing fleet.start_failing"]]);
  site.behavior.agent = () => ({});
  await site.cluster.advance("40min");
  expect((await site.alerts()).slice(1)).toEqual(["fleet.resolved fleet.start_failing"]);
});

test("one faulty machine among good ones does not rule out its fleet", async () => {
  const sizes = [SIZE, "cpus:2;mem:8192", SIZE];
  const site = await open([CLOUD], { agent: () => ({ resources: sizes.pop() }) });
  for (const _ of [1, 2]) {
    await site.submit(3_600, WHOLE);
    await site.cluster.advance("2min");
  }
  await site.cluster.advance("1min");
  expect([site.running().length, await site.alerts()]).toEqual([2, []]);
});

test("a dead boot does not pause a fleet whose later machines have joined", async () => {
  const boots = [Infinity, 60_000, 60_000, 60_000, Infinity];
  const site = await open([{ ...CLOUD, max: 20 }], { bootMs: () => boots.shift() ?? 60_000 });
  await site.submit(3_600, { ...WHOLE, instances: 4 });
  await site.cluster.advance("8min");
  await site.submit(3_600, { cpus: 3, instances: 4 });
  await site.cluster.advance("130s");
  expect((await site.list())[0].state).toBe("ACTIVE");
  await site.submit(3_600, { cpus: 2.5, instances: 8 });
  await site.cluster.advance("2min");
  expect(site.running()).toHaveLength(15);
});

test("one machine that joins among many dead ones does not restore full speed", async () => {
  const boots = [60_000];
  const site = await open([{ ...CLOUD, max: 40 }], { bootMs: () => boots.pop() ?? Infinity });
  await site.submit(36_000, { ...WHOLE, instances: 20 });
  await site.cluster.advance("15min");
  expect(site.starts()).toBe(23);
});

test("starts that fail in different ways have one alert", async () => {
  let starts = 0;
  const site = await open([{ ...CLOUD, startSeconds: 60 }], {
    bootMs: () => Infinity,
    outcome: (verb) => (verb === "start" && starts++ % 2 ? { acts: false, fails: true } : {}),
  });
  await site.submit(60);
  await site.cluster.advance("15min");
  expect([site.starts(), await site.alerts()]).toEqual([4, ["fleet.failing fleet.not_joining"]]);
});

test.each([75, 240])("a list that lags by %i s costs no machine and no alert", async (lag) => {
  const provider = { lagMs: () => lag * 1_000, bootMs: () => 90_000 };
  const site = await open([{ ...CLOUD, idleSeconds: 0 }], provider);
  const run = await site.submit(10);
  await site.cluster.advance("12min");
  expect([await site.stateOf(run), site.starts(), site.on()]).toEqual(["FINISHED", 1, []]);
  expect([await site.whys(), await site.alerts()]).toEqual([[], []]);
});

test("a machine whose start and stop fail keeps its place until a lagging list has it", async () => {
  const site = await open([{ ...CLOUD, max: 1 }], {
    lagMs: () => 240_000,
    outcome: (verb) => (verb === "list" ? {} : { acts: verb === "start", fails: true }),
  });
  await site.submit(10);
  await site.cluster.advance("6min");
  expect(site.starts()).toBe(1);
});

test.each([
  ["before", 20_000],
  ["after", 75_000],
])(
  "a machine that is cut off before a lagging list has shown it keeps its task, if its start command ends %s it joins",
  async (_, takesMs) => {
    const site = await open([CLOUD], {
      lagMs: () => 240_000,
      outcome: (verb) => (verb === "start" ? { takesMs } : {}),
    });
    await site.submit(3_600);
    await site.cluster.advance("80s");
    const [name] = site.on();
    site.cluster.agent(name).cut("2min");
    await site.cluster.advance("110s");
    expect(site.running(name)).toHaveLength(1);
  },
);

test("a machine that is cut off while the list has turned blind keeps its task", async () => {
  const site = await open([CLOUD]);
  await site.submit(3_600);
  await site.cluster.advance("2min");
  site.behavior.isBlind = () => true;
  await site.cluster.advance("6min");
  const [name] = site.on();
  site.cluster.agent(name).cut("2min");
  await site.cluster.advance("110s");
  expect(site.commands).not.toContain(`stop ${name}`);
});

test("machines that a list never shows count toward the maximum, with one alert", async () => {
  const site = await open([{ ...CLOUD, max: 2, idleSeconds: 0 }], BLIND);
  for (let round = 0; round < 4; round++) {
    await site.submit(10);
    await site.cluster.advance("10min");
  }
  expect([site.on().length, await site.alerts()]).toEqual([
    2,
    ["fleet.failing fleet.list_failing"],
  ]);
  expect(await problemsOf(site)).toContain(`does not print ${site.on().join(", ")}`);
  site.behavior.isBlind = () => false;
  await site.cluster.advance("5min");
  expect([site.cluster.ran().length, site.on(), await problemsOf(site)]).toEqual([4, [], ""]);
});

test("a list that has never shown a machine leaks none that fail to join", async () => {
  const site = await open([{ ...CLOUD, max: 2 }], { ...BLIND, bootMs: () => Infinity });
  await site.submit(10);
  await site.cluster.advance("30min");
  expect(await problemsOf(site)).toContain(`does not print ${site.on().join(", ")}`);
});

test("a machine that cannot be stopped sends an alert although the list has gaps", async () => {
  const site = await open([{ ...CLOUD, idleSeconds: 0 }], {
    outcome: (verb) => ({ acts: verb !== "stop" }),
  });
  await site.submit(10);
  for (let round = 0; round < 6; round++) {
    await site.cluster.advance("3min");
    site.behavior.isBlind = () => true;
    await site.cluster.advance("40s");
    site.behavior.isBlind = () => false;
  }
  expect(await site.alerts()).toEqual(["fleet.failing fleet.stop_failing"]);
});

test("a list that goes blind later leaks no machine either, and 'resume' forgets it", async () => {
  const site = await open([CLOUD]);
  await site.submit(120);
  await site.cluster.advance("2min");
  site.behavior.isBlind = () => true;
  await site.cluster.advance("20min");
  expect(await problemsOf(site)).toMatch(/does not print cloud-.*'rimrock fleet resume cloud'/);
  await site.cluster.wait(site.operator.fleets.resume("cloud"));
  expect([await site.whys(), await problemsOf(site)]).toEqual([[], ""]);
});

test("a blind list does not show that a machine was taken back", async () => {
  const site = await open([CLOUD]);
  await site.submit(3_600, { requeue: false });
  await site.cluster.advance("2min");
  site.behavior.isBlind = () => true;
  await site.cluster.advance("10min");
  const [name] = site.on();
  site.cluster.agent(name).kill();
  await site.cluster.advance("20min");
  expect(await problemsOf(site)).toContain(`does not print ${name}`);
});

test("a rack machine that a list never shows is off once its agent has left", async () => {
  const site = await open([{ ...RACK, idleSeconds: 0 }], BLIND);
  await site.submit(10);
  await site.cluster.advance("10min");
  expect((await site.list())[0].machines[0].state).toBe("STOPPING");
  site.switchOff("n1");
  await site.cluster.advance("3min");
  expect([(await site.list())[0].machines[0].state, await problemsOf(site)]).toEqual(["OFF", ""]);
});

test.each([
  ["agent gone", (site) => site.cluster.cli(`agent gone ${site.on()[0]} --yes`)],
  ["--force", (site) => site.cluster.wait(site.operator.fleets.remove("cloud", { force: true }))],
])("a fleet that was renamed while a machine was on goes after '%s'", async (_, giveUp) => {
  const site = await open([{ ...CLOUD, min: 1 }]);
  await site.cluster.advance("2min");
  site.edit([{ ...CLOUD, name: "renamed" }]);
  await site.cluster.wait(site.operator.fleets.remove("cloud"));
  await site.cluster.advance("5min");
  expect(await problemsOf(site)).toContain("'rimrock fleet delete cloud --force'");
  await giveUp(site);
  await site.cluster.advance("10s");
  expect((await site.list()).map(({ spec }) => spec.name)).toEqual(["renamed"]);
});
