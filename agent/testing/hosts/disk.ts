/** What a store holds, in tests: rows and cold texts, as durable as the test wants. */

import type { Outcome } from "../../../worker/core/master.ts";
import type { ColdReader } from "../../../worker/core/state/cold.ts";
import type { ColdTableName } from "../../../worker/core/state/cold-tables.ts";
import { durable, type TableName } from "../../../worker/core/state/rows.ts";
import type { StoredRows } from "../../../worker/core/state/state.ts";
import { tableNames } from "../../../worker/core/state/tables.ts";
import type { Row } from "../../../worker/std/table.ts";
import { MemoryCells } from "./cells.ts";

/** A row as it comes back from a store. Rows never change, so one copy of each will do. */
const copies = new WeakMap<Row, Row>();

export type Writes = Pick<Outcome, "changes" | "coldChanges">;

export class Disk {
  readonly #rows = new Map<string, Row>();
  readonly #cold = new Map<string, string>();
  readonly values = new Map<string, unknown>();
  /** The same rows and texts as the log store keeps them, if one writes beside the plain store. */
  cells = new MemoryCells();
  rowsWritten = 0;

  readonly cold: ColdReader = {
    get: (table, number) => this.#cold.get(`${table}/${number}`),
    range: (table, first, last) => this.#range(table, first, last),
  };

  /** Whether it produced anything to store. */
  write(outcome: Writes): boolean {
    const touched = new Map<string, Row | undefined>();
    for (const { table, key, before, after } of outcome.changes) {
      const isDurable = durable[table as TableName] as (row: Row) => boolean;
      const kept = after !== undefined && isDurable(after) ? after : undefined;
      const was = before !== undefined && isDurable(before);
      if (kept !== undefined || was) touched.set(`${table}|${key}`, kept);
    }
    for (const [name, row] of touched) {
      if (row === undefined) this.#rows.delete(name);
      else this.#rows.set(name, row);
    }
    for (const { table, number, after } of outcome.coldChanges) {
      if (after === undefined) this.#cold.delete(`${table}/${number}`);
      else this.#cold.set(`${table}/${number}`, after);
    }
    const written = touched.size + outcome.coldChanges.length;
    this.rowsWritten += written;
    return written > 0;
  }

  /** As they come back from a store: what JSON does not keep is gone. */
  rows(): StoredRows {
    const rows: Record<string, Row[]> = {};
    for (const name of tableNames) rows[name] = [];
    for (const [name, row] of this.#rows) {
      rows[name.slice(0, name.indexOf("|"))]?.push(readBack(row));
    }
    return rows as StoredRows;
  }

  /** Another disk with the same content. */
  copy(): Disk {
    const disk = new Disk();
    disk.become(this);
    return disk;
  }

  become(other: Disk): void {
    for (const map of [this.#rows, this.#cold, this.values]) map.clear();
    this.cells = other.cells.copy();
    for (const [name, row] of other.#rows) this.#rows.set(name, row);
    for (const [name, text] of other.#cold) this.#cold.set(name, text);
    for (const [name, value] of other.values) this.values.set(name, value);
  }

  span(table: ColdTableName) {
    const numbers = [...this.#cold.keys()]
      .filter((name) => name.startsWith(`${table}/`))
      .map((name) => Number(name.slice(table.length + 1)))
      .sort((a, b) => a - b);
    const [first, last] = [numbers[0], numbers.at(-1)];
    return first === undefined || last === undefined ? undefined : { first, last };
  }

  clear(table: TableName | ColdTableName): void {
    for (const map of [this.#rows, this.#cold]) {
      for (const name of map.keys()) if (name.split(/[|/]/)[0] === table) map.delete(name);
    }
  }

  *#range(table: ColdTableName, first: number, last: number): Iterable<readonly [number, string]> {
    for (let number = first; number <= last; number++) {
      const text = this.#cold.get(`${table}/${number}`);
      if (text !== undefined) yield [number, text];
    }
  }
}

function readBack(row: Row): Row {
  let copy = copies.get(row);
  if (copy === undefined) {
    copy = JSON.parse(JSON.stringify(row)) as Row;
    copies.set(row, copy);
  }
  return copy;
}
