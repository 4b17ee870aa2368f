import { expect, test } from "vitest";
import { reviveCluster } from "../../../worker/durable/backup/revive.ts";
import { Book } from "../../../worker/durable/records/usage/book.ts";
import { SHELF_LENGTH } from "../../../worker/durable/records/usage/shelf.ts";
import { quantitiesOf } from "../../../worker/resources/quantities.ts";
import { systemRuntime } from "../../../worker/runtime/runtime.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../worker/std/periods.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { scalar } from "../../access/walk/lab.ts";
import { seeds } from "../../support/search.ts";
import { World, worldWithTask } from "./world.ts";

function allocatedIn(rows): Map<string, number> {
  const sums = new Map<string, number>();
  for (const { hour, role, agent, allocated } of rows) {
    const key = `${hour} ${role} ${agent?.id}`;
    if (allocated.cpus) sums.set(key, (sums.get(key) ?? 0) + Math.round(allocated.cpus * 1e6));
  }
  return sums;
}

function act(world: World, random: Prng, name: string): void {
  const any = <T>(list: readonly T[]): T => list[random.below(list.length || 1)];
  const { offer, task, agent, framework } = world.tables;
  const executor = {
    executor_id: { value: name },
    command: { value: "x" },
    resources: [scalar("cpus", 0.123)],
  };
  const launch = () => {
    world.subscribe(any(["web", "batch"]));
    if (offer.size > 0) world.launch(name, any(offer.rows()), any([undefined, { executor }]));
  };
  any([
    launch,
    launch,
    () => world.agent(any([0, 1, 300, 900])),
    () => task.size > 0 && world.finish(any(task.rows())),
    () => random.below(3) === 0 && world.silence(any(agent.rows())),
    () =>
      framework.size > 0 &&
      world.call(any(framework.rows()).id, any(["REVIVE", "REVIVE", "TEARDOWN"])),
    () => world.wait(random.below(20 * MINUTE_MS)),
    () => world.skip(random.below(any([MINUTE_MS, MINUTE_MS, 3 * HOUR_MS]))),
    () => world.restart(),
  ])();
}

test.each(seeds(2))("allocated time is exact whenever the master restarts (seed %i)", (seed) => {
  const world = new World(seed % 2 ? undefined : { events: 100, bytes: 1e9 });
  const random = prng(seed);
  world.agent();
  for (let step = 1; step <= 200; step++) {
    act(world, random, `t${step}`);
    if (step % 20 > 0) continue;
    const { usage } = world.usage({ by: ["hour", "role", "agent"] }, {}, () => world.wait(0));
    expect(allocatedIn(usage)).toEqual(world.allocated);
    const present = world.query("GET_RESOURCE_SERIES", { sinceMs: world.nowMs }).resources.cpus;
    expect(present.allocated).toEqual([
      (quantitiesOf(world.holders().flatMap(({ resources }) => resources)).cpus ?? 0) / 1_000,
    ]);
  }
  for (const agent of world.tables.agent.rows()) world.silence(agent);
  world.wait(3 * HOUR_MS);
  expect(world.allocated.size).toBeGreaterThan(0);
  expect(allocatedIn(world.batches().flatMap(({ rows }) => rows))).toEqual(world.allocated);
  expect(world.dueMs()).toBe(Infinity);
});

test("an empty cluster needs no turn, and a steady one writes five rows an hour", () => {
  expect(new World().dueMs()).toBe(Infinity);
  const { world } = worldWithTask();
  world.wait(HOUR_MS);
  const before = world.store.rowsWritten;
  world.wait(10 * HOUR_MS);
  expect(world.store.rowsWritten - before).toBe(50);
});

test("the hour of an upgrade stays exact, although its launches were entered without authors", () => {
  const world = new World();
  world.agent();
  world.subscribe("web");
  world.wait(10 * MINUTE_MS);
  const task = world.launch("task");
  world.tables.task.put({ ...task, author: "ann" });
  world.nowMs += 50 * MINUTE_MS;
  const allocated = () =>
    world
      .usage({ by: ["hour", "user"] })
      .usage.map(({ user, allocated }) => [user, allocated.cpus]);
  expect(allocated()).toEqual([
    [undefined, 0.5 * 1_200],
    ["ann", 0.5 * 1_800],
  ]);
  world.wait(0);
  expect(world.batches()).toHaveLength(1);
  expect(allocated()).toEqual([
    [undefined, 0.5 * 1_200],
    ["ann", 0.5 * 1_800],
  ]);
});

test("an offer counts in each hour that it is outstanding", () => {
  const world = new World();
  world.agent();
  world.subscribe("web");
  const offered = () => world.usage({ by: ["hour"] }).usage.map(({ offered }) => offered.cpus);
  world.wait(50 * MINUTE_MS);
  expect(offered()).toEqual([4 * 1_800, 4 * 1_200]);
  world.launch("task");
  world.wait(6 * MINUTE_MS);
  world.restart();
  expect(offered()).toEqual([4 * 1_800, 4 * 1_200]);
});

test("offers of many frameworks on many agents keep their sum in a bounded number of rows", () => {
  const world = new World();
  for (let at = 0; at < 200; at++) world.agent(at);
  for (let at = 0; at < 30; at++) {
    world.subscribe(`role${at}`);
    while (world.tables.offer.size < 200) world.apply({ type: "TIMER_DUE" });
    world.wait(1_000);
    world.call(world.tables.framework.rows()[0].id, "TEARDOWN");
  }
  world.wait(HOUR_MS);
  expect(world.batches().map(({ rows }) => rows.length)).toEqual([...Array(10).fill(500), 5]);
  expect(world.usage().usage.map(({ offered }) => offered.cpus)).toEqual(Array(30).fill(800));
});

test("what the database lacks is added to its answer, once", () => {
  const { world } = worldWithTask();
  world.wait(3 * HOUR_MS);
  for (const count of [0, 1, 3]) {
    const sent = world.batches().slice(0, count);
    const stored = { groups: sent.flatMap(({ rows }) => rows), batch: sent.at(-1)?.batch ?? 0 };
    expect(world.usage({}, { stored }).usage).toMatchObject([
      { role: "web", allocated: { cpus: 5_400 } },
    ]);
  }
});

test("filters, ranges and pages choose among the groups", () => {
  const { world } = worldWithTask();
  world.wait(DAY_MS);
  const count = (query: object) => world.usage(query).count;
  expect(
    [{ role: "web" }, { role: "we" }, { agent: "host" }, { framework: "x" }].map(count),
  ).toEqual([1, 0, 1, 0]);
  const [sinceMs, untilMs] = ["2026-03-01T12:00Z", "2026-03-01T14:00Z"].map(Date.parse);
  expect(world.usage({ sinceMs, untilMs }).total.allocated.cpus).toBe(3_600);
  const first = world.usage({ by: ["day"] }, { limit: 1 });
  expect(first).toMatchObject({ count: 2, usage: [{ allocated: { cpus: 13.5 * 1_800 } }] });
  expect(world.usage({ by: ["day"] }, { limit: 1, cursor: first.next })).toMatchObject({
    usage: [{ day: "2026-03-02T00:00:00.000Z" }],
    total: first.total,
    next: undefined,
  });
});

test("a full object drops the oldest hours, and says how far back it reaches", () => {
  const { world } = worldWithTask();
  world.life.recorder.followers.usage.head.detailed.length = SHELF_LENGTH - 1_000;
  world.wait(10 * HOUR_MS);
  const { usage, reaches_back_to } = world.usage({ by: ["hour", "agent"] });
  expect(usage.length).toBeLessThan(6);
  expect(reaches_back_to).toBe(usage[0].hour);
  expect(world.usage({ by: ["hour"] }).count).toBe(11);
  expect(world.usage({ by: ["agent"] }, { stored: { groups: [], batch: 0 } }).incomplete).toBe(
    true,
  );
});

test("a restored master does not record the hours of the abandoned life again", () => {
  const { world } = worldWithTask();
  const earlier = world.store.disk.copy();
  world.wait(3 * HOUR_MS);
  world.store.disk.become(earlier);
  const audit = { atMs: world.nowMs, call: "RESTORE", changes: [] };
  reviveCluster(world.store, systemRuntime, { seq: 1e6, audit, policy: "drf" });
  world.restart();
  world.wait(HOUR_MS);
  expect(world.batches().map(({ rows }) => rows[0].allocated.cpus)).toEqual([
    900, 1_800, 1_800, 900,
  ]);
});

test.each([
  [250, 0, 10_000],
  [20_000, 20_000, 1_000],
  [5_000, 50_000, 10_000],
])("with %i agents and %i tasks, a book is settled early above %i cells", (agents, tasks, most) => {
  const state = { tables: { agent: { size: agents }, task: { size: tasks } } };
  const dueMs = (size) => new Book(state, 0, `${JSON.stringify({ size, sinceMs: 5 })}\n{}`).dueMs;
  expect([dueMs(most) > HOUR_MS, dueMs(most + 1)]).toEqual([true, 5]);
});
