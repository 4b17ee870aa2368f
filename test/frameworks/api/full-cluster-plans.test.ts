/** Each plan on a full cluster is compared with what then happens. */
import { describe, expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";
import { HOST_OPTIONS } from "../../../agent/testing/test-world.ts";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import { replaceVolumes } from "../../../worker/sdk/volume-operations/replace.ts";

const SLOT = { cpus: 1, mem: 1_024 };
const BEHAVIORS = { "./migrate": { exits: 0, after: "5s" }, "./train": { stops: "never" } };
const SHARE = ["role preemptible ml=30s"];
const PRIORITY = [...SHARE, "role priority shop=10"];
const GUARANTEE = [...SHARE, "quota set shop --guarantee cpus=7 --guarantee mem=7168"];
const RECLAIM = "policy set drf --reclaim-after ";
const EXPLICIT = { upgradeStrategy: { minimumHealthCapacity: 1 } };
const MIGRATES = { rimrock: { before: "./migrate" } };
const CANARIES = { rimrock: { canaries: 2 } };

/** Three machines have four slots each. With `full: "cpus"`, they have memory to spare. */
async function crowded({
  full = "mem",
  lines = [],
  names = ["web"],
  queue = 500,
  migrates = false,
  racks = { a: "x", b: "x", c: "y" },
  train = {},
  ...web
} = {}) {
  const resources = `cpus:4;disk:1000;mem:${full === "mem" ? 4_096 : 16_384}`;
  const inRack = (rack) => ({ resources, attributes: `rack:${rack}` });
  const seen = { master: undefined };
  const cluster = new TestCluster({
    agents: Object.fromEntries(Object.entries(racks).map(([name, rack]) => [name, inRack(rack)])),
    [HOST_OPTIONS]: () => ({ observeMaster: (master) => void Object.assign(seen, { master }) }),
  });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  cluster.tasks(({ command }) => BEHAVIORS[command] ?? { healthy: "10s" });
  const { services, runs } = cluster.operator;
  const healthChecks = [{ path: "/", intervalSeconds: 2, maxConsecutiveFailures: 0 }];
  const base = { kind: "service", role: "shop", ports: ["http"], healthChecks, ...SLOT, ...web };
  const deploy = (fields, options) => {
    const file = names.map((name) => ({ ...base, name, command: "./serve 2", ...fields }));
    return cluster.wait(services.deploy(migrates ? withMigration(file[0]) : file, options));
  };
  const tasks = (prefix, state = "running") =>
    cluster.ran().filter((it) => it.command.startsWith(prefix) && it.state === state);
  await cluster.advance("1s");
  await deploy({ command: "./serve 1" });
  await cluster.advance("60s");
  await cluster.wait(
    runs.create({ role: "ml", command: "./train", ...SLOT, instances: queue, ...train }),
  );
  await cluster.advance("10s");
  for (const line of lines) await cluster.cli(line);
  /** Returns the fewest healthy instances. */
  async function watch(seconds) {
    expect(checkInvariants(seen.master)).toEqual([]);
    let fewest = Infinity;
    for (let left = seconds; left > 0; left -= 2) {
      await cluster.advance("2s");
      const sinceMs = cluster.connection.clock.now() - 10_000;
      fewest = Math.min(fewest, tasks("./serve").filter((it) => it.startedMs <= sinceMs).length);
    }
    return fewest;
  }
  async function follow(advice) {
    const commands = [...advice.matchAll(/`rimrock (team set [^`]+)`/g)];
    expect(commands).not.toEqual([]);
    for (const [, line] of commands) await cluster.cli(line.replace("TEAM", "ml"));
  }
  /** It holds all free room, and waits for tasks that never end. */
  async function queueGang(instances, role = "lab", fields = {}) {
    await cluster.wait(
      runs.create({ role, command: "./gang", ...SLOT, instances, gang: {}, ...fields }),
    );
    await watch(20);
  }
  return { cluster, services, deploy, tasks, watch, follow, queueGang };
}

/** What `depends_on` with `service_completed_successfully` becomes. */
function withMigration(web) {
  const once = { kind: "service", name: "shop/once", role: "shop", command: "./migrate", ...SLOT };
  const dependsOn = { "/shop/once": { condition: "completed" } };
  return [
    { ...once, env: { FOR: web.command }, rimrock: { restart: "no" } },
    { ...web, dependencies: ["/shop/once"], rimrock: { dependsOn } },
  ];
}

const textOf = ({ services }) =>
  services.flatMap((it) => [it.summary, it.misfit?.why, ...(it.warnings ?? [])]).join(" ");

describe("the plan of an update", () => {
  const LIMIT = (cpus) => [`quota set shop --limit cpus=${cpus}`];
  const SLOW = (notice) => [`role preemptible ml=${notice}`, PRIORITY[1]];
  const FIXED = { ports: undefined, requirePorts: true, portDefinitions: [{ port: 31_000 }] };
  test.each([
    [/borrow/, { full: "cpus" }, {}],
    [/borrow/, { full: "cpus", instances: 8, lines: SHARE }, {}],
    [/borrow/, { full: "cpus", lines: SLOW("8min") }, {}],
    [/step.*borrow.*Update.*borrow/, { full: "cpus" }, MIGRATES],
    [/^(?!.*(borrow|stop))/, { queue: 10 }, MIGRATES],
    [/only 1 instance serves/, { instances: 2, lines: SHARE }, {}],
    [/2 instances stop/, { instances: 8 }, {}],
    [/2 instances stop/, { instances: 8, queue: 3 }, {}],
    [/1 instance stops/, { full: "cpus", instances: 4, lines: LIMIT(4) }, {}],
    [/1 instance stops/, { full: "cpus", instances: 3, ...FIXED }, {}],
    [/preempts/, { lines: SHARE }, {}],
    [/preempts/, { lines: SHARE, names: ["api", "web"] }, {}],
    [/preempts/, { lines: SHARE, instances: 2 }, { mem: 1_500 }],
    [/preempts/, { lines: SHARE, instances: 2 }, MIGRATES],
    [/preempts/, { lines: SHARE, instances: 3, full: "cpus" }, CANARIES],
    [/preempts/, { lines: PRIORITY, instances: 2, full: "cpus" }, {}],
    [/preempts/, { lines: PRIORITY }, EXPLICIT],
    [/preempts.*up to 30 s/, { lines: [...SHARE, `${RECLAIM}30s`] }, EXPLICIT],
    [/preempts.*up to 90 s/, { lines: [...SHARE, `${RECLAIM}1h --min-run-time 90s`] }, {}],
    [/borrow/, { full: "cpus", lines: [...SHARE, `${RECLAIM}30s`] }, {}],
    [/preempts/, { lines: PRIORITY }, { instances: 3 }],
    [/preempts/, { lines: GUARANTEE, instances: 6 }, EXPLICIT],
    [/^(?!.*preempts)/, { lines: PRIORITY, instances: 3 }, { instances: 2 }],
    [/^(?!.*preempts)/, { lines: PRIORITY, instances: 7, full: "cpus" }, { instances: 5 }],
    [/preempts/, { lines: PRIORITY, instances: 9 }, { instances: 8 }],
    [/preempts/, { lines: PRIORITY, instances: 3 }, { instances: 2, ...EXPLICIT }],
    [/^(?!.*stall)/, { instances: 3 }, { instances: 2, ...EXPLICIT }],
    [/keeping at least 7 .*1 instance stops/, { instances: 9 }, { instances: 8 }],
    [/stall/, {}, {}],
    [/stall/, { lines: SHARE, full: "cpus" }, EXPLICIT],
    [/stall/, { lines: SHARE, instances: 5 }, CANARIES],
    [/stall.*notice of 60 min/, { lines: SLOW("1h") }, {}],
    [/stall.*quota/, { lines: [...PRIORITY, ...LIMIT(1)] }, {}],
    [/stall/, { instances: 2 }, { constraints: [["hostname", "LIKE", ".*"]] }],
    [/stall.*add an agent that/, { instances: 3, ...FIXED }, EXPLICIT],
    [
      /within 2\d min.*stall.*after 2\d min/,
      {},
      { rimrock: { proofSeconds: 900 }, healthChecks: [] },
    ],
    [/preempts/, { lines: SHARE, queue: 10 }, { mem: 4_096 }],
    [/^(?!.*stops).*Only 2 of 3/, { instances: 2 }, { instances: 3 }],
    [/stall.*quota/, { lines: [...SHARE, ...LIMIT(1)] }, {}],
    [/To make room/, { instances: 2 }, MIGRATES],
    [/Only 1 of 3/, { lines: SHARE }, { command: "./serve 1", instances: 3 }],
  ])("says %s for %j and %j", async (expected, options, change) => {
    const it = await crowded(options);
    const { plan } = await it.deploy(change);
    const text = textOf(plan);
    expect(text).toMatch(expected);
    const misfits = plan.services.flatMap(({ misfit }) => misfit ?? []);
    const kept = Number(/keeping at least (\d+)/.exec(text)?.[1] ?? 0);
    expect(await it.watch(240)).toBeGreaterThanOrEqual(kept);
    const wanted = change.rimrock?.canaries ?? change.instances ?? options.instances ?? 1;
    const isDone = it.tasks(change.command ?? "./serve 2").length >= wanted;
    expect(isDone).toBe(misfits.every(({ preempts }) => preempts));
    if (isDone) expect(it.tasks("./train", "killed").length > 0).toBe(misfits.length > 0);
  });

  test.each([
    [{}, {}],
    [{ lines: [...SHARE, "role priority ml=5"] }, EXPLICIT],
    [{ role: "*" }, EXPLICIT],
    [{ role: "shop/eu", instances: 6, lines: SHARE }, CANARIES],
  ])("has advice that works for %j and %j", async (options, change) => {
    const it = await crowded(options);
    await it.follow(textOf((await it.deploy(change, { plan: true })).plan));
    expect(textOf((await it.deploy(change)).plan)).toMatch(/preempts/);
    await it.watch(120);
    expect(it.tasks("./serve 2").length).toBe(change.rimrock?.canaries ?? 1);
  });

  test.each([1, 3])("names a strategy that works for %i instances", async (instances) => {
    const it = await crowded({ instances });
    const text = textOf((await it.deploy(EXPLICIT, { plan: true })).plan);
    const minimumHealthCapacity = Number(/minimumHealthCapacity: ([\d.]+)/.exec(text)[1]);
    await it.deploy({ upgradeStrategy: { minimumHealthCapacity } });
    await it.watch(120);
    expect(it.tasks("./serve 2").length).toBe(instances);
  });

  test.each([
    [/borrow/, { full: "cpus" }, 3, 3],
    [/keeping at least 2 .*1 instance stops/, {}, 3, 3],
    [/keeping at least 2 .*1 instance stops/, {}, 3, 1],
    [/preempts/, { lines: SHARE }, 1, 1],
    [/stall/, {}, 1, 1],
  ])(
    "says %s for %j and a pool of %i, with a minimum of %i",
    async (expected, options, size, min) => {
      const poolOf = (min) => ({
        rimrock: { pool: { min, max: 6, idleSeconds: 3_600, cpu: { targetPercent: 50 } } },
      });
      const it = await crowded({ ...options, ...poolOf(size) });
      const text = textOf((await it.deploy(poolOf(min))).plan);
      const fewest = await it.watch(180);
      expect(text).toMatch(expected);
      expect(fewest).toBe(/1 instance stops/.test(text) ? size - 1 : size);
      expect(it.tasks("./serve 2")).toHaveLength(/stall/.test(text) ? 0 : size);
      expect(it.tasks("./train", "killed").length > 0).toBe(/preempts/.test(text));
    },
  );

  test.each([
    [/borrows the CPUs of a running service/, { full: "cpus" }],
    [/preempts/, { lines: SHARE }],
    [/no room for the task/, {}],
  ])("says %s for a Compose migration and %j", async (expected, options) => {
    const it = await crowded({ ...options, migrates: true, names: ["shop/web"], instances: 2 });
    const { plan } = await it.deploy({});
    const text = textOf({ services: plan.services.filter(({ id }) => id === "/shop/once") });
    expect(text).toMatch(expected);
    await it.watch(240);
    expect(it.tasks("./serve 2")).toHaveLength(/no room/.test(text) ? 0 : 2);
    expect(it.tasks("./train", "killed").length > 0).toBe(/preempts/.test(text));
  });

  test("passes another team's waiting gang", async () => {
    const it = await crowded({ lines: SHARE });
    await it.queueGang(11);
    const [{ misfit }] = (await it.deploy({})).plan.services;
    await it.watch(120);
    expect([misfit.preempts, it.tasks("./serve 2").length]).toEqual([true, 1]);
  });

  test("does not promise loans if one old instance's agent has no memory to spare", async () => {
    const it = await crowded({ full: "cpus", instances: 4, mem: 7_000 });
    expect(textOf((await it.deploy({})).plan)).toMatch(/keeping at least 3 .*1 instance stops/);
    expect([await it.watch(240), it.tasks("./serve 2").length]).toEqual([3, 4]);
  });

  test("does not count on the room that an earlier gang holds", async () => {
    const it = await crowded({ instances: 2, queue: 8, lines: ["role priority lab=10"] });
    await it.queueGang(10);
    expect(textOf((await it.deploy(EXPLICIT)).plan)).toMatch(/stall/);
    expect([await it.watch(120), it.tasks("./serve 2").length]).toEqual([2, 0]);
  });

  test("does not call a wait for time limits a preemption", async () => {
    const lines = [...SHARE, `${RECLAIM}2min`];
    const it = await crowded({ lines, queue: 11, train: { role: "lab", timeLimitSeconds: 60 } });
    const text = textOf((await it.deploy({ ...EXPLICIT, instances: 2 })).plan);
    expect([/up to 2 min .* time limits/.test(text), /preempt/.test(text)], text).toEqual([
      true,
      false,
    ]);
    await it.watch(140);
    expect(it.tasks("./serve 2")).toHaveLength(2);
  });

  test("lets canaries pass a gang only within the fair share", async () => {
    const it = await crowded({ instances: 3, queue: 6 });
    await it.queueGang(6);
    await it.deploy({ rimrock: { canaries: 3 } });
    await it.watch(30);
    expect(it.tasks("./serve 2")).toHaveLength(1);
  });

  test("counts the room that a gang holds for a canary", async () => {
    const it = await crowded({ queue: 8 });
    await it.queueGang(11);
    expect(textOf((await it.deploy(CANARIES)).plan)).not.toMatch(/room|stall|free/);
    await it.watch(30);
    expect(it.tasks("./serve 2")).toHaveLength(1);
  });

  test.each([
    [true, PRIORITY],
    [false, SHARE],
  ])("says that a further instance may preempt: %s, for %j", async (preempts, lines) => {
    const it = await crowded({ instances: 3, queue: 8, lines });
    expect(/may preempt/.test(textOf((await it.deploy({})).plan))).toBe(preempts);
    await it.watch(120);
    expect(it.tasks("./train", "killed").length > 0).toBe(preempts);
  });

  test("counts only the agent that has the service's shared volume", async () => {
    const volumes = [{ containerPath: "data", mode: "RW", shared: { name: "data", size: 10 } }];
    const container = { type: "MESOS", volumes };
    const it = await crowded({ names: ["app/web"], instances: 2, queue: 10, container });
    it.cluster.addAgent("d", "cpus:4;disk:1000;mem:4096");
    await it.watch(10);
    expect(textOf((await it.deploy({})).plan)).toMatch(/keeping at least 1 /);
    expect([await it.watch(120), it.tasks("./serve 2").length]).toEqual([1, 2]);
  });

  test("does not advise preempting what a guarantee protects", async () => {
    const it = await crowded({ lines: ["quota set ml --guarantee cpus=11 --guarantee mem=11264"] });
    expect(textOf((await it.deploy({}, { plan: true })).plan)).toMatch(/add an agent that/);
  });

  test("knows that a rollback has no canaries, and that an unhealthy instance stops", async () => {
    const it = await crowded({ full: "cpus", instances: 3, ...CANARIES });
    await it.deploy({ rimrock: {} });
    await it.watch(100);
    expect(await it.cluster.cli("service rollback web")).toMatch(/borrow/);
    expect([await it.watch(100), it.tasks("./serve 1").length]).toEqual([3, 3]);
    const sick = await crowded();
    sick.cluster.task(sick.tasks("./serve")[0].id).setHealthy(false);
    await sick.watch(10);
    expect(await sick.cluster.cli("service restart web")).toMatch(/downtime.*1 instance stops/s);
    await sick.watch(60);
    expect(sick.tasks("./serve", "killed").length).toBe(1);
  });
});

test("a one-off task says that it preempts", async () => {
  const it = await crowded({ full: "cpus", lines: SHARE });
  const { misfit } = await it.cluster.wait(it.services.run("web", { command: ["./fix"] }));
  await it.watch(60);
  expect([misfit.preempts, it.tasks("./train", "killed").length]).toEqual([true, 1]);
});

describe("the plan of a drain", () => {
  const TWO = { names: ["api", "web"], instances: 3 };
  const ALONE = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
  test.each([
    [false, { instances: 3 }],
    [true, { instances: 3, lines: SHARE }],
    [false, { instances: 6, lines: SHARE }],
    [true, { instances: 6, lines: PRIORITY }],
    [true, { instances: 6, lines: GUARANTEE }],
    [true, { ...TWO, lines: GUARANTEE }],
    [false, { names: ["api", "db", "web"], instances: 3, lines: PRIORITY }],
    [false, { instances: 3, lines: PRIORITY, constraints: [["hostname", "UNIQUE"]] }],
    [false, { instances: 3, lines: [...PRIORITY, "quota set shop --limit cpus=3"] }],
    [true, { ...ALONE, lines: SHARE }],
    [true, { ...ALONE, lines: [...PRIORITY, "quota set shop --limit cpus=1"] }],
  ])("says that all move: %s, for %j", async (moves, options) => {
    const it = await crowded(options);
    const before = it.tasks("./serve");
    const agent = it.cluster.agent(before[0].agent);
    const { services } = await it.cluster.wait(it.services.drainPlan([agent.id]));
    await it.cluster.wait(agent.drain({ deadline: "10min" }));
    await it.watch(240);
    const moved = it.tasks("./serve").filter((task) => task.agent !== before[0].agent);
    expect({
      planned: !services.some((it) => it.is_stranded || (it.action === "move" && it.disrupted)),
      happened: moved.length === before.length,
    }).toEqual({ planned: moves, happened: moves });
    if (moves) expect(services[0].message).toMatch(/preempts/);
    expect(JSON.stringify(services)).not.toMatch(/\bml\b|train/);
  });

  test.each(["lab", "shop"])("moves to the room that a gang of %s holds", async (role) => {
    const it = await crowded({ queue: 7 });
    await it.queueGang(8, role);
    const agent = it.cluster.agent(it.tasks("./serve")[0].agent);
    const { services } = await it.cluster.wait(it.services.drainPlan([agent.id]));
    expect(services[0]).toMatchObject({ disrupted: false, message: /^Replacements/ });
    await it.cluster.wait(agent.drain({ deadline: "10min" }));
    expect([await it.watch(60), it.tasks("./serve", "killed").length]).toEqual([1, 1]);
  });

  test("says that two services compete for the last free room", async () => {
    const it = await crowded({ names: ["api", "web"], instances: 3, queue: 6 });
    const busy = it.tasks("./train").find(({ agent }) => agent !== "a");
    it.cluster.task(busy.id).exit(0);
    await it.watch(10);
    const { services } = await it.cluster.wait(it.services.drainPlan([it.cluster.agent("a").id]));
    expect(services).toMatchObject([
      { disrupted: false, message: expect.stringMatching(/may not get that room/) },
      { disrupted: true },
    ]);
  });

  test("keeps the constraints that count instances", async () => {
    const constraints = [["rack", "UNIQUE"]];
    const it = await crowded({ instances: 2, lines: PRIORITY, constraints });
    for (const { agent } of it.tasks("./serve")) {
      const plan = await it.cluster.wait(it.services.drainPlan([it.cluster.agent(agent).id]));
      expect(plan.services[0].disrupted).toBe(agent === "c");
    }
  });

  test("warns if a constraint needs the room that a gang holds", async () => {
    const train = { constraints: [["rack", "IS", "y"]] };
    const it = await crowded({
      ...{ racks: { a: "x", b: "x", c: "y", d: "y", e: "x" }, constraints: [["rack", "UNIQUE"]] },
      ...{ instances: 2, queue: 1, train, lines: ["role priority lab=10"] },
    });
    await it.queueGang(7, "lab", train);
    const agents = it.tasks("./serve").map(({ agent }) => it.cluster.agent(agent).id);
    const { services } = await it.cluster.wait(it.services.drainPlan(agents));
    expect(services[0].message).toMatch(/may not get that room, because waiting work holds/);
  });

  test("compares the notice with the deadline", async () => {
    const it = await crowded({ lines: ["role preemptible ml=15min"] });
    const [{ agent }] = it.tasks("./serve");
    const said = async (line) =>
      (await it.cluster.cli(`agent ${line} ${agent}`).catch(String)).replace(/\s+/g, " ");
    const late = /deadline well above 15 min/;
    for (const verb of ["drain", "retire"]) {
      expect(await said(`${verb} --plan`)).toMatch(late);
      expect(await said(`${verb} --plan --deadline 20m`)).not.toMatch(late);
    }
    expect(await said("retire --yes")).toMatch(/cannot move/);
    expect(await said("drain --plan --deadline 15m")).toMatch(late);
    await said("drain --yes --deadline 20m");
    expect(await said("retire --plan")).not.toMatch(late);
    expect([await it.watch(1_000), it.tasks("./serve", "killed").length]).toEqual([1, 1]);
  });

  test("lets a retirement through once its advice is followed", async () => {
    const it = await crowded({ instances: 6 });
    const retire = () => it.cluster.cli("agent retire a --yes", { within: "2h" });
    await it.follow(await retire().catch(({ message }) => message.replace(/\s+/g, " ")));
    await retire();
    expect(it.tasks("./serve").length).toBe(6);
  });
});

test("a forecast changes nothing, whatever its claims", async () => {
  const it = await crowded({ lines: GUARANTEE });
  const ask = async (fields, rest) => {
    const claim = { id: "x", role: "shop", resources: SLOT, ...fields };
    const question = { services: [{ claim, ...rest }] };
    const { services } = await it.cluster.wait(it.cluster.operator.allocation.whatIf(question));
    return services[0].agents?.length ?? 0;
  };
  expect(await ask({ count: 10_000 })).toBe(6);
  expect(await ask({ count: 10_000, resources: { disk: 0.001 } })).toBe(1_000);
  expect(await ask({ count: 6, per_agent: 1 })).toBe(3);
  expect(await ask({ count: 4, together: true, ports: [0] })).toBe(4);
  expect(await ask({ resources: { unknown: 1, gpus: 1 }, agents: ["none"] })).toBe(0);
  const replaces = ["none", it.tasks("./serve")[0].id];
  expect(await ask({ count: 9 }, { replaces: [...replaces, ...replaces] })).toBe(7);
  await it.cluster.cli("quota remove shop");
  expect(await ask({ role: "new/team" }, { replaces, stops_first: true })).toBe(0);
  expect([await it.watch(60), it.tasks("./train", "killed")]).toEqual([1, []]);
});

test.each([[{ persistent: { size: 10 } }], [{ shared: { name: "data", size: 10 } }]])(
  "the volume %j moves by preemption, once the advice is followed",
  async (kind) => {
    const volumes = [{ containerPath: "data", mode: "RW", ...kind }];
    const it = await crowded({ names: ["app/db"], container: { type: "MESOS", volumes } });
    const [{ agent }] = it.tasks("./serve");
    await it.cluster.cli(`agent deactivate ${agent}`);
    // Simulated agents cannot copy volumes.
    const replacement = { service: "/app/db", agent: "auto", fill: (to) => to.stopWriters() };
    const { operator } = it.cluster;
    const move = () => it.cluster.wait(replaceVolumes({ operator }, replacement), { within: "1h" });
    const plan = () => it.cluster.cli(`agent retire ${agent} --plan --discard-data`);
    await expect(plan()).rejects.toThrow(/has\s+room\s+for\s+\/app\/db.*--to/s);
    await it.follow(await move().catch(({ message }) => message.split("fair share")[0]));
    await plan();
    expect((await it.cluster.wait(operator.volumes.list())).volumes).toHaveLength(1);
    await move();
    expect(it.tasks("./serve").map((task) => task.agent === agent)).toEqual([false]);
  },
);
