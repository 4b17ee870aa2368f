/** `/services/endpoints`, the only view that agents may read. */

import { anyText, wholeNumber } from "../../../api/parameters.ts";
import type { EndpointPage, ServiceEndpoints } from "../../../protocol/services/endpoints.ts";
import { maySeeEndpoints } from "../../core/rights.ts";
import { parametersOf, refuse } from "../../route.ts";
import type { Notice } from "../core/notices.ts";
import type { ServiceRow } from "../core/rows.ts";
import { ownedOf, rowsOf, servicesBelow } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { absoluteId, isBelow, ROOT } from "../model/ids.ts";
import { type Asking, texts } from "./asking.ts";
import { endpointsOf } from "./endpoints-of.ts";

/** A page ends with the service that brings it to this many services and instances. */
const PAGE_ENTRIES = 1_000;

export function endpoints(asking: Asking<"GET /services/endpoints">): EndpointPage {
  const {
    id,
    name,
    cursor = -1,
  } = parametersOf(asking, {
    id: texts,
    name: anyText,
    cursor: wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  });
  if (id && name) refuse(400, "Specify either the parameter 'id' or 'name', not both.");
  const state = asking.env.state();
  // The oldest keeps a name, so that no one can take another's clients.
  const rows = name
    ? rowsOf(state.services, state.index.servicesOfName.get(name)).slice(0, 1)
    : servicesIn(state, idsOf(id));
  const services: ServiceEndpoints[] = [];
  let entries = 0;
  for (const row of rows) {
    if (row.seq <= cursor || !maySeeEndpoints(asking.env.caller, ownedOf(row))) continue;
    if (entries >= PAGE_ENTRIES) return { services, next: String(services.at(-1)?.number) };
    services.push(endpointsOf(state, row));
    entries += 1 + state.index.instancesOfService.get(row.id).size;
  }
  return { services };
}

/** Sends only ids: a step must not cost as much as its service has instances. */
export function endpointEvents(asking: Asking<"GET /services/endpoints/events">): Response {
  const ids = idsOf(parametersOf(asking, { id: texts }).id);
  const visit = asking.env;
  return visit.stream("event: ready\ndata: {}\n\n", (notices) => {
    const changed = new Set<string>();
    for (const definition of notices.flatMap(definitionsIn)) {
      const { id } = definition;
      const isWatched = ids.some((each) => each === id || isBelow(id, each));
      if (isWatched && maySeeEndpoints(visit.caller, ownedOf(definition))) changed.add(id);
    }
    return changed.size === 0 ? "" : `data: ${JSON.stringify({ changed: [...changed] })}\n\n`;
  });
}

/** Of the service whose endpoints may have changed. */
function definitionsIn(notice: Notice) {
  if ("task" in notice) return [notice.definition];
  if (notice.type !== "DEFINITION_CHANGED") return [];
  return [notice.before, notice.after].filter((each) => each !== undefined);
}

function idsOf(given: readonly string[] = [ROOT]): readonly string[] {
  return [...new Set(given.map((id) => absoluteId(id)))];
}

/** Oldest first. */
function servicesIn(state: State, ids: readonly string[]): readonly ServiceRow[] {
  if (ids.includes(ROOT)) return state.services.rows();
  const found = ids.flatMap((id) => state.services.get(id) ?? servicesBelow(state, id));
  return [...new Set(found)].sort((a, b) => a.seq - b.seq);
}
