/**
 * Reduces a commit's Changes to the last value of each row. Only this file knows that a row may
 * become durable or stop being so (`durable` in the core's rows).
 */
import { durable, type Rows, type TableName } from "../../core/state/rows.ts";
import type { Change, Row } from "../../std/table.ts";
import { Write } from "./overlay.ts";

interface Span {
  readonly before: Row | undefined;
  after: Row | undefined;
}

export function pendingWrites(changes: readonly Change[]): Write[] {
  // By the row's number: a key that is deleted and put again gets a new one.
  const tables = new Map<TableName, Map<number, Span>>();
  for (const change of changes) {
    const table = change.table as TableName;
    const before = ifDurable(table, change.before);
    const after = ifDurable(table, change.after);
    const row = before ?? after;
    if (row === undefined) continue;
    const spans = tables.get(table) ?? new Map<number, Span>();
    const span = spans.get(row.seq);
    if (span === undefined) tables.set(table, spans.set(row.seq, { before, after }));
    else span.after = after;
  }
  const writes: Write[] = [];
  for (const [table, spans] of tables) {
    for (const [number, { before, after }] of spans)
      if (before !== after) writes.push(new Write(table, number, after));
  }
  return writes;
}

/** The Changes of a table carry rows of that table: `Table` records them under its own name. */
function ifDurable<T extends TableName>(table: T, row: Row | undefined): Row | undefined {
  return row && durable[table](row as Rows[T]) ? row : undefined;
}
