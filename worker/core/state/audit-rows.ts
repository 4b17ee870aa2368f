/** The rows of the audit log. */

import type { Row } from "../../std/table.ts";

/** The changes made by one operator call; see `operator/audit.ts`. */
export interface AuditRow extends Row {
  readonly atMs: number;
  /** Absent for an anonymous caller. */
  readonly principal?: string;
  /** The caller's network address and the id of its credential, where known. */
  readonly source?: string;
  readonly credential?: string;
  /** Why the call was refused, if it was. */
  readonly refusal?: string;
  /** Name of the call's type. */
  readonly call: string;
  readonly changes: readonly AuditChange[];
  /** How many changes did not fit. */
  readonly leftOut?: number;
}
/** `before` is absent for a new value, `after` for a removed one. */
export interface AuditChange {
  readonly subject: string;
  readonly field: string;
  readonly before?: string;
  readonly after?: string;
}
