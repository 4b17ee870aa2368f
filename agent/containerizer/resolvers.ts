/** How containerizers give a container the agent's DNS server. `agent/dns` implements it. */

import type { Result } from "../../worker/std/result.ts";
import type { FileError } from "../system/types.ts";
import type { ContainerId, ContainerSpec, RecoveredContainer } from "./containerizer.ts";

export interface WithResolvers {
  readonly resolvers?: Resolvers;
}

/** Each replaces the machine's. */
export interface DnsSettings {
  readonly servers?: readonly string[];
  readonly search?: readonly string[];
  readonly options?: readonly string[];
}

/** A network of containers whose default route leads through this machine. */
export interface RoutedNetwork {
  /** For the log. Equal for the containers of one network. */
  readonly name: string;
  /** Where the container's queries come from, like "172.17.0.0/16" or "10.1.0.5/32". */
  readonly subnets: readonly string[];
  readonly dns?: DnsSettings;
  /** With Docker's `ndots:0`, an entry of the machine's /etc/hosts would hide a service. */
  readonly triesBareNamesFirst?: boolean;
}

/**
 * `onHost` and `inNetwork` add `resolver` to the spec, unless the container brings its own DNS
 * settings or the agent has no server on port 53. Of several calls, the last counts.
 */
export interface Resolvers {
  /** For a container that uses the host's network. */
  onHost(spec: ContainerSpec, dns?: DnsSettings): Result<ContainerSpec, FileError>;
  /** For a container with its own network namespace. Resolves once the server listens for it. */
  inNetwork(spec: ContainerSpec, network: RoutedNetwork): Promise<Result<ContainerSpec, FileError>>;
  /** `pid`: a process in its namespaces. */
  started(id: ContainerId, pid: number): void;
  /** Takes over the files of the running containers, and deletes all others. */
  recover(containers: readonly RecoveredContainer[]): Promise<void>;
  release(id: ContainerId): void;
}
