/** A service's addresses, as load balancers and DNS need them. */

import {
  type InstanceHost,
  ignoredProxyLabels,
  isProxyLabel,
  type ServiceEndpoints,
  type ServingInstance,
} from "../../../protocol/services/endpoints.ts";
import { routeText } from "../../../protocol/services/hosts.ts";
import { type Port, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isServing } from "../core/rows/instance-facts.ts";
import type { ServiceRow } from "../core/rows.ts";
import { addressesOf, definitionOf, hostOf, instancesOfService } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { numberOf, routesOf } from "../model/hosts.ts";
import { shownPortsOf } from "../model/ports.ts";
import { isPrivatePort, publishedOf } from "../model/private-network.ts";

export function endpointsOf(state: State, { id, seq, spec }: ServiceRow): ServiceEndpoints {
  const ports = portsOf(spec);
  const instances: ServingInstance[] = [];
  const members: InstanceHost[] = [];
  const places = new Map<RunSpec, readonly number[]>();
  for (const instance of instancesOfService(state, id)) {
    const host = hostOf(state, instance);
    if (host === undefined) continue;
    if (instance.member !== undefined && instance.goal === "RUNNING") members.push(host);
    if (!isServing(instance)) continue;
    const own = definitionOf(state, instance).spec;
    const ownPorts = own === spec ? ports : portsOf(own);
    const all = addressesOf(instance, ownPorts, host).map((it, at) =>
      isPrivatePort(own, at) ? null : it,
    );
    if (own !== spec && !places.has(own)) places.set(own, placesIn(own, spec));
    const addresses = places.get(own)?.map((at) => all[at] ?? null) ?? all;
    instances.push({ ...host, addresses });
  }
  const ignoredLabels = ignoredProxyLabels(spec.labels, ports.length);
  return {
    id,
    number: seq,
    // Agents read endpoints too, and may not see the other labels.
    labels: Object.fromEntries(
      Object.entries(spec.labels).filter(([name]) => isProxyLabel(name, ports.length)),
    ),
    ...(ignoredLabels.length > 0 && { ignoredLabels }),
    ...outlineOf(spec),
    instances,
    members,
  };
}

export function outlineOf(spec: RunSpec): Pick<ServiceEndpoints, "role" | "ports" | "routes"> {
  const routes = routesOf(spec);
  return { role: spec.role, ports: shownPortsOf(spec), ...(routes.length > 0 && { routes }) };
}

/**
 * Finds each port of `spec` in another version: by its name, by a route that leads to it, by its
 * number, or else at its place, unless the port there was private. No port is found twice.
 */
export function placesIn(other: RunSpec, spec: RunSpec): readonly number[] {
  const [ports, otherPorts] = [portsOf(spec), portsOf(other)];
  const leadsOf = (it: RunSpec) => [
    ...routesOf(it).map((route) => ({ key: routeText(route), port: route.port })),
    ...publishedOf(it),
  ];
  const [leads, routed] = [leadsOf(spec), new Map(leadsOf(other).map((it) => [it.key, it.port]))];
  const ways: readonly ((port: Port, index: number) => number | undefined)[] = [
    ({ name }) => (name ? otherPorts.findIndex((each) => each.name === name) : undefined),
    (_, index) =>
      leads
        .map(({ key, port }) => (port === index ? routed.get(key) : undefined))
        .find((at) => at !== undefined),
    (port) =>
      otherPorts.findIndex(
        (each) =>
          numberOf(each) === (numberOf(port) ?? -1) &&
          each.protocols.join() === port.protocols.join(),
      ),
    (_, index) => (isPrivatePort(other, index) ? undefined : index),
  ];
  const places = ports.map(() => -1);
  for (const way of ways) {
    for (const [index, port] of ports.entries()) {
      const at = places[index] === -1 ? (way(port, index) ?? -1) : -1;
      if (at >= 0 && !places.includes(at)) places[index] = at;
    }
  }
  return places;
}
