/** An audit entry as a record. */
import { type AuditRecord, timeOf } from "../../protocol/records/records.ts";
import type { AuditRow } from "../state/audit-rows.ts";

export function auditRecord({
  seq: _,

  atMs,
  leftOut,
  ...entry
}: AuditRow): AuditRecord {
  return { time: timeOf(atMs), ...entry, left_out: leftOut };
}
