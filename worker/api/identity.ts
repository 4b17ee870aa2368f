/** Who a caller is. The edge verifies its proof, and the master checks that it is not revoked. */

import type { Confinement } from "../protocol/tasks/isolation.ts";
import type { Traced } from "../protocol/trace.ts";
import { ANY_ROLE, checkRole } from "../resources/roles.ts";
import { err, ok, type Result } from "../std/result.ts";
import { builtInOfPrincipal } from "./built-ins.ts";
import type { Acls } from "./rights/acls.ts";

export type CallerKind =
  /** Creates clusters, and is an operator in each. */
  | "admin"
  | "operator"
  /** From a Mesos credentials file: an operator that cannot change credentials or access lists. */
  | "mesos"
  | "viewer"
  | "framework"
  | "agent"
  /** May only add machines. */
  | "join"
  /** The runner of fleets. It may only report them and get their orders. */
  | "fleet";

/** A caller in an open realm is anonymous, and has none of these fields. */
export interface Identity {
  /** The principal's name. */
  readonly value?: string;
  /** For a stored credential, the master sets it from the credential's row. */
  readonly kind?: CallerKind;
  /** The roles that a framework may use. `a/%` covers the roles below `a`. */
  readonly roles?: readonly string[];
  readonly proof?: Proof;
  /** The access lists that bind the caller. The master adds them when it admits a call. */
  readonly acls?: Acls;
  /** For a built-in framework, the master adds the usable secrets, unless all are. */
  readonly secrets?: readonly SecretGrant[];
  /** For a built-in framework, the master adds what binds tenants, if the cluster is strict. */
  readonly strict?: Confinement;
  /**
   * For a built-in framework, the master adds the connected agent of a machine's key. Without
   * authentication, agents have no keys, and `*` lets the caller name its agent.
   */
  readonly agentId?: string;
  /** Set for an operator as the author of a definition that a tenant has created. */
  readonly actsForTenant?: true;
  /** That tenant's principal. Absent in definitions that an earlier release has saved. */
  readonly tenant?: string;
}

/** Strict isolation confines everyone but operators, so also anonymous callers. */
export function isTenant({ kind, actsForTenant }: Identity): boolean {
  return actsForTenant === true || (kind !== "admin" && kind !== "operator" && kind !== "mesos");
}

/** Who saved a definition of a built-in framework. Its tasks are launched in the trace, if any. */
export type Author = Omit<Identity, "acls" | "secrets" | "strict"> & Pick<Traced, "traceparent">;

export interface SecretGrant {
  readonly name: string;
  /** Absent: in any role. */
  readonly roles?: readonly string[];
  /** When it got its value. Masters of earlier releases do not say. */
  readonly updatedMs?: number;
}

/** The credential that a caller has shown, without anything secret. */
export interface Proof {
  /**
   * What vouches for it: a row of the master, the root secret, an OpenID Connect issuer, or the
   * master's own call to a built-in framework.
   */
  readonly type: "STORED" | "ROOT" | "ISSUER" | "BUILT_IN";
  readonly id: string;
  /** Distinguishes a password from the principal's earlier ones. */
  readonly salt?: string;
  /** The version of the directory that the issuer's rules came from. */
  readonly version?: number;
  readonly expiresMs?: number;
  /** Names a single sign-on session, for as long as its refreshes give the same rights. */
  readonly session?: string;
}

/** PBKDF2-SHA-256: see `auth/passwords.ts`. */
export interface PasswordHash {
  readonly salt: string;
  readonly hash: string;
}

/** What a new credential, or a rule of an issuer, makes of its holder. */
export interface Grant {
  readonly kind: CallerKind;
  readonly principal: string;
  readonly roles?: readonly string[];
}

export const PRINCIPAL_LENGTH_MAX = 256;
const ROLES_MAX = 100;

export function passwordId(principal: string): string {
  return `password:${principal}`;
}

export function issuerId(name: string): string {
  return `issuer:${name}`;
}

export function hasExpired(
  credential: Pick<Proof, "expiresMs"> | undefined,
  nowMs: number,
): boolean {
  return credential?.expiresMs !== undefined && credential.expiresMs <= nowMs;
}

/** A framework without roles gets the default role. The error is a sentence. */
export function parseGrant(
  asked: { readonly kind: string; readonly principal?: string; readonly roles?: readonly string[] },
  kinds: readonly CallerKind[],
): Result<Grant, string> {
  const { principal = "", roles = [] } = asked;
  const kind = kinds.find((known) => known === asked.kind);
  if (kind === undefined) return err(`The kind must be one of ${kinds.join(", ")}.`);
  const problem = principalProblem(principal) ?? rolesProblem(roles);
  if (problem !== undefined) return err(problem);
  if (builtInOfPrincipal(principal))
    return err(
      `The principal '${principal}' is reserved for a built-in framework. Choose another name.`,
    );
  if (kind !== "framework") {
    return roles.length === 0
      ? ok({ kind, principal })
      : err("Roles can be set only on credentials of kind 'framework'.");
  }
  return ok({ kind, principal, roles: roles.length === 0 ? [ANY_ROLE] : roles });
}

/** A sentence, if the name is not valid. */
export function principalProblem(name: string): string | undefined {
  if (name !== "" && name.length <= PRINCIPAL_LENGTH_MAX && !/\p{Cc}/u.test(name)) return undefined;
  return `The principal needs a name of 1 to ${PRINCIPAL_LENGTH_MAX} printable characters.`;
}

/** A sentence, unless each is a role or a pattern like `a/%`. */
export function rolesProblem(roles: readonly string[]): string | undefined {
  if (roles.length > ROLES_MAX)
    return `Specify at most ${ROLES_MAX} roles. A pattern such as 'a/%' matches all subroles of 'a'.`;
  for (const role of roles) {
    const problem = checkRole(role.replace(/\/%$/, ""));
    if (problem !== undefined) return `The role '${role.slice(0, 100)}' is not valid: ${problem}.`;
  }
  return undefined;
}
