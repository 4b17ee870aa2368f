/**
 * The master's rows and cold texts as entries, on any disk.
 *
 * 1. A commit writes everything or nothing.
 * 2. `load` returns the rows that `durable` marks, as last saved. Their content is opaque here.
 * 3. Nothing in memory outlasts a failed transaction: the next call reads the disk again.
 */

/// <reference lib="es2024.string" />
import type { ColdChange, ColdReader } from "../../core/state/cold.ts";
import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { Rows, TableName } from "../../core/state/rows.ts";
import type { RowStreams, StoredRows } from "../../core/state/state.ts";
import { tableNames } from "../../core/state/tables.ts";
import { assert } from "../../std/assert.ts";
import type { Change, Row } from "../../std/table.ts";
import type { StoreBounds } from "./bounds.ts";
import { type Cells, type Entry, HIGHEST, LOWEST, type StoreTable } from "./cells.ts";
import { Entries } from "./entries.ts";
import type { MasterStore } from "./master-store.ts";
import { Write } from "./overlay.ts";
import { detached } from "./pack.ts";
import { pendingWrites } from "./pending-writes.ts";

export class LogStore {
  readonly #cells: Cells;
  readonly #bounds: StoreBounds;
  #opened: Entries | undefined;
  #isGathering = false;
  /** They become text as late as possible, because a commit's turns often change the same row. */
  #changes: Change[] = [];

  readonly cold: ColdReader = {
    get: (table, number) => this.#entries.get(table, number),
    range: (table, first, last) => this.#range(table, first, last),
    excerpt: (number) => this.#entries.excerpt(number),
  };

  constructor(cells: Cells, bounds: StoreBounds) {
    this.#cells = cells;
    this.#bounds = bounds;
  }

  stream(): RowStreams {
    return Object.fromEntries(tableNames.map((table) => [table, this.#rowsOf(table)]));
  }

  load(): StoredRows {
    const sorted = (table: TableName) =>
      [...this.#rowsOf(table)].sort((one, other) => one.seq - other.seq);
    return Object.fromEntries(tableNames.map((table) => [table, sorted(table)]));
  }

  save(changes: readonly Change[], coldChanges: readonly ColdChange[]): void {
    const entries = this.#entries;
    // Half a surrogate pair would come back from UTF-8 with another length, and break its pack.
    for (const { table, number, after, excerpt } of coldChanges)
      entries.write(new Write(table, number, after?.toWellFormed()), excerpt);
    for (const change of changes) this.#changes.push(change);
    if (!this.#isGathering) this.#commit();
  }

  together<T>(run: () => T): T {
    if (this.#isGathering) return run();
    this.#isGathering = true;
    try {
      return run();
    } finally {
      this.#isGathering = false;
      this.#commit();
    }
  }

  transaction(run: () => void): void {
    assert(!this.#isGathering, "a transaction begins between two commits");
    this.#orForget(() => this.#cells.transaction(run));
  }

  *scan<T extends TableName>(table: T): Generator<Rows[T]> {
    this.#writeRows();
    for (const [, text] of this.#range(table, LOWEST, HIGHEST)) yield JSON.parse(text);
  }

  count(table: TableName): number {
    this.#writeRows();
    let count = 0;
    for (const _ of this.#entries.texts(table)) count++;
    return count;
  }

  span(table: ColdTableName): ReturnType<MasterStore["span"]> {
    const [entry] = this.#range(table, LOWEST, HIGHEST);
    const last = this.#entries.lastNumber(table);
    return entry === undefined || last === undefined ? undefined : { first: entry[0], last };
  }

  clear(table: StoreTable): void {
    this.transaction(() => this.#entries.clear(table));
  }

  get #entries(): Entries {
    this.#opened ??= new Entries(this.#cells, this.#bounds);
    return this.#opened;
  }

  *#rowsOf(table: TableName): Generator<Row> {
    this.#writeRows();
    for (const text of this.#entries.texts(table)) yield JSON.parse(text);
  }

  #orForget(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#opened = undefined;
      this.#changes = [];
      throw error;
    }
  }

  #writeRows(): void {
    for (const write of pendingWrites(this.#changes)) this.#entries.write(write);
    this.#changes = [];
  }

  #commit(): void {
    this.#orForget(() => this.#writeRows());
    if (this.#opened?.hasUncommitted) this.transaction(() => this.#entries.commit());
  }

  /** Looks each page up anew, because commits may run while the caller iterates. */
  *#range(table: StoreTable, first: number, last: number): Generator<Entry> {
    for (let from = first; from <= last;) {
      const { found, end } = this.#entries.slice(table, from, last);
      for (const [number, text] of found) yield [number, detached(text)];
      from = end + 1;
    }
  }
}
