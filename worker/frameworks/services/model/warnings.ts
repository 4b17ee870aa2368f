/** What a stored service says without effect. */

import { dnsNameOf, ignoredProxyLabels } from "../../../protocol/services/endpoints.ts";
import type { Pod } from "../../../protocol/services/pod.ts";
import { isPod, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { hostNameWarnings, taskWarnings } from "../../task/warnings.ts";

export function specWarnings(spec: RunSpec): string[] {
  const ports = portsOf(spec);
  const warnings = isPod(spec) ? hostNameWarnings(podTexts(spec)) : taskWarnings(spec);
  const { cpu, demand, min } = spec.rimrock.pool ?? {};
  if (cpu && !demand && min === 0) {
    warnings.push(
      "CPU use cannot scale a service up from 0 instances. " +
        "Set rimrock.pool.min to 1, add a demand command, or start it with 'rimrock service demand'.",
    );
  }
  const vip = ports
    .flatMap(({ labels }) => Object.keys(labels))
    .find((name) => /^vip_?\d{0,5}$/i.test(name));
  if (vip !== undefined) {
    warnings.push(
      `The port label ${vip} is ignored: Rimrock has no virtual IPs. ` +
        `Use the DNS name ${dnsNameOf(spec.id)}, or 'rimrock service proxy'.`,
    );
  }
  const proxyLabels = ignoredProxyLabels(spec.labels, ports.length);
  if (proxyLabels.length > 0)
    warnings.push(
      `'rimrock service proxy' does not support these load balancer labels, so they have no effect: ${proxyLabels.join(", ")}.`,
    );
  if (spec.labels.DCOS_SERVICE_NAME !== undefined) {
    warnings.push(
      "The label DCOS_SERVICE_NAME is ignored: Rimrock has no DC/OS Admin Router (reverse proxy). " +
        "To expose the service under a hostname, use the label HAPROXY_0_VHOST with 'rimrock service proxy'.",
    );
  }
  return warnings;
}

function podTexts({ environment, containers }: Pod): readonly unknown[] {
  return [
    ...Object.values(environment),
    ...containers.flatMap(({ environment, exec }) => [
      ...Object.values(environment),
      exec?.command.shell,
      ...(exec?.command.argv ?? []),
    ]),
  ];
}
