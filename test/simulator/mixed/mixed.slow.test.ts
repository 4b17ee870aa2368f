import { expect, test } from "vitest";
import { expectStillOpen, openSeeds, searched, seeds } from "../../support/search.ts";
import { EXAMPLES, example, notice, priority, quota, submit } from "./examples.ts";
import { generate, THEMES } from "./generate.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { ENDLESS } from "./scenario.ts";

test.each(seeds(2))("a random mix of features keeps its promises (seed %i)", async (seed) => {
  const failures = judge(await play(generate(seed)));
  expect(failures, `npm run mixed -- --shrink ${seed}`).toEqual([]);
});

// A found seed means nothing with other features.
for (const [theme, features] of Object.entries(THEMES))
  test.each(seeds(1).slice(0, searched(1)))(
    `the theme '${theme}' keeps its promises (seed %i)`,
    async (seed) => {
      const failures = judge(await play(generate(seed, features)));
      expect(failures, `npm run mixed -- --features ${theme} --shrink ${seed}`).toEqual([]);
    },
  );

test.each(Object.entries(EXAMPLES))("%s", async (_, scenario) => {
  expect(judge(await play(scenario, scenario.until))).toEqual([]);
});

test("no claim keeps preempting for quota that another claim's hold has", async () => {
  expect(judge(await play(generate(38)))).toEqual([]);
});

test("a fleet gets its ready machine after the pause that follows a dead boot", async () => {
  expect(judge(await play(generate(194306, THEMES.buying)))).toEqual([]);
});

test.each([
  [300356, "a service that may preempt only after another's notice"],
  [301207, "a hold that a service above its fair share cannot pass"],
])("a drain's plan counts (seed %i) %s", async (seed) => {
  expect(judge(await play(generate(seed, THEMES.planning)))).toEqual([]);
});

test.each([
  [302177, "the room that an earlier service of its team holds"],
  [302227, "the room of another service's victims"],
  [302884, "the part of a guarantee that a replacement uses"],
  [302899, "the room that its team's job has collected"],
  [302529, "the room that a guarantee keeps free"],
  [311034, "the free room that a hold lacks the quota for"],
  [311288, "the quota that a later claim's hold gives up"],
  [311945, "that a replacement goes before its team's waiting update"],
  [312363, "victims among the drain's other services"],
  [312957, "the room that a contest may take from a hold"],
  [311712, "that either service may get the last free room"],
])("a plan on a cluster with quotas counts (seed %i) %s", async (seed) => {
  expect(judge(await play(generate(seed, THEMES.quotas)))).toEqual([]);
});

test("a gang keeps its second notice beside spare work within a guarantee", async () => {
  expect(judge(await play(generate(302985, THEMES.quotas)))).toEqual([]);
});

test("a gang preempts if a guarantee leaves spare work's room for only one member", async () => {
  expect(judge(await play(generate(311642, THEMES.quotas)))).toEqual([]);
});

test("a claim without quota does not move to the room of a gang's first victim", async () => {
  expect(judge(await play(generate(196835, THEMES.buying)))).toEqual([]);
});

test("a gang moves all its members to spare work on an agent where it holds for one", async () => {
  const machines = [4, 8].map((cpus, at) => ({ name: `m${at}`, cpus }));
  const actions = [
    { at: 189, name: "service4", kind: "service", role: "c/y", cpus: 3, instances: 2 },
    { at: 218, name: "job1", kind: "job", role: "b/x", cpus: 4, instances: 6, seconds: 60 },
    { at: 224, name: "run3", kind: "run", role: "b/x", instances: 6, seconds: 600, spare: true },
    { at: 303, name: "gang5", kind: "gang", role: "b", instances: 2 },
    { at: 303, name: "gang6", kind: "gang", role: "b", instances: 2 },
  ].map((it) => ({ type: "submit", cpus: 1, ...it }));
  expect(judge(await play({ seed: 9123, machines, fleets: [], actions }, 600))).toEqual([]);
});

test("a gang starts on the CPUs beside GPUs that other work waits for", async () => {
  const actions = [
    { at: 5, name: "run0", kind: "run", role: "a", instances: 4, gpus: 1 },
    { at: 20, name: "gang1", kind: "gang", role: "b", instances: 2, cpus: 3 },
  ].map((it) => ({ type: "submit", cpus: 1, ...it }));
  const machines = [{ name: "m0", cpus: 8, gpus: 2 }];
  const { tasks } = await play({ seed: 1, machines, fleets: [], actions }, 60);
  expect(tasks.filter(({ name }) => name === "gang1")).toHaveLength(2);
});

test("a run preempts nothing for an earlier claim that waits for GPUs", async () => {
  const actions = [
    { at: 0, type: "priority", role: "a", value: 10 },
    { at: 0, type: "notice", role: "b", value: 30 },
    ...[
      { at: 5, name: "run0", role: "b", instances: 4 },
      { at: 10, name: "run1", role: "a", instances: 4, gpus: 1 },
      { at: 20, name: "run2", role: "a", instances: 1 },
    ].map((it) => ({ type: "submit", kind: "run", cpus: 1, ...it })),
  ];
  const machines = [{ name: "m0", cpus: 6, gpus: 2 }];
  const { tasks } = await play({ seed: 1, machines, fleets: [], actions }, 120);
  expect(tasks.filter(({ name }) => name === "run2")).toHaveLength(1);
  expect(tasks.filter(({ state }) => state === "killed")).toHaveLength(1);
});

test("a service evicts spare work while its team's run preempts on the same agent", async () => {
  const actions = [
    { at: 0, type: "priority", role: "b", value: 10 },
    { at: 0, type: "notice", role: "a", value: 120 },
    ...[
      { at: 5, name: "run0", role: "a", instances: 2, usesNotice: true },
      { at: 10, name: "run1", role: "a", spare: true },
      { at: 20, name: "service2", kind: "service", role: "b", cpus: 2 },
      { at: 130, name: "run3", role: "b" },
    ].map((it) => ({ type: "submit", kind: "run", cpus: 1, instances: 1, ...it })),
  ];
  const machines = [{ name: "m0", cpus: 3 }];
  const { tasks } = await play({ seed: 1, machines, fleets: [], actions }, 150);
  expect(tasks.filter(({ name }) => name === "service2")).toHaveLength(1);
});

test("a team reclaims nothing in the moment between a task and its successor", async () => {
  const queue = { kind: "run", role: "a", instances: ENDLESS, seconds: 100 };
  const actions = [
    { at: 0, type: "policy", policy: "drf", reclaimAfter: 30 },
    { at: 0, type: "notice", role: "b", value: 30 },
    ...[
      { at: 5, name: "run0", kind: "run", role: "b", cpus: 3, instances: 3 },
      { at: 10, name: "run1", ...queue, cpus: 3, user: "user0" },
      { at: 15, name: "run2", ...queue, cpus: 1, user: "user1" },
    ].map((it) => ({ type: "submit", ...it })),
  ];
  const machines = [{ name: "m0", cpus: 16 }];
  const { tasks } = await play({ seed: 1, machines, fleets: [], actions }, 900);
  expect(tasks.filter(({ state }) => state === "killed")).toEqual([]);
});

test("a set preempts nothing if a lent guarantee lets only some members reserve", async () => {
  const history = await play(
    example([4, 4], 200, [
      ...[quota("c", { guarantee: 7, lends: true }), notice("a"), notice("b"), priority("b")],
      submit(5, "run0", "a", [8, 1]),
      submit(40, "set1", "b", [3, 1], { volume: true }),
    ]),
    200,
  );
  const killed = history.tasks.filter(({ state }) => state === "killed");
  expect([killed, judge(history)]).toEqual([[], []]);
});

test("a person's room is offered whole, although another team holds a part of it", async () => {
  const scenario = generate(130010, ["people", "reclaiming", "full", "gangs"]);
  expect(judge(await play(scenario))).toEqual([]);
});

test("a person's large task keeps its room from a team that finds nothing to reclaim", async () => {
  expect(judge(await play(generate(478270781, THEMES.shares)))).toEqual([]);
});

test("small GPU tasks reclaim nothing that an urgent sibling's larger task would take", async () => {
  const scenario = example([{ cpus: 4, shares: 4 }, 4], 400, [
    { at: 0, type: "policy", policy: "drf", reclaimAfter: 30 },
    ...[notice("a"), notice("c"), priority("a/x")],
    submit(5, "run0", "c", [4, 1], { host: "m0" }),
    submit(10, "run1", "a/x", [ENDLESS, 1]),
    submit(20, "job2", "a/y", [6, 0.5], { shares: 1 }),
    submit(20, "run3", "b", [ENDLESS, 4], { host: "m1" }),
  ]);
  const { tasks } = await play(scenario, 400);
  expect(tasks.filter(({ name, state }) => name === "job2" && state === "killed")).toEqual([]);
});

test("a subrole wins no contest for room that its urgent sibling would preempt it for", async () => {
  const { tasks } = await play(generate(224260), 420);
  const isBrief = ({ state, start, end }) => state === "killed" && end < start + 2;
  expect(tasks.filter((it) => it.name === "run4" && isBrief(it))).toEqual([]);
});

test.each(openSeeds())("open seed $seed still fails", async (open) => {
  expectStillOpen(open, judge(await play(generate(open.seed))));
});
