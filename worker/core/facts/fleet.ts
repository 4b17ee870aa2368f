/** Which work the machines of a fleet take. */

import { coversRole } from "../../api/rights/acls.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { FleetMembership } from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { wantsGpus } from "./gpus.ts";

export function admitsRole({ roles }: Pick<FleetMembership, "roles">, role: string): boolean {
  return roles === undefined || coversRole(roles, role);
}

/** What runs on every agent is exempt from this. */
export function takesWork(
  fleet: FleetMembership | undefined,
  work: Pick<ClaimRow, "role" | "resources">,
): boolean {
  return !fleet || (admitsRole(fleet, work.role) && (!fleet.isForGpus || wantsGpus(work)));
}

/** Its fleet has drained it, and reactivates it when its machine is switched on. */
export function isDrainedByFleet({ service }: AgentRow): boolean {
  return "config" in service && service.config.byFleet === true;
}
