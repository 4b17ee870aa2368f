/**
 * Tables of immutable rows, and the Changes that a step made to them.
 *
 * 1. A row is never changed in place: `put` replaces it.
 * 2. A key keeps its first `seq`, and rows iterate in `seq` order, before and after a reload.
 * 3. Every `put` and `delete` reaches the recorder.
 */
import { assert } from "./assert.ts";

export interface Row {
  /** Order of creation, unique among all rows that one writer keeps. */
  readonly seq: number;
}

/** One row put or deleted. `before` undefined = new; `after` undefined = deleted. */
export interface Change {
  readonly table: string;
  readonly key: string;
  readonly before: Row | undefined;
  readonly after: Row | undefined;
}

export type Recorder = (change: Change) => void;

interface TableOptions<R, K> {
  readonly name: string;
  readonly keyOf: (row: R) => K;
  readonly record: Recorder;
  /** Returns an equal row that takes less memory, which the table keeps instead. */
  readonly lean?: (row: R, before: R | undefined) => R;
}

export class Table<R extends Row, K extends string = string> {
  readonly #rows = new Map<K, R>();
  #list: readonly R[] | undefined;
  #isUnsorted = false;
  readonly #record: Recorder;
  readonly #lean: TableOptions<R, K>["lean"];
  readonly #keyOf: (row: R) => K;
  readonly name: string;

  constructor(options: TableOptions<R, K>) {
    this.#lean = options.lean;
    this.name = options.name;
    this.#keyOf = options.keyOf;
    this.#record = options.record;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(key: K): R | undefined {
    return this.#rows.get(key);
  }

  has(key: K): boolean {
    return this.#rows.has(key);
  }

  /** In the order of `seq`. Rows put or deleted during the iteration may or may not be seen. */
  values(): IterableIterator<R> {
    if (this.#isUnsorted) this.#sort();
    return this.#rows.values();
  }

  /** All rows, in the order of `seq`; the same list until a row is put or deleted. */
  rows(): readonly R[] {
    if (this.#isUnsorted) this.#sort();
    this.#list ??= [...this.#rows.values()];
    return this.#list;
  }

  /** Returns the row as the table keeps it. */
  put(row: R): R {
    const key = this.#keyOf(row);
    const before = this.#rows.get(key);
    return this.#set(key, before, this.#lean?.(row, before) ?? row);
  }

  delete(key: K): void {
    const before = this.#rows.get(key);
    if (before === undefined) return;
    this.#list = undefined;
    this.#rows.delete(key);
    this.#record({ table: this.name, key, before, after: undefined });
  }

  /** Puts back what a Change replaced, and records that as a Change of its own. */
  undo(change: Change): void {
    assert(change.table === this.name, `a change of ${change.table} is not undone in ${this.name}`);
    const key = change.key as K;
    if (change.before === undefined) {
      this.delete(key);
      return;
    }
    const reinserted = !this.#rows.has(key);
    this.#set(key, this.#rows.get(key), change.before as R);
    // Undos come in batches, so sort lazily.
    if (reinserted) this.#isUnsorted = true;
  }

  /** Fills an empty table from stored rows, without recording. Returns them with their keys. */
  load(rows: Iterable<R>): Iterable<readonly [K, R]> {
    assert(this.#rows.size === 0, `${this.name} is loaded once`);
    this.#list = undefined;
    const kept = Array.from(rows, (row) => this.#lean?.(row, undefined) ?? row);
    for (const row of kept.sort((a, b) => a.seq - b.seq)) this.#rows.set(this.#keyOf(row), row);
    return this.#rows;
  }

  #set(key: K, before: R | undefined, row: R): R {
    if (before !== undefined) assert(before.seq === row.seq, `${this.name} ${key} keeps its seq`);
    this.#list = undefined;
    this.#rows.set(key, row);
    this.#record({ table: this.name, key, before, after: row });
    return row;
  }

  #sort(): void {
    this.#isUnsorted = false;
    this.#list = undefined;
    const sorted = [...this.#rows].sort((a, b) => a[1].seq - b[1].seq);
    this.#rows.clear();
    for (const [key, row] of sorted) this.#rows.set(key, row);
  }
}
