import { expect, test } from "vitest";
import type { TaskRow } from "../../../worker/core/state/rows.ts";
import {
  dropSmallRoles,
  RoleLevels,
  roleIn,
} from "../../../worker/durable/records/usage/role-levels.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../worker/std/periods.ts";
import { keyOf, START_MS, type World, worldWithTask } from "./world.ts";

/** The last ten minutes at a quarter of a core and 10 MB, by a clock that is decades late. */
function batchOf(world: World, task: TaskRow, over: object = {}) {
  const clock_ms = world.nowMs - START_MS;
  const samples = Array.from({ length: 10 }, (_, at) => {
    const seconds = clock_ms / 1_000 - (9 - at) * 60;
    const used = { cpu_seconds: seconds / 4, mem_seconds: seconds * 10, mem_peak: 10 };
    return { clock_ms: seconds * 1_000, cpus: 0.25, mem: 10, used, ...over };
  });
  return { usage: { clock_ms, tasks: [{ task: keyOf(task), samples }] } };
}

function sample(world: World, task: TaskRow, over?: object): void {
  world.wait(10 * MINUTE_MS);
  world.report(task.agentId, batchOf(world, task, over));
}

const seriesOf = (world: World, { id, frameworkId }: TaskRow, run?: number) =>
  world.query("GET_TASK_SERIES", { task: id, framework: frameworkId, run });
const resources = (world: World, asked = {}) => world.query("GET_RESOURCE_SERIES", asked);
const completed = (world: World) =>
  world.events.findLast(({ type }) => type === "task.completed").task;

test("a point is the mean of its minute, and the last one is the present", () => {
  const { world, task } = worldWithTask();
  world.wait(90_000);
  world.finish(task);
  world.wait(45_000);
  const {
    time,
    resources: { cpus },
  } = resources(world);
  expect(time.map((seconds) => seconds - START_MS / 1_000)).toEqual([60, 120, 135]);
  expect(cpus).toEqual({
    total: [12, 12, 12],
    allocated: [0.5, 0.25, 0],
    offered: [0, 2, 4],
    free: [11.5, 9.75, 8],
    reserved: [8, 8, 8],
    measured: [0, 0, 0],
  });
});

test("a restart just after a change keeps the steady time before it", () => {
  const { world, task } = worldWithTask();
  world.wait(2 * DAY_MS + 1);
  world.finish(task);
  world.restart();
  expect(resources(world).resources.cpus.allocated).toEqual([...Array(1_440).fill(0.5), 0]);
  expect(resources(world, { sinceMs: 0 }).resources.cpus.allocated).toEqual([
    ...Array(48).fill(0.5),
    0,
  ]);
});

test("a quiet master has saved a short task before the platform evicts it", () => {
  const { world, task } = worldWithTask();
  world.wait(30_000);
  world.finish(task, { cpu_seconds: 6 });
  world.wait(30_000);
  world.call(task.frameworkId, "TEARDOWN");
  world.wait(MINUTE_MS);
  world.restart();
  expect(resources(world).resources.cpus).toMatchObject({
    allocated: [0.25, 0],
    offered: [2, 0],
    measured: [0.1, 0],
  });
  expect(world.usage().total.offered.cpus).toBe(4 * 30);
});

test("a master that is never quiet saves every five minutes", () => {
  const { world, task } = worldWithTask();
  world.finish(task);
  const saves = new Set<string | undefined>();
  for (let step = 0; step < 21; step++) {
    world.wait(30_000);
    world.finish(world.launch(`task-${step}`));
    saves.add(world.life.state.cold.get("series", 0));
  }
  expect(saves.size).toBe(3);
});

test("a year is kept by the hour, and older hours do not show through", () => {
  const { world, task } = worldWithTask();
  world.wait(HOUR_MS);
  world.call(task.frameworkId, "TEARDOWN");
  world.wait(380 * DAY_MS);
  world.silence(world.tables.agent.get(task.agentId));
  const { total, allocated } = resources(world, { step: "hour" }).resources.cpus;
  expect(total).toEqual([...Array(366 * 24).fill(12), 0]);
  expect(Math.max(...allocated)).toBe(0);
});

test("samples and totals count once and in their hour, whatever is repeated or restarted", () => {
  const { world, task } = worldWithTask();
  for (let batch = 0; batch < 4; batch++) {
    sample(world, task);
    if (batch % 2) world.restart();
    world.report(task.agentId, batchOf(world, task));
  }
  const used = { cpu_seconds: 601, mem_seconds: 24_000, mem_peak: 11 };
  world.subscribe("web");
  world.finish(task, used);
  world.restart();
  expect(completed(world).used).toEqual(used);
  expect(world.usage({ by: ["hour"] }).usage.map(({ used }) => used)).toEqual([
    { cpus: 450, mem: 18_000 },
    { cpus: 151, mem: 6_000 },
  ]);
  expect(seriesOf(world, task)).toMatchObject({ live: false, used, cpus: Array(40).fill(0.25) });
});

test("GPU time counts once, and is charted only for a task that reports it", () => {
  const { world, task } = worldWithTask();
  sample(world, task);
  expect(seriesOf(world, task).gpus).toBeUndefined();
  sample(world, task, { gpus: 0.5, used: { cpu_seconds: 300, gpu_seconds: 300 } });
  world.wait(1);
  world.restart();
  world.subscribe("web");
  world.finish(task, { cpu_seconds: 300, gpu_seconds: 330 });
  world.wait(1);
  expect(world.usage().total.used).toMatchObject({ gpus: 330 });
  expect(seriesOf(world, task).gpus).toEqual([...Array(10).fill(0), ...Array(10).fill(0.5)]);
});

test("the latest sample stands in until the next batch, and not for ever", () => {
  const { world, task } = worldWithTask();
  const onAgent = () =>
    world.life.recorder.followers.samples.measuredOn(
      world.tables.agent.get(task.agentId),
      world.nowMs,
    );
  sample(world, task);
  sample(world, task);
  world.wait(5 * MINUTE_MS);
  expect(resources(world).resources.cpus.measured).toEqual(Array(25).fill(0.25));
  expect(onAgent()).toMatchObject({ cpus: 0.25, mem: 10 });
  world.wait(HOUR_MS);
  expect([onAgent(), resources(world).resources.cpus.measured.at(-1)]).toEqual([undefined, 0]);
});

test("only the task's agent reports on it, in its live session and for its run", () => {
  const { world, task } = worldWithTask();
  const other = world.agent(1);
  world.wait(10 * MINUTE_MS);
  world.report(other.id, batchOf(world, task));
  world.report(task.agentId, { ...batchOf(world, task), session_id: "earlier" });
  world.report(task.agentId, batchOf(world, { ...task, run: task.run + 1 }));
  world.finish({ ...task, agentId: other.id }, { cpu_seconds: 9 });
  expect(seriesOf(world, task)).toMatchObject({ live: true, time: [], used: undefined });
  expect(world.usage().total.used).toEqual({});
});

test("senseless numbers count as nothing", () => {
  const { world, task } = worldWithTask();
  for (const value of [Number.NaN, Infinity, -1, 1e308]) {
    sample(world, task, { cpus: value, mem: value, used: { cpu_seconds: value } });
    sample(world, task, { clock_ms: value });
  }
  expect(seriesOf(world, task).cpus).toEqual(Array(40).fill(0));
  expect(world.usage().total.used).toEqual({});
});

test("a long task keeps 180 points with the right mean, and a lost one its last totals", () => {
  const { world, task } = worldWithTask();
  for (let batch = 0; batch < 60; batch++) sample(world, task, { cpus: batch % 2 });
  world.apply({
    type: "OPERATOR_CALL",
    call: { type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value: task.agentId } } },
  });
  const { time, cpus } = seriesOf(world, task);
  const seconds = cpus.map((rate, at) => rate * (time[at] - (time[at - 1] ?? START_MS / 1_000)));
  expect(time).toHaveLength(180);
  expect(seconds.reduce((a, b) => a + b) / 36_000).toBeCloseTo(0.5);
  expect(completed(world).used.cpu_seconds).toBe(9_000);
  expect(seriesOf(world, task, task.seq + 1).status).toBe(404);
});

test("a short task has totals, and costs no row for samples", () => {
  const { world, task } = worldWithTask();
  world.wait(6_000);
  world.finish(task, { cpu_seconds: 3 });
  world.wait(MINUTE_MS);
  expect(world.usage().total.used).toEqual({ cpus: 3 });
  expect(resources(world).resources.cpus.measured).toEqual([0.05, 0]);
  expect(world.store.span("sample")).toBeUndefined();
});

/** Half a core for a new role, on an agent of its own. */
function launchAs(world: World, role: string): TaskRow {
  world.subscribe(role);
  const { id } = world.agent(world.tables.agent.size);
  const offers = world.tables.offer.rows();
  const offer = offers.find((each) => each.role === role);
  expect(offer, `${role} on ${id}`).toBeDefined();
  return world.launch(`of-${world.tables.agent.size}`, offer);
}

const rolesOf = (world: World, asked = {}) =>
  resources(world, { by: "role", ...asked }).resources.cpus.roles;

test("each role's allocation is charted on request, and survives a restart", () => {
  const { world, task } = worldWithTask();
  world.wait(MINUTE_MS);
  launchAs(world, "a:%3A");
  world.wait(30_000);
  world.finish(task);
  world.wait(90_000);
  world.restart();
  world.wait(1);
  expect(rolesOf(world)).toEqual({ web: [0.5, 0.25, 0, 0], "a:%3A": [0, 0.5, 0.5, 0.5] });
  expect(Object.keys(resources(world).resources)).toEqual(["cpus", "mem", "disk"]);
  expect(resources(world).resources.cpus.roles).toBeUndefined();
});

test("only the largest roles are charted, and a page keeps a bounded number of them", () => {
  const { resources: half } = worldWithTask().task;
  const levels = new RoleLevels();
  for (let at = 1; at <= 100; at++) levels.count(`r${at}`, half, at);
  const charted = () => [...new Set(levels.rates().map(([column]) => roleIn(column)))];
  expect(charted()).toHaveLength(16);
  levels.chooseLargest();
  expect(charted()).toEqual(Array.from({ length: 16 }, (_, at) => `r${100 - at}`));
  const columns = { "total:cpus": [1], "role=gpu:gpus": [1] };
  for (let at = 1; at <= 100; at++) columns[`role=r${at}:cpus`] = [at * 1_000];
  dropSmallRoles(columns);
  expect(Object.keys(columns)).toHaveLength(33);
  expect(Object.keys(columns).slice(0, 3)).toEqual([
    "total:cpus",
    "role=gpu:gpus",
    "role=r70:cpus",
  ]);
});

const summed = (world: World, filter = {}, sinceMs?: number) =>
  world.query("GET_SUMMED_SERIES", { filter, sinceMs });

test("the use of several tasks is added up, whether they run or have ended", () => {
  const { world, task } = worldWithTask();
  const other = launchAs(world, "db");
  world.wait(1);
  expect(summed(world)).toMatchObject({ count: 2, cpus: { allocated: [1], used: [null] } });
  world.wait(10 * MINUTE_MS - 1);
  for (const each of [task, other]) world.report(each.agentId, batchOf(world, each));
  world.finish(other);
  world.wait(5 * MINUTE_MS);
  const { time, cpus, mem } = summed(world);
  const halves = (first: number, second: number) => [
    ...Array(60).fill(first),
    ...Array(30).fill(second),
  ];
  expect(time.at(-1)).toBe(world.nowMs / 1_000);
  expect(cpus).toEqual({ allocated: halves(1, 0.5), used: halves(0.5, 0.25) });
  expect(mem).toEqual({ allocated: halves(128, 64), used: halves(20, 10) });
  expect(summed(world, { id_prefix: "of-" }).cpus.used).toEqual(halves(0.25, 0));
  expect(summed(world, {}, world.nowMs - MINUTE_MS).count).toBe(1);
  expect(summed(world, { agent: "none" })).toMatchObject({ count: 0, time: [] });
  world.wait(HOUR_MS);
  expect(summed(world).cpus.used.at(-1)).toBeNull();
  expect(summed(world, {}, 0).time.length).toBeLessThanOrEqual(121);
});

test("a task without samples adds its totals, spread over its life", () => {
  const { world, task } = worldWithTask();
  world.wait(10_000);
  world.finish(task, { cpu_seconds: 3 });
  world.wait(5_000);
  expect(summed(world).cpus).toEqual({ allocated: [0.5, 0.5, 0], used: [0.3, 0.3, 0] });
});
