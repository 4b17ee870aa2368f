/** The rows of fleets (docs/internals/fleets.md). A cluster without fleets has none. */

import type { FleetSpec } from "../../protocol/fleets.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type { Row } from "../../std/table.ts";
import type { ClaimRow } from "./claim-rows.ts";

export interface FleetRow extends Row {
  readonly name: string;
  readonly spec: FleetSpec;
}

export interface FleetMachineRow extends Row {
  readonly fleet: string;
  readonly name: string;
  readonly agentId?: AgentId | undefined;
}

/** All the instances of one size that a built-in framework is waiting for. */
export interface DemandRow extends ClaimRow {}

/** What an agent's fleet means for its offers. Only the master sets it. */
export interface FleetMembership {
  readonly name: string;
  /** Its machine is deleted when it stops, so it takes no volumes. */
  readonly isTemporary: boolean;
  /** It takes only work with GPUs, and what runs on every agent. */
  readonly isForGpus: boolean;
  /** It takes only work in these roles, and what runs on every agent. Absent: any role. */
  readonly roles?: readonly string[] | undefined;
}
