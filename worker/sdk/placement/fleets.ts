/** What the machines of fleets refuse to run. Their offers say so in `rimrock_terms.fleet`. */

import { lackOf } from "../../protocol/agents/abilities.ts";
import type { FleetTerms } from "../../protocol/rimrock/sharing.ts";
import { wantsGpus } from "./gpus.ts";
import { keepsData, type Needs, totalScalars } from "./needs.ts";
import type { Misfit } from "./reasons.ts";

/**
 * How strongly an instance is bound to the agent. PINNED work can use no other, and would wait for
 * ever. RESIDENT work is there because the agent or its data is, whoever may use the fleet.
 */
export type Bond = "FREE" | "PINNED" | "RESIDENT";

export function fleetMisfit(
  fleet: FleetTerms | undefined,
  needs: Needs,
  bond: Bond,
): Misfit | undefined {
  const phrase = fleet && refusalOf(fleet, needs, bond);
  return phrase ? { reason: "UnfulfilledConstraint", phrase, isOnlyInOffers: true } : undefined;
}

function refusalOf(fleet: FleetTerms, needs: Needs, bond: Bond): string | undefined {
  if (fleet.only_every_agent && bond !== "RESIDENT")
    return `in the fleet ${fleet.name}, and closed to the team '${needs.role}' (see rimrock fleet list)`;
  if (fleet.only_gpus && bond === "FREE" && !wantsGpus(totalScalars(needs)))
    return `in the fleet ${fleet.name}, which takes only work with GPUs`;
  return keepsData(needs) ? lackOf({ lacks_volumes: fleet.temporary }, ["volumes"]) : undefined;
}
