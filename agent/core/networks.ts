/** The CNI networks of a container of type MESOS (semantics.md#networks). */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { Launched } from "../containerizer/containerizer.ts";
import type { NamedNetwork } from "../containerizer/network/spec.ts";
import { checkedMappings } from "./docker-spec.ts";

/** An entry without a name means the host's network. */
export function namedNetworks(container: mesos.ContainerInfo | undefined): readonly NamedNetwork[] {
  if (container?.type !== "MESOS") return [];
  return (container.network_infos ?? []).flatMap(({ name, ...rest }) =>
    name === undefined ? [] : { name, ...rest },
  );
}

/** What the task has to change, if anything. `resources` must include the mapped host ports. */
export function networksObstacle(
  container: mesos.ContainerInfo | undefined,
  resources: readonly mesos.Resource[] | undefined,
): string | undefined {
  const networks = namedNetworks(container);
  const names = networks.map(({ name }) => name);
  const repeated = names.find((name, at) => names.indexOf(name) !== at);
  if (repeated !== undefined)
    return `\`network_infos\` has the network '${repeated}' twice; remove one of them`;
  const mappings = networks.flatMap(({ port_mappings = [] }) => port_mappings);
  const checked = checkedMappings(mappings, resources);
  return checked.ok ? undefined : checked.error;
}

/** A task in a group also has its executor's networks, which this does not see. */
export function hasOwnNetwork(container: mesos.ContainerInfo | undefined): boolean {
  if (container?.type !== "DOCKER") return namedNetworks(container).length > 0;
  return (container.docker?.network ?? "HOST") !== "HOST";
}

/** The networks as a task asked for them, with the addresses that it got. */
export function joinedNetworks(
  asked: readonly NamedNetwork[],
  joined: NonNullable<Launched["networks"]>,
): readonly mesos.NetworkInfo[] {
  return joined.map(({ name, addresses }) => ({
    name,
    ...asked.find((info) => info.name === name),
    ip_addresses: addresses.map(ipAddressOf),
  }));
}

export function ipAddressOf(address: string): mesos.NetworkInfoIPAddress {
  return { protocol: address.includes(":") ? "IPv6" : "IPv4", ip_address: address };
}
