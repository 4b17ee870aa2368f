/** Container networks, as agents, frameworks and clients all see them. */

import { cutText } from "../../std/cut-text.ts";
import type { AgentLimits, AgentNetwork } from "../rimrock/checks.ts";
import type * as mesos from "../v1/mesos.ts";
import { segmentationOf } from "./segments.ts";

/** The CNI network of bridge mode. It has Marathon's default name. */
export const BRIDGE_NETWORK = "mesos-bridge";
/** The built-in network on which a group's services reach only each other. */
export const PRIVATE_NETWORK = "rimrock-private";
/** Labels of that network: the group that a job or run joins, and a gang member's name. */
export const PROJECT_LABEL = "rimrock.project";
export const MEMBER_LABEL = "rimrock.member";
/** Such a name has the member's index, the gang's size, and a hash of its attempt. */
export const MEMBER_NAME = /^member-\d+(-of-(\d+)\.\w+\.internal)$/;

/** An agent reports at most this many networks, and every offer of it may list them. */
export const AGENT_NETWORKS_MAX = 64;
export const TASK_NETWORKS_MAX = 16;
const TEXT_MAX = 400;

/** The two ways to get an agent that can isolate tasks. */
export const NEEDS_CGROUPS =
  "--containerizer cgroups as root, or a local cluster from 'rimrock start --docker'";

/** A requirement on an agent: that it has the network, or also forwards host ports into it. */
export type NetworkAbility = `network:${string}` | `mapped_ports:${string}`;

export function isNetworkAbility(name: string): name is NetworkAbility {
  return /^(?:network|mapped_ports):[\w.-]{1,255}$/.test(name);
}

/** For a container of type MESOS. A network without a name is the host's. */
export function networkAbilities(
  container: mesos.ContainerInfo | undefined,
): (NetworkAbility | "projects")[] {
  return (container?.network_infos ?? []).flatMap((info): (NetworkAbility | "projects")[] => {
    const { name, port_mappings = [] } = info;
    if (name === undefined) return [];
    const joins = `${port_mappings.length > 0 ? "mapped_ports" : "network"}:${name}` as const;
    return name === PRIVATE_NETWORK && segmentationOf(info) ? [joins, "projects"] : [joins];
  });
}

/** Completes "3 agents are …". An agent with cgroups that reports no network is an older one. */
export function networkLack(
  { networks = [], lacks_cgroups }: AgentLimits = {},
  ability: NetworkAbility,
): string | undefined {
  const [kind, name] = ability.split(":");
  const which = name === BRIDGE_NETWORK ? "bridge mode" : `the network '${name}'`;
  if (lacks_cgroups) return `unable to use ${which} (needs ${NEEDS_CGROUPS})`;
  const found = networks.find((network) => network.name === name);
  if (networks.length === 0 || (name === PRIVATE_NETWORK && found === undefined))
    return `too old to use ${which} (see rimrock agent upgrade)`;
  if (found === undefined) {
    return `without ${which} (define it in --network-cni-config-dir, and restart the agent)`;
  }
  if (found.problem) return `unable to use ${which} (${found.problem}; then restart the agent)`;
  if (kind === "network" || found.maps_ports) return undefined;
  return `unable to map host ports in ${which} (add the portmap plugin to it, or remove hostPort)`;
}

/** What the master keeps of an agent's report. */
export function boundedNetworks(
  reported: readonly AgentNetwork[] = [],
): readonly AgentNetwork[] | undefined {
  if (reported.length === 0) return undefined;
  return reported.slice(0, AGENT_NETWORKS_MAX).map(({ name, problem, maps_ports, tunnels }) => ({
    name: cutText(name, TEXT_MAX),
    ...(problem && { problem: cutText(problem, TEXT_MAX) }),
    ...(maps_ports && { maps_ports }),
    ...(tunnels && { tunnels }),
  }));
}

export function describeNetworks(networks: readonly AgentNetwork[] = []): string {
  return networks
    .map(({ name, problem }) => (problem ? `${name} (unusable: ${problem})` : name))
    .join(", ");
}

export function isOnPrivateNetwork({
  networks,
}: {
  readonly networks: readonly Pick<mesos.NetworkInfo, "name">[];
}): boolean {
  return networks.some(({ name }) => name === PRIVATE_NETWORK);
}

/** Equal for the services that may connect to each other: those of one group and role. */
export function projectOf({ id, role }: { readonly id: string; readonly role?: string }): string {
  // Not `teamOf`: a tenant may use `*`, and must not get into the projects of `marathon`.
  return `${id.slice(0, id.lastIndexOf("/"))} ${role ?? "*"}`;
}

/** Not WireGuard's usual port, which the machine's own VPN may have. */
export const TUNNEL_PORT = 51_837;
/** Where `cloudflared` responds to health checks, unless the operator chooses another port. */
export const CLOUDFLARED_PORT = 20_246;
