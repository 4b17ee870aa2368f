/** The rows for spare CPUs (`agent/spare.ts`). Both are volatile: after a restart, we ask again. */

import type { AgentId, RelayId } from "../../protocol/ids.ts";
import type { Row } from "../../std/table.ts";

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
