/** One notice frees all that waiting work may preempt, and no task is stopped in vain. */
import { expect, test } from "vitest";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { machines, teams } from "./teams.ts";

const PRIORITY = "role priority late=10";
const RECLAIMING = "policy set drf --reclaim-after 1min";

/** An endless queue of `first` fills the cluster. Its tasks stop after these times, in turn. */
async function fullCluster(setUp: string[], { first = "first", stops = ["never"] } = {}) {
  const site = await teams(machines(4, "cpus:4"), `role preemptible ${first}=2min`, ...setUp);
  let launches = 0;
  site.cluster.tasks(() => ({ stops: stops[launches++ % stops.length] }));
  await site.queue(first, 0);
  await site.cluster.advance("10s");
  return site;
}

const times = (count: number, fields: object) => Array(count).fill(fields);
/** Each needs 8 CPUs. */
const WORK = {
  "an array": [{ instances: 8 }],
  "separate runs": times(8, { instances: 1 }),
  gangs: times(4, { instances: 2, gang: {} }),
  "gangs that each need every machine": times(2, { instances: 4, gang: { perAgent: 1 } }),
  "two arrays": times(2, { instances: 4 }),
  "three sizes": [{ instances: 2 }, { instances: 2, cpus: 2 }, { instances: 2, gang: {} }],
};
const GROUNDS = {
  "a priority": PRIORITY,
  "a fair share": RECLAIMING,
  "a guarantee": "quota set late --guarantee cpus=8 --lend",
};
const [works, grounds] = [Object.keys(WORK), Object.keys(GROUNDS)];
const MIXES = works.flatMap((work) => grounds.map((ground) => [work, ground]));

test.each(sample(6, MIXES))("one notice is enough for %s with %s", async (work, ground) => {
  const { cluster, queue, counts, killed } = await fullCluster([GROUNDS[ground]]);
  for (const fields of WORK[work]) await queue("late", 0, fields);
  await cluster.advance(ground === "a fair share" ? "200s" : "140s");
  const instances = WORK[work].reduce((sum, it) => sum + it.instances, 0);
  expect([...counts("first", "late"), killed()]).toEqual([8, instances, 8]);
});

test.each(sample(2, MIXES))(
  "the room for %s with %s outlasts victims that stop early, and a restart",
  async (work, ground) => {
    const stops = ["20s", "never", "70s", "20s", "never"];
    const { cluster, queue, tasksOf, counts } = await fullCluster([GROUNDS[ground]], { stops });
    for (const fields of WORK[work]) await queue("late", 0, fields);
    await cluster.advance(ground === "a fair share" ? "110s" : "50s");
    cluster.master.restart();
    await cluster.advance("90s");
    const instances = WORK[work].reduce((sum, it) => sum + it.instances, 0);
    expect([...counts("first", "late"), tasksOf("first").length]).toEqual([8, instances, 16]);
  },
);

test.each([
  ["its team's limit", [PRIORITY, "quota set late --limit cpus=6"], 6],
  ["its person's limit", [PRIORITY, "quota per-person late cpus=6"], 6],
  ["its guarantee", ["quota set late --guarantee cpus=6 --lend"], 6],
  ["its fair share", [RECLAIMING], 8],
  ["the victims' guarantee", [PRIORITY, "quota set first --guarantee cpus=10"], 6],
])("work of two sizes preempts only up to %s", async (_, setUp, cpus) => {
  const { cluster, queue, counts, killed } = await fullCluster(setUp);
  for (const mem of [100, 200]) await queue("late", 0, { mem });
  await cluster.advance("200s");
  expect(counts("first", "late")).toEqual([16 - cpus, cpus]);
  await cluster.advance("200s");
  expect(killed()).toBe(cpus);
});

test("at a team's limit, one notice frees the quota for all of its urgent work", async () => {
  const setUp = ["quota set lab --limit cpus=6", "role priority lab/urgent=10"];
  const { cluster, queue, counts, killed } = await fullCluster(setUp, { first: "lab/batch" });
  await queue("lab/urgent", 0, { instances: 4 });
  await cluster.advance("140s");
  expect([...counts("lab/batch", "lab/urgent"), killed()]).toEqual([2, 4, 4]);
});

test.each([PRIORITY, RECLAIMING])(
  "room that an unused guarantee keeps free does not stop %s",
  async (ground) => {
    const setUp = [ground, "quota set idle --guarantee cpus=4"];
    const { cluster, queue, counts, killed } = await fullCluster(setUp);
    await queue("late", 0, { instances: 4 });
    await cluster.advance("200s");
    expect([...counts("first", "late"), killed()]).toEqual([8, 4, 4]);
  },
);

test("nothing is preempted for instances that get room elsewhere within the notice", async () => {
  const setUp = ["role preemptible first=2min", PRIORITY];
  const { cluster, queue, counts, killed } = await teams(machines(4, "cpus:2"), ...setUp);
  cluster.tasks(({ command }) =>
    command.includes("brief") ? { after: "60s" } : { stops: "never" },
  );
  await queue("brief", 0, { cpus: 2, instances: 2, timeLimitSeconds: 70 });
  await cluster.advance("2s");
  await queue("first", 0);
  await cluster.advance("2s");
  await queue("late", 0, { instances: 6 });
  await cluster.advance("140s");
  expect([...counts("first", "late"), killed()]).toEqual([2, 6, 2]);
});

test("a gang that arrives late in a notice does not delay the first", async () => {
  const { cluster, queue, running } = await fullCluster([PRIORITY]);
  await queue("late", 0, WORK.gangs[0]);
  await cluster.advance("90s");
  await queue("late", 0, WORK.gangs[0]);
  await cluster.advance("40s");
  expect(running("late")).toBe(2);
});

test.each(grounds)("a gang that cannot preempt leaves %s to the work behind it", async (ground) => {
  const site = await teams(machines(1, "cpus:16"), "role preemptible first=30s", GROUNDS[ground]);
  const { cluster, queue, running, killed } = site;
  await queue("safe", 0, { instances: 1 });
  await queue("first", 0, { cpus: 5 });
  await cluster.advance("10s");
  await queue("late", 0, { instances: 2, cpus: 8, gang: {} });
  await cluster.advance("10s");
  await queue("late", 0, { instances: 1, cpus: 5 });
  await cluster.advance("80s");
  expect([running("late"), killed()]).toEqual([1, 1]);
});

if (runsAllCases)
  test("smaller work with a guarantee does not pass its team's large run forever", async () => {
    const setUp = ["role preemptible first=30s", "quota set late --guarantee cpus=2 --lend"];
    const agents = { ...machines(1, "cpus:4"), ...machines(1, "cpus:1", "small") };
    const { cluster, queue, tasksOf } = await teams(agents, ...setUp);
    await queue("first", 0, { instances: 1, constraints: [["hostname", "IS", "small0"]] });
    await queue("safe", 1_300, { cpus: 2, instances: 2 });
    await queue("safe", 1_300, { cpus: 2 });
    await cluster.advance("10s");
    await queue("late", 60, { instances: 1, cpus: 4 });
    await queue("late", 700, { cpus: 2 });
    await cluster.advance("100min");
    expect(tasksOf("late").map(({ command }) => command)).toContain("work late 60");
  });

test.each([
  ["spare work", { spare: true, cpus: 1, instances: 2 }, 2],
  ["a task that lies partly within it", { cpus: 3 }, 1],
])("a guarantee that would keep its room protects %s", async (_, fields, count) => {
  const setUp = ["quota set first --guarantee cpus=2", "role preemptible first=10s", PRIORITY];
  const { cluster, queue, tasksOf } = await teams(machines(1, "cpus:4"), ...setUp);
  cluster.tasks(() => ({ stops: "never" }));
  await queue("safe", 0, { instances: 1 });
  await queue("first", 0, fields);
  await cluster.advance("10s");
  await queue("late", 0, { cpus: 2 });
  await cluster.advance("30s");
  expect(tasksOf("first").map(({ state }) => state)).toEqual(Array(count).fill("running"));
});

test("a claim moves to an agent on which only spare work is left in its way", async () => {
  const { cluster, queue, running } = await teams(machines(2, "cpus:3"));
  const on = (name: string) => ({ constraints: [["hostname", "IS", name]] });
  await queue("first", 0, { ...on("m0"), instances: 1, cpus: 3 });
  await queue("first", 30, { ...on("m1"), instances: 2 });
  await cluster.advance("2s");
  await queue("filler", 0, { ...on("m1"), instances: 1, spare: true });
  await cluster.advance("2s");
  await queue("late", 0, { instances: 1, cpus: 3 });
  await cluster.advance("40s");
  expect(running("late")).toBe(1);
});

test("a person's limit counts their work under a colleague's claim", async () => {
  const { cluster, queue, running, killed } = await fullCluster([
    PRIORITY,
    "quota per-person late cpus=6",
  ]);
  await queue("late", 0, { user: "one", mem: 100, instances: 1 });
  for (const mem of [100, 200]) await queue("late", 0, { user: "two", mem });
  await cluster.advance("300s");
  expect([running("late"), killed()]).toEqual([7, 7]);
});

test("a gang does not wait for the longer notice of the next gang's victims", async () => {
  const setUp = [PRIORITY, "role preemptible slow=1h quick=30s"];
  const { cluster, queue, running } = await teams(machines(1, "cpus:4"), ...setUp);
  cluster.tasks(() => ({ stops: "never" }));
  for (const role of ["slow", "quick"]) {
    await queue(role, 0, { instances: 2 });
    await cluster.advance("5s");
  }
  for (const fields of WORK.gangs) await queue("late", 0, fields);
  await cluster.advance("45s");
  expect(running("late")).toBe(2);
});

test("gangs stop waiting for each other when an agent is lost with their victims", async () => {
  const setUp = [PRIORITY, "role preemptible first=5min"];
  const { cluster, queue, running } = await teams(machines(2, "cpus:2"), ...setUp);
  cluster.tasks(() => ({ stops: "never" }));
  await queue("first", 0);
  await cluster.advance("5s");
  for (const fields of WORK.gangs) await queue("late", 0, fields);
  await cluster.advance("20s");
  cluster.agent("m0").kill();
  await cluster.advance("5min");
  expect(running("late")).toBe(2);
});

test("a small run evicts spare work while its team's large run waits for another agent", async () => {
  const { cluster, queue, running } = await teams({
    ...machines(1, "cpus:4"),
    ...machines(1, "cpus:1", "small"),
  });
  await queue("first", 0, { instances: 1, cpus: 4 });
  await cluster.advance("2s");
  await queue("filler", 0, { instances: 1, spare: true });
  await cluster.advance("2s");
  for (const cpus of [4, 1]) await queue("late", 0, { instances: 1, cpus });
  await cluster.advance("20s");
  expect(running("late")).toBe(1);
});

test("a large gang does not take the last of the fair share that a later run has reclaimed", async () => {
  const setUp = ["role preemptible first=30s", RECLAIMING];
  const { cluster, queue, counts } = await teams(machines(1, "cpus:4"), ...setUp);
  await queue("first", 0);
  await cluster.advance("10s");
  await queue("late", 0, { instances: 2, cpus: 2, gang: {} });
  await queue("late", 0, { instances: 1, cpus: 2 });
  await cluster.advance("80s");
  expect(counts("first", "late")).toEqual([2, 1]);
});

test("a large urgent run leaves its team's guarantee to a less urgent subrole", async () => {
  const setUp = ["quota set late --guarantee cpus=2 --lend", "role priority late/urgent=10"];
  const site = await teams(machines(2, "cpus:4"), "role preemptible first=30s", ...setUp);
  const { cluster, queue, running, killed } = site;
  await queue("first", 0);
  await cluster.advance("10s");
  await queue("late/urgent", 0, { instances: 1, cpus: 3 });
  await cluster.advance("10s");
  await queue("late/batch", 0, { instances: 2 });
  await cluster.advance("60s");
  expect([running("late/batch"), killed()]).toEqual([2, 2]);
});

/** Spare work has taken all 16 CPUs, which were free. */
async function fullOfSpareWork(...setUp: string[]) {
  const site = await teams(machines(4, "cpus:4"), ...setUp);
  await site.queue("filler", 0, { spare: true });
  await site.cluster.advance("10s");
  return site;
}

test.each([
  ["its instances", [], { instances: 12 }],
  ["its team's limit", ["quota set late --limit cpus=12"], {}],
  ["its person's limit", ["quota per-person late cpus=12"], {}],
])("an array evicts spare work at once, up to %s", async (_, setUp, fields) => {
  const { cluster, queue, counts, killed } = await fullOfSpareWork(...setUp);
  await queue("late", 0, fields);
  await cluster.advance("9s");
  expect([...counts("filler", "late"), killed()]).toEqual([4, 12, 12]);
});

test("two teams' arrays divide the room of spare work", async () => {
  const { cluster, queue, counts } = await fullOfSpareWork();
  for (const role of ["one", "two"]) await queue(role, 0);
  await cluster.advance("9s");
  expect(counts("one", "two")).toEqual([8, 8]);
});

test("a team at its limit does not keep another from evicting spare work", async () => {
  const site = await teams(machines(1, "cpus:4"), "quota set full --limit cpus=2");
  const { cluster, queue, counts } = site;
  await cluster.cli("role priority full=1");
  await queue("full", 0, { cpus: 2 });
  await queue("filler", 0, { spare: true });
  await cluster.advance("20s");
  await queue("late", 0, { instances: 1, cpus: 2 });
  await cluster.advance("15s");
  expect(counts("full", "filler", "late")).toEqual([1, 0, 1]);
});

test("a team at its limit of CPUs holds no memory that another team can use", async () => {
  const site = await teams(machines(1, "cpus:4"), "quota set full --limit cpus=1");
  const { cluster, queue, counts } = site;
  await cluster.cli("role priority full=1");
  await queue("full", 0, { mem: 30_000 });
  await cluster.advance("20s");
  await queue("late", 0, { instances: 1, mem: 30_000 });
  await cluster.advance("15s");
  expect(counts("full", "late")).toEqual([1, 1]);
});

test("the victims of a canceled run do not delay evictions under a quota", async () => {
  const setUp = ["role preemptible first=5min", "role priority gone=1"];
  const site = await teams(machines(2, "cpus:2"), "quota set late --limit cpus=8", ...setUp);
  const { cluster, queue, running } = site;
  const on = (name: string) => ({ constraints: [["hostname", "IS", name]] });
  cluster.tasks(() => ({ stops: "never" }));
  await queue("first", 0, on("m0"));
  await queue("filler", 0, { ...on("m1"), spare: true });
  await cluster.advance("10s");
  const { id } = await queue("gone", 0, { ...on("m0"), instances: 1 });
  await cluster.advance("10s");
  await cluster.operator.runs.kill(id);
  await queue("late", 0, { ...on("m1"), instances: 1 });
  await cluster.advance("15s");
  expect(running("late")).toBe(1);
});

test.each(["", " --limit cpus=2"])(
  "a team's work takes its guarantee%s from its own spare work",
  async (limit) => {
    const setUp = [`quota set own --guarantee cpus=2${limit}`, "role priority urgent=1"];
    const { cluster, queue, counts } = await teams(machines(1, "cpus:4"), ...setUp);
    await queue("own", 0, { spare: true });
    await queue("urgent", 0);
    await cluster.advance("20s");
    const { claims } = await cluster.operator.allocation.claims();
    expect(claims).toMatchObject([{ role: "urgent", status: "HOLDING" }]);
    expect(claims[0].expected_start).toBeUndefined();
    await queue("own/large", 0, { instances: 1, cpus: 3 });
    await cluster.advance("10s");
    await queue("own/large", 0, { instances: 2, gang: {} });
    await cluster.advance("20s");
    expect(counts("own", "own/large", "urgent")).toEqual([0, 2, 2]);
  },
);

test("an array evicts the spare work that lies above another team's guarantee", async () => {
  const { cluster, queue, counts } = await fullOfSpareWork("quota set filler --guarantee cpus=6");
  await queue("late", 0);
  await cluster.advance("9s");
  expect(counts("filler", "late")).toEqual([6, 10]);
});

test("a team whose reservations fill its limit collects them for a large task", async () => {
  const agents = machines(1, "cpus(lab):4");
  const { cluster, queue, tasksOf } = await teams(agents, "quota set lab --limit cpus=4");
  for (const seconds of [20, 30, 50]) await queue("lab/small", seconds, { parallel: 2 });
  await cluster.advance("10s");
  await queue("lab/large", 0, { instances: 1, cpus: 4 });
  await cluster.advance("2min");
  expect(tasksOf("lab/large")).toHaveLength(1);
});

test("a service that is larger than its guarantee gets that part ahead of earlier claims", async () => {
  const setUp = ["role preemptible first=30s", "role priority first=1 safe=1"];
  const { cluster, queue, serve, counts } = await teams(machines(1, "cpus:8"), ...setUp);
  await queue("first", 0, { instances: 8 });
  await cluster.advance("5s");
  await queue("first", 0, { instances: 1, cpus: 6 });
  await queue("safe", 0, { instances: 1, cpus: 2 });
  await cluster.advance("10s");
  await cluster.cli("quota set late --guarantee cpus=2 --force");
  await serve("late", 6);
  await cluster.advance("60s");
  expect(counts("first", "late")).toEqual([6, 2]);
});
