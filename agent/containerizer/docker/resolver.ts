/** Gives a Docker container the agent's DNS server, in the way that its network allows. */

import { join } from "node:path";
import { ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerSpec, LaunchError } from "../containerizer.ts";
import type { Resolvers } from "../resolvers.ts";
import { daemonDns } from "./daemon-dns.ts";
import type { DockerError } from "./errors.ts";
import { type Json, listOf, objectOf, text } from "./json.ts";
import type { DockerSpec } from "./spec.ts";

interface Tools {
  readonly resolvers?: Resolvers;
  readonly socketPath: string;
  readonly calls: { network(name: string): Promise<Result<Json, DockerError>> };
}

export async function withResolver(
  spec: ContainerSpec,
  { network }: DockerSpec,
  { resolvers, socketPath, calls }: Tools,
): Promise<Result<ContainerSpec, LaunchError>> {
  if (resolvers === undefined || network.mode === "none") return ok(spec);
  const dns = daemonDns(socketPath);
  if (network.mode === "host") return resolvers.onHost(spec, dns);
  const name = network.mode === "user" ? network.name : network.mode;
  const found = await calls.network(name);
  // Creating the container reports a missing network or daemon.
  if (!found.ok) return ok(spec);
  const { Driver, Internal, IPAM } = found.value;
  // Other networks, such as macvlan, do not lead through this machine.
  if (Driver !== "bridge" || Internal === true) return ok(spec);
  const subnets = listOf(objectOf(IPAM).Config).flatMap((it) => text(objectOf(it).Subnet) ?? []);
  return await resolvers.inNetwork(spec, {
    name: `${name} (Docker)`,
    subnets,
    dns,
    triesBareNamesFirst: network.mode === "user",
  });
}

/**
 * The fields of HostConfig. In a user's network, Docker's own server resolves the names of
 * containers and forwards the rest, so its resolv.conf has to stay.
 */
export function resolverConfig(
  { resolver, confinement }: ContainerSpec,
  { network, overrides }: DockerSpec,
): { readonly fields: Json; readonly mounts: readonly Json[] } {
  if (resolver === undefined) return { fields: {}, mounts: [] };
  if (network.mode === "user") {
    // Docker's own options stay: with its ndots:0, a container's alias precedes the search domains.
    return { fields: { Dns: resolver.servers, DnsSearch: resolver.search }, mounts: [] };
  }
  // Some images edit the file, which Docker allows.
  const ReadOnly = confinement !== undefined || overrides.hostConfig.ReadonlyRootfs === true;
  const Source = join(resolver.directory, "resolv.conf");
  return { fields: {}, mounts: [{ Type: "bind", Source, Target: "/etc/resolv.conf", ReadOnly }] };
}
