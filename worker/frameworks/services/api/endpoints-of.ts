/** A service's addresses, as load balancers and DNS need them. */

import {
  type Address,
  type InstanceHost,
  ignoredProxyLabels,
  isProxyLabel,
  type ServiceEndpoints,
  type ServicePort,
  type ServingInstance,
} from "../../../protocol/services/endpoints.ts";
import { isPod, type Port, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isServing } from "../core/instance-facts.ts";
import type { InstanceRow, ServiceRow } from "../core/rows.ts";
import { definitionOf, hostOf, instancesOfService } from "../core/selectors.ts";
import type { State } from "../core/state.ts";

export function endpointsOf(state: State, { id, seq, spec }: ServiceRow): ServiceEndpoints {
  const ports = portsOf(spec);
  const instances: ServingInstance[] = [];
  const members: InstanceHost[] = [];
  for (const instance of instancesOfService(state, id)) {
    const host = hostOf(state, instance);
    if (host === undefined) continue;
    if (instance.member !== undefined && instance.goal === "RUNNING") members.push(host);
    if (!isServing(instance)) continue;
    const own = definitionOf(state, instance).spec;
    const ownPorts = own === spec ? ports : portsOf(own);
    const all = addressesOf(instance, ownPorts, host);
    const addresses = own === spec ? all : placesIn(ownPorts, ports).map((at) => all[at] ?? null);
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
    role: spec.role,
    ports: shownPortsOf(spec),
    instances,
    members,
  };
}

export function shownPortsOf(spec: RunSpec): ServicePort[] {
  return portsOf(spec).map(({ name, protocols, servicePort }, index) => ({
    name,
    protocols,
    servicePort,
    isHttp: speaksHttp(spec, name, index),
  }));
}

function addressesOf(
  { site }: InstanceRow,
  ports: readonly Port[],
  host: InstanceHost,
): (Address | null)[] {
  let taken = 0;
  return ports.map(({ hostPort, containerPort }) => {
    const [ip, port] =
      hostPort === undefined ? [host.ip, containerPort] : [host.agentIp, site?.hostPorts[taken++]];
    return port ? { ip, port } : null;
  });
}

/** Finds each port in another version: by its name, or else at its place if no name claims that. */
function placesIn(other: readonly Port[], ports: readonly Port[]): readonly number[] {
  const named = ports.map(({ name }) =>
    name ? other.findIndex((each) => each.name === name) : -1,
  );
  return named.map((at, index) => (at < 0 && !named.includes(index) ? index : at));
}

function speaksHttp(spec: RunSpec, name: string | undefined, index: number): boolean {
  if (/^http(?:-|$)/.test(name ?? "")) return true;
  if (isPod(spec)) {
    const probes = spec.containers.flatMap(({ healthCheck }) => healthCheck?.http ?? []);
    return probes.some(({ endpoint, scheme }) => endpoint === name && scheme !== "HTTPS");
  }
  return (
    spec.healthChecks.some(
      ({ protocol, portIndex }) => protocol.endsWith("HTTP") && portIndex === index,
    ) ||
    spec.readinessChecks.some(({ protocol, portName }) => protocol === "HTTP" && portName === name)
  );
}
