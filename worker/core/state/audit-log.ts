/**
 * Appends to the audit log. Refusals, and commands to services, jobs and runs, each have their own
 * bound, so that a tenant never pushes out an operator's change.
 */

import type { CallError } from "../../api/master-errors.ts";
import type { AuditedCommand } from "../../protocol/records/records.ts";
import { isWorkloadCall } from "../../protocol/records/workload-calls.ts";
import type { AuditChange, AuditRow } from "./audit-rows.ts";
import { AUDIT_ENTRIES_MAX } from "./constants.ts";
import { newSeq } from "./state.ts";
import type { Turn } from "./turn.ts";

const TEXT_LENGTH = 400;
/** Characters of the changes of one entry. */
const ENTRY_LENGTH = 4_000;
/** Rows are billed, and strangers cause refusals. In this time a repeated one is logged once. */
const WINDOW_MS = 60_000;
/** In that time, for callers with credentials and again for those without. */
const REFUSALS_PER_WINDOW = 30;

type Entry = Pick<AuditRow, "call" | "changes" | "leftOut" | "refusal">;

export function appendAudit(turn: Turn, entry: Entry): void {
  const { audit } = turn.state.tables;
  audit.put({ seq: newSeq(turn.state), atMs: turn.nowMs, ...callerOf(turn), ...entry });
  if (audit.size <= AUDIT_ENTRIES_MAX) return;
  const alike = audit
    .rows()
    .filter((row) => !isWorkloadCall(row.call) && !row.refusal === !entry.refusal);
  for (const { seq } of alike.slice(0, -AUDIT_ENTRIES_MAX)) audit.delete(String(seq));
}

/** Beyond the bound, the principal with the most entries loses its oldest. */
export function auditCommands({ state }: Turn, commands: readonly AuditedCommand[]): void {
  const { audit } = state.tables;
  for (const { changes, leftOut: before, ...facts } of commands) {
    const { kept, leftOut } = boundedChanges(changes);
    const more = before + leftOut > 0 && { leftOut: before + leftOut };
    audit.put({ seq: newSeq(state), ...facts, changes: kept, ...more });
  }
  if (commands.length === 0 || audit.size <= AUDIT_ENTRIES_MAX) return;
  const rows = audit.rows().filter(({ call }) => isWorkloadCall(call));
  const byPrincipal = new Map<string | undefined, AuditRow[]>();
  for (const row of rows) {
    if (!byPrincipal.has(row.principal)) byPrincipal.set(row.principal, []);
    byPrincipal.get(row.principal)?.push(row);
  }
  const lists = [...byPrincipal.values()];
  for (let excess = rows.length - AUDIT_ENTRIES_MAX; excess > 0; excess--) {
    const longest = lists.reduce((most, list) => (list.length > most.length ? list : most));
    audit.delete(String(longest.shift()?.seq));
  }
}

export function boundedChanges(changes: readonly AuditChange[]): {
  readonly kept: readonly AuditChange[];
  readonly leftOut: number;
} {
  const kept: AuditChange[] = [];
  let length = 0;
  for (const change of changes) {
    length += JSON.stringify(change).length;
    if (length > ENTRY_LENGTH) break;
    kept.push(change);
  }
  return { kept, leftOut: changes.length - kept.length };
}

export function auditRefusal(turn: Turn, callName: string, error: CallError): void {
  const call = auditText(callName);
  const refusal = error.code === "NOT_AUTHORIZED" ? `${error.code} ${error.action}` : error.code;
  const recent = recentEntries(turn).filter(
    (row) => row.refusal && !row.credential === !turn.principal.proof,
  );
  const isRepeated = recent.some((row) => row.refusal === refusal && isSameCall(turn, row, call));
  if (!isRepeated && recent.length < REFUSALS_PER_WINDOW)
    appendAudit(turn, { call, changes: [], refusal });
}

/** A script that runs commands in a loop gets one entry per agent in each window. */
export function auditAgentCall(
  turn: Turn,
  called: { callName: string; agentId: string; target?: string },
): void {
  const { callName: call, agentId, target } = called;
  const subject = target ? auditText(`${target} on agent ${agentId}`) : `agent ${agentId}`;
  const isRepeated = recentEntries(turn).some(
    (row) => isSameCall(turn, row, call) && row.changes[0]?.subject === subject,
  );
  if (!isRepeated)
    appendAudit(turn, { call, changes: [{ subject, field: "call", after: "relayed" }] });
}

export function auditDroppedHistory(turn: Turn, totals: { before: number; after: number }): void {
  const [before, after] = [String(totals.before), String(totals.after)];
  const change = { subject: "history outbox", field: "dropped events", before, after };
  appendAudit(turn, { call: "HISTORY_DROPPED", changes: [change] });
}

function recentEntries({ state, nowMs }: Turn): readonly AuditRow[] {
  return state.tables.audit.rows().filter(({ atMs }) => atMs > nowMs - WINDOW_MS);
}

function isSameCall(turn: Turn, row: AuditRow, call: string): boolean {
  const { principal, source, credential } = callerOf(turn);
  return (
    row.call === call &&
    row.principal === principal &&
    row.source === source &&
    row.credential === credential
  );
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
