/** The state of one moment as lines of records. The edge makes a backup file of them. */

import { staleSession } from "../../core/facts/stale.ts";
import { storedRows } from "../../core/invariants.ts";
import type { ColdView } from "../../core/state/cold.ts";
import { COMPLETED_TASKS_PER_FRAMEWORK_MAX } from "../../core/state/constants.ts";
import type { MasterState, StoredRows } from "../../core/state/state.ts";
import { tableNames } from "../../core/state/tables.ts";
import { ringOf } from "../../core/task/complete.ts";
import type { ExportCall } from "../../ports/backup.ts";
import { EXPORT_END } from "../../ports/built-in.ts";
import { withoutUriPasswords } from "../../protocol/tasks/secrets.ts";
import type { LongRead } from "../long-reads.ts";
import { recordsOf, type StoreRecord } from "./records.ts";

export function readExport(state: MasterState, call: ExportCall): LongRead {
  // Rows are immutable, so references to them are a snapshot.
  const rows = storedRows(state);
  const cold = state.cold.view();
  function* pieces(): Generator<string> {
    for (const stored of allRecords(rows, cold)) {
      const record = call === "EXPORT_SECRETS" ? stored : withoutSecrets(stored);
      const exported = record && portable(record);
      yield exported === undefined ? "" : `${JSON.stringify(exported)}\n`;
    }
    yield `${EXPORT_END}\n`;
  }
  return { pieces: pieces(), close: () => cold.close() };
}

/** Texts come first: their view is lost if too many change while it is needed. */
function* allRecords(rows: StoredRows, cold: ColdView): Generator<StoreRecord> {
  const { task = [], framework = [], completedFramework = [] } = rows;
  for (const { seq: number } of task) {
    const text = cold.get("taskBody", number);
    if (text !== undefined) yield { table: "taskBody", number, text };
  }
  const seqs = [
    ...framework.map(({ seq }) => seq),
    ...completedFramework.map(({ frameworkSeq }) => frameworkSeq),
  ];
  for (const ring of seqs.map(ringOf)) {
    for (let number = ring; number < ring + COMPLETED_TASKS_PER_FRAMEWORK_MAX; number++) {
      const text = cold.get("completedTask", number);
      if (text === undefined) break;
      yield { table: "completedTask", number, text };
    }
  }
  cold.close();
  for (const table of tableNames) yield* recordsOf(table, rows[table] ?? []);
}

/** Leaves out what holds in this cluster only: sessions, streams, lives of relays, and tokens. */
function portable(record: StoreRecord): object | undefined {
  const { table } = record;
  if (table === "agent")
    return { table, row: { ...record.row, sessionId: staleSession(record.row, "") } };
  if (table === "framework") return { table, row: { ...record.row, connection: undefined } };
  if (table === "relay") return { table, row: { seq: record.row.seq, id: record.row.id } };
  const isToken = table === "credential" && record.row.kind !== "agent" && !record.row.password;
  return isToken ? undefined : record;
}

function withoutSecrets(record: StoreRecord): StoreRecord | undefined {
  if ("text" in record) return { ...record, text: redacted(record.text) };
  const { table, row } = record;
  if (table === "executor") return { table, row: { ...row, info: redacted(row.info) } };
  return "sealed" in row || (table === "credential" && row.password) ? undefined : record;
}

/**
 * Empties every `Secret.Value` and `Credential.secret` of a stored message, and the passwords in
 * its URIs. Our encoder wrote the text: it has no blanks, and escapes quotation marks in strings.
 */
function redacted(text: string): string {
  const shown = text.includes("@") ? text.replace(/[^"]+/g, withoutUriPasswords) : text;
  return shown.replace(/([{,]"(?:value":\{"data|secret)":")[^"\\]*(?:\\.[^"\\]*)*/g, "$1");
}
