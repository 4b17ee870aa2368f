/** An alert follows what users notice when a problem shrinks, returns, or only looks like one. */
import { describe, expect, test } from "vitest";
import { GPU_FAILURES_ATTRIBUTE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import { machine } from "../api/project.ts";
import { app } from "../api/shell.ts";
import { db, on, openShop, web } from "./shop.ts";

const HOUR_MS = 3_600_000;
const alertsOf = async (shop, subject) =>
  (await shop.alerts()).filter(({ type }) => type.startsWith(subject) && type !== "service.failed");
const verbs = async (shop, subject = "service") =>
  (await alertsOf(shop, subject)).map(({ type }) => type.split(".")[1]).join(" ");
const texts = async (shop, subject = "service") =>
  (await alertsOf(shop, subject)).map(describeEvent);

/** The next launches of the command crash after a second. Later ones work. */
function crashLaunches(shop, name, count) {
  let left = count;
  shop.launches[name] = (task) => {
    shop.start(task);
    if (left-- > 0) shop.after(1_000, () => shop.crash(task));
  };
}

describe("a partial problem", () => {
  test("ends an outage, and does not hide the next one", async () => {
    const constraints = [["hostname", "UNIQUE"]];
    const shop = await openShop([
      app("etcd", { instances: 3, constraints, rimrock: { set: true } }),
    ]);
    const step = async (action, names) => {
      for (const name of names) action(name);
      await shop.cluster.advance(100_000);
      return await verbs(shop);
    };
    expect(await step(shop.cutPower, ["north", "south", "west"])).toMatch(/^(degraded )?down$/);
    expect(await step(shop.boot, ["north", "south"])).toMatch(/down up degraded$/);
    expect((await texts(shop)).slice(-2)).toEqual([
      expect.stringContaining("is partly up again"),
      expect.stringContaining("west, which is unreachable"),
    ]);
    expect(await step(shop.cutPower, ["north", "south"])).toMatch(/down up degraded down$/);
  });

  test("is not announced while the instances return one after another", async () => {
    const shop = await openShop();
    for (const task of shop.tasks("web")) shop.setHealthy(task, false);
    await shop.cluster.advance(40_000);
    for (const task of shop.tasks("web")) {
      shop.setHealthy(task, true);
      await shop.cluster.advance(25_000);
    }
    expect(await verbs(shop)).toBe("down up");
  });

  test("is all that one crashing instance among serving ones causes", async () => {
    const shop = await openShop([web({ instances: 5 })]);
    shop.launches.web = (task) => {
      shop.start(task);
      shop.after(10_000, () => shop.launches.web && shop.crash(task));
    };
    shop.crash(shop.tasks("web")[0]);
    await shop.cluster.advance(70_000);
    expect(await verbs(shop)).toBe("degraded");
    expect((await texts(shop))[0]).toMatch(/failed \d times.*status 7/);
    delete shop.launches.web;
    await shop.cluster.advance(120_000);
    expect(await verbs(shop)).toBe("degraded up");
  });

  test("lasts while an update has yet to replace the failing instance", async () => {
    const shop = await openShop([web()]);
    shop.setHealthy(shop.tasks("web")[0], false);
    await shop.cluster.advance(40_000);
    shop.launches.slow = () => {};
    await shop.change(web({ cmd: "slow", rimrock: { canaries: 1 } }));
    await shop.cluster.advance(60_000);
    expect(shop.running()).toEqual(["slow", "web", "web"]);
    expect(await verbs(shop)).toBe("degraded");
  });
});

test.each([
  ["a rolling update", (shop) => shop.change(web({ instances: 1, cmd: "web 2" }))],
  ["scaling", (shop) => shop.rimrock("service scale /shop/web 2")],
])("a series of crashes that has ended does not count during %s", async (_, change) => {
  const shop = await openShop([web({ instances: 1 })]);
  crashLaunches(shop, "web", 3);
  shop.crash(shop.tasks("web")[0]);
  await shop.cluster.advance(HOUR_MS);
  expect(await verbs(shop)).toBe("down up");
  shop.launches.web = (task) => {
    delete shop.launches.web;
    shop.crash(task);
  };
  await change(shop);
  await shop.cluster.advance(120_000);
  expect(await verbs(shop)).toBe("down up");
});

test("a first deployment that has crashed is not up until its fix is ready", async () => {
  const shop = await openShop([]);
  shop.launches.broken = shop.crash;
  shop.launches.fixed = () => {};
  await shop.change(web({ cmd: "broken", instances: 1, rimrock: { crashLimit: 100 } }));
  await shop.cluster.advance(20_000);
  const fix = { id: "/shop", apps: [web({ cmd: "fixed", instances: 1 })] };
  await shop.rimrock("service deploy - -y --force", fix);
  await shop.cluster.advance(200_000);
  expect(await verbs(shop)).toBe("down");
  shop.start(shop.tasks("fixed")[0]);
  await shop.cluster.advance(30_000);
  expect(await verbs(shop)).toBe("down up");
});

describe("a pool with a minimum of 0", () => {
  async function open() {
    const pool = { min: 0, max: 3, idleSeconds: 10 };
    const shop = await openShop([app("pool", { cmd: "pool", ...on("west"), rimrock: { pool } })]);
    const demand = async (count, ms) => {
      await shop.cluster.until(shop.services.demand("/shop/pool", count));
      await shop.cluster.advance(ms);
      return await verbs(shop);
    };
    return { shop, demand };
  }

  test("has five minutes to start, also while it grows", async () => {
    const { shop, demand } = await open();
    await shop.rimrock("agent deactivate west");
    expect(await demand(1, 10_000)).toBe("");
    expect(await demand(2, 350_000)).toBe("");
    expect(await demand(2, 20_000)).toBe("down");
    expect(await demand(0, 20_000)).toBe("down up");
    expect((await texts(shop))[1]).toContain("was scaled to zero");
  });

  test("is down when it has served, and cannot be placed", async () => {
    const { shop, demand } = await open();
    await demand(1, HOUR_MS);
    await shop.rimrock("agent deactivate west");
    await shop.end("pool", "TASK_KILLED");
    expect(await demand(1, 100_000)).toBe("down");
  });
});

describe("an exit with code 0", () => {
  const cache = ({ rimrock, ...more } = {}) =>
    db({
      ...{ id: "cache", cmd: "cache", volumes: undefined, healthChecks: [], ...more },
      rimrock: { restart: "on-failure", ...rimrock },
    });
  const mapped = (mapping) => ({ container: { type: "MESOS", portMappings: [mapping] } });
  const published = {
    ...mapped({ containerPort: 6379 }),
    rimrock: { publish: [{ port: 6379, containerPort: 6379 }] },
  };
  const needs = (condition) =>
    web({ dependencies: ["cache"], rimrock: { dependsOn: { cache: { condition } } } });

  test.each([
    ["a published port", [cache(published)], 0, "down"],
    ["a host port", [cache(mapped({ containerPort: 6379, hostPort: 0 }))], 0, "down"],
    ["a dependent that needs it healthy", [cache(), needs("healthy")], 0, "down"],
    ["a dependent, after an hour", [cache(), needs("started")], HOUR_MS, "down"],
    ["a dependent, after half an hour", [cache(), needs("started")], HOUR_MS / 2, ""],
    ["no dependent", [cache()], HOUR_MS, ""],
    ["only the default port", [app("cache", { cmd: "cache", rimrock: { restart: "no" } })], 0, ""],
  ])("of a service with %s", async (_, apps, ms, expected) => {
    const shop = await openShop(apps);
    await shop.cluster.advance(ms);
    await shop.end("cache");
    await shop.cluster.advance(40_000);
    expect(await verbs(shop)).toBe(expected);
    const ids = (await shop.status()).map(({ about }) => about.id);
    expect(ids).toEqual(expected ? ["/shop/cache"] : []);
  });

  test("of a one-shot with a volume is no problem when its machine is lost", async () => {
    const volumes = [{ containerPath: "data", mode: "RW", shared: { name: "data", size: 10 } }];
    const shop = await openShop([cache({ container: { type: "MESOS", volumes } })]);
    await shop.end("cache");
    shop.cutPower("north");
    await shop.cluster.advance(200_000);
    expect(await texts(shop)).toEqual([]);
    const { json } = await shop.cluster.request("GET", "/events/search?types=service.stuck");
    expect(json.events).toEqual([]);
  });
});

describe("the alert for an obstructed agent", () => {
  async function open() {
    const shop = await openShop([]);
    const step = async (action, ms) => {
      await action(shop.agent("west"));
      await shop.cluster.advance(ms);
      return await verbs(shop, "agent");
    };
    expect(await step((it) => it.obstruct("its disk is full"), 5_000)).toBe("down");
    return { shop, step };
  }

  test.each([5_000, 200_000])("stays open if it is stopped for %i ms", async (ms) => {
    const { step } = await open();
    expect(await step((it) => it.stop(), ms)).toBe("down");
    // The new process registers before it has checked its machine.
    expect(await step((it) => it.reconnect(), 20_000)).toBe("down");
    expect(await step((it) => it.obstruct("its disk is full"), 200_000)).toBe("down");
    expect(await step((it) => it.obstruct(undefined), 1_000)).toBe("down up");
  });

  test("ends if the next process finds no obstacle", async () => {
    const { shop, step } = await open();
    await step((it) => it.stop(), 5_000);
    expect(await step((it) => it.reconnect(), 10_000)).toBe("down");
    expect(await step(() => shop.cluster.restartMaster(), 40_000)).toBe("down up");
  });

  test("does not return after a drain and a repair", async () => {
    const { shop, step } = await open();
    expect(await step(({ id }) => shop.operator.drainAgent({ agent_id: id }), 5_000)).toBe(
      "down up",
    );
    await step((it) => it.reboot(), 5_000);
    expect(await step(() => shop.rimrock("agent reactivate west"), 100_000)).toBe("down up");
  });
});

test("a machine that returns with a withdrawn GPU ends one alert, and renews the other", async () => {
  const shop = await openShop([]);
  await shop.cluster.addAgent(machine("gpu", 8, { attributes: `${GPU_FAILURES_ATTRIBUTE}:xid` }));
  for (const action of [shop.cutPower, shop.boot]) {
    action("gpu");
    await shop.cluster.advance(100_000);
  }
  expect(await verbs(shop, "agent")).toBe("down down up down");
  expect((await texts(shop, "agent")).slice(1)).toEqual([
    "Agent gpu is unreachable",
    "Agent gpu can start tasks again",
    "Agent gpu has withdrawn GPUs: xid",
  ]);
});

test("the alert for an instance that cannot be placed again says what stopped it", async () => {
  const shop = await openShop([web()]);
  await shop.cluster.advance(HOUR_MS);
  shop.agent("south").obstruct("the Docker daemon does not respond");
  for (const task of shop.tasks("web")) task.end("TASK_FAILED", "Docker is down");
  await shop.cluster.advance(100_000);
  expect(await texts(shop)).toEqual([
    expect.stringMatching(/is down\. .* excluded .*\. Last failure on south: Docker is down\.$/),
  ]);
});
