/** Compressed cells, inside workerd's own SQLite. */
import { reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { STORE_BOUNDS } from "../../../worker/durable/store/bounds.ts";
import { COMPRESSED_FROM_LENGTH } from "../../../worker/durable/store/compression.ts";
import { SqlCells } from "../../../worker/durable/store/sql-cells.ts";
import { Store } from "../../../worker/durable/store/store.ts";
import { ALWAYS_FITTING_LENGTH } from "../../../worker/protocol/limits.ts";
import { prng } from "../../../worker/std/prng.ts";
import { failNextTransaction } from "../store-faults.ts";

afterEach(reset);

/** The object's class is the relay's, which uses no SQL. */
function onDisk(run: (storage: DurableObjectStorage) => void): Promise<void> {
  const stub = env.RELAY.get(env.RELAY.idFromName("default/a disk"));
  return runInDurableObject(stub, async (_, { storage }) => {
    await new Store(storage).migrate();
    run(storage);
  });
}

function typesIn({ sql }: DurableObjectStorage, table: string): string[] {
  return [...sql.exec(`SELECT typeof(text) FROM ${table} ORDER BY rowid`).raw<[string]>()].flat();
}

test("a cell is compressed between two lengths, whatever it held before", () =>
  onDisk((storage) => {
    const cells = new SqlCells(storage);
    for (const [length, type, parts] of [
      [COMPRESSED_FROM_LENGTH - 1, "text", 0],
      [COMPRESSED_FROM_LENGTH, "blob", 0],
      [2_000_000, "text", 3],
      [ALWAYS_FITTING_LENGTH, "blob", 0],
      [ALWAYS_FITTING_LENGTH + 1, "text", 0],
    ] as const) {
      const text = "x".repeat(length);
      cells.put("event", 1, text);
      expect(typesIn(storage, "event")).toEqual([type]);
      expect(typesIn(storage, "long_text")).toHaveLength(parts);
      const reopened = new SqlCells(storage);
      expect(reopened.get("event", 1) === text).toBe(true);
      expect([...reopened.all("event")].map(([, found]) => found === text)).toEqual([true]);
    }
  }));

test("the longest compressed cell keeps any characters, even if they do not repeat", () =>
  onDisk((storage) => {
    const random = prng(1);
    const start = "\ufeff\u0000é😀\r\n";
    const rest = Array.from({ length: ALWAYS_FITTING_LENGTH - start.length }, () =>
      String.fromCharCode(0x800 + random.below(0xd000)),
    );
    const [cells, text] = [new SqlCells(storage), start + rest.join("")];
    cells.put("event", 1, text);
    expect(typesIn(storage, "event")).toEqual(["blob"]);
    expect(cells.get("event", 1) === text).toBe(true);
  }));

test("a compressed cell that is cut short is an error, and never a shorter text", () =>
  onDisk((storage) => {
    const cells = new SqlCells(storage);
    cells.put("event", 1, Array.from({ length: 9_000 }, (_, at) => at).join());
    storage.sql.exec("UPDATE event SET text = substr(text, 1, length(text) / 2)");
    expect(() => cells.get("event", 1)).toThrow();
  }));

test("pages of format 10 stay whole when every commit of a checkpoint fails once and restarts", () =>
  onDisk((storage) => {
    const bounds = { ...STORE_BOUNDS, epoch: 400_000, portion: 1, overlay: 0 };
    const textOf = (number: number, version: number) => `${number}.${version} `.repeat(4_000);
    const wanted = new Map<number, string>();
    for (let number = 0; number < 16; number++) {
      const text = textOf(number, 0);
      wanted.set(number, text);
      const page = `#[[${number}],[${text.length}]]\n${text}`;
      storage.sql.exec("INSERT INTO task_body VALUES (?, ?)", number, page);
    }
    const seen = new Set<string>();
    for (let commit = 0; commit < 32; commit++) {
      const [store, number] = [new Store(storage, bounds), commit % 16];
      const write = { table: "taskBody", number, after: textOf(number, commit + 1) } as const;
      failNextTransaction(store);
      expect(() => store.save([], [{ ...write, after: textOf(number, -1) }])).toThrow();
      expect(new Map(store.cold.range("taskBody", 0, 99))).toEqual(wanted);
      store.save([], [write]);
      wanted.set(number, write.after);
      seen.add([...new Set(typesIn(storage, "task_body"))].sort().join());
    }
    expect(new Map(new Store(storage, bounds).cold.range("taskBody", 0, 99))).toEqual(wanted);
    expect([...seen]).toEqual(["text", "blob,text", "blob"]);
  }));
