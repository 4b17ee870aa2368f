/** A definition's networks and port mappings, as Marathon passes them to Mesos. */

import type { Network } from "../../protocol/services/task-fields.ts";
import { BRIDGE_NETWORK, PRIVATE_NETWORK, PROJECT_LABEL } from "../../protocol/tasks/networks.ts";
import { SEGMENT_NAME, SEGMENTS_LENGTH_MAX, segmentLabels } from "../../protocol/tasks/segments.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { BoundPort } from "./ports.ts";

/** Undefined for the host's network. */
export function cniNameOf({ mode, name }: Network): string | undefined {
  return mode === "container/bridge" ? BRIDGE_NETWORK : name;
}

/** The bridge by its name is bridge mode: its addresses are of no use on other machines. */
export function withBridgeMode(networks: readonly Network[]): readonly Network[] {
  const [only] = networks;
  if (networks.length > 1 || only?.mode !== "container" || only.name !== BRIDGE_NETWORK)
    return networks;
  return [{ mode: "container/bridge", ...(only.labels && { labels: only.labels }) }];
}

/** For a container of type MESOS. Undefined on the host's network. */
export function networkInfos(
  networks: readonly Network[],
  ports: readonly BoundPort[],
): readonly mesos.NetworkInfo[] | undefined {
  const infos = networks.flatMap((network): mesos.NetworkInfo[] => {
    const name = cniNameOf(network);
    if (name === undefined) return [];
    const labels = Object.entries(network.labels ?? {}).map(([key, value]) => ({ key, value }));
    if (network.project) labels.unshift({ key: PROJECT_LABEL, value: network.project });
    const own = ports.filter(({ networkNames = [] }) => networkNames.every((it) => it === name));
    labels.unshift(...segmentLabels(network, own));
    const port_mappings = own.flatMap(mappingsOf);
    return [{ name, port_mappings, ...(labels.length > 0 && { labels: { labels } }) }];
  });
  return infos.length === 0 ? undefined : infos;
}

export function mappingsOf({ hostPort, listening, protocols }: BoundPort) {
  if (hostPort === undefined) return [];
  return protocols.map((protocol) => ({
    host_port: hostPort,
    container_port: listening,
    protocol,
  }));
}

/** A clause, if the fields for segments are used wrongly. */
export function segmentsMistake(network: Network): string | undefined {
  const { name, segments, internal, links, domain } = network;
  if (segments && name !== PRIVATE_NETWORK) return `can have segments only on ${PRIVATE_NETWORK}`;
  if (segments && segments.map((it) => it.name).join("").length > SEGMENTS_LENGTH_MAX)
    return `has segments whose names exceed ${SEGMENTS_LENGTH_MAX} characters in total; shorten them`;
  if (!segments && (internal || links || domain))
    return "needs 'segments' for 'internal', 'links' and 'domain'; add segments: [{name: default}]";
  const link = Object.keys(links ?? {}).find((it) => !SEGMENT_NAME.test(it));
  return link === undefined ? undefined : `has the link '${link}', which is not a hostname`;
}

/** A clause, if a port does not say clearly which of `networks` it belongs to. */
export function networkNamesProblem(
  { hostPort, networkNames = [] }: Pick<BoundPort, "hostPort" | "networkNames">,
  networks: readonly Network[],
): string | undefined {
  if (networkNames.some((name) => !networks.some((network) => network.name === name))) {
    return "must name one of the networks in 'networks'";
  }
  const isAmbiguous = networks.length > 1 && networkNames.length !== 1;
  return hostPort !== undefined && isAmbiguous
    ? "must be a single item list when hostPort is specified and more than 1 container network is defined"
    : undefined;
}
