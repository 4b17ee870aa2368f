/**
 * What a caller may do with the definitions of a built-in framework. The authorizer treats each
 * definition like a framework that belongs to the definition's owner.
 */

import { isAuthorized, mayAttempt, mayUseRole, sightOf } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import { coversRole } from "../../api/rights/acls.ts";
import { seesDefinition } from "../../api/rights/seen-records.ts";
import { roleDeniedText } from "../../protocol/known-messages.ts";
import type { Author } from "./contract.ts";

/** A saved definition, as far as rights concern it. */
export interface Owned {
  readonly role: string;
  /** The principal that created it. */
  readonly owner?: string;
  /** Absent or empty: the agent's own user. */
  readonly user?: string;
}

/** What a definition asks for. */
export interface Claims {
  readonly role: string;
  /** The user of each container. Undefined or empty: the agent's own. */
  readonly users: readonly (string | undefined)[];
  /** The names of the cluster's secrets that it refers to. */
  readonly secrets?: readonly string[];
  readonly hasPersistentVolumes?: boolean;
}

export function authorOf({ value, kind, roles, proof }: Identity): Author {
  return {
    ...(value !== undefined && { value }),
    ...(kind && { kind }),
    ...(roles && { roles }),
    ...(proof && { proof: { type: proof.type, id: proof.id } }),
  };
}

/** The master launches a task in the trace of its author. */
export function inTrace(author: Author, traceparent: string | undefined): Author {
  return traceparent === undefined ? author : { ...author, traceparent };
}

/** False for viewers and agents. */
export function mayWrite(caller: Identity): boolean {
  return mayAttempt(caller, "RUN_TASK");
}

/** A sentence, if the caller may not save such a definition. The master asks again at a launch. */
export function saveRefusal(caller: Identity, claims: Claims): string | undefined {
  const { role, users, secrets = [], hasPersistentVolumes } = claims;
  if (!mayWrite(caller)) return "Not authorized to run tasks.";
  if (!mayUseRole(caller, role)) return roleDeniedText(role);
  for (const user of users) {
    if (isAuthorized(caller, { type: "RUN_TASK", user: user ?? "" })) continue;
    const who = user
      ? `user '${user}'`
      : "the user that the agent runs as; set 'user' to another user";
    return `Not authorized to run tasks as ${who}.`;
  }
  if (hasPersistentVolumes && !mayKeepVolumes(caller, role))
    return `Not authorized to reserve resources and create volumes in the team '${role}'.`;
  const secret = secrets.find((name) => !mayUseSecret(caller, name, role));
  if (secret === undefined) return undefined;
  return (
    `Secret '${secret}' does not exist, or you may not use it in the team '${role}'; ` +
    "an operator can grant access with `rimrock secret allow`."
  );
}

/** Whether a selector can skip `maySee`. */
export function seesAll(caller: Identity): boolean {
  return sightOf(caller) === undefined;
}

export function maySee(caller: Identity, owned: Owned): boolean {
  const sees = sightOf(caller);
  return !sees || seesDefinition(sees, owned);
}

/** Agents see no definitions, but serve every service's addresses by DNS. */
export function maySeeEndpoints(caller: Identity, owned: Owned): boolean {
  return caller.kind === "agent" || maySee(caller, owned);
}

/** Replacing, scaling, restarting, killing, deleting. A new definition needs `saveRefusal` too. */
export function mayChange(caller: Identity, owned: Owned): boolean {
  const { role, owner } = owned;
  if (owner !== undefined && owner === caller.value)
    return (
      mayWrite(caller) && (caller.kind !== "framework" || coversRole(caller.roles ?? [], role))
    );
  return maySee(caller, owned) && isAuthorized(caller, { type: "TEARDOWN_FRAMEWORK", owner });
}

function mayKeepVolumes(caller: Identity, role: string): boolean {
  return (
    isAuthorized(caller, { type: "RESERVE_RESOURCES", role }) &&
    isAuthorized(caller, { type: "CREATE_VOLUME", role })
  );
}

export function mayUseSecret({ secrets }: Identity, name: string, role: string): boolean {
  if (secrets === undefined) return true;
  const grant = secrets.find((each) => each.name === name);
  return grant !== undefined && (grant.roles === undefined || coversRole(grant.roles, role));
}
