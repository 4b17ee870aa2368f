/** Machines join, and log in with their keys. The edge has verified token or signature. */

import type { CallError } from "../../api/master-errors.ts";
import { HOST_NAME } from "../../protocol/identifiers.ts";
import { defined } from "../../std/assert.ts";
import { matchesGlob } from "../../std/glob.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { credentialOf, withFixedAttributes } from "../facts/credential.ts";
import type { CredentialRow, JoinTerms } from "../state/access-rows.ts";
import { appendAudit } from "../state/audit-log.ts";
import type { MachineInput, Principal } from "../state/input.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { authorized, carryOut, type Turn } from "../state/turn.ts";

type Join = MachineInput & { readonly type: "AGENT_JOIN" };
type JoinToken = CredentialRow & { readonly join: JoinTerms };

/** Repeating a join succeeds, and does not use the token again. */
export function joinMachine(turn: Turn, input: Join): void {
  const { keyId: id, request } = input;
  const { credential } = turn.state.tables;
  carryOut(turn, checkJoin(turn, input), (token) => {
    if (request.dry_run === true || credential.has(id)) return;
    const { usesLeft, isUsed, namePattern = "*", attributes } = token.join;
    const isOpen = (usesLeft > 1 || isUsed) && namePattern === "*";
    credential.put({ ...token, join: { ...token.join, usesLeft: usesLeft - 1, isUsed: true } });
    credential.put({
      seq: newSeq(turn.state),
      id,
      kind: "agent",
      principal: token.principal,
      createdMs: turn.nowMs,
      ...(token.createdBy && { createdBy: token.createdBy }),
      ...(token.createdWith && { createdWith: token.createdWith }),
      machine: {
        name: request.hostname,
        joinedWith: token.id,
        ...(attributes && { attributes }),
        ...(isOpen && { openTokenMs: token.createdMs }),
      },
    });
    const change = { subject: `credential ${id}`, field: "machine", after: request.hostname };
    appendAudit(turn, { call: input.type, changes: [change] });
  });
}

function checkJoin(turn: Turn, { keyId, request }: Join): Result<JoinToken, CallError> {
  const token = credentialOf(turn.state, turn.principal.proof);
  if (token?.join === undefined) return err({ code: "NOT_AUTHORIZED", action: "JOIN" });
  const { usesLeft, namePattern: allowed = "*", attributes } = token.join;
  const { hostname: name } = request;
  const isRepeated = turn.state.tables.credential.get(keyId)?.machine?.joinedWith === token.id;
  if (usesLeft === 0 && !isRepeated) return err({ code: "JOIN_TOKEN_SPENT" });
  if (!HOST_NAME.test(name)) {
    return err({
      code: "CREDENTIAL_INVALID",
      problem: "The machine's name is not a valid hostname.",
    });
  }
  if (!matchesGlob(allowed.toLowerCase(), name.toLowerCase()))
    return err({ code: "NAME_FIXED", name, allowed });
  const merged = withFixedAttributes(request.attributes, attributes);
  return merged.ok ? authorized(turn, { type: "JOIN" }, { ...token, join: token.join }) : merged;
}

/** Each challenge must be newer than the key's last one, so a captured answer is worthless. */
export function logInMachine(turn: Turn, challengeMs: number): void {
  const key = defined(credentialOf(turn.state, turn.principal.proof), "the gate has found the key");
  const machine = defined(key.machine, "only keys have the ids of keys");
  const isNew = challengeMs > (machine.challengeMs ?? 0);
  carryOut(turn, isNew ? ok(key) : err({ code: "CHALLENGE" }), () => {
    turn.state.tables.credential.put({ ...key, machine: { ...machine, challengeMs } });
  });
}

/** Refuses a login with a key that has no row. A gone agent must learn that, to end its tasks. */
export function unknownKeyError(
  state: MasterState,
  { proof }: Principal,
  input: MachineInput,
): CallError | undefined {
  if (input.type !== "AGENT_LOGIN" || credentialOf(state, proof) !== undefined) return undefined;
  const gone = state.tables.goneAgent.get(input.agentId ?? "");
  if (gone && gone.keyId === proof?.id) return { code: "AGENT_GONE", agentId: gone.id };
  return { code: "KEY_UNKNOWN" };
}
