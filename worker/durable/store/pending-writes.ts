/**
 * Reduces a commit's Changes to the last value of each key. Only this file knows that a row may
 * become durable or stop being so (`durable` in the core's rows).
 */
import { durable, type Rows, type TableName } from "../../core/state/rows.ts";
import type { Change, Row } from "../../std/table.ts";
import type { Write } from "./overlay.ts";

interface Span {
  readonly table: TableName;
  readonly before: Row | undefined;
  after: Row | undefined;
}

export function pendingWrites(changes: readonly Change[]): Write[] {
  const spans = new Map<string, Span>();
  for (const change of changes) {
    const table = change.table as TableName;
    const before = ifDurable(table, change.before);
    const after = ifDurable(table, change.after);
    if (before === after) continue;
    const name = `${table}/${change.key}`;
    const span = spans.get(name);
    if (span === undefined) spans.set(name, { table, before, after });
    else span.after = after;
  }
  const deletes: Write[] = [];
  const puts: Write[] = [];
  for (const { table, before, after } of spans.values()) {
    if (before === after) continue;
    // A key that was deleted and put again has a new number: the old row goes.
    if (before && before.seq !== after?.seq)
      deletes.push({ table, number: before.seq, after: undefined });
    if (after) puts.push({ table, number: after.seq, after: JSON.stringify(after) });
  }
  return deletes.concat(puts);
}

/** The Changes of a table carry rows of that table: `Table` records them under its own name. */
function ifDurable<T extends TableName>(table: T, row: Row | undefined): Row | undefined {
  return row && durable[table](row as Rows[T]) ? row : undefined;
}
