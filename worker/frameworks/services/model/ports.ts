/** A service's ports, as clients see them. */

import type { ServicePort } from "../../../protocol/services/endpoints.ts";
import { isPod, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";

export function shownPortsOf(spec: RunSpec): ServicePort[] {
  return portsOf(spec).map(({ name, protocols, servicePort }, index) => ({
    name,
    protocols,
    servicePort,
    isHttp: speaksHttp(spec, name, index),
  }));
}

const OTHER_NAMES: readonly string[] = `db database sql pg postgres postgresql mysql mariadb redis
  valkey memcached mongo mongodb cql amqp mqtt nats kafka zookeeper ssh smtp dns ldap`.split(/\s+/);
const OTHER_NUMBERS: readonly number[] = [
  22, 25, 53, 389, 1433, 1521, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092, 11211, 27017,
];

/** Whether the port's name or well-known number stands for a protocol that is not HTTP. */
export function speaksOtherProtocol(spec: RunSpec, index: number): boolean {
  const { name = "", containerPort, hostPort = 0 } = portsOf(spec)[index] ?? {};
  return OTHER_NAMES.includes(name) || OTHER_NUMBERS.includes(containerPort || hostPort);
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
