/** Autoscaling while a service is updated, warms up or is overloaded. */
import { expect, test } from "vitest";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

const pool = { min: 2, max: 8, idleSeconds: 10 };
const CPU = { pool: { ...pool, cpu: { targetPercent: 50 } } };
const healthChecks = [{ protocol: "COMMAND", command: { value: "up" }, maxConsecutiveFailures: 0 }];
const appWith =
  (fields: object) =>
  (cmd: string, rimrock: object = {}) =>
    app("/w", { cmd, healthChecks, ...fields, rimrock: { pool, ...rimrock } });
const KINDS = {
  app: appWith({}),
  tight: appWith({ upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 0 } }),
  half: appWith({ upgradeStrategy: { minimumHealthCapacity: 0.5, maximumOverCapacity: 1 } }),
  volume: appWith({
    ...WITH_VOLUME,
    upgradeStrategy: { minimumHealthCapacity: 0.9, maximumOverCapacity: 0 },
  }),
  pod: (shell: string, rimrock: object = {}) => ({
    id: "/w",
    containers: [
      {
        name: "main",
        resources: { cpus: 1, mem: 32 },
        exec: { command: { shell } },
        healthCheck: { exec: { command: { shell: "up" } } },
      },
    ],
    rimrock: { pool, drainSeconds: 0, ...rimrock },
  }),
};

/** Tasks with the command "slow" do not become healthy by themselves. */
async function open(first: object) {
  const shell = await openShell({
    agents: [{ resources: "cpus:32;mem:9000;disk:9000;ports:[31000-31099]" }],
    observeFramework: (name) => (state) => () => {
      if (name === "services") expect(brokenInvariant(state as State)).toBeUndefined();
    },
  });
  const { cluster } = shell;
  cluster.onLaunch = (task) => {
    task.run();
    if (task.info.command?.value !== "slow") task.setHealthy(true);
  };
  const apply = async (definition: object) => {
    const { status, text } = await cluster.request("POST", "/services", definition);
    expect(status, text).toBeLessThan(300);
    await cluster.advance(10_000);
  };
  await apply(first);
  return {
    ...shell,
    apply,
    tasks: (cmd: string) => cluster.tasks().filter(({ info }) => info.command?.value === cmd),
    async demand(count: number) {
      await shell.run(`demand w ${count}`);
      await cluster.advance(30_000);
    },
  };
}

const UPDATES = [
  { cmd: "new", canaries: 1, verb: "promote", winner: "new" },
  { cmd: "slow", canaries: 1, verb: "cancel", winner: "old" },
  { cmd: "slow", canaries: 0, verb: "cancel", winner: "old" },
];

test.each(Object.keys(KINDS).flatMap((kind) => UPDATES.map((it) => ({ kind, ...it }))))(
  "the proven version follows demand: $kind, $cmd version, $canaries canaries",
  async ({ kind, cmd, canaries, verb, winner }) => {
    const it = await open(KINDS[kind]("old"));
    await it.apply(KINDS[kind](cmd, { canaries }));
    const trying = it.tasks(cmd).length;
    for (const demand of [8, 3, 6]) {
      await it.demand(demand);
      // An instance with a volume is updated in place.
      const proven = kind === "volume" ? demand - 1 : demand;
      expect([it.tasks("old").length, it.tasks(cmd).length]).toEqual([proven, trying]);
    }
    await it.run(`${verb} w`);
    await it.cluster.advance(60_000);
    expect([it.tasks(winner).length, it.cluster.tasks().length]).toEqual([6, 6]);
  },
);

test("the proven version follows demand after an update has failed without a rollback", async () => {
  const it = await open(KINDS.app("old"));
  await it.apply(KINDS.app("slow", { rollBack: false, deadlineSeconds: 5 }));
  await it.demand(8);
  expect(it.tasks("old")).toHaveLength(8);
});

test("a pool that shrinks beside a canary keeps its busy instances", async () => {
  const busy = { pool: { ...pool, min: 0, busy: { cmd: "busy" } } };
  const it = await open(KINDS.app("old", busy));
  await it.demand(6);
  await it.apply(KINDS.app("new", { ...busy, canaries: 1 }));
  const old = it.tasks("old");
  for (const [at, task] of old.entries()) task.measure("busy", { value: at < 4 ? 1 : 0 });
  await it.demand(0);
  expect(it.tasks("old")).toEqual(old.slice(4));
});

test.each(["app", "pod"])("CPU use counts from the first readiness on: %s", async (kind) => {
  const it = await open(KINDS[kind]("slow", CPU));
  const tasks = it.tasks("slow");
  const after = async (change: (task: (typeof tasks)[number]) => void) => {
    tasks.forEach(change);
    await it.cluster.advance(5_000);
    return it.tasks("slow").length;
  };
  expect(await after((task) => task.measure("cpu", { value: 1 }))).toBe(2);
  expect(await after((task) => task.setHealthy(true))).toBe(2);
  expect(await after((task) => task.setHealthy(false))).toBe(2);
  expect(await after((task) => task.measure("cpu", { value: 1 }))).toBe(4);
});

test("CPU use is compared with each instance's own size, not with its canary's", async () => {
  const it = await open(KINDS.app("old", CPU));
  await it.apply(appWith({ cpus: 4 })("new", { ...CPU, canaries: 1 }));
  for (const task of it.tasks("old")) task.measure("cpu", { value: 1 });
  await it.cluster.advance(5_000);
  expect(it.tasks("old")).toHaveLength(4);
});

test("an overloaded source still runs the demand command", async () => {
  const demand = { from: "/boss", cmd: "count" };
  const boss = app("/boss", { healthChecks });
  const it = await open([boss, KINDS.app("old", { pool: { ...pool, demand } })]);
  it.tasks("serve")[0].setHealthy(false);
  await it.cluster.advance(5_000);
  it.tasks("serve")[0].measure("demand", { value: 5 });
  await it.cluster.advance(5_000);
  expect(it.tasks("old")).toHaveLength(5);
});

test("plans and the audit log show a pool's bounds, and its minimum must fit", async () => {
  const it = await open(app("/w", { instances: 4 }));
  const pooled = app("/w", { rimrock: { pool } });
  expect((await it.deploy(pooled, "--plan")).out).toMatch(/instances: 4 \S+ "?2 to 8/);
  expect((await it.deploy(pooled, "--plan --json")).out.replace(/\s/g, "")).toContain(
    '"instances":{"before":4,"after":4}',
  );
  await it.deploy(pooled);
  expect((await it.start("audit").end()).out).toMatch(/instances +4 +2 to 8/);
  const huge = await it.deploy(app("/w", { rimrock: { pool: { min: 40, max: 50 } } }), "--plan");
  expect(huge.out + huge.err).toContain("Only 32 of 40 instances");
});
