/** The containerizer contract's part about networks. No Node types: the core imports it. */

import type { Admission, PeerMember } from "../../../worker/protocol/link/peers.ts";
import type { Segmentation } from "../../../worker/protocol/tasks/segments.ts";
import type { NetworkInfo } from "../../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../container-id.ts";

export type NamedNetwork = NetworkInfo & { readonly name: string };

/** Asks for a network namespace with one interface in each of `networks`. */
export interface NetworkSpec {
  /** The container's own id, or its group's. Containers with the same id share the namespace. */
  readonly id: ContainerId;
  readonly networks: readonly NamedNetwork[];
  /**
   * The group's other containers, launched or not. The namespace stays until each has ended or is
   * removed, so that a task that starts late gets the address of one that has finished.
   */
  readonly peers?: readonly ContainerId[];
  /** Required for the private network. */
  readonly membership?: Membership;
  /** Only `networked-containerizer.ts` sets it. */
  readonly prepared?: PreparedNetwork;
}

export interface Membership
  extends Omit<PeerMember, "ip">,
    Partial<Pick<Segmentation, "isInternal" | "links" | "ports">> {
  readonly role: string;
  /** For the project of a group. For a job or run, the response replaces `project`. */
  readonly admission?: Admission;
  /** The agent starts it by itself, so no endpoints will arrive. */
  readonly isRestart: boolean;
}

export interface PreparedNetwork {
  /** A process in the namespace. */
  readonly holder: { readonly bootId: string; readonly pid: number; readonly startTicks: number };
  /** Files like /etc/hosts, as pairs of the container's path and the host's. */
  readonly files: readonly (readonly [string, string])[];
  /** The machine keeps projects isolated even if this namespace forges packets. */
  readonly isGuarded?: true;
}

/** A container's addresses in one network, without prefix lengths. */
export interface NetworkAddresses {
  readonly name: string;
  readonly addresses: readonly string[];
}

export interface NetworkError {
  readonly code: "NETWORK_FAILED";
  /** A sentence. */
  readonly message: string;
}

export interface PortUnmapper {
  /** Stops sending a host port's connections to the namespace `id`. False if it cannot. */
  unmapPort(id: ContainerId, hostPort: number): Promise<boolean>;
}
