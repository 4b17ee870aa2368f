/** The log store against a plain map. Each write fails once, and a crash follows each commit. */
import { strictEqual, throws } from "node:assert";
import { expect, test } from "vitest";
import { MemoryCells, smallBounds } from "../../../agent/testing/hosts/cells.ts";
import { LogStore } from "../../../worker/durable/store/log-store.ts";
import { defined } from "../../../worker/std/assert.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { seeds } from "../../support/search.ts";

const TABLES = ["event", "role", "taskBody"] as const;
const NUMBERS = 40;
const bounds = smallBounds(100);

type Table = (typeof TABLES)[number];
/** The texts by number. */
type Model = Record<Table, (string | undefined)[]>;
type Action = (store: LogStore, model: Model) => void;

function pick<T>(random: Prng, from: readonly T[]): T {
  return defined(from[random.below(from.length)], "there is a choice");
}

function textOf(random: Prng, seq: number): string {
  const padding = "é".repeat(random.below(random.below(20) === 0 ? 2_000 : 40));
  return JSON.stringify({ seq, name: `${random.below(1e9)}${padding}` });
}

function saving(random: Prng): Action {
  const table = pick(random, TABLES);
  const [first, deletes] = [random.below(NUMBERS), random.below(5)];
  const writes = Array.from({ length: 1 + random.below(pick(random, [1, 2, 3, 20])) }, (_, at) => {
    const number = (first + at) % NUMBERS;
    return { number, after: random.below(4) < deletes ? undefined : textOf(random, number) };
  });
  return (store, model) => {
    const parsed = (text: string | undefined) => text && JSON.parse(text);
    const changes = writes.map(({ number, after }) => {
      const before = parsed(model[table][number]);
      model[table][number] = after;
      return { table, key: String(number), before, after: parsed(after) };
    });
    if (table === "role") store.save(changes, []);
    else
      store.save(
        [],
        writes.map((write) => ({ table, ...write })),
      );
  };
}

function actionOf(random: Prng): Action {
  const [kind, table] = [random.below(20), pick(random, TABLES)];
  if (kind > 4) return saving(random);
  const [first, second] = [saving(random), saving(random)];
  return (store, model) =>
    store[kind < 2 ? "transaction" : "together"](() => {
      first(store, model);
      if (kind === 0) {
        store.clear(table);
        model[table] = [];
      }
      if (kind % 2 === 0) compare(store, model);
      second(store, model);
    });
}

function compare(store: LogStore, model: Model): void {
  const rows = model.role.filter((text) => text !== undefined);
  strictEqual(JSON.stringify(store.load().role), `[${rows}]`);
  strictEqual(JSON.stringify([...store.scan("role")]), `[${rows}]`);
  strictEqual(store.count("role"), rows.length);
  for (const table of ["event", "taskBody"] as const) {
    const texts = model[table];
    const numbers = [...texts.keys()].filter((number) => texts[number] !== undefined);
    const some = numbers.filter((number) => number >= 7 && number <= 21);
    for (let at = 0; at < NUMBERS; at++) strictEqual(store.cold.get(table, at), texts[at]);
    strictEqual(`${[...store.cold.range(table, 7, 21)]}`, `${some.map((at) => [at, texts[at]])}`);
    const span = store.span(table);
    strictEqual(`${[span?.first, span?.last]}`, `${[numbers[0], numbers.at(-1)]}`);
  }
}

/** Fills the cells as format 6 did. */
function oldContent(random: Prng, cells: MemoryCells): Model {
  const model: Model = { event: [], role: [], taskBody: [] };
  for (let left = pick(random, [0, 20, 200]); left > 0; left--) {
    const [table, number] = [pick(random, TABLES), random.below(NUMBERS)];
    model[table][number] = textOf(random, number);
    cells.apply([[table, number, model[table][number]]]);
  }
  return model;
}

/** Repeats the action with a failure at its first write, then at its second, and so on. */
function failEachWrite(cells: MemoryCells, store: LogStore, model: Model, action: Action): void {
  const failure = new Error("the disk fails");
  for (let allowed = 0; ; allowed++) {
    const limit = cells.rowsWritten + allowed;
    cells.beforeWrite = () => {
      if (cells.rowsWritten === limit) throw failure;
    };
    try {
      const next = structuredClone(model);
      action(store, next);
      Object.assign(model, next);
      return;
    } catch (error) {
      if (error !== failure) throw error;
      compare(store, model);
    }
  }
}

test.each(seeds(4))("the store holds what was committed, and nothing else: seed %i", (seed) => {
  const random = prng(seed);
  const cells = new MemoryCells();
  const model = oldContent(random, cells);
  let store = new LogStore(cells, bounds);
  for (let turn = 0; turn < 100; turn++) {
    // A failure empties the store's memory, so most runs go without.
    if (seed % 4 === 0) failEachWrite(cells, store, model, actionOf(random));
    else actionOf(random)(store, model);
    compare(store, model);
    const restarted = new LogStore(cells, bounds);
    compare(restarted, model);
    if (random.below(20) === 0) store = restarted;
  }
});

test("the saves before an exception are committed together", () => {
  const cells = new MemoryCells();
  const store = new LogStore(cells, bounds);
  throws(() =>
    store.together(() => {
      for (const number of [1, 2]) store.save([], [{ table: "event", number, after: "x" }]);
      throw new Error("the third turn fails");
    }),
  );
  expect(new LogStore(cells, bounds).span("event")).toEqual({ first: 1, last: 2 });
  expect(cells.rowsWritten).toBe(1);
});

test("a row that cannot become text undoes its whole commit", () => {
  const store = new LogStore(new MemoryCells(), bounds);
  const after = { seq: 1, weight: 1n };
  const change = { table: "role", key: "r", before: undefined, after };
  throws(() => store.save([change], [{ table: "event", number: 1, after: "x" }]));
  expect([store.span("event"), store.count("role")]).toEqual([undefined, 0]);
});

test.each([
  ["missing", () => undefined, "no holes"],
  ["cut short", (text?: string) => text?.slice(0, -1), "the length that its head gives"],
])("a log with a commit that is %s does not open", (_, damage, message) => {
  const cells = new MemoryCells();
  const store = new LogStore(cells, bounds);
  for (const number of [0, 1, 2]) store.save([], [{ table: "event", number, after: "x" }]);
  cells.apply([["log", 1, damage(cells.get("log", 1))]]);
  expect(() => new LogStore(cells, bounds).load()).toThrow(message);
});
