/** The endpoints as entries of the table that agents follow. It shows no more than the API does. */

import type { InstanceEntry } from "../../../protocol/link/endpoint-log.ts";
import { portsOf } from "../../../protocol/services/run-spec.ts";
import type { EndpointSource } from "../../built-in.ts";
import type { InstanceRow } from "../core/rows.ts";
import { rowsOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { routesOf } from "../model/hosts.ts";
import { endpointsOf, outlineOf } from "./endpoints-of.ts";

/** Typical lengths as JSON, without the service's id. */
const ENTRY_LENGTH = 200;
const PORT_LENGTH = 40;

export const endpointSource: EndpointSource<State> = {
  services: (state) => state.services.rows().map(({ id }) => id),
  touchedBy(state, { table, key, before, after }) {
    if (table === "service") return [key];
    // A Change has forgotten the type of its rows.
    if (table === "instance") return [((after ?? before) as InstanceRow).serviceId];
    if (table !== "agent") return [];
    const instances = rowsOf(state.instances, state.index.instancesOfAgent.get(key));
    return instances.map(({ serviceId }) => serviceId);
  },
  lengthOf(state, id) {
    const spec = state.services.get(id)?.spec;
    if (spec === undefined) return 0;
    const entries = 1 + state.index.instancesOfService.get(id).size;
    const entryLength = ENTRY_LENGTH + 2 * id.length + PORT_LENGTH * portsOf(spec).length;
    return entries * entryLength + JSON.stringify(routesOf(spec)).length;
  },
  service(state, id) {
    const row = state.services.get(id);
    return row && { number: row.seq, ...outlineOf(row.spec) };
  },
  instances(state, id) {
    const row = state.services.get(id);
    const { members = [], instances = [] } = row ? endpointsOf(state, row) : {};
    const entries = new Map<string, InstanceEntry>();
    for (const { id: key, ...host } of members) entries.set(key, { ...host, isMember: true });
    for (const { id: key, ...host } of instances)
      entries.set(key, { ...entries.get(key), ...host });
    return entries;
  },
};
