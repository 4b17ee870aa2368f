/** The rows that say who may call the cluster. */

import type { Grant, PasswordHash } from "../../api/identity.ts";
import type { Acls } from "../../api/rights/acls.ts";
import type { Row } from "../../std/table.ts";

/** The cluster's access lists: one row, or none. */
export interface AclRow extends Row, Acls {}

/** A token, a password or a machine's key. It is valid only while its row exists. */
export interface CredentialRow extends Row, Grant {
  readonly id: string;
  readonly createdMs: number;
  readonly createdBy?: string;
  readonly expiresMs?: number;
  readonly description?: string;
  readonly password?: PasswordHash;
  readonly join?: JoinTerms;
}

/** What a join token demands of the machines that use it. */
export interface JoinTerms {
  readonly usesLeft: number;
  /** `*` stands for any characters. */
  readonly namePattern?: string;
  /** In the form of the agent's `--attributes`. */
  readonly attributes?: string;
}
