/** The calls that create, list and revoke credentials. */

import type { Grant } from "../../../api/identity.ts";
import {
  hasExpired,
  type Identity,
  type PasswordHash,
  parseGrant,
  passwordId,
} from "../../../api/identity.ts";
import type { CallError } from "../../../api/master-errors.ts";
import { descendantsOf } from "../../../protocol/access/token-lineage.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { defined } from "../../../std/assert.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { revokeCredential } from "../../access/credentials.ts";
import { parseTokenTerms } from "../../access/token-terms.ts";
import { liftAuthorLimit, limitAuthors } from "../../facts/authors.ts";
import type { CredentialRow } from "../../state/access-rows.ts";
import { type MasterState, newSeq } from "../../state/state.ts";
import { carryOut, refuse, type Turn } from "../../state/turn.ts";
import type { RimrockReading } from "./reads.ts";

/** Tokens and passwords. The keys of machines do not count. */
export const CREDENTIALS_MAX = 10_000;

export function createToken(turn: Turn, { create_token: asked }: rimrock.Call): void {
  const id = defined(asked?.id, "the edge names the token");
  const terms = parseTokenTerms(asked ?? { kind: "" }, turn.nowMs);
  const checked = terms.ok ? withRoom(turn, 1, terms.value) : invalid(terms.error);
  carryOut(turn, checked, (row) => {
    const { credential } = turn.state.tables;
    credential.put({ ...row, ...origin(turn), id });
    liftAuthorLimit(turn.state, row);
    const expired = credential.rows().filter((old) => hasExpired(old, turn.nowMs));
    handOverCreations(turn.state, expired);
    for (const old of expired) revokeCredential(turn, old);
  });
}

/** One turn revokes all, so a stolen token cannot create another meanwhile. */
export function revokeToken(turn: Turn, { revoke_token: asked }: rimrock.Call): void {
  const { credential } = turn.state.tables;
  const row = credential.get(asked?.id ?? "");
  if (row === undefined) {
    refuse(turn, { code: "CREDENTIAL_NOT_FOUND" });
    return;
  }
  const all = asked?.recursive || asked?.machines ? credential.rows().map(tokenMessage) : [];
  const created = descendantsOf(tokenMessage(row), all)
    .filter(({ form }) => (form === "key" ? asked?.machines : asked?.recursive))
    .flatMap(({ id }) => credential.get(id) ?? []);
  carryOut(turn, ok([row, ...created]), (revoked) => {
    handOverCreations(turn.state, revoked);
    for (const each of revoked) revokeCredential(turn, each);
    limitAuthors(turn, revoked);
  });
}

/** Otherwise a thief could hide a token by creating it with another one, and ending that. */
function handOverCreations({ tables }: MasterState, ending: readonly CredentialRow[]): void {
  if (ending.length === 0) return;
  const byId = new Map(ending.map((row) => [row.id, row]));
  for (const row of tables.credential.rows()) {
    if (!byId.has(row.id) && byId.has(row.createdWith ?? ""))
      tables.credential.put({ ...row, ...creatorOf(row, byId) });
  }
}

/** Its nearest ancestor outside `ended`. A password's id may return, and close a circle. */
function creatorOf(
  row: CredentialRow,
  ended: ReadonlyMap<string, CredentialRow>,
): Pick<CredentialRow, "createdBy" | "createdWith"> {
  let child = row;
  for (let left = ended.size; left > 0; left--) {
    const parent = ended.get(child.createdWith ?? "");
    if (parent === undefined) break;
    child = parent;
  }
  // Without an id, the principal is all that links it to its ancestors.
  const { createdWith, createdBy } = child;
  return { createdWith, createdBy: createdWith === undefined ? createdBy : row.createdBy };
}

type NewPassword = Grant & { readonly password: PasswordHash };

/** With `replace`, it also revokes the passwords that the call does not name. */
export function setPasswords(
  turn: Turn,
  { set_passwords: asked = { kind: "" } }: rimrock.Call,
): void {
  const { credential } = turn.state.tables;
  const termsOf = ({ kind, roles, password }: Partial<NewPassword>): string =>
    JSON.stringify([kind, roles, password?.hash]);
  carryOut(turn, checkPasswords(turn, asked), (wanted) => {
    const revoked = credential.rows().filter((row) => {
      const next = wanted.get(row.id);
      return row.password && (next === undefined ? asked.replace : termsOf(next) !== termsOf(row));
    });
    handOverCreations(
      turn.state,
      revoked.filter(({ id }) => !wanted.has(id)),
    );
    for (const row of revoked) revokeCredential(turn, row);
    for (const [id, row] of wanted) {
      if (!credential.has(id))
        liftAuthorLimit(turn.state, credential.put({ ...row, ...origin(turn), id }));
    }
    limitAuthors(turn, revoked);
  });
}

function checkPasswords(
  turn: Turn,
  { passwords = [], kind, roles }: rimrock.SetPasswords,
): Result<ReadonlyMap<string, NewPassword>, CallError> {
  const wanted = new Map<string, NewPassword>();
  for (const { principal, salt, hash } of passwords) {
    const grant = parseGrant({ kind, principal, roles }, [
      "mesos",
      "operator",
      "viewer",
      "framework",
    ]);
    if (!grant.ok) return invalid(grant.error);
    if (principal.includes(":"))
      return invalid(
        "A principal with a password cannot contain a colon, because HTTP Basic does not allow it.",
      );
    // As in Mesos, the last entry of a principal counts.
    wanted.set(passwordId(principal), { ...grant.value, password: { salt, hash } });
  }
  const added = [...wanted.keys()].filter((id) => !turn.state.tables.credential.has(id));
  return withRoom(turn, added.length, wanted);
}

function withRoom<T>({ state, nowMs }: Turn, added: number, value: T): Result<T, CallError> {
  const counted = state.tables.credential
    .rows()
    .filter((row) => row.kind !== "agent" && !hasExpired(row, nowMs));
  if (counted.length + added <= CREDENTIALS_MAX) return ok(value);
  return err({ code: "TOO_MANY_CREDENTIALS", most: CREDENTIALS_MAX });
}

function invalid(problem: string): Result<never, CallError> {
  return err({ code: "CREDENTIAL_INVALID", problem });
}

function origin({
  state,
  nowMs,
  principal,
}: Turn): Pick<CredentialRow, "seq" | "createdMs" | "createdBy" | "createdWith"> {
  return {
    seq: newSeq(state),
    createdMs: nowMs,
    ...(principal.value && { createdBy: principal.value }),
    ...(principal.proof && { createdWith: principal.proof.id }),
  };
}

export function* getTokens({ tables }: MasterState, nowMs: number): RimrockReading {
  const tokens: rimrock.Token[] = [];
  const rows = tables.credential.rows();
  const expired = new Map(rows.filter((row) => hasExpired(row, nowMs)).map((row) => [row.id, row]));
  for (const row of rows) {
    if (!expired.has(row.id)) tokens.push(tokenMessage({ ...row, ...creatorOf(row, expired) }));
    yield;
  }
  return ok({ tokens: { tokens } });
}

function tokenMessage(row: CredentialRow): rimrock.Token {
  const { id, kind, principal, roles, description, expiresMs, join, machine } = row;
  const plainForm = kind === "agent" ? "key" : "token";
  return {
    id,
    kind,
    principal,
    roles,
    description,
    form: row.password === undefined ? plainForm : "password",
    created: row.createdMs / 1_000,
    created_by: row.createdBy,
    created_with: row.createdWith,
    expires: expiresMs && expiresMs / 1_000,
    uses_left: join?.usesLeft,
    name_pattern: join?.namePattern,
    attributes: (join ?? machine)?.attributes,
    machine: machine?.name,
    agent_id: machine?.agentId,
    joined_with: machine?.joinedWith,
  };
}

export function* whoami(
  { settings }: MasterState,
  _nowMs: number,
  _call: rimrock.Call,
  { kind, value, roles, proof }: Identity,
): RimrockReading {
  yield;
  const caller: rimrock.Caller = {
    kind: kind ?? "anonymous",
    principal: value,
    roles,
    credential: proof?.id,
    expires: proof?.expiresMs && proof.expiresMs / 1_000,
    open: settings.openRealms,
  };
  return ok({ caller });
}
