/** Replaces the store's rows by the staged ones. Runs in a transaction; a bad record throws. */

import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { ClusterRow, TableName } from "../../core/state/rows.ts";
import { tableNames } from "../../core/state/tables.ts";
import { assert, defined } from "../../std/assert.ts";
import {
  isReadable,
  keyOfRecord,
  putRecords,
  type RowRecord,
  recordsOf,
  type StoreRecord,
  seqAbove,
  type WholeStore,
} from "./records.ts";
import type { Reviver } from "./revive.ts";
import { stagedParts } from "./staging.ts";

const TEXT_TABLES: readonly ColdTableName[] = ["taskBody", "completedTask"];
/** These tables keep their rows, and the file adds to them. */
const MERGED: readonly TableName[] = [
  "credential",
  "audit",
  "relay",
  "secret",
  "hook",
  "builtIn",
  "authorLimit",
];
const ONLY_IF_NEW: readonly TableName[] = ["credential", "authorLimit", "audit"];

/** Returns a seq above all that the old and the new rows use. */
export function importStaged(store: WholeStore, revive: Reviver): number {
  const readable = [...MERGED, "counter" as const].filter((table) => isReadable(store, table));
  let seq = seqAbove(store, readable);
  const isNewTo = newnessOf(store);
  const kept = new Map<string, number>();
  const nameOf = (record: RowRecord): string => `${record.table}/${keyOfRecord(record)}`;
  for (const table of TEXT_TABLES) store.clear(table);
  for (const table of tableNames) {
    if (!MERGED.includes(table) || !readable.includes(table)) store.clear(table);
    else
      for (const record of recordsOf(table, store.scan(table)))
        kept.set(nameOf(record), record.row.seq);
  }
  let isNew: boolean | undefined;
  const taken = (record: StoreRecord): StoreRecord | undefined => {
    assert(isWellFormed(record), "a record has a known table and a number");
    if ("text" in record) return record;
    const { table, row } = record;
    if (table === "cluster") isNew = isNewTo(row);
    seq = Math.max(seq, table === "counter" && row.name === "seq" ? row.reserved : row.seq + 1);
    if (!MERGED.includes(table)) return revive(record);
    if (ONLY_IF_NEW.includes(table) && !isNew) return undefined;
    const present = table === "audit" ? undefined : kept.get(nameOf(record));
    if (present !== undefined && table !== "secret") return undefined;
    return renumbered(revive(record), present ?? seq++);
  };
  for (const part of stagedParts(store.values))
    putRecords(
      store,
      part.flatMap((record) => taken(record) ?? []),
    );
  defined(isNew, "a backup has its cluster's row");
  return seq;
}

/**
 * Whether this store cannot have revoked a credential of the file: it has never been imported into
 * or restored, and the file does not stem from it.
 */
function newnessOf(store: WholeStore): (imported: ClusterRow) => boolean {
  if (!isReadable(store, "cluster")) return () => false;
  const [own] = store.scan("cluster");
  return ({ id, renewal }) =>
    own === undefined || (!own.renewal && own.id !== (renewal?.firstId ?? id));
}

function isWellFormed(record: StoreRecord): boolean {
  if ("row" in record)
    return tableNames.includes(record.table) && Number.isSafeInteger(record.row.seq);
  return (
    TEXT_TABLES.includes(record.table) &&
    Number.isSafeInteger(record.number) &&
    typeof record.text === "string"
  );
}

function renumbered<T extends TableName>({ table, row }: RowRecord<T>, seq: number): RowRecord<T> {
  return { table, row: { ...row, seq } };
}
