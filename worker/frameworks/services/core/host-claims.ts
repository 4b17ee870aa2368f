/** Which services lose a route to an older one, and the changes that are refused for that. */

import type { HostRoute } from "../../../protocol/services/endpoints.ts";
import {
  type Claimant,
  type Conflict,
  HostTable,
  routeText,
} from "../../../protocol/services/hosts.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { namesHost, routesOf } from "../model/hosts.ts";
import { NO_CHANGE, type TreeChange } from "../model/tree.ts";
import type { State } from "./state.ts";

export interface LostRoute extends Conflict<Claimant> {
  readonly loser: RunSpec;
  readonly route: HostRoute;
}

/** As they are after `change`. */
export function lostRoutes(state: State, change: TreeChange): readonly LostRoute[] {
  // A stored service keeps its place, and new ones follow.
  const specs = new Map(state.services.rows().map(({ id, spec }) => [id, spec]));
  for (const spec of change.specs) specs.set(spec.id, spec);
  for (const id of change.removedSpecs) specs.delete(id);
  const table = new HostTable<Claimant>();
  return [...specs.values()].flatMap((loser) =>
    routesOf(loser).flatMap((route) => {
      const conflict = table.claim(loser, route);
      return conflict ? { ...conflict, loser, route } : [];
    }),
  );
}

/**
 * Otherwise any team with an old service could take another's visitors. A host that is only in a
 * label is not protected, because proxies of different `HAPROXY_GROUP`s may each serve it.
 */
export function takeoverRefusal(state: State, change: TreeChange): string | undefined {
  const claiming = change.specs.filter((spec) => {
    const [stored, routes] = [state.services.get(spec.id)?.spec, routesOf(spec)];
    if (stored === undefined || routes.length === 0) return false;
    return stored.role !== spec.role || !isSameJson(routesOf(stored), routes);
  });
  if (claiming.length === 0) return undefined;
  const keyOf = ({ loser, route }: LostRoute) => `${loser.id} ${routeText(route)}`;
  const lostBefore = new Set(lostRoutes(state, NO_CHANGE).map(keyOf));
  const claimingIds = new Set(claiming.map(({ id }) => id));
  const changedIds = new Set(change.specs.map(({ id }) => id));
  const taken = lostRoutes(state, change).find(
    (lost) =>
      lost.code === "ROLE" &&
      claimingIds.has(lost.owner.id) &&
      !changedIds.has(lost.loser.id) &&
      !lostBefore.has(keyOf(lost)) &&
      namesHost(lost.loser, lost.route.host),
  );
  return (
    taken &&
    `${taken.owner.id} would take ${taken.route.host}, which a service in another role has. ` +
      "Remove the host from that service first, or choose another."
  );
}
