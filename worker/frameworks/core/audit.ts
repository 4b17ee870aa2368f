/** How a built-in framework adds a caller's command to the cluster's audit log. */

import type { AuditedChange } from "../../protocol/records/records.ts";
import type { WorkloadCall } from "../../protocol/records/workload-calls.ts";
import type { Caller, Kinds } from "./contract.ts";
import type { Turn } from "./turn.ts";

/** The master keeps about as many of one entry. */
const CHANGES_MAX = 40;

/** Name objects and counts, never the content of a definition: it may hold passwords. */
export function audit(
  { effects, nowMs }: Turn<Kinds>,
  { value, source, proof }: Caller,
  call: WorkloadCall,
  changes: readonly AuditedChange[],
): void {
  const entry = {
    atMs: nowMs,
    principal: value,
    source,
    credential: proof?.id,
    call,
    changes: changes.slice(0, CHANGES_MAX),
    leftOut: Math.max(0, changes.length - CHANGES_MAX),
  };
  effects.push({ type: "AUDIT", entry });
}
