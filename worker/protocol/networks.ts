/** Container networks, as agents, frameworks and clients all see them. */

/** The CNI network of bridge mode. It has Marathon's default name. */
export const BRIDGE_NETWORK = "mesos-bridge";
