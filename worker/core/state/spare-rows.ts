/** The rows for spare CPUs (`agent/spare.ts`). Both are volatile: after a restart, we ask again. */

import type { AgentId, RelayId } from "../../protocol/ids.ts";
import type { Resources } from "../../resources/resource.ts";
import { hasSpare } from "../../resources/spare.ts";
import type { Row } from "../../std/table.ts";
import type { TaskTerms } from "./claim-rows.ts";

/** An agent's latest estimate, which includes the spare CPUs that tasks and offers hold. */
export interface SpareRow extends Row {
  readonly agentId: AgentId;
  /** Of the report. */
  readonly number: number;
  readonly thousandths: number;
}

/** Exists while agents are asked for their estimates. */
export interface SpareLeaseRow extends Row {
  /** The relays whose agents have yet to be asked in this round. */
  readonly unasked: readonly RelayId[];
  readonly dueMs: number;
}

/** Whether a task or an executor yields to every claim: it has spare CPUs, or asked for them. */
export function isSpareWork(row: {
  readonly resources: Resources;
  readonly terms?: TaskTerms;
}): boolean {
  return row.terms?.spare === true || hasSpare(row.resources);
}
