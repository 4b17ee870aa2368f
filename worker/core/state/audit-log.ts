/** Appends to the audit log. Refusals have their own bound, so they never push out a change. */

import type { CallError } from "../../api/master-errors.ts";
import { AUDIT_ENTRIES_MAX } from "./constants.ts";
import type { AuditRow } from "./rows.ts";
import { newSeq } from "./state.ts";
import type { Turn } from "./turn.ts";

const TEXT_LENGTH = 400;
/** Rows are billed, and strangers cause refusals. In this time a repeated one is logged once. */
const REFUSAL_WINDOW_MS = 60_000;
/** In that time, for callers with credentials and again for those without. */
const REFUSALS_PER_WINDOW = 30;

type Entry = Pick<AuditRow, "call" | "changes" | "leftOut" | "refusal">;

export function appendAudit(turn: Turn, entry: Entry): void {
  const { audit } = turn.state.tables;
  audit.put({ seq: newSeq(turn.state), atMs: turn.nowMs, ...callerOf(turn), ...entry });
  if (audit.size <= AUDIT_ENTRIES_MAX) return;
  const alike = audit.rows().filter(({ refusal }) => !refusal === !entry.refusal);
  for (const { seq } of alike.slice(0, -AUDIT_ENTRIES_MAX)) audit.delete(String(seq));
}

export function auditRefusal(turn: Turn, callName: string, error: CallError): void {
  const call = auditText(callName);
  const refusal = error.code === "NOT_AUTHORIZED" ? `${error.code} ${error.action}` : error.code;
  const { principal, source, credential } = callerOf(turn);
  const recent = turn.state.tables.audit
    .rows()
    .filter(
      (row) =>
        row.refusal && row.atMs > turn.nowMs - REFUSAL_WINDOW_MS && !row.credential === !credential,
    );
  const isRepeated = recent.some(
    (row) =>
      row.call === call &&
      row.refusal === refusal &&
      row.principal === principal &&
      row.source === source &&
      row.credential === credential,
  );
  if (!isRepeated && recent.length < REFUSALS_PER_WINDOW)
    appendAudit(turn, { call, changes: [], refusal });
}

export function auditText(text: string): string {
  return text.length <= TEXT_LENGTH ? text : `${text.slice(0, TEXT_LENGTH - 1)}…`;
}

export function callerOf({
  principal,
}: Pick<Turn, "principal">): Pick<AuditRow, "principal" | "source" | "credential"> {
  const { value, source, proof } = principal;
  return {
    ...(value !== undefined && { principal: auditText(value) }),
    ...(source !== undefined && { source: auditText(source) }),
    ...(proof !== undefined && { credential: proof.id }),
  };
}
