/** Cells in a Durable Object's SQLite. It counts written rows as the platform bills them. */

import { getTableName, type Table } from "drizzle-orm";
import { defined } from "../../std/assert.ts";
import type { Cells, CellTable, Entry, Neighbours } from "./cells.ts";
import { compress, decompress, isWorthCompressing } from "./compression.ts";
import { LongTexts } from "./long-texts.ts";
import * as schema from "./schema.ts";

/** Tables of which `durable` marks no row have no place on disk, and read as empty. */
const tables: { readonly [T in CellTable]: Table | undefined } = {
  ...schema,
  stream: undefined,
  offer: undefined,
  update: undefined,
  plan: undefined,
  hold: undefined,
  inverseOffer: undefined,
  subscriber: undefined,
  relayWatch: undefined,
  spare: undefined,
  spareLease: undefined,
};

/** A BLOB is a compressed text. */
type Value = string | ArrayBuffer;

export class SqlCells implements Cells {
  readonly #storage: DurableObjectStorage;
  readonly #longTexts: LongTexts;
  rowsWritten = 0;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.#longTexts = new LongTexts(storage.sql, (...written) => this.#run(...written));
  }

  get(table: CellTable, number: number): string | undefined {
    const name = sqlName(table);
    const query = `SELECT text FROM ${name} WHERE rowid = ?`;
    const [found] = this.#storage.sql.exec<{ text: Value }>(query, number).toArray();
    return found && this.#textOf(name, number, found.text);
  }

  around(table: CellTable, number: number): Neighbours {
    if (tables[table] === undefined) return { at: undefined, next: undefined };
    const name = sqlName(table);
    const query = `SELECT (SELECT max(rowid) FROM ${name} WHERE rowid <= ?1) AS at,
      (SELECT min(rowid) FROM ${name} WHERE rowid > ?1) AS next`;
    const { at, next } = this.#storage.sql
      .exec<{ at: number | null; next: number | null }>(query, number)
      .one();
    return { at: at ?? undefined, next: next ?? undefined };
  }

  *all(table: CellTable): Generator<Entry> {
    if (tables[table] === undefined) return;
    const name = sqlName(table);
    const found = this.#storage.sql.exec(`SELECT rowid, text FROM ${name} ORDER BY rowid`);
    for (const [number, value] of found.raw<[number, Value]>())
      yield [number, this.#textOf(name, number, value)];
  }

  put(table: CellTable, number: number, text: string): void {
    const name = sqlName(table);
    const put = `INSERT INTO ${name} VALUES (?, ?) ON CONFLICT DO UPDATE SET text = excluded.text`;
    // This also deletes the parts of a long text that the cell had before.
    const start = this.#longTexts.put(name, number, text);
    this.#run(put, number, isWorthCompressing(text) ? compress(text) : start);
  }

  delete(table: CellTable, number: number): void {
    this.#longTexts.delete(sqlName(table), number);
    this.#run(`DELETE FROM ${sqlName(table)} WHERE rowid = ?`, number);
  }

  clear(table: CellTable): void {
    if (tables[table] === undefined) return;
    this.#run(`DELETE FROM ${sqlName(table)}`);
    this.#longTexts.clear(sqlName(table));
  }

  transaction(run: () => void): void {
    try {
      this.#storage.transactionSync(run);
    } catch (error) {
      this.#longTexts.forget();
      throw error;
    }
  }

  #textOf(name: string, number: number, value: Value): string {
    return typeof value === "string"
      ? this.#longTexts.join(name, number, value)
      : decompress(value);
  }

  #run(statement: string, ...parameters: (string | number | Uint8Array)[]): void {
    const cursor = this.#storage.sql.exec(statement, ...parameters);
    cursor.toArray();
    this.rowsWritten += cursor.rowsWritten;
  }
}

function sqlName(table: CellTable): string {
  return getTableName(defined(tables[table], `${table} is a table on disk`));
}
