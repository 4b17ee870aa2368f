/** Routine work sends no alert, and the alerts cost an idle cluster nothing. */
import { expect, test } from "vitest";
import { judgeHarmless } from "../../support/operator-judge.ts";
import { sample } from "../../support/repetitions.ts";
import { app } from "../api/shell.ts";
import { db, on, openShop, web } from "./shop.ts";

const ANYWHERE = [db(), web(on("south|west"))];
const startsAfter = (shop, ms) => (task) => shop.after(ms, () => shop.start(task));

const ROUTINES = {
  async "a rolling update with slow starts"(shop) {
    shop.launches.web = startsAfter(shop, 50_000);
    await shop.change(db(), web({ cmd: "web 2", ...on("south|west") }));
    await shop.watch(120);
    expect(shop.running()).toEqual(["db", "web 2", "web 2"]);
  },
  async "an update that stops the database for 45 s"(shop) {
    shop.launches.db = startsAfter(shop, 45_000);
    await shop.change(db({ cmd: "db 2" }), ANYWHERE[1]);
    await shop.watch(60);
    expect(shop.running()).toContain("db 2");
  },
  async "a first deployment that pulls its image for five minutes"(shop) {
    shop.launches.slow = startsAfter(shop, 300_000);
    await shop.deploy(app("slow", { cmd: "slow" }));
    await shop.watch(310);
  },
  async "a drain, and a reboot of the drained machine"(shop) {
    const { hostname, id } = shop.tasks("web")[0].agent;
    await shop.operator.drainAgent({ agent_id: id });
    await shop.watch(60);
    expect(shop.hosts()).not.toContain(hostname);
    shop.cutPower(hostname);
    await shop.watch(180);
    shop.boot(hostname);
    await shop.watch(10);
    await shop.rimrock(`agent reactivate ${hostname}`);
  },
  async "a volume move"(shop) {
    await shop.change(db(on("north|west")), ANYWHERE[1]);
    await shop.watch(10);
    const agent = shop.agent("west").id;
    const [copy] = (await shop.operator.volumes.create("/shop/db", { agent, temporary: true }))
      .volumes;
    await shop.watch(10);
    await shop.operator.volumes.pause(copy.id);
    await shop.watch(40);
    await shop.operator.volumes.attach(copy.id);
    await shop.watch(10);
    expect(shop.tasks("db")[0].agent.hostname).toBe("west");
  },
  async "ten busy minutes"(shop) {
    for (let minute = 0; minute < 10; minute++) {
      await shop.rimrock(`service scale /shop/web ${minute % 2 ? 3 : 6}`);
      await shop.rimrock(`run --detach --cpus 4 -- batch ${minute}`);
      // Under load, one instance at a time misses a check.
      const [slow] = shop.tasks("web");
      shop.setHealthy(slow, false);
      await shop.watch(20);
      shop.setHealthy(slow, true);
      await shop.watch(40);
      for (const task of shop.tasks("batch")) task.end("TASK_FINISHED");
    }
  },
  async "a single crash of all instances"(shop) {
    for (const task of [...shop.tasks("web"), ...shop.tasks("db")]) shop.crash(task);
  },
  async "a link that is down for 20 s"(shop) {
    await shop.reportLinks(["north", shop.tasks("web")[0].agent.hostname]);
    await shop.watch(20);
    await shop.reportLinks();
  },
  async "restarts of an agent and of the control plane"(shop) {
    shop.agent("north").disconnect();
    await shop.watch(20);
    shop.agent("north").reconnect();
    shop.cluster.restartFramework();
    await shop.cluster.restartMaster();
  },
  async "stopping a service, and starting it slowly"(shop) {
    await shop.deploy(app("tool", { cmd: "tool" }));
    await shop.rimrock("service stop tool");
    await shop.watch(100);
    shop.launches.tool = startsAfter(shop, 100_000);
    await shop.rimrock("service start tool");
  },
};

test.each(sample(4, Object.entries(ROUTINES)))("no alert is sent for %s", async (_, routine) => {
  const shop = await openShop(ANYWHERE);
  await routine(shop);
  await shop.watch(120);
  expect(judgeHarmless(shop.observed)).toEqual([]);
});

test("a failed migration alerts as a failed deployment, while the old version serves", async () => {
  const shop = await openShop();
  shop.launches.migrate = shop.crash;
  await shop.change(db(), web({ cmd: "web 2", rimrock: { before: "migrate" } }));
  await shop.watch(120);
  expect(new Set(shop.observed.alerts.map(({ type }) => type))).toEqual(
    new Set(["service.failed"]),
  );
  expect(shop.observed.calls.every(({ ok }) => ok)).toBe(true);
});

test.each([
  ["a healthy cluster", () => {}],
  ["a lasting outage", (shop) => shop.setHealthy(shop.tasks("db")[0], false)],
])("%s sets no timer in the services framework", async (_, inflict) => {
  const shop = await openShop();
  shop.crash(shop.tasks("web")[0]);
  inflict(shop);
  await shop.cluster.advance(600_000);
  const { billed } = shop.cluster.plane.framework("services");
  const before = { ...billed };
  await shop.cluster.advance(3_600_000);
  expect(billed).toEqual(before);
});
