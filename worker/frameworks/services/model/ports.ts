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
