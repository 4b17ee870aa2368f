/** The store alone, inside workerd's own SQLite. */
import { reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { drizzle } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import { afterEach, expect, test } from "vitest";
import { smallBounds } from "../../../agent/testing/hosts/cells.ts";
import migrations from "../../../migrations/master/migrations.js";
import { agentInfo, infoTexts } from "../../../worker/core/facts/agent.ts";
import type { RoleRow } from "../../../worker/core/state/rows.ts";
import { STORE_BOUNDS } from "../../../worker/durable/store/bounds.ts";
import { LongTexts } from "../../../worker/durable/store/long-texts.ts";
import { Store } from "../../../worker/durable/store/store.ts";
import type { Change } from "../../../worker/std/table.ts";
import { failNextTransaction } from "../store-faults.ts";

afterEach(reset);

/** A store on a disk of its own: the object's class is the relay's, which uses no SQL. */
function inStore<T>(
  run: (store: Store, reopen: () => Store) => T,
  bounds = STORE_BOUNDS,
): Promise<T> {
  const stub = env.RELAY.get(env.RELAY.idFromName("default/a disk"));
  return runInDurableObject(stub, async (_, state) => {
    const store = new Store(state.storage, bounds);
    await store.migrate();
    return run(store, () => new Store(state.storage, bounds));
  });
}

function role(seq: number, weight: number, name = `r${seq}`): RoleRow {
  return { seq, name, weight };
}

function change(before: RoleRow | undefined, after: RoleRow | undefined): Change {
  return { table: "role", key: (after ?? before)?.name ?? "", before, after };
}

test("what is saved is loaded again, in the order of seq", async () => {
  const loaded = await inStore((store, reopen) => {
    store.save([change(undefined, role(20, 1)), change(undefined, role(3, 2))], []);
    store.save([change(role(20, 1), role(20, 5))], []);
    return reopen().load().role;
  });
  expect(loaded).toEqual([role(3, 2), role(20, 5)]);
});

test("any text survives, whatever characters it has", async () => {
  const name = "\u0000 \" \\ \n é 漢 😀 \ud800 ' %";
  const [loaded, text] = await inStore((store, reopen) => {
    store.save([change(undefined, role(1, 1, name))], []);
    store.save([], [{ table: "taskBody", number: 1, after: '{"a":"é 😀 \\n","b":Infinity}' }]);
    return [reopen().load().role, reopen().cold.get("taskBody", 1)] as const;
  });
  expect(loaded).toEqual([role(1, 1, name)]);
  expect(text).toBe('{"a":"é 😀 \\n","b":Infinity}');
});

test("a row that changes ten times in a turn is written once; one that comes and goes, never", async () => {
  const written = await inStore((store) => {
    const changes: Change[] = [change(undefined, role(1, 0))];
    for (let weight = 1; weight < 10; weight++) {
      changes.push(change(role(1, weight - 1), role(1, weight)));
    }
    changes.push(change(undefined, role(2, 1)), change(role(2, 1), undefined));
    store.save(changes, []);
    return [store.rowsWritten, store.load().role] as const;
  });
  expect(written).toEqual([1, [role(1, 9)]]);
});

test("a commit costs one row, whatever it adds, replaces or deletes", async () => {
  const costs = await inStore((store) => {
    store.save([change(undefined, role(1, 1)), change(undefined, role(2, 1))], []);
    const first = store.rowsWritten;
    store.save([change(role(1, 1), role(1, 2))], []);
    const second = store.rowsWritten;
    store.save([change(role(2, 1), undefined)], []);
    return [first, second - first, store.rowsWritten - second];
  });
  expect(costs).toEqual([1, 1, 1]);
});

test("a key that is deleted and made again in one turn leaves one row, the new one", async () => {
  const loaded = await inStore((store) => {
    store.save([change(undefined, role(1, 1, "x"))], []);
    store.save([change(role(1, 1, "x"), undefined), change(undefined, role(7, 2, "x"))], []);
    return store.load().role;
  });
  expect(loaded).toEqual([role(7, 2, "x")]);
});

/** Loads a database that `fill` wrote when only the first `count` migrations existed. */
function migrated(
  count: number,
  fill: (sql: SqlStorage) => void,
  check?: (store: Store, sql: SqlStorage) => unknown,
) {
  return runInDurableObject(
    env.RELAY.get(env.RELAY.idFromName("default/old")),
    async (_, { storage }) => {
      const journal = { entries: migrations.journal.entries.slice(0, count) };
      await migrate(drizzle(storage), { ...migrations, journal });
      fill(storage.sql);
      const store = new Store(storage);
      await store.migrate();
      const leftovers = `SELECT name FROM sqlite_master WHERE name = 'filter'
      UNION SELECT owner FROM long_text WHERE owner = 'filter'`;
      expect(storage.sql.exec(leftovers).toArray()).toEqual([]);
      await check?.(store, storage.sql);
      return store.load();
    },
  );
}

test.each([
  [1, 4],
  [2, 5],
])("a database of format %i loses its filters and nothing else", async (_, count) => {
  const agent = { seq: 5, id: "a", number: 0, info: '{"hostname":""}', attributes: "{}" };
  const loaded = await migrated(count, (sql) => {
    sql.exec("INSERT INTO agent VALUES (5, ?)", JSON.stringify(agent));
    sql.exec("INSERT INTO role VALUES (6, ?)", JSON.stringify(role(6, 2)));
    sql.exec(`INSERT INTO filter VALUES (7, '{"seq":7,"agents":"#"}')`);
  });
  expect(Object.values(loaded).flat()).toEqual([role(6, 2), agent]);
});

test("the migration drops the parts of long filters, and keeps a long agent whole", async () => {
  const agent = { seq: 5, id: "a", number: 0, info: "x".repeat(2_400_000) };
  const loaded = await migrated(5, (sql) => {
    const texts = new LongTexts(sql, (statement, ...values) => sql.exec(statement, ...values));
    for (const table of ["agent", "filter"]) {
      sql.exec(`INSERT INTO ${table} VALUES (5, ?)`, texts.put(table, 5, JSON.stringify(agent)));
    }
  });
  expect(loaded.agent?.[0]?.info === agent.info).toBe(true);
});

test("the migration splits the AgentInfo of the earliest agent rows", async () => {
  const attributes = [{ name: "rack", type: "TEXT", text: { value: "r1" } }] as const;
  const infos = [
    { id: { value: "a5" }, hostname: "five", port: 5051, attributes },
    { id: { value: "a9" }, hostname: "nine", port: 6000 },
  ];
  const { agent = [] } = await migrated(4, (sql) => {
    for (const [seq, info] of infos.entries()) {
      const row = { seq, id: info.id.value, hostname: info.hostname, info: JSON.stringify(info) };
      sql.exec("INSERT INTO agent VALUES (?, ?)", seq, JSON.stringify(row));
    }
  });
  expect(agent.map(agentInfo)).toMatchObject(infos);
  const texts = agent.map((row) => ({ info: row.info, attributes: row.attributes }));
  expect(texts).toEqual(infos.map(infoTexts));
});

test("a volatile row is not written, and a row that becomes volatile is deleted", async () => {
  const command = (type: string) => ({ seq: 1, agentId: "a", command: { type } });
  const put = (before: Change["before"], after: Change["after"]): Change => ({
    table: "command",
    key: "1",
    before,
    after,
  });
  const counts = await inStore((store) => {
    store.save([put(undefined, command("RUN_TASK"))], []);
    const written = store.rowsWritten;
    store.save([put(command("RUN_TASK"), command("KILL_TASK"))], []);
    const stored = store.load().command?.length;
    store.save([put(command("KILL_TASK"), command("RUN_TASK"))], []);
    return [written, stored, store.load().command?.length];
  });
  expect(counts).toEqual([0, 1, 0]);
});

test("more than one statement can take is split, up to 1.9 million characters a value", async () => {
  const counts = await inStore((store) => {
    const many = Array.from({ length: 3_000 }, (_, at) =>
      role(at + 1, 1, `${at}${"x".repeat(900)}`),
    );
    store.save(
      many.map((row) => change(undefined, row)),
      [],
    );
    const text = "y".repeat(1_900_000);
    store.save([], [{ table: "taskBody", number: 5, after: text }]);
    return [store.load().role?.length, store.cold.get("taskBody", 5)?.length];
  });
  expect(counts).toEqual([3_000, 1_900_000]);
});

test.each([
  ["letters", "a", 2_400_000],
  ["quotes", '"', 1_200_000],
  ["two bytes", "é", 1_200_000],
  ["three bytes", "漢", 1_000_000],
  ["pairs", "😀", 1_000_000],
  ["half pairs", "\ud800", 700_000],
])("rows and texts of %s are kept whole however long they are", async (_, character, length) => {
  const long = `x${character.repeat(length)}`;
  const seen = await inStore((store, reopen) => {
    const text = (after: string | undefined) => ({ table: "taskBody", number: 5, after }) as const;
    const states = [long, "short", long.slice(0, 650_001), undefined].map((value) => {
      const [row, before] = [value === undefined ? undefined : role(1, 1, value), role(1, 1)];
      const put = { table: "role", key: "r", before, after: row } as const;
      store.save(
        [put, change(undefined, role(2, 1))],
        [text(value?.replaceAll("\ud800", "\ufffd"))],
      );
      const [opened, wanted] = [reopen(), value?.replaceAll("\ud800", "\ufffd")];
      const [loaded, ...others] = opened.load().role ?? [];
      const ranged = [...opened.cold.range("taskBody", 0, 9)];
      return [
        value === undefined ? loaded?.seq === 2 : loaded?.name === value && others.length === 1,
        [opened, store].every(({ cold }) => cold.get("taskBody", 5) === wanted),
        ranged.length === (value === undefined ? 0 : 1) && ranged[0]?.[1] === wanted,
      ];
    });
    return states;
  });
  expect(seen).toEqual(Array.from({ length: 4 }, () => [true, true, true]));
});

test("what a failed save did to long texts is undone with it", async () => {
  const long = "漢".repeat(1_000_000);
  const text = (after: string) => [{ table: "taskBody", number: 5, after }] as const;
  const kept = await inStore((store) => {
    store.save([], text(long));
    failNextTransaction(store);
    expect(() => store.save([], text("short"))).toThrow();
    return store.cold.get("taskBody", 5) === long;
  });
  expect(kept).toBe(true);
});

test("a save that fails writes nothing of the turn", async () => {
  const loaded = await inStore((store) => {
    failNextTransaction(store);
    expect(() => store.save([change(undefined, role(1, 1))], [])).toThrow();
    return store.load().role;
  });
  expect(loaded).toEqual([]);
});

test("cold texts are scanned in the order of their numbers, and deleted ones are gone", async () => {
  const scanned = await inStore((store) => {
    const put = (number: number, after: string | undefined) =>
      ({ table: "completedTask", number, after }) as const;
    store.save([], [put(3, "c"), put(1, "a"), put(2, "b")]);
    store.save([], [put(2, undefined), put(3, "d")]);
    return [...store.cold.range("completedTask", 0, 1_000_000)];
  });
  expect(scanned).toEqual([
    [1, "a"],
    [3, "d"],
  ]);
});

test("tasks completed before each framework had a ring are forgotten, frameworks are not", async () => {
  const { completedFramework } = await migrated(
    2,
    (sql) => {
      sql.exec("INSERT INTO completed_task (number, text) VALUES (3, '{}')");
      sql.exec(`INSERT INTO completed_framework (seq, row) VALUES (7, '{"seq":7,"id":"f"}')`);
    },
    (store) => expect(store.span("completedTask")).toBeUndefined(),
  );
  expect(completedFramework).toEqual([{ seq: 7, id: "f", frameworkSeq: 7 }]);
});

test("no character of a text disturbs its neighbours, in the log or in a page", async () => {
  const texts = ["\ufeffa", "\u0000b\u0000", "", "#[]\n", "\ud83d", "\ude00", "😀\r\n", "last"];
  const wanted = texts.map((text, at) => [at, text.replace(/\p{Surrogate}/u, "\ufffd")]);
  await inStore((store, reopen) => {
    store.save(
      [],
      texts.map((after, number) => ({ table: "taskBody", number, after })),
    );
    for (let epoch = 0; epoch < 4; epoch++) {
      expect([...reopen().cold.range("taskBody", 0, 9)]).toEqual(wanted);
      store.save([], [{ table: "event", number: 0, after: "x".repeat(6_000) }]);
    }
  }, smallBounds(100));
});

test("checkpoints pack, replace and delete the rows of format 6, long ones too", async () => {
  const long = (seq: number) => role(seq, 1, "x".repeat(2_100_000));
  const fill = (sql: SqlStorage): void => {
    const texts = new LongTexts(sql, (statement, ...values) => sql.exec(statement, ...values));
    for (const row of [role(1, 1), role(2, 1), role(3, 1), long(4), role(5, 1)]) {
      const text = texts.put("role", row.seq, JSON.stringify(row));
      sql.exec("INSERT INTO role VALUES (?, ?)", row.seq, text);
    }
  };
  const loaded = await migrated(9, fill, (store, sql) => {
    const changes = [1, 2, 3].map((seq) => change(role(seq, 1), role(seq, 2)));
    store.save([...changes, change(long(4), undefined)], []);
    store.save([], [{ table: "event", number: 0, after: "x".repeat(STORE_BOUNDS.overlay) }]);
    expect([...sql.exec("SELECT seq FROM role").raw()]).toEqual([[1], [5]]);
    expect(sql.exec("SELECT part FROM long_text WHERE owner = 'role'").toArray()).toEqual([]);
  });
  expect(loaded.role).toEqual([role(1, 2), role(2, 2), role(3, 2), role(5, 1)]);
});

test("a release refuses a store of a later format", async () => {
  await migrated(
    9,
    () => {},
    async (store, sql) => {
      const earlierLoad = (table: string) => () =>
        sql.exec(`SELECT seq AS number, row AS text FROM ${table} ORDER BY seq`).toArray();
      expect(earlierLoad("cluster")).toThrow("a newer release of Rimrock");
      expect(earlierLoad("credential")).toThrow("no such column");
      sql.exec("INSERT INTO __drizzle_migrations (hash, created_at) VALUES ('', 9e12)");
      await expect(store.migrate()).rejects.toThrow("a newer release of Rimrock");
    },
  );
});
