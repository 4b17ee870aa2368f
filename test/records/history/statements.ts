/** The SQL behind `HistoryDatabase`, with events that no cluster makes at will. */
import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import type { HistoryDatabase } from "../../../worker/history/database.ts";
import { readPage } from "../../../worker/history/page.ts";
import { PRUNED_ROWS } from "../../../worker/history/prune.ts";
import { SCANNED_ROWS } from "../../../worker/history/select-history.ts";
import type { ClusterEvent } from "../../../worker/protocol/records/events.ts";
import { type HistoryFilter, historyEntry } from "../../../worker/protocol/records/history.ts";
import { type TaskRecord, timeOf } from "../../../worker/protocol/records/records.ts";
import type { UsageRow } from "../../../worker/protocol/records/usage.ts";
import { ok } from "../../../worker/std/result.ts";

export interface Fresh {
  readonly database: HistoryDatabase;
  rows(statement: string): Promise<unknown[]>;
}

const HOUR_MS = 3_600_000;
const DONE = ok(undefined);
const framework = { id: "F", name: "site", user: "u" };
const agent = { id: "S", hostname: "host" };
const ever = { sinceMs: 0, untilMs: 100 * HOUR_MS };

function completed(number: number, more: Partial<TaskRecord> = {}): ClusterEvent {
  const task: TaskRecord = {
    id: `t${number}`,
    name: "",
    state: "TASK_FAILED",
    role: "web",
    framework,
    agent,
    resources: {},
    ...more,
  };
  return { type: "task.completed", number, life: "a", time: timeOf(number), task };
}

function recorded(batch: number, ...given: Partial<UsageRow>[]): ClusterEvent {
  const rows = given.map((row) => ({
    hour: timeOf(0),
    role: "web",
    framework,
    agent,
    offered: {},
    allocated: { cpus: 10 },
    used: {},
    ...row,
  }));
  return {
    type: "usage.recorded",
    number: batch,
    life: "a",
    time: timeOf(batch),
    usage: { batch, rows },
  };
}

function append(database: HistoryDatabase, cluster: string, events: readonly ClusterEvent[]) {
  const texts = events.map((event) => JSON.stringify(event));
  return database.append(cluster, texts);
}

async function found(database: HistoryDatabase, filter: HistoryFilter) {
  const query = { kind: "tasks", filter, limit: 1_000 } as const;
  const page = await readPage(database, {
    cluster: "c",
    query,
    outbox: { caller: {}, events: [] },
  });
  if (!page.ok) throw new Error(page.error);
  return page.value.events.map(historyEntry);
}

export function statementTests(fresh: () => Promise<Fresh>): void {
  test("no text and no number makes the database refuse a batch", async () => {
    const { database, rows } = await fresh();
    const long = `${"x".repeat(255)}😀${randomBytes(4_000).toString("hex")}`;
    for (const [at, text] of ["a\0\\\0\ud800-\udc00😀", long, "__proto__", ""].entries()) {
      const names = {
        role: text,
        framework: { id: text, name: text, user: text, principal: text },
        agent: { id: text, hostname: text },
      };
      const huge = { ...names, used: { [text]: Number.MAX_VALUE }, offered: { mem: Number.NaN } };
      const task = completed(at, { ...names, id: text, name: text, labels: { [text]: text } });
      expect(await append(database, "c", [task, recorded(at, huge, huge)])).toEqual(DONE);
    }
    expect(
      await rows("SELECT event->'task'->>'name' AS name FROM rimrock.tasks WHERE number = 0"),
    ).toEqual([{ name: "a�\\��-�😀" }]);
    expect(await found(database, { role: long })).toMatchObject([{ id: long }]);
    expect(await database.usage("c", { ...ever, by: ["role", "agent"] })).toMatchObject({
      value: { groups: { length: 4 } },
    });
  });

  test("usage counts each batch once, and sums by any dimensions", async () => {
    const { database } = await fresh();
    const sum = (cpus: number) => ({ offered: {}, allocated: { cpus }, used: {} });
    expect(await database.usage("c", { ...ever, by: [] })).toEqual(ok({ groups: [], batch: 0 }));
    const first = recorded(1, {}, { role: "web-2", agent: undefined });
    const second = recorded(2, {}, { role: "web/shop", hour: timeOf(25 * HOUR_MS) });
    const appends = [[first], [first, second], [first, second]].map((events) =>
      append(database, "c", events),
    );
    expect(await Promise.all(appends)).toEqual([DONE, DONE, DONE]);
    await append(database, "other", [recorded(9, {})]);
    const cases = [
      [{ by: [] }, [sum(40)]],
      [{ by: ["framework"], role: "web", framework: "site" }, [{ framework, ...sum(30) }]],
      [{ by: ["agent"] }, [{ agent, ...sum(30) }, sum(10)]],
      [{ by: ["role"], agent: "host", untilMs: 25 * HOUR_MS }, [{ role: "web", ...sum(20) }]],
      [
        { by: ["day", "hour"], sinceMs: 25 * HOUR_MS },
        [{ day: timeOf(24 * HOUR_MS), hour: timeOf(25 * HOUR_MS), ...sum(10) }],
      ],
    ] as const;
    for (const [query, groups] of cases)
      expect(await database.usage("c", { ...ever, ...query })).toEqual(
        ok({ groups, batch: 2, oldest: timeOf(0) }),
      );
  });

  test("a user's usage is that of the author, or else of the framework's principal", async () => {
    const { database } = await fresh();
    const of = (principal: string) => ({ framework: { ...framework, id: principal, principal } });
    const [runs, spark] = [of("rimrock:runs"), of("ann")];
    const rows = [{ ...runs, author: "ann" }, { ...runs, author: "bo" }, spark];
    await append(database, "c", [recorded(1, ...rows), recorded(2, ...rows.slice(1, 2))]);
    const each = { offered: {}, allocated: { cpus: 20 }, used: {} };
    const groups = ["ann", "bo"].map((user) => ({ user, ...each }));
    for (const agent of [undefined, "host"])
      expect(await database.usage("c", { ...ever, by: ["user"], agent })).toMatchObject(
        ok({ groups }),
      );
  });

  test("a search goes on where a bounded scan has ended", async () => {
    const { database, rows } = await fresh();
    await append(database, "c", [
      completed(1, { name: "needle" }),
      completed(2, { name: "needle" }),
    ]);
    await rows(`
      INSERT INTO rimrock.tasks (time, number, cluster, life, kind, type, roles, labels, words, event)
      SELECT now(), generate_series(2, ${SCANNED_ROWS}), 'c', 'b', 'tasks', '', '{}', '{}', '', '{}'`);
    const first = await database.candidates("c", {
      kind: "tasks",
      filter: { text: "none" },
      limit: 9,
    });
    expect(first).toMatchObject(ok({ events: [{ number: 2 }], mayHaveMore: true }));
    expect(await found(database, { text: "needle" })).toMatchObject([{ id: "t2" }, { id: "t1" }]);
  });

  test("a role with hundreds of roles below it is found whole", async () => {
    const { database } = await fresh();
    await append(
      database,
      "c",
      Array.from({ length: 600 }, (_, at) => completed(at, { role: `${at % 2}/${at}` })),
    );
    expect(await found(database, { role: "1" })).toHaveLength(300);
  });

  test("old rows of all clusters go in slices, and newer ones stay", async () => {
    const { database } = await fresh();
    await append(
      database,
      "deleted",
      Array.from({ length: PRUNED_ROWS }, (_, at) => completed(at)),
    );
    const beforeMs = 1.5 * HOUR_MS;
    await append(database, "c", [
      completed(beforeMs - 1),
      completed(beforeMs),
      recorded(1, {}),
      recorded(2, { hour: timeOf(HOUR_MS) }),
    ]);
    for (const deleted of [PRUNED_ROWS + 3, 1, 0])
      expect(await database.prune(beforeMs)).toEqual(ok(deleted));
    expect(await found(database, {})).toMatchObject([{ id: `t${beforeMs}` }]);
    expect(await database.usage("c", { ...ever, by: [] })).toMatchObject(
      ok({ batch: 2, oldest: timeOf(HOUR_MS) }),
    );
  });
}
