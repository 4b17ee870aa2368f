import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";

const checked = (times = {}) => ({ healthChecks: [{ maxConsecutiveFailures: 0, ...times }] });
const SLOW = checked({ gracePeriodSeconds: 1_800 });
const WEB = { name: "web", cpus: 0.1, ports: ["http"], ...checked() };
const BEHAVIORS = { bad: { healthy: false }, slow: { healthy: "15min" }, migrate: {} };

function open(agents: unknown = 2) {
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  cluster.tasks(({ command }) => BEHAVIORS[command] ?? { healthy: "1s" });
  const { services } = cluster.operator;
  return {
    cluster,
    async deploy(file: object, time = "0s") {
      await cluster.wait(services.deploy(file, { force: true, anyway: true }));
      await cluster.advance(time);
    },
    async minutesLeft() {
      const [{ deadline }] = (await cluster.wait(services.deployments())).deployments;
      return Math.round((Date.parse(deadline) - cluster.connection.clock.now()) / 60_000);
    },
    running: () => cluster.ran().flatMap((it) => (it.state === "running" ? it.command : [])),
  };
}

const ONE_BY_ONE = { upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 0 } };
const COMPOSE = { ...checked({ gracePeriodSeconds: 90 }), taskKillGracePeriodSeconds: 10 };

test.each([
  ["only defaults", 10, { instances: 30, ...ONE_BY_ONE }],
  ["Compose's defaults", 10, { ...COMPOSE, instances: 7, rimrock: { checkRules: { retries: 3 } } }],
  ["a grace period", 40, SLOW],
  ["a delay", 30, checked({ delaySeconds: 1_200 })],
  ["a proof time", 30, { healthChecks: [], rimrock: { proofSeconds: 1_200 } }],
  ["a drain time", 30, { rimrock: { drainSeconds: 1_200 } }],
  ["a kill grace period", 30, { taskKillGracePeriodSeconds: 1_200 }],
  ["a set's wait", 30, { rimrock: { set: { waitSeconds: 1_200 } } }],
  ["7 instances", 220, { ...SLOW, instances: 7 }],
  ["8 instances", 130, { ...SLOW, instances: 8 }],
  ["8 instances at once", 40, { ...SLOW, instances: 8, rimrock: { whenFull: "wait" } }],
  ["8 instances one by one", 250, { ...SLOW, instances: 8, ...ONE_BY_ONE }],
  ["an instance per agent", 70, { ...SLOW, rimrock: { everyAgent: true } }],
  ["endless waits", 525_600, { taskKillGracePeriodSeconds: 2_000_000_000 }],
  ["a deadline in the file", 10, { ...SLOW, rimrock: { deadlineSeconds: 600 } }],
  ["a step, which may borrow,", 60, { rimrock: { before: "migrate", drainSeconds: 7_200 } }],
])("an update with %s has %i min", async (_, minutes, fields) => {
  const { deploy, minutesLeft } = open();
  await deploy({ ...WEB, ...fields, command: "v1" }, "20s");
  await deploy({ ...WEB, ...fields, command: "bad" });
  expect(await minutesLeft()).toBe(minutes);
});

test("a pod has the waits of its slowest containers", async () => {
  const { deploy, minutesLeft } = open();
  const exec = { command: { shell: "bad" } };
  const containers = [
    { name: "a", healthCheck: { exec, gracePeriodSeconds: 600 } },
    { name: "b", lifecycle: { killGracePeriodSeconds: 300 } },
  ].map((it) => ({ ...it, exec, resources: { cpus: 0.1, mem: 32 } }));
  await deploy({ id: "pod", containers });
  expect(await minutesLeft()).toBe(25);
});

test("the old version's time to stop counts, and a failure states the real deadline", async () => {
  const { cluster, deploy, running } = open();
  await deploy({ ...WEB, command: "v1", taskKillGracePeriodSeconds: 300 }, "20s");
  await deploy({ ...WEB, command: "bad" }, "14min");
  expect(running()).toEqual(["v1", "bad"]);
  await cluster.advance("2min");
  expect(running()).toEqual(["v1"]);
  expect(await cluster.cli("service show web")).toContain("become healthy within 15 min");
});

test("slow instances are updated one by one on a full cluster", async () => {
  const { deploy, running } = open({ m: "cpus:3;mem:4096" });
  const web = { ...WEB, ...checked({ gracePeriodSeconds: 960 }), cpus: 1, instances: 3 };
  await deploy({ ...web, command: "v1" }, "20s");
  await deploy({ ...web, command: "slow" }, "50min");
  expect(running()).toEqual(["slow", "slow", "slow"]);
});

test.each([SLOW, { rimrock: { deadlineSeconds: 1_200 } }])(
  "a service waits as long as its indirect dependency may take, despite an outage",
  async (fields) => {
    const { cluster, deploy, running } = open();
    const after = (name: string, other: string) => ({
      ...{ ...WEB, name, command: name, dependencies: [other] },
      rimrock: { dependsOn: { [other]: { condition: "healthy" } } },
    });
    const db = { ...WEB, ...fields, name: "db", command: "slow" };
    await deploy({ id: "shop", apps: [db, after("api", "db"), after("web", "api")] }, "1min");
    cluster.master.restart("1min");
    await cluster.advance("2min");
    const { deployments } = await cluster.wait(cluster.operator.services.deployments());
    const leftMs = Date.parse(deployments[0].deadline) - cluster.connection.clock.now();
    expect(leftMs).toBeGreaterThan(15 * 60_000);
    await cluster.advance("13min");
    expect(running()).toEqual(["slow", "api", "web"]);
    expect(await cluster.cli("service show shop/web")).not.toContain("did not");
  },
);

test("a Compose migration, which may borrow, has at most an hour", async () => {
  const { deploy, minutesLeft } = open();
  const once = { ...WEB, name: "once", command: "migrate", taskKillGracePeriodSeconds: 7_200 };
  const rimrock = { dependsOn: { once: { condition: "completed" } } };
  const web = { ...WEB, command: "v1", dependencies: ["once"], rimrock };
  await deploy({ id: "shop", apps: [{ ...once, rimrock: { restart: "no" } }, web] });
  expect(await minutesLeft()).toBe(60);
});
