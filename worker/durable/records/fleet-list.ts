/** The query behind `GET /fleets`. */

import { sightOf } from "../../api/authorizer.ts";
import type { Checked } from "../../api/request.ts";
import { coversRole } from "../../api/rights/acls.ts";
import { isRoleSeen, resourcesSeen } from "../../api/rights/seen-roles.ts";
import { fleetsOf } from "../../core/fleet/machine.ts";
import { planFleets } from "../../core/fleet/plan.ts";
import { declaredResources } from "../../core/fleet/template.ts";
import { listedFleet } from "../../core/records/fleet.ts";
import type { FleetList, ListedFleet } from "../../protocol/fleets/fleets.ts";
import { equals } from "../../resources/algebra.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { formatResources } from "../../resources/text.ts";
import { ok } from "../../std/result.ts";
import type { QueryContext } from "./query.ts";

export function listFleets({ state, nowMs, principal }: QueryContext): Checked<FleetList> {
  const sees = sightOf(principal);
  if (state.tables.fleet.size === 0 || sees?.({ type: "VIEW_AGENT" }) === false)
    return ok({ fleets: [] });
  const plan = planFleets(state, nowMs);
  const isSeen = (pattern: string): boolean =>
    isRoleSeen(sees, pattern.replace(/\/%$/, "")) ||
    (principal.roles ?? []).some((own) => coversRole([pattern], own));
  const seen = ({ spec, ...fleet }: ListedFleet): ListedFleet => {
    const declared = declaredResources(spec);
    const shown = resourcesSeen(sees, declared);
    const resources = equals(shown, declared) ? spec.resources : formatResources(shown);
    const roles = spec.roles?.filter((it) => it === ANY_ROLE || isSeen(it));
    return { spec: { ...spec, resources, roles }, ...fleet };
  };
  return ok({
    fleets: fleetsOf(state).map((it) => seen(listedFleet({ state, nowMs, plan, sees }, it))),
  });
}
