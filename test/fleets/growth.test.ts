/** Which work starts machines, and how many. */
import { expect, test } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { queueFramework, queueTasks } from "../support/endless-queue.ts";
import { open } from "./open.ts";
import { CLOUD, RACK, SIZE } from "./site.ts";

const FIXED = { agents: { fixed: SIZE } };
const GPU = { ...CLOUD, name: "gpu", resources: `${SIZE};gpus:1` };

test("a run takes the cluster from zero machines to one, and back, without an alert", async () => {
  const site = await open([CLOUD]);
  const run = await site.submit(100);
  await site.cluster.advance("20s");
  expect(await site.reasons()).toBe("Fleet cloud is starting 1 machine for it.");
  expect((await site.get("GET /claims")).claims[0].status).toBe("PENDING");
  expect((await site.get("GET /why", { role: "*" })).fleets).toEqual([await site.reasons()]);
  await site.cluster.advance("90s");
  expect(await site.whys()).toEqual(["runs 1 task"]);
  await site.cluster.advance("120s");
  expect(await site.stateOf(run)).toBe("FINISHED");
  expect(await site.whys()).toEqual([expect.stringMatching(/^idle; stops in/)]);
  await site.cluster.advance("5min");
  expect([site.on(), site.starts(), await site.whys()]).toEqual([[], 1, []]);
  expect((await site.list())[0].hours).toBeCloseTo(site.hours(), 1);
  expect([await site.alerts(), await site.events("claim.impossible")]).toEqual([[], []]);
  expect((await site.events("fleet")).map(({ type }) => type.slice(6))).toEqual([
    "added",
    ...["machine_starting", "machine_joined", "machine_stopping", "machine_stopped"],
  ]);
  expect((await site.get("GET /tokens")).tokens).toBeUndefined();
});

test("separate runs, an array, a job and a service each count in full", async () => {
  const site = await open([{ ...CLOUD, max: 20 }]);
  for (let at = 0; at < 24; at++) await site.submit(900);
  await site.submit(900, { instances: 8, cpus: 2 });
  await site.cluster.apply({ kind: "job", name: "nightly", command: "work 900", cpus: 4, mem: 64 });
  await site.cluster.cli("job run nightly");
  await site.cluster.apply({ id: "/web", cmd: "serve", instances: 2, cpus: 4, mem: 64 });
  await site.cluster.advance("3min");
  expect([site.running().length, site.starts()]).toEqual([35, 13]);
});

test("earlier fleets are used first, and no fleet exceeds its size", async () => {
  const site = await open([RACK, { ...CLOUD, max: 2 }]);
  await site.submit(900, { instances: 8 });
  await site.cluster.advance("2min");
  expect(site.on()).toEqual(["n1", "n2"]);
  await site.submit(900, { instances: 100 });
  await site.cluster.advance("3min");
  expect(site.on("cloud")).toHaveLength(2);
  expect(await site.reasons()).toMatch(
    /Fleet rack has no more machines that it may start\. Fleet cloud is at its maximum of 2 machines\./,
  );
});

test("a queue that empties before a machine could boot starts none", async () => {
  const site = await open([CLOUD], FIXED);
  await site.submit(4, { instances: 100 });
  await site.cluster.advance("3min");
  expect([site.cluster.ran().length, site.starts()]).toEqual([100, 0]);
});

test("work that a time limit will make room for starts no machine", async () => {
  const site = await open([CLOUD], FIXED);
  await site.submit(900, { instances: 4, timeoutSeconds: 80 });
  await site.cluster.advance("1s");
  await site.submit(10, { instances: 4 });
  await site.cluster.advance("3min");
  expect([site.cluster.ran().length, site.starts()]).toEqual([8, 0]);
});

test("a quota limit cuts the machines to what it allows", async () => {
  const site = await open([CLOUD]);
  await site.cluster.cli("quota set lab --limit cpus=3");
  await site.submit(900, { role: "lab", instances: 32 });
  await site.cluster.advance("5min");
  expect([site.running().length, site.starts()]).toEqual([3, 1]);
  expect(await site.reasons()).toContain("No machine is started, because its team's quota limit");
});

test("room that another role's guarantee keeps does not count as free", async () => {
  const site = await open([CLOUD], FIXED);
  await site.cluster.cli("quota set web --guarantee cpus=4");
  const run = await site.submit(100, { role: "lab", cpus: 2 });
  await site.cluster.advance("4min");
  expect([await site.stateOf(run), site.starts()]).toEqual(["FINISHED", 1]);
});

test("a gang that holds a part of its room gets a machine for another role's guarantee", async () => {
  const site = await open([{ ...CLOUD, max: 1 }], {
    agents: { fixed: { resources: "cpus:10;mem:8192" } },
  });
  await site.cluster.cli("quota set web --guarantee cpus=3");
  await site.submit(7_200, { role: "lab", cpus: 2 });
  const run = await site.submit(30, { role: "lab", cpus: 3, instances: 2, gang: {} });
  await site.cluster.advance("4min");
  expect([await site.stateOf(run), site.starts()]).toEqual(["FINISHED", 1]);
});

test("work that other roles' guarantees would block on every machine starts none", async () => {
  const site = await open([{ ...CLOUD, max: 2 }], FIXED);
  await site.cluster.cli("quota set web --guarantee cpus=12 --force");
  await site.submit(100, { role: "lab" });
  await site.cluster.advance("4min");
  expect(site.starts()).toBe(0);
  expect(await site.reasons()).toContain("kept for other teams' quota guarantees");
});

test("a machine that is smaller than declared is bought once, and reported", async () => {
  const site = await open([CLOUD], { agent: () => ({ resources: "cpus:2;mem:8192" }) });
  await site.submit(100, { cpus: 4 });
  await site.cluster.advance("20min");
  expect([site.starts(), site.on()]).toEqual([1, []]);
  expect(await site.reasons()).toContain("Fleet cloud has machines that are too small.");
  expect((await site.list())[0]).toMatchObject({
    size: { cpus: 2 },
    problems: [{ kind: "fleet.smaller", message: expect.stringContaining("2 cpus instead of 4") }],
  });
  site.behavior.agent = () => ({});
  await site.cluster.wait(site.operator.fleets.resume("cloud"));
  await site.cluster.until(() => site.running().length === 1);
});

test("work that ignores its empty machine gets no other for an hour", async () => {
  const site = await open([CLOUD]);
  const framework = queueFramework({ role: "lab" });
  const scheduler = new Scheduler({ ...site.cluster.connection, framework });
  const claims = [{ id: "picky", role: "lab", resources: { cpus: 1 } }];
  void scheduler
    .run({
      SUBSCRIBED: () => scheduler.claim(claims),
      OFFERS: ({ offers }) => scheduler.decline({ offer_ids: offers.map(({ id }) => id) }),
    })
    .catch(() => {});
  await site.cluster.advance("55min");
  expect([site.starts(), site.on()]).toEqual([1, []]);
  expect(await site.reasons()).toContain("it left an empty machine unused");
  await site.cluster.advance("10min");
  expect(site.starts()).toBe(2);
});

test("a gang gets all its machines or none, and keeps the early ones", async () => {
  const boots = [10_000, 200_000, 500_000];
  const site = await open([{ ...CLOUD, max: 3, idleSeconds: 30 }], { bootMs: () => boots.pop() });
  await site.cluster.wait(site.operator.fleets.pause("cloud"));
  const gang = await site.submit(60, { cpus: 4, instances: 3, gang: {} });
  await site.cluster.advance("1min");
  expect([site.starts(), await site.reasons()]).toEqual([0, "Fleet cloud is paused."]);
  site.edit([{ ...CLOUD, max: 2, idleSeconds: 30 }]);
  await site.cluster.advance("20s");
  await site.cluster.wait(site.operator.fleets.resume("cloud"));
  await site.cluster.advance("1min");
  expect(site.starts()).toBe(0);
  site.edit([{ ...CLOUD, max: 3, idleSeconds: 30 }]);
  await site.cluster.advance("12min");
  expect([await site.stateOf(gang), site.starts(), site.on()]).toEqual(["FINISHED", 3, []]);
});

test("a gang that needs a busy machine too gets the others, and then its turn", async () => {
  const site = await open([{ ...CLOUD, max: 2 }], FIXED);
  await site.submit(600);
  await site.cluster.advance("5s");
  const gang = await site.submit(60, { cpus: 4, instances: 3, gang: {} });
  await site.cluster.advance("12min");
  expect([await site.stateOf(gang), site.starts()]).toEqual(["FINISHED", 2]);
});

test("a fleet with GPUs is started and used only by work with GPUs", async () => {
  const site = await open([GPU, CLOUD], { bootMs: (fleet) => (fleet === "gpu" ? 20_000 : 90_000) });
  await site.submit(900, { instances: 8 });
  await site.submit(900, { gpus: 1 });
  await site.cluster.advance("4min");
  expect([site.on("gpu").length, site.on("cloud").length]).toEqual([1, 2]);
  expect(site.running(site.on("gpu")[0])).toHaveLength(1);
});

test("other roles neither start the machines of a fleet with roles nor keep them on", async () => {
  const site = await open([{ ...CLOUD, roles: ["lab/%"] }], FIXED);
  const shape = { role: "guests", cpus: 1, command: "work 100" };
  const scheduler = new Scheduler({ ...site.cluster.connection, framework: queueFramework(shape) });
  void scheduler
    .run({
      async OFFERS({ offers }) {
        for (const offer of offers) await scheduler.launch(offer, queueTasks(shape, offer));
      },
    })
    .catch(() => {});
  await site.submit(600, { role: "guests", instances: 500 });
  await site.cluster.advance("3min");
  expect(site.starts()).toBe(0);
  expect(await site.reasons()).toContain("Fleet cloud does not allow the team guests.");
  await site.submit(200, { role: "lab/a", cpus: 3, constraints: [["fleet", "IS", "cloud"]] });
  await site.cluster.advance("12min");
  const elsewhere = site.cluster.ran().filter(({ agent }) => agent !== "fixed");
  expect([elsewhere.length, site.starts(), site.on()]).toEqual([1, 1, []]);
});

test("two teams share a fleet at its maximum equally", async () => {
  const site = await open([{ ...CLOUD, max: 3 }]);
  await site.submit(70, { role: "a", name: "a", instances: 1_000 });
  await site.cluster.advance("3min");
  await site.submit(90, { role: "b", name: "b", instances: 1_000 });
  await site.cluster.advance("5min");
  const ofB = site.running().filter(({ command }) => command === "work 90");
  expect([site.starts(), site.running().length, ofB.length]).toEqual([3, 12, 6]);
});

test("'ready' grows a fleet for a framework that states no demand, and 'min' keeps machines", async () => {
  const site = await open([{ ...CLOUD, max: 3, ready: 1, min: 2 }]);
  await site.cluster.advance("10min");
  expect((await site.whys()).sort()).toEqual(["kept empty by 'ready'", "kept on by 'min'"]);
  const shape = { role: "lab", cpus: 4, command: "work 600" };
  const scheduler = new Scheduler({ ...site.cluster.connection, framework: queueFramework(shape) });
  let left = 2;
  void scheduler
    .run({
      async OFFERS({ offers }) {
        for (const offer of offers)
          await scheduler.launch(
            offer,
            queueTasks(shape, offer).filter(() => left-- > 0),
          );
      },
    })
    .catch(() => {});
  await site.cluster.advance("3min");
  expect(site.on()).toHaveLength(3);
  await site.cluster.advance("15min");
  expect([site.on().length, site.starts()]).toEqual([2, 3]);
});

test("filling the room that was free does not delay a machine", async () => {
  const site = await open([CLOUD], { agents: { fixed: "cpus:16;mem:8192" } });
  await site.submit(3_600, { instances: 40 });
  await site.cluster.advance("30s");
  expect(site.starts()).toBe(6);
});

test("one faulty machine rules out its fleet for only an hour", async () => {
  const site = await open([GPU], { agent: () => ({ resources: SIZE }) });
  const run = await site.submit(100, { gpus: 1, instances: 3 });
  await site.cluster.advance("50min");
  site.behavior.agent = () => ({});
  expect([site.starts(), site.on()]).toEqual([3, []]);
  await site.cluster.advance("20min");
  expect(await site.stateOf(run)).toBe("FINISHED");
});
