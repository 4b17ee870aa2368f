/** The rows of the maintenance schedule and its inverse offers. */

import type { AgentId, FrameworkId, OfferId } from "../../protocol/ids.ts";
import type { Row } from "../../std/table.ts";

/** A machine in the maintenance schedule. */
export interface MachineRow extends Row {
  /** As the operator wrote them; at least one of the two is not empty. */
  readonly hostname: string;
  readonly ip: string;
  readonly mode: "DRAINING" | "DOWN";
  /** Machines with the same number share a window of the schedule. */
  readonly window: number;
  /** Nanoseconds as decimal text: 64 bits. No duration: for ever. */
  readonly startNs: string;
  readonly durationNs?: string;
  /** While it is DOWN: the agents that were removed for that. */
  readonly removedAgents?: readonly string[];
}

/** An outstanding inverse offer (volatile). */
export interface InverseOfferRow extends Row {
  readonly id: OfferId;
  readonly frameworkId: FrameworkId;
  readonly agentId: AgentId;
  readonly createdMs: number;
  /** Sent with `awaits_batch_work`. It is sent again when the agent's jobs and runs have ended. */
  readonly awaitsBatchWork?: true;
}

/** A framework's last answer to an inverse offer. */
export interface InverseAnswerRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly agentId: AgentId;
  readonly status: "ACCEPT" | "DECLINE";
  readonly answeredMs: number;
  /** Absent once the answer's filter has expired. */
  readonly askAgainMs?: number;
}
