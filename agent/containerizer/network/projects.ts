/** How a namespace becomes a member of the private network. See `agent/private-network`. */

import type { OpenPort } from "../../../worker/protocol/tasks/segments.ts";
import type { Result } from "../../../worker/std/result.ts";
import type { ContainerId } from "../containerizer.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import type { Membership } from "./spec.ts";

/** Stored with its namespace's record. */
export interface Member extends Membership {
  /** The namespace's. */
  readonly id: ContainerId;
  readonly holder: ProcessIdentity;
  /** Has its containers' hosts files. */
  readonly folder: string;
  readonly ip: string;
  readonly dnsIp: string | undefined;
  /** The container ports that have a host port, and so are open to everyone. */
  readonly openPorts: readonly OpenPort[];
}

export interface Recovered {
  readonly member: Member;
  /** As given to `Projects.guard`. */
  readonly guardedDevice: string | undefined;
}

export interface Addressing {
  readonly privateSubnet: string;
  readonly bridgeMtu: number;
}

export interface Projects {
  /** Before a namespace is attached. The error is a clause. */
  addressing(): Promise<Result<Addressing, string>>;
  /** The project to join. The error is a clause. */
  admit(membership: Membership): Promise<Result<string, string>>;
  /** Before each of its containers starts, which must not happen after an error (a clause). */
  join(member: Member, signal: AbortSignal): Promise<Result<void, string>>;
  /** Limits a member's guarded port to its project, from now on. The error is a clause. */
  guard(id: ContainerId, device: string): Promise<Result<void, string>>;
  /** Before its address is released. */
  leave(id: ContainerId): Promise<void>;
  recover(members: readonly Recovered[]): Promise<void>;
}

export interface WithProjects {
  readonly projects?: Projects;
}
