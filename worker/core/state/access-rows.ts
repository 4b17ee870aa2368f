/** The rows that say who may call the cluster. */

import type { Grant, PasswordHash } from "../../api/identity.ts";
import type { Acls } from "../../api/rights/acls.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type { Confinement, IsolationMode } from "../../protocol/tasks/isolation.ts";
import type { Row } from "../../std/table.ts";

/** The cluster's access lists: one row, or none. */
export interface AclRow extends Row, Acls {}

/** The lists stay while the mode is trusted. */
export interface IsolationSetting extends Pick<Confinement, "hostPaths"> {
  readonly mode: IsolationMode;
  /** Whose runs and jobs get the agents' shared directories. `eng/%` stands for roles below eng. */
  readonly sharingRoles?: readonly string[];
}

/** A token, a password or a machine's key. It is valid only while its row exists. */
export interface CredentialRow extends Row, Grant {
  readonly id: string;
  readonly createdMs: number;
  readonly createdBy?: string;
  /** The id of the credential that created it. If that has ended, the one that created that. */
  readonly createdWith?: string;
  readonly expiresMs?: number;
  /** The warning of its expiry has been given. */
  readonly isExpiring?: true;
  readonly description?: string;
  readonly password?: PasswordHash;
  readonly join?: JoinTerms;
  readonly machine?: JoinedMachine;
}

/** The machine that a key belongs to; see `agent/key-binding.ts`. */
export interface JoinedMachine {
  readonly name: string;
  /** The id of its join token, and the attributes that the token fixed. */
  readonly joinedWith: string;
  readonly attributes?: string;
  /** Absent until its first registration. */
  readonly agentId?: AgentId;
  readonly formerAgentId?: AgentId;
  /** When its join token was created, if that admits several machines under any name. */
  readonly openTokenMs?: number;
  /** When the last challenge that it answered was issued. */
  readonly challengeMs?: number;
}

/** What a join token demands of the machines that use it. */
export interface JoinTerms {
  readonly usesLeft: number;
  /** A machine has joined with it. */
  readonly isUsed?: true;
  /** `*` stands for any characters. */
  readonly namePattern?: string;
  /** In the form of the agent's `--attributes`. */
  readonly attributes?: string;
}
