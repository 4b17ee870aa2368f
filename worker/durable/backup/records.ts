/** The store as a sequence of records: how they are read from it and written to it. */

import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { Rows, TableName } from "../../core/state/rows.ts";
import { keyOf } from "../../core/state/tables.ts";
import type { MasterStore } from "../store/master-store.ts";

/** What imports and restores need of a store. None of it loads the state. */
export interface WholeStore extends MasterStore {
  /** If `run` throws, neither rows nor values have changed. */
  transaction(run: () => void): void;
  /** Reads a few rows at a time. The caller may replace or delete those that it has seen. */
  scan<T extends TableName>(table: T): Iterable<Rows[T]>;
  count(table: TableName): number;
  clear(table: TableName | ColdTableName): void;
}

export type RowRecord<T extends TableName = TableName> = {
  [N in T]: { readonly table: N; readonly row: Rows[N] };
}[T];

export type StoreRecord =
  RowRecord | { readonly table: ColdTableName; readonly number: number; readonly text: string };

export function keyOfRecord<T extends TableName>({ table, row }: RowRecord<T>): string {
  return keyOf[table](row);
}

export function* recordsOf<T extends TableName>(
  table: T,
  rows: Iterable<Rows[T]>,
): Generator<RowRecord<T>> {
  for (const row of rows) yield { table, row };
}

export function putRecords(store: WholeStore, records: readonly StoreRecord[]): void {
  const rows = records.filter((record) => "row" in record);
  const texts = records.filter((record) => "text" in record);
  store.save(
    rows.map((record) => ({
      table: record.table,
      key: keyOfRecord(record),
      before: undefined,
      after: record.row,
    })),
    texts.map(({ table, number, text }) => ({ table, number, after: text })),
  );
}

/** Whether the table exists and all its rows parse. */
export function isReadable(store: WholeStore, table: TableName): boolean {
  try {
    for (const { seq } of store.scan(table)) if (!Number.isSafeInteger(seq)) return false;
    return true;
  } catch {
    return false;
  }
}

/** A number above every seq that these tables use or have reserved. */
export function seqAbove(store: WholeStore, tables: readonly TableName[]): number {
  let seq = 0;
  for (const table of tables) {
    for (const row of store.scan(table)) {
      seq = Math.max(seq, "reserved" in row && row.name === "seq" ? row.reserved : row.seq + 1);
    }
  }
  return seq;
}
