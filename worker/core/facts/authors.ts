/**
 * The rights with which a built-in framework acts for the author of a definition.
 *
 * 1. An author has at most the kind and the roles with which it saved the definition.
 * 2. Revoking a credential limits its principal to what the remaining ones grant, and a new
 *    credential lifts the limit by what it grants. Expiry changes nothing.
 * 3. The present access lists apply.
 */

import { isAuthorized } from "../../api/authorizer.ts";
import {
  type Author,
  type CallerKind,
  type Grant,
  hasExpired,
  type Identity,
} from "../../api/identity.ts";
import { coversRole } from "../../api/rights/acls.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { AuthorLimitRow } from "../state/built-in-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { aclsOf } from "./isolation.ts";

/** The kinds of stored credentials that may run tasks, strongest first. */
const KINDS: readonly CallerKind[] = ["operator", "mesos", "framework"];

/** The error is a sentence for the TASK_ERROR. */
export function authorInRole(
  { tables }: MasterState,
  author: Author,
  role: string,
): Result<Identity, string> {
  const { value, proof } = author;
  const limit = tables.authorLimit.get(
    proof?.type === "STORED" ? limitId(value) : (proof?.id ?? ""),
  );
  const refuse = (why: string) =>
    err(
      `This definition was saved by ${value ? `'${value}'` : "an anonymous caller"}, who ` +
        `${why}; save it again with credentials that have permission to run it`,
    );
  if (limit && limit.kind === undefined)
    return refuse("no longer has access to the cluster (it was revoked)");
  const saved = { ...author, acls: aclsOf(tables, author) };
  const mayUseRole =
    isAuthorized(saved, { type: "REGISTER_FRAMEWORK", roles: [role] }) &&
    (limit?.kind !== "framework" || coversRole(limit.roles, role));
  if (!mayUseRole) return refuse(`may no longer use the role '${role}'`);
  if (limit === undefined) return ok(saved);
  const kind = KINDS.findLast((each) => each === author.kind || each === limit.kind);
  return ok({ ...saved, kind, roles: [role], acls: aclsOf(tables, { kind, value }) });
}

/** Call it after an operator has revoked these credentials. */
export function limitAuthors({ state, nowMs }: Turn, revoked: readonly Grant[]): void {
  const left = new Map<string, Grant[]>();
  for (const { kind, principal } of revoked) if (KINDS.includes(kind)) left.set(principal, []);
  for (const row of state.tables.credential.values())
    if (!hasExpired(row, nowMs)) left.get(row.principal)?.push(row);
  for (const [principal, grants] of left) setLimit(state, limitId(principal), grants);
}

export function liftAuthorLimit(state: MasterState, granted: Grant): void {
  const limit = state.tables.authorLimit.get(limitId(granted.principal));
  if (limit !== undefined) setLimit(state, limit.id, [limit, granted]);
}

export function revokeIssuerAuthors(state: MasterState, issuerId: string): void {
  setLimit(state, issuerId, []);
}

function setLimit(
  state: MasterState,
  id: string,
  grants: readonly Partial<Pick<AuthorLimitRow, "kind" | "roles">>[],
): void {
  const { authorLimit, builtIn } = state.tables;
  const kind = KINDS.find((each) => grants.some((grant) => grant.kind === each));
  const roles = [...new Set(grants.flatMap((grant) => grant.roles ?? []))];
  if (kind === "operator") authorLimit.delete(id);
  else if (builtIn.size > 0 || authorLimit.has(id))
    authorLimit.put({ seq: authorLimit.get(id)?.seq ?? newSeq(state), id, kind, roles });
}

function limitId(principal = ""): string {
  return `principal:${principal}`;
}
