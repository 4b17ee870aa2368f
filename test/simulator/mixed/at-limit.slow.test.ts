/** Team b has a limit of 5 CPUs and a higher priority. Its other work competes for that limit. */
import { expect, test } from "vitest";
import { example, notice, priority, quota, submit } from "./examples.ts";
import { generate } from "./generate.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { ENDLESS } from "./scenario.ts";

/** m0 has the only GPU, which a preemptible run of team a uses. */
async function outcome(sizes, until, actions) {
  const [cpus, ...others] = sizes;
  const scenario = example([{ cpus, gpus: 1 }, ...others], until, [
    ...[quota("b", { limit: 5 }), priority("b"), notice("a")],
    submit(5, "run0", "a", [1, 2], { gpus: 1, usesNotice: true }),
    ...actions,
  ]);
  const history = await play(scenario, until);
  expect(judge(history)).toEqual([]);
  const startsOf = (name) => history.tasks.filter((it) => it.name === name).map((it) => it.start);
  const kills = history.tasks.filter(({ state }) => state === "killed").length;
  return { history, startsOf, kills };
}

/** Its tasks end one at a time, and their successors have room on m1. */
const queue = (seconds = 100) => [
  ...[0, 1, 2, 3].map((n) => submit(5 + 20 * n, `run1${n}`, "b", [1, 1], { host: "m1", seconds })),
  submit(90, "run1", "b", [ENDLESS, 1], { host: "m1", seconds }),
];

test.each([
  ["run2", 1, { gpus: 1 }],
  ["job2", 1, { gpus: 1 }],
  ["service2", 2, { host: "m0" }],
])("%s collects quota beside its team's queue, and preempts once", async (name, cpus, fields) => {
  const work = submit(130, name, "b", [1, cpus], fields);
  const { startsOf, kills } = await outcome([2, 8], 300, [...queue(), work]);
  expect([startsOf(name).length, kills]).toEqual([1, 1]);
});

test("work that may not preempt has quota when its room becomes free", async () => {
  const { startsOf } = await outcome([2, 8, 2], 400, [
    submit(5, "run3", "c", [ENDLESS, 2], { host: "m2", seconds: 150 }),
    ...queue(),
    submit(130, "job2", "b", [1, 2], { host: "m2" }),
  ]);
  expect(startsOf("job2")).toHaveLength(1);
});

test("a queue that arrives during a notice leaves the quota of the run that gave it", async () => {
  const { startsOf, kills } = await outcome([2, 8], 120, [
    submit(60, "run2", "b", [1, 2], { gpus: 1 }),
    submit(70, "run1", "b", [ENDLESS, 1], { host: "m1" }),
  ]);
  expect([startsOf("run2").length, startsOf("run1").length, kills]).toEqual([1, 3, 1]);
});

test("a run that is not its team's first keeps its quota during the notice too", async () => {
  const { startsOf, kills } = await outcome([2, 8, 1], 120, [
    submit(5, "run3", "c", [1, 1], { host: "m2" }),
    submit(20, "run4", "b", [1, 1], { host: "m2" }),
    submit(60, "run2", "b", [1, 2], { host: "m0" }),
    submit(70, "job1", "b", [ENDLESS, 1], { host: "m1" }),
  ]);
  expect([startsOf("run2").length, kills]).toEqual([1, 1]);
});

test.each([
  ["waits for its team's own task", 4, []],
  [
    "gets room during the notice",
    5,
    [submit(5, "run4", "c", [1, 1], { host: "m1" }), { at: 145, type: "cancel", name: "run4" }],
  ],
])("a run preempts with the quota of a later job that %s", async (_, cpus, more) => {
  const { startsOf } = await outcome([4, cpus], 200, [
    submit(5, "run3", "c", [1, 2], { host: "m0" }),
    submit(5, "run1", "b", [1, 2], { host: "m1" }),
    ...more,
    submit(20, "job5", "b", [1, 3], { host: "m1" }),
    submit(130, "run2", "b", [1, 2], { gpus: 1 }),
  ]);
  expect([startsOf("run2").length, startsOf("job5").length]).toEqual([1, 0]);
});

test("why names the quota that earlier work needs", async () => {
  const { history } = await outcome([2, 8, 2], 100, [
    submit(5, "run3", "c", [1, 2], { host: "m2" }),
    submit(20, "run4", "b", [1, 2], { host: "m2" }),
    submit(30, "run1", "b", [5, 1], { host: "m1" }),
  ]);
  const said = JSON.stringify(history).split("Earlier work of the team needs 2 cpus of the quota");
  expect(said.length).toBeGreaterThan(1);
});

test("a person's queue leaves the limit to a run that preempts, until that ends", async () => {
  const actions = [
    { at: 0, type: "personLimit", role: "b", value: 4 },
    submit(60, "run2", "b", [1, 2], { gpus: 1 }),
    submit(70, "run1", "b", [ENDLESS, 1], { host: "m1" }),
  ];
  const served = await outcome([2, 8], 120, actions);
  expect([served.startsOf("run2").length, served.startsOf("run1").length]).toEqual([1, 2]);
  const canceled = await outcome([2, 8], 85, [
    ...actions,
    { at: 80, type: "cancel", name: "run2" },
  ]);
  expect(canceled.startsOf("run1")).toHaveLength(4);
  const drain = { at: 75, type: "drain", name: "run0", lasts: 100 };
  const drained = await outcome([2, 8], 100, [...actions, drain]);
  expect(drained.startsOf("run1")).toHaveLength(4);
});

test("one notice serves a person's runs of one size, although an offer arrives meanwhile", async () => {
  const { history } = await outcome([2, 4, 1], 100, [
    { at: 0, type: "personLimit", role: "b", value: 4 },
    submit(6, "run1", "a", [4, 1], { host: "m1", usesNotice: true }),
    submit(6, "run2", "c", [1, 1], { host: "m2" }),
    ...[3, 4, 5, 6].map((n) => submit(60, `run${n}`, "b", [1, 1], { host: "m1" })),
    { at: 70, type: "cancel", name: "run2" },
  ]);
  expect(history.tasks.filter(({ name }) => /^run[3-6]/.test(name))).toHaveLength(4);
});

/** Team c has no quota, and may not preempt. Its queue has room on m1. */
const besideOwnQueue = (...actions) =>
  outcome([2, 8, 2], 500, [
    { at: 0, type: "personLimit", role: "c", value: 4 },
    ...actions,
    submit(30, "run1", "c", [ENDLESS, 1], { host: "m1", seconds: 100 }),
  ]);

test.each([
  ["older", 20, {}],
  ["more urgent", 60, { priority: 5 }],
])("a person's queue does not starve their %s run", async (_, at, fields) => {
  const { startsOf } = await besideOwnQueue(
    submit(5, "run3", "d", [ENDLESS, 2], { host: "m2", seconds: 150 }),
    submit(5, "run4", "d", [1, 4], { host: "m1" }),
    submit(at, "run2", "c", [1, 2], { host: "m2", fields }),
  );
  expect(startsOf("run2")).toHaveLength(1);
});

test.each([
  ["fits no machine", 3, []],
  ["exceeds the limit", 5, []],
  [
    "loses its machine",
    2,
    [
      submit(5, "run3", "d", [1, 2], { host: "m2" }),
      { at: 35, type: "drain", name: "run3", lasts: 600 },
    ],
  ],
  ["has no room beside a service", 2, [submit(5, "service3", "d", [1, 2], { host: "m2" })]],
  [
    "is canceled",
    2,
    [submit(5, "run3", "d", [1, 2], { host: "m2" }), { at: 35, type: "cancel", name: "run2" }],
  ],
])("a person's first run that %s leaves the limit to their queue", async (_, cpus, more) => {
  const { startsOf } = await besideOwnQueue(
    ...more,
    submit(20, "run2", "c", [1, cpus], { host: "m2" }),
  );
  // After the third, the first run is at the limit, and later runs wait behind it.
  expect(startsOf("run1").filter((it) => it < 40).length).toBeGreaterThanOrEqual(3);
});

// The judge of loops tolerates a few needless preemptions.
test.each([
  ["an earlier hold lacks quota", 153_356, "run6", 41],
  ["a guarantee leaves little headroom", 157_053, "run4", 45],
])("an urgent queue preempts only once where %s", async (_, seed, name, second) => {
  const { tasks } = await play(generate(seed), 950);
  const killed = tasks.filter((it) => it.name === name && it.state === "killed");
  expect([...new Set(killed.map(({ end }) => Math.round(end)))]).toEqual([second]);
});

/** The limit is used on m1, and the urgent work needs m0. */
async function besideSibling(...actions) {
  const scenario = example([2, 8], 200, [
    ...[quota("b", { limit: 5 }), priority("b"), priority("b/x"), notice("a"), notice("b")],
    submit(5, "run0", "b/y", [ENDLESS, 1], { host: "m1", usesNotice: true }),
    ...actions,
  ]);
  const history = await play(scenario, scenario.until);
  expect(judge(history)).toEqual([]);
  return history.tasks;
}

test.each([
  ["run2", [1, 2]],
  ["run2", [2, 1]],
  ["gang2", [2, 1]],
  ["service2", [1, 2]],
])("one notice frees room and quota for %s %j, if the room comes first", async (name, size) => {
  const tasks = await besideSibling(
    submit(5, "run1", "a", [1, 2], { host: "m0" }),
    submit(10, "run3", "a", [ENDLESS, 2], { host: "m0", usesNotice: true }),
    submit(60, name, "b/x", size, { host: "m0" }),
  );
  expect(tasks.filter((it) => it.name === name && it.start < 100)).toHaveLength(size[0]);
  expect(tasks.filter(({ state }) => state === "killed")).toHaveLength(3);
});

test("free room stays held while a sibling is preempted for its quota", async () => {
  const tasks = await besideSibling(
    submit(60, "run2", "b/x", [1, 2], { host: "m0" }),
    submit(75, "run1", "c", [1, 2], { host: "m0" }),
  );
  expect(tasks.filter(({ name }) => name === "run2")).toHaveLength(1);
});

test("a claim holds no more room than its victims' quota will cover", async () => {
  const tasks = await besideSibling(
    submit(2, "run3", "b/x", [1, 4], { host: "m1" }),
    submit(60, "service2", "b/x", [2, 1], { host: "m0" }),
    submit(75, "run1", "c", [1, 1], { host: "m0" }),
  );
  expect(tasks.find(({ name }) => name === "run1").start).toBeLessThan(80);
});

test("a run moves to its team's spare work once that frees enough quota", async () => {
  const scenario = example([2, 2, 3], 300, [
    quota("b", { limit: 4 }),
    submit(5, "run0", "c", [1, 2], { host: "m0" }),
    submit(5, "run1", "c", [1, 1], { host: "m1", seconds: 100 }),
    submit(5, "run2", "b", [2, 1], { host: "m2" }),
    submit(5, "run3", "b", [1, 1], { host: "m2", seconds: 200 }),
    submit(10, "run4", "b", [1, 1], { host: "m1", spare: true }),
    submit(20, "run5", "b", [1, 2]),
  ]);
  const { tasks } = await play(scenario, scenario.until);
  expect(tasks.find(({ name }) => name === "run5")?.machine).toBe("m1");
});
