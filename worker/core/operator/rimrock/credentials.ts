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
const CREDENTIALS_MAX = 10_000;

export function createToken(turn: Turn, { create_token: asked }: rimrock.Call): void {
  const id = defined(asked?.id, "the edge names the token");
  const terms = parseTokenTerms(asked ?? { kind: "" }, turn.nowMs);
  const checked = terms.ok ? withRoom(turn, 1, terms.value) : invalid(terms.error);
  carryOut(turn, checked, (row) => {
    const { credential } = turn.state.tables;
    credential.put({ ...row, ...origin(turn), id });
    liftAuthorLimit(turn.state, row);
    for (const old of credential.rows())
      if (hasExpired(old, turn.nowMs)) revokeCredential(turn, old);
  });
}

export function revokeToken(turn: Turn, { revoke_token: asked }: rimrock.Call): void {
  const row = turn.state.tables.credential.get(asked?.id ?? "");
  if (row === undefined) refuse(turn, { code: "CREDENTIAL_NOT_FOUND" });
  else
    carryOut(turn, ok(row), () => {
      revokeCredential(turn, row);
      limitAuthors(turn, [row]);
    });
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
    if (principal.includes(":")) return invalid("HTTP Basic cannot send a principal with a colon.");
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
}: Turn): Pick<CredentialRow, "seq" | "createdMs" | "createdBy"> {
  return {
    seq: newSeq(state),
    createdMs: nowMs,
    ...(principal.value && { createdBy: principal.value }),
  };
}

export function* getTokens({ tables }: MasterState, nowMs: number): RimrockReading {
  const tokens: rimrock.Token[] = [];
  for (const row of tables.credential.rows()) {
    if (!hasExpired(row, nowMs)) tokens.push(tokenMessage(row));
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
