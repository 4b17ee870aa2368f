/** The event log against a plain list, with any batches, restarts and bounds. */

import { expect, test } from "vitest";
import { MemoryStore } from "../../agent/testing/hosts/store.ts";
import { EventLog, eventIn, type TimedEvent } from "../../worker/durable/store/event-log.ts";
import { fc, searched } from "../support/search.ts";

const NOTHING_NEEDED = Number.POSITIVE_INFINITY;
const batch = (count: number, text = "x"): TimedEvent[] =>
  Array.from({ length: count }, () => [0, { type: "policy.changed", before: "a\nb", after: text }]);
const numbers = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

test("every kept event is found from every cursor, in both directions", () => {
  const turn = fc.record({
    count: fc.nat(30),
    length: fc.constantFrom(1, 900, 9_000),
    restarts: fc.boolean(),
    back: fc.nat(150),
  });
  const holds = fc.property(fc.array(turn, { minLength: 10, maxLength: 25 }), (turns) => {
    const store = new MemoryStore();
    const open = () => new EventLog(store, { events: 50, bytes: 1e9 });
    let [log, last] = [open(), 0];
    for (const { count, length, restarts, back } of turns) {
      store.save([], log.append("life", batch(count, "x".repeat(length)), NOTHING_NEEDED));
      last += count;
      if (restarts) log = open();
      const cursor = Math.max(0, last - back);
      expect(log.first).toBeLessThanOrEqual(Math.max(1, last - 49));
      expect([...log.after(cursor, last)].map((line) => eventIn(line).number)).toEqual(
        numbers(Math.max(log.first, cursor + 1), last),
      );
      expect([...log.before(cursor)].map(({ number }) => number)).toEqual(
        numbers(log.first, cursor - 1).reverse(),
      );
    }
  });
  fc.assert(holds, { numRuns: searched(25) });
});

test("the last 100,000 events stay, and a turn costs little more than one row", () => {
  const store = new MemoryStore();
  const log = new EventLog(store);
  for (let turn = 0; turn < 12_000; turn++)
    store.save([], log.append("life", batch(10), NOTHING_NEEDED));
  expect(log.last + 1 - log.first).toBeGreaterThanOrEqual(100_000);
  expect(log.last + 1 - log.first).toBeLessThan(100_200);
  expect(store.rowsWritten).toBeLessThan(12_500);
});

test("needed events stay until their bytes reach the bound", () => {
  const store = new MemoryStore();
  const log = new EventLog(store, { events: 1, bytes: 300_000 });
  const firsts = numbers(1, 14).map(() => {
    store.save([], log.append("life", batch(1, "€".repeat(10_000)), 1));
    return log.first;
  });
  expect(firsts.slice(-4)).toEqual([1, 2, 3, 4]);
});

test("readers get only what is durable, and a new life goes on counting", () => {
  const store = new MemoryStore();
  const log = new EventLog(store);
  for (const life of ["old", "new"]) store.save([], log.append(life, batch(2), NOTHING_NEEDED));
  log.stored = 3;
  expect([...log.after(0)].map((line) => eventIn(line).life)).toEqual(["old", "old", "new"]);
  expect(new EventLog(store)).toMatchObject({
    first: 1,
    firstOfLife: 3,
    cursor: { number: 4, life: "new" },
  });
});
