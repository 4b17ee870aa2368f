/** Deployments beside another team's endless queue. */
import { describe, expect, test } from "vitest";
import { appOf, crowded, podOf, WEB } from "./crowded.ts";

const times = (count, version) => Array(count).fill(version).join(" ");
const PREEMPTIBLE = ["role preemptible ml=30s"];

describe("with free memory", () => {
  test.each([
    [1, 2],
    [3, 4],
    [8, 10],
  ])("%i instances are updated without a gap", async (instances, most) => {
    const it = await crowded({ machines: 3, web: { instances }, lines: PREEMPTIBLE });
    await it.deploy(2);
    expect(await it.watch(100)).toEqual({ fewest: instances, most });
    expect(it.versions()).toBe(times(instances, 2));
    it.expectSettled();
  });

  test("status reports no problem while an update advances", async () => {
    const it = await crowded({ web: { instances: 6 } });
    await it.deploy(2);
    await it.watch(40);
    expect(await it.cluster.cli("service list")).toContain("deploying");
    expect(await it.cluster.cli("status")).not.toContain("/web");
  });

  test("a canary does not borrow", async () => {
    const it = await crowded();
    await it.deploy(2, { rimrock: { canaries: 1 } });
    expect((await it.watch(20)).most).toBe(1);
  });

  test("two migrations borrow from one instance in turn", async () => {
    const stepOf = (name) => ({
      ...WEB,
      name,
      ports: undefined,
      command: "./migrate",
      rimrock: { step: true },
    });
    const fileOf = (version) => [
      appOf(version, version > 1 && { dependencies: ["/a", "/b"] }),
      ...(version > 1 ? ["a", "b"].map(stepOf) : []),
    ];
    const it = await crowded({ fileOf });
    await it.deploy(2);
    await it.watch(15);
    expect(it.ran("./migrate")).toHaveLength(1);
    await it.watch(60);
    expect([it.ran("./migrate").length, it.versions()]).toEqual([2, "2"]);
  });

  test("a pod borrows too", async () => {
    const it = await crowded({ fileOf: podOf });
    await it.deploy(2);
    expect([await it.watch(40), it.versions()]).toEqual([{ fewest: 1, most: 2 }, "2"]);
    it.expectSettled();
  });

  test("a pod's loan survives a partition", async () => {
    const web = { scheduling: { unreachableStrategy: "disabled" } };
    const it = await crowded({ fileOf: podOf, machines: 1, web });
    await it.deploy(2, { rimrock: { proofSeconds: 300 } });
    await it.watch(10);
    it.cluster.agent("m0").cut("90s");
    await it.cluster.advance("3min");
    expect([it.versions(), it.isOvercommitted()]).toEqual(["1 2", false]);
    await it.cluster.advance("5min");
    expect([it.versions(), it.isOvercommitted()]).toEqual(["2", false]);
  });

  test.each([
    [{ rimrock: { drainSeconds: 86_400, rollBack: false } }, "2"],
    [{ taskKillGracePeriodSeconds: 86_400 }, "1"],
  ])("%j does not prolong a loan", async (fields, versions) => {
    const it = await crowded({ web: { healthChecks: [] } });
    await it.deploy(2, fields);
    await it.cluster.advance("62min");
    expect(it.versions()).toBe(versions);
  });

  test("a crashed lender that lacks the quota to borrow gets its CPUs back", async () => {
    const it = await crowded();
    await it.deploy("bad");
    await it.watch(10);
    await it.cluster.cli("quota set shop --limit cpus=1 --force");
    it.cluster.task(it.running("./serve 1")[0].id).exit(1);
    await it.watch(15);
    expect(it.versions()).toBe("1");
  });

  test("a migration borrows, why says so, and the master may restart meanwhile", async () => {
    const it = await crowded();
    await it.deploy(2, { rimrock: { before: "./migrate" } });
    await it.watch(10);
    expect(await it.cluster.cli("why service web.before")).toMatch(
      /borrows\s+the\s+CPUs\s+of\s+\/web/,
    );
    await it.watch(25);
    expect(await it.cluster.cli("why service web")).toMatch(/borrows\s+the\s+CPUs\s+of\s+instance/);
    expect(await it.metrics()).toMatch(/service_instances_borrowing\{service="\/web".*\} 1/);
    it.cluster.master.restart();
    expect([(await it.watch(40)).fewest, it.versions(), it.ran("./migrate").length]).toEqual([
      1,
      "2",
      1,
    ]);
    it.expectSettled();
  });

  test("memory that another team holds but cannot use is lent too", async () => {
    const it = await crowded({ machines: 1 });
    await it.cluster.cli("role priority lab=10");
    await it.cluster.wait(
      it.cluster.operator.runs.create({ role: "lab", command: "./big", cpus: 1, mem: 13_000 }),
    );
    await it.watch(10);
    await it.deploy(2);
    expect([(await it.watch(40)).fewest, it.versions()]).toEqual([1, "2"]);
  });

  test.each([
    ["a rollback", (it) => it.cluster.cli("service cancel web --yes"), "1"],
    ["a forced update", (it) => it.deploy(3), "3"],
    ["a forced update that waits", (it) => it.deploy(3, { rimrock: { whenFull: "wait" } }), "1"],
    ["a failure without a rollback", (it) => it.cluster.advance("2min"), "1"],
  ])("%s ends the loan", async (_, act, versions) => {
    const it = await crowded();
    await it.deploy("bad", { rimrock: { rollBack: false, deadlineSeconds: 120 } });
    expect([(await it.watch(20)).most, it.versions()]).toEqual([2, "1 bad"]);
    await act(it);
    expect([(await it.watch(40)).fewest, it.versions()]).toEqual([1, versions]);
    it.expectSettled();
  });

  test("a migration's loan ends with its deployment", async () => {
    const it = await crowded();
    await it.deploy(2, { rimrock: { before: "./hang", rollBack: false, deadlineSeconds: 30 } });
    await it.watch(70);
    expect(it.ran("./hang").map(({ state }) => state)).toEqual(["killed"]);
    it.expectSettled();
  });

  test("a loan ends after an hour, whatever the deadline", async () => {
    const it = await crowded({ web: { healthChecks: [] } });
    await it.deploy(2, { rimrock: { deadlineSeconds: 86_400, proofSeconds: 86_000 } });
    await it.cluster.advance("62min");
    expect([it.versions(), it.ran("./serve 2").length]).toEqual(["1", 1]);
    it.expectSettled();
  });

  test.each(["kill", "cut"])(
    "a service returns after a %s of its machine in a loan",
    async (fault) => {
      const it = await crowded({ machines: 1 });
      await it.deploy(2);
      await it.watch(8);
      it.cluster.agent("m0")[fault]("100s");
      await it.watch(240);
      expect([it.versions(), it.running("./train").length]).toEqual(["2", 3]);
    },
  );

  test("lender and borrower are preempted together", async () => {
    const it = await crowded({
      machines: 1,
      lines: ["role preemptible shop=30s", "role priority lab=10"],
    });
    await it.deploy("bad");
    await it.watch(10);
    await it.cluster.wait(
      it.cluster.operator.runs.create({ role: "lab", command: "./urgent", cpus: 1 }),
    );
    await it.watch(6);
    expect(it.running("./serve bad")).toEqual([]);
    await it.watch(5);
    expect([it.versions(), it.running("./urgent").length]).toEqual(["", 1]);
  });

  test("a loan counts toward the team's limit", async () => {
    const it = await crowded({
      machines: 3,
      web: { instances: 8 },
      lines: ["quota set shop --limit cpus=9"],
    });
    await it.deploy(2);
    expect([(await it.watch(160)).most, it.versions()]).toEqual([9, times(8, 2)]);
  });
});

describe("without free memory or quota", () => {
  test.each([
    [2, 1, { full: "mem" }],
    [8, 6, { full: "mem" }],
    [4, 3, { lines: ["quota set shop --limit cpus=4"] }],
  ])(
    "of %i instances, %i serve during an update and its rollback",
    async (instances, fewest, options) => {
      const it = await crowded({ ...options, machines: 3, web: { instances } });
      await it.deploy(2);
      expect([await it.watch(120), it.versions()]).toEqual([
        { fewest, most: instances },
        times(instances, 2),
      ]);
      await it.cluster.cli("service rollback web");
      expect([await it.watch(120), it.versions()]).toEqual([
        { fewest, most: instances },
        times(instances, 1),
      ]);
      it.expectSettled();
    },
  );

  test.each([
    ["the only instance", 1, {}],
    ["an instance for a larger one", 2, { mem: 1_100 }],
    ["an instance for one with other constraints", 2, { constraints: [["hostname", "IS", "m9"]] }],
    ["what rimrock.keep protects", 2, { rimrock: { keep: 2 } }],
    ["an instance with whenFull: borrow", 2, { rimrock: { whenFull: "borrow" } }],
    ["an instance for a canary", 2, { rimrock: { canaries: 1 } }],
    ["an instance against a strategy", 2, { upgradeStrategy: { minimumHealthCapacity: 1 } }],
  ])("an update never stops %s", async (_, instances, fields) => {
    const it = await crowded({ full: "mem", web: { instances } });
    await it.deploy(2, fields);
    await it.cluster.advance("2min");
    expect([it.ran("./serve").length, it.versions()]).toEqual([instances, times(instances, 1)]);
  });

  test("a broken version costs one instance, which its rollback gets back", async () => {
    const it = await crowded({ full: "mem", web: { instances: 4 } });
    await it.deploy("bad", { rimrock: { deadlineSeconds: 120 } });
    expect([(await it.watch(180)).fewest, it.versions()]).toEqual([3, times(4, 1)]);
    it.expectSettled();
  });

  test.each([
    ["stop-first", "2"],
    ["borrow", "1"],
  ])("with %s, an unhealthy only instance ends as version %s", async (whenFull, version) => {
    const it = await crowded({ full: "mem" });
    it.cluster.task(it.running("./serve")[0].id).setHealthy(false);
    await it.deploy(2, { rimrock: { whenFull } });
    await it.watch(70);
    expect(it.versions()).toBe(version);
  });

  test("the only instance is not replaced while it is unreachable", async () => {
    const it = await crowded({ full: "mem", web: { unreachableStrategy: "disabled" } });
    await it.deploy("bad");
    it.cluster.agent(it.running("./serve")[0].agent).cut("150s");
    expect((await it.watch(220)).fewest).toBe(1);
  });

  test("an update goes on after one crash of the new version", async () => {
    const it = await crowded({ full: "mem", web: { instances: 4 } });
    await it.deploy(2);
    await it.cluster.until(() => it.running("./serve 2").length > 0);
    it.cluster.task(it.running("./serve 2")[0].id).exit(1);
    expect([(await it.watch(90)).fewest, it.versions()]).toEqual([3, times(4, 2)]);
  });

  test("the second crash of a version that was healthy ends the stopping", async () => {
    const it = await crowded({ full: "mem", machines: 3, web: { instances: 7 } });
    it.cluster.tasks(() => ({ healthy: "10s", exits: 1, after: "40s" }));
    await it.deploy(2);
    await it.cluster.until(() => it.ran("./serve 2").length - it.running("./serve 2").length > 1, {
      within: "3min",
    });
    await it.cluster.advance("5s");
    const left = it.running("./serve 1").length;
    await it.cluster.advance("4min");
    expect([left > 0, it.running("./serve 1").length]).toEqual([true, left]);
  });

  test("earlier crashes do not hold a rollback up", async () => {
    const it = await crowded({ full: "mem", machines: 3, web: { instances: 4 } });
    for (const { id } of it.running("./serve")) it.cluster.task(id).exit(1);
    await it.cluster.advance("100s");
    await it.deploy(2);
    await it.cluster.until(() => it.running("./serve 2").length > 1, { within: "3min" });
    await it.deploy(1);
    await it.cluster.advance("2min");
    expect(it.versions()).toBe(times(4, 1));
  });

  test("an outage of the master does not count as a wait for room", async () => {
    const it = await crowded({ full: "mem", web: { instances: 2 } });
    await it.deploy(2);
    it.cluster.master.restart("60s");
    expect((await it.watch(80)).fewest).toBe(2);
  });
});

test.each([
  ["cpus", {}],
  ["cpus", { cpus: 0.5, mem: 512 }],
  ["cpus", { upgradeStrategy: { minimumHealthCapacity: 1 } }],
  ["mem", {}],
])(
  "without free %s, a crashed instance restarts beside a broken update %j",
  async (full, fields) => {
    const it = await crowded({ full });
    await it.deploy("bad", fields);
    await it.watch(60);
    for (const seconds of [5, 15]) {
      it.cluster.task(it.running("./serve 1")[0].id).exit(1);
      await it.watch(seconds);
    }
    expect((await it.watch(60)).fewest).toBe(1);
    await it.cluster.cli("service cancel web --yes");
    expect([(await it.watch(20)).fewest, it.versions()]).toEqual([1, "1"]);
    it.expectSettled();
  },
);

describe("what needs new room", () => {
  const agentOf = (it) => it.cluster.agent(it.running("./serve")[0].agent);
  const OPERATIONS = [
    ["the only instance's successor", "./serve 2", (it) => it.deploy(2)],
    ["a canary", "./serve 2", (it) => it.deploy(2, { rimrock: { canaries: 1 } })],
    ["a migration", "./hang", (it) => it.deploy(2, { rimrock: { before: "./hang" } })],
    [
      "a drained instance",
      "./serve 1",
      (it) => it.cluster.wait(agentOf(it).drain({ deadline: "10min" })),
    ],
    ["a dead machine's instance", "./serve 1", (it) => agentOf(it).kill()],
  ];

  test.each(OPERATIONS)(
    "%s preempts one preemptible task, and no other",
    async (_, command, act) => {
      const it = await crowded({ full: "mem" });
      const started = () =>
        it.cluster.ran().filter((task) => task.command.includes(command)).length;
      const killed = () => it.ran("./train").filter(({ state }) => state === "killed").length;
      const before = started();
      await act(it);
      await it.cluster.advance("150s");
      const drained = killed();
      expect(started()).toBe(before);
      await it.cluster.cli(PREEMPTIBLE[0]);
      await it.watch(70);
      expect([started() - before, killed() - drained]).toEqual([1, 1]);
    },
  );

  test.each([
    [
      "a canary beyond its team's fair share",
      4,
      (it) => it.deploy(2, { rimrock: { canaries: 1 } }),
    ],
    ["an update that scales up", 1, (it) => it.deploy(2, { instances: 2 })],
    ["a scale-up", 1, (it) => it.deploy(1, { instances: 2 })],
  ])("%s preempts nothing", async (_, instances, act) => {
    const it = await crowded({ full: "mem", web: { instances }, lines: PREEMPTIBLE });
    await act(it);
    await it.cluster.advance("3min");
    it.expectSettled();
  });

  test("a one-off task preempts, and outwaits a long notice", async () => {
    const it = await crowded({ lines: ["role preemptible ml=2min"] });
    // The kit's agents take no attached client, so the command fails once the task has been placed.
    const error = await it.cluster
      .cli("service run web -- ./fix", { within: "3min" })
      .catch(String);
    expect(error).not.toContain("no agent had room");
    expect(it.cluster.ran().filter(({ command }) => command.includes("./fix"))).toHaveLength(1);
    expect(it.stopped()).toBe(1);
  });

  test("a drain preempts for a service that was deployed a moment ago", async () => {
    const it = await crowded({ machines: 3, web: { instances: 3 }, lines: PREEMPTIBLE });
    await it.cluster.wait(agentOf(it).drain({ deadline: "10min" }));
    expect([(await it.watch(60)).fewest, it.ran("./serve").length, it.stopped()]).toEqual([
      3, 4, 1,
    ]);
  });

  test("a drain preempts for no pending scale-up", async () => {
    const it = await crowded({ machines: 3, lines: PREEMPTIBLE });
    await it.deploy(1, { instances: 4 });
    await it.cluster.wait(agentOf(it).drain({ deadline: "10min" }));
    await it.watch(150);
    expect([it.ran("./serve").length, it.stopped()]).toEqual([2, 1]);
  });

  test("a drain that has moved one instance still preempts for the next", async () => {
    const it = await crowded({ machines: 4, web: { instances: 5 } });
    const agents = it.running("./serve").map(({ agent }) => agent);
    const drained = agents.find((name, at) => agents.indexOf(name) !== at);
    await it.cluster.wait(it.cluster.agent(drained).drain({ deadline: "30min" }));
    await it.cluster.advance("2s");
    it.cluster.task(it.running("./train").find(({ agent }) => agent !== drained).id).exit(0);
    await it.cluster.advance("17min");
    await it.cluster.cli(PREEMPTIBLE[0]);
    await it.cluster.advance("100s");
    expect(it.running("./serve").filter(({ agent }) => agent !== drained)).toHaveLength(5);
  });

  test("a scale-up preempts nothing while a replaced instance is unreachable", async () => {
    const web = { unreachableStrategy: { inactiveAfterSeconds: 0, expungeAfterSeconds: 3_600 } };
    const it = await crowded({ machines: 3, lines: PREEMPTIBLE, web });
    agentOf(it).kill();
    await it.cluster.advance("200s");
    await it.deploy(1, { instances: 4 });
    await it.cluster.advance("200s");
    expect(it.ran("./serve")).toHaveLength(2);
    const stopped = it.stopped();
    await it.deploy(2, { instances: 4 });
    await it.cluster.advance("200s");
    expect(it.stopped()).toBe(stopped);
  });

  test("an instance that an update stops on a dead machine is replaced", async () => {
    const web = { instances: 3 };
    const it = await crowded({ full: "mem", machines: 4, lines: PREEMPTIBLE, web });
    await it.deploy(2);
    await it.cluster.advance("40s");
    agentOf(it).kill();
    await it.cluster.advance("6min");
    expect(it.versions()).toBe(times(3, 2));
  });

  test("a set's member that is replaced by hand preempts", async () => {
    const web = { instances: 2, rimrock: { set: {} } };
    const it = await crowded({ machines: 4, lines: PREEMPTIBLE, web });
    agentOf(it).kill();
    await it.cluster.advance("4min");
    await it.cluster.cli("service kill web 0 --replace --yes");
    await it.cluster.advance("3min");
    expect(it.ran("./serve")).toHaveLength(3);
  });

  test("an update that preempts by priority waits for its victims", async () => {
    const lines = ["role preemptible ml=90s", "role priority shop=10"];
    const it = await crowded({ full: "mem", web: { instances: 2 }, lines });
    await it.deploy(2);
    expect([(await it.watch(130)).fewest, it.versions(), it.stopped()]).toEqual([2, "2 2", 2]);
  });
});
