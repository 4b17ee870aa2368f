/** The endpoints as entries of the table that agents follow. It shows no more than the API does. */

import {
  type InstanceEntry,
  PEER_KEY,
  type PrivateEntry,
} from "../../../protocol/link/endpoint-log.ts";
import { instancesOf, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork } from "../../../protocol/tasks/networks.ts";
import { openPortsIn } from "../../../protocol/tasks/segments.ts";
import type { EndpointSource } from "../../built-in.ts";
import { bindPorts } from "../../task/ports.ts";
import { isDone, isRunning } from "../core/rows/instance-facts.ts";
import type { InstanceRow, ServiceRow } from "../core/rows.ts";
import {
  agentOf,
  containerIpOf,
  definitionOf,
  instancesOfService,
  rowsOf,
} from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { routesOf } from "../model/hosts.ts";
import { hasSegments, localPortsOf, publishedOf } from "../model/private-network.ts";
import { endpointsOf, outlineOf, placesIn } from "./endpoints-of.ts";

/** Typical lengths as JSON, without the service's id. */
const ENTRY_LENGTH = 200;
const PORT_LENGTH = 40;
/** Each number costs every member of the project a name and a firewall rule. */
const NUMBERED_MAX = 100;

export const endpointSource: EndpointSource<State> = {
  services: (state) => [
    ...state.services.rows().map(({ id }) => id),
    ...state.peers.rows().map(({ agentId }) => PEER_KEY + agentId),
  ],
  touchedBy(state, { table, key, before, after }) {
    if (table === "service") return [key];
    if (table === "peer") return [PEER_KEY + key];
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
    const { aliases = [], publish = [] } = spec.rimrock;
    const segments = spec.networks[0]?.segments ?? [];
    const lists = JSON.stringify([
      ...routesOf(spec),
      ...aliases,
      ...publish,
      ...publish,
      ...segments,
    ]);
    return entries * entryLength * (isOnPrivateNetwork(spec) ? 2 : 1) + lists.length;
  },
  service(state, id) {
    const row = state.services.get(id);
    return row && { number: row.seq, ...outlineOf(row.spec), private: privateEntry(state, row) };
  },
  instances(state, id) {
    const row = state.services.get(id);
    const { members = [], instances = [] } = row ? endpointsOf(state, row) : {};
    const entries = new Map<string, InstanceEntry>();
    for (const { id: key, ...host } of members) entries.set(key, { ...host, isMember: true });
    for (const { id: key, ...host } of instances)
      entries.set(key, { ...entries.get(key), ...host });
    if (row === undefined || !isOnPrivateNetwork(row.spec)) return entries;
    for (const { id: key } of instances) {
      const [entry, instance] = [entries.get(key), state.instances.get(key)];
      if (entry && instance)
        entries.set(key, { ...entry, tunneled: tunneled(state, instance, row.spec, entry) });
    }
    return entries;
  },
  peer: (state, id) =>
    id.startsWith(PEER_KEY) ? state.peers.get(id.slice(PEER_KEY.length)) : undefined,
};

/** Where routers reach each port of `newest` in the instance, which may have another version. */
function tunneled(
  state: State,
  instance: InstanceRow,
  newest: RunSpec,
  { addresses }: InstanceEntry,
): InstanceEntry["tunneled"] {
  const [{ spec }, ip] = [definitionOf(state, instance), containerIpOf(state, instance)];
  const hasTunnel = agentOf(state, instance)?.tunnels;
  if (!ip || !isOnPrivateNetwork(spec) || !(hasTunnel || hasSegments(spec))) return undefined;
  const bound = boundPorts(state, instance, newest);
  return addresses?.map((outer, index) => {
    const port = bound[index]?.listening;
    return port && (outer ? hasTunnel : hasSegments(spec)) ? { ip, port } : outer;
  });
}

/** The instance's counterpart of each port of `newest`. */
function boundPorts(state: State, instance: InstanceRow, newest: RunSpec) {
  const { spec } = definitionOf(state, instance);
  const bound = bindPorts(portsOf(spec), instance.site?.hostPorts ?? []);
  return spec === newest ? bound : placesIn(spec, newest).map((at) => bound[at]);
}

function portAccess(state: State, launched: readonly InstanceRow[], spec: RunSpec) {
  const local = localPortsOf(spec);
  const keys = launched
    .flatMap((it) => boundPorts(state, it, spec).filter((_, at) => !local.includes(at)))
    .flatMap((it) => it?.protocols.map((protocol) => `${it.listening}/${protocol}`) ?? []);
  return { local, shared: openPortsIn([...new Set(keys)].sort()) };
}

function privateEntry(state: State, { id, spec }: ServiceRow): PrivateEntry | undefined {
  if (!isOnPrivateNetwork(spec)) return undefined;
  const instances = instancesOfService(state, id);
  const launched = instances.filter(({ launch }) => launch);
  const nameOf = (instance: InstanceRow): string => `${instance.id}.${instance.incarnation}`;
  const [{ aliases = [], publish = [] }, routes] = [spec.rimrock, publishedOf(spec)];
  const kept = instances.filter(({ goal }) => goal === "RUNNING");
  const count = Math.min(
    Math.max(instancesOf(spec), spec.rimrock.pool ? kept.length : 0),
    NUMBERED_MAX,
  );
  return {
    aliases,
    published: routes.filter((_, at) => !publish[at]?.hostIp),
    running: launched.filter(isRunning).map(nameOf).sort(),
    // Unlike a router, the kernel cannot try another instance if a new one does not listen yet.
    ready: launched.filter(isDone).map(nameOf).sort(),
    ...(hasSegments(spec) && {
      segments: spec.networks[0]?.segments,
      ...portAccess(state, launched, spec),
      bound: routes.filter((_, at) => publish[at]?.hostIp),
      redirected: publish.filter(({ hostIp = "" }) => !/^127\.|:/.test(hostIp)),
      numbered: count > 1 ? Array.from({ length: count }, (_, at) => kept[at]?.id ?? "") : [],
    }),
  };
}
