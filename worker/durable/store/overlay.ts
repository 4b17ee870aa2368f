/** The latest write to each of some entries, in memory. */

import type { Row } from "../../std/table.ts";
import type { StoreTable } from "./cells.ts";
import { weightOf } from "./pack.ts";

export class Write {
  readonly table: StoreTable;
  readonly number: number;
  readonly weight: number;
  readonly #row: Row | undefined;
  #text: string | undefined;

  /** `value` is a text, a row, which must never change in place, or undefined to delete. */
  constructor(table: StoreTable, number: number, value: string | Row | undefined) {
    this.table = table;
    this.number = number;
    this.#row = typeof value === "object" ? value : undefined;
    this.#text = typeof value === "object" ? JSON.stringify(value) : value;
    this.weight = weightOf(this.#text);
  }

  /** Undefined = deleted. */
  get after(): string | undefined {
    return this.#text ?? (this.#row && JSON.stringify(this.#row));
  }

  get isDelete(): boolean {
    return (this.#text ?? this.#row) === undefined;
  }

  /**
   * Except during an import, the master's table holds the row anyway. Its text would live until the
   * next checkpoint, long enough to reach V8's old generation, which only a full collection frees.
   */
  dropRowText(): void {
    if (this.#row) this.#text = undefined;
  }
}

export class Overlay {
  readonly #tables = new Map<StoreTable, Map<number, Write>>();
  /** Made on demand. It may list numbers that have been dropped since. */
  readonly #sorted = new Map<StoreTable, Float64Array>();
  weight = 0;

  get size(): number {
    return [...this.#tables.values()].reduce((sum, { size }) => sum + size, 0);
  }

  get(table: StoreTable, number: number): Write | undefined {
    return this.#tables.get(table)?.get(number);
  }

  set(write: Write): void {
    const { table, number, weight } = write;
    const writes = this.#tables.get(table) ?? new Map<number, Write>();
    const old = writes.get(number);
    if (old === undefined) this.#sorted.delete(table);
    this.weight += weight - (old?.weight ?? 0);
    this.#tables.set(table, writes.set(number, write));
  }

  /** Forgets a write that it holds. */
  drop({ table, number, weight }: Write): void {
    this.#tables.get(table)?.delete(number);
    this.weight -= weight;
  }

  dropTable(table: StoreTable): void {
    for (const write of this.of(table)) this.drop(write);
  }

  /** In alphabetical order, which a release with more tables keeps. */
  tables(): StoreTable[] {
    return [...this.#tables.keys()].sort();
  }

  of(table: StoreTable): Iterable<Write> {
    return this.#tables.get(table)?.values() ?? [];
  }

  /** From `first` to `last` inclusive, in order. */
  *range(table: StoreTable, first: number, last: number): Generator<Write> {
    const writes = this.#tables.get(table);
    if (writes === undefined) return;
    const numbers = this.#sorted.get(table) ?? new Float64Array(writes.keys()).sort();
    this.#sorted.set(table, numbers);
    let [low, high] = [0, numbers.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((numbers[middle] ?? first) < first) low = middle + 1;
      else high = middle;
    }
    for (const number of numbers.subarray(low)) {
      if (number > last) return;
      const write = writes.get(number);
      if (write !== undefined) yield write;
    }
  }
}
