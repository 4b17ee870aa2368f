/** Which agents a service on every agent matches, and whether those are only switched off. */

import { FLEET_ATTRIBUTE } from "../../../../protocol/fleets/fleets.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { admits } from "../../../../sdk/placement/constraints.ts";
import { fieldOf, type Site } from "../../../../sdk/placement/site.ts";
import { needsOf } from "../../model/needs.ts";
import type { TargetRow } from "../rows.ts";
import type { State } from "../state.ts";

export function admission({ session }: State, spec: RunSpec): (site: Site) => boolean {
  const { constraints = [] } = needsOf(spec);
  const home = constraints.some(({ field }) => field === "@region")
    ? undefined
    : session.homeRegion;
  return (site) =>
    (home === undefined || (site.region ?? home) === home) &&
    constraints.every((constraint) => admits(constraint, fieldOf(site, constraint.field)));
}

/** Whether it may have no instance, because it then only waits for a fleet to start a machine. */
export function followsFleets(state: State, { fleetSite }: TargetRow, spec: RunSpec): boolean {
  if (!spec.rimrock.everyAgent || !state.session.hasFleets) return false;
  if (fleetSite && admission(state, spec)(fleetSite)) return true;
  const { constraints = [] } = needsOf(spec);
  if (constraints.length === 0) return state.session.fleets === "ALL_OFF";
  return constraints.some((it) => it.field === FLEET_ATTRIBUTE && it.operator !== "UNLIKE");
}
