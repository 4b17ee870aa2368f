/** `rimrock.aliases` and `rimrock.publish`, and the rules for services on the private network. */

import * as v from "valibot";
import { type PortRoute, portKeyOf } from "../../../protocol/services/endpoints.ts";
import { portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork, PRIVATE_NETWORK } from "../../../protocol/tasks/networks.ts";
import type { Problems } from "../../task/refusal.ts";
import { fields, listOf, oneOf, textThat, whole } from "../../task/schema.ts";
import { routesOf } from "./hosts.ts";
import { hasCustomExecutor } from "./pool.ts";

const ALIAS = /^(?=.{1,253}$)(?![\d.]+$)\w[\w-]{0,62}(?:\.[\w-]{1,63})*$/;
const ALIAS_RULE =
  "must be a name of letters, digits, hyphens, underscores and dots, like api.local";

const aliasesSchema = listOf(
  textThat((alias) => ALIAS.test(alias), ALIAS_RULE),
  32,
);

/** An IPv4-mapped address would be a second name for the same socket. */
function isOneAddress(ip: string): boolean {
  const isOne = v.is(v.pipe(v.string(), v.ip()), ip) && /^(?!.*%).*[1-9a-f]/.test(ip);
  return isOne && !(ip.includes(":") && URL.parse(`http://[${ip}]`)?.host.startsWith("[::ffff:"));
}

const publishSchema = listOf(
  fields({
    port: whole(1, 65_535),
    containerPort: whole(1, 65_535),
    hostIp: v.optional(textThat(isOneAddress, "must be one IP address, like 127.0.0.1")),
    protocol: v.optional(oneOf("tcp", "udp"), "tcp"),
  }),
  256,
);

export const networkEntries = {
  aliases: v.optional(aliasesSchema),
  publish: v.optional(publishSchema),
};

/** In an invalid definition, `port` may be -1. */
export function publishedOf(spec: RunSpec): readonly PortRoute[] {
  return (spec.rimrock.publish ?? []).map((entry) => ({
    key: portKeyOf(entry),
    port: portsOf(spec).findIndex(
      ({ containerPort, hostPort, protocols }) =>
        containerPort === entry.containerPort &&
        (hostPort === 0 || hasSegments(spec)) &&
        protocols.includes(entry.protocol),
    ),
  }));
}

/** Routers then reach its ports at its own address, and it needs no host ports. */
export function hasSegments({ networks }: RunSpec): boolean {
  return networks[0]?.segments !== undefined;
}

/** Whether the port at `index` has no address outside the private network. */
export function isPrivatePort(spec: RunSpec, index: number): boolean {
  return isOnPrivateNetwork(spec) && portsOf(spec)[index]?.hostPort === undefined;
}

export function isRoutablePort(spec: RunSpec, index: number): boolean {
  return hasSegments(spec) || !isPrivatePort(spec, index);
}

/** The places of the ports to which nothing leads but ports on a loopback address. */
export function localPortsOf(spec: RunSpec): readonly number[] {
  const published = publishedOf(spec);
  const loopback = published.filter(({ key }) => /^(?:127\.|\[[0:]+1\])/.test(key));
  const others = [...routesOf(spec), ...published.filter((it) => !loopback.includes(it))];
  const places = loopback.map(({ port }) => port);
  return places.filter((at) => isPrivatePort(spec, at) && !others.some(({ port }) => port === at));
}

export function* privateNetworkProblems(spec: RunSpec): Problems {
  if (!isOnPrivateNetwork(spec)) {
    for (const field of ["aliases", "publish"] as const)
      if (spec.rimrock[field]?.length)
        yield [`/rimrock/${field}`, `needs 'networks: [{name: ${PRIVATE_NETWORK}}]'`];
    return;
  }
  if (spec.networks[0]?.project)
    yield ["/networks", "cannot name a project: a service joins the network of its own project"];
  if (hasCustomExecutor(spec))
    yield ["/executor", `cannot join ${PRIVATE_NETWORK}; remove it, or use bridge mode`];
  if (routesOf(spec).some(({ port }) => !isRoutablePort(spec, port)))
    yield ["/rimrock/hosts", "leads to a port that routers cannot reach; give it 'hostPort: 0'"];
  const published = publishedOf(spec);
  const hasHostPort = portsOf(spec).some(({ hostPort }) => hostPort !== undefined);
  if (spec.networks[0]?.internal && (published.length > 0 || hasHostPort))
    yield ["/networks", "is internal, so it cannot have host ports or published ports"];
  for (const [index, entry] of (spec.rimrock.publish ?? []).entries()) {
    const [path, key] = [`/rimrock/publish(${index})`, portKeyOf(entry)];
    if (published.findIndex((it) => it.key === key) < index) yield [path, `repeats ${key}`];
    if (entry.port >= 31_000 && entry.port <= 32_000)
      yield [path, "agents assign the ports 31000 to 32000 to tasks; publish another port"];
    if (entry.hostIp && !hasSegments(spec))
      yield [`${path}/hostIp`, "needs 'segments' in 'networks'; add segments: [{name: default}]"];
    const hostPort = hasSegments(spec) ? "" : " hostPort: 0,";
    const needed = `{port: ${entry.containerPort},${hostPort} protocol: ${entry.protocol}}`;
    if (published[index]?.port === -1) yield [path, `needs ${needed} in 'ports'`];
  }
}
