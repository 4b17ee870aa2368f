/** The cluster's credentials: whom they admit, and what ends with them. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { hasExpired, type PasswordHash, passwordId } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { revokeMachine } from "../agent/key-binding.ts";
import { credentialOf } from "../facts/credential.ts";
import { cutStream } from "../framework/connection.ts";
import type { CredentialRow } from "../state/access-rows.ts";
import type { Principal } from "../state/input.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { disownHooks } from "./hooks.ts";

/** Checks that what the edge has verified still holds, and completes the caller from its row. */
export function admitCaller(
  state: MasterState,
  claimed: Principal,
  nowMs: number,
): Result<Principal, CallError> {
  const { proof } = claimed;
  if (proof === undefined) {
    // The edge checks the realm. This stops an edge of an older release, which checks nothing.
    return state.settings.openRealms.length > 0
      ? ok(claimed)
      : err({ code: "CREDENTIALS_MISSING" });
  }
  // An issuer may vouch for any name.
  if (builtInOfPrincipal(claimed.value)) return err({ code: "CREDENTIALS_WRONG" });
  if (proof.type !== "STORED") return ok(claimed);
  const row = credentialOf(state, proof);
  if (row === undefined) return err({ code: "CREDENTIALS_REVOKED" });
  if (hasExpired(row, nowMs)) return err({ code: "CREDENTIALS_EXPIRED" });
  return ok({ ...claimed, value: row.principal, kind: row.kind, roles: row.roles });
}

export function passwordHashOf(state: MasterState, principal: string): PasswordHash | undefined {
  return state.tables.credential.get(passwordId(principal))?.password;
}

/** Deletes the credential and ends its streams, relayed calls, hooks and its agent's session. */
export function revokeCredential(turn: Turn, { id }: Pick<CredentialRow, "id">): void {
  const { credential, stream, subscriber, relay } = turn.state.tables;
  const held = credential.get(id);
  credential.delete(id);
  for (const row of stream.rows()) if (row.proof?.id === id) cutStream(turn, row.id);
  for (const row of subscriber.rows()) if (row.principal.proof?.id === id) cutStream(turn, row.id);
  if (held?.machine) revokeMachine(turn, held);
  if (held?.machine || held?.join) return;
  disownHooks(turn, id);
  const revoked = { id, salt: held?.password?.salt };
  for (const row of relay.values())
    turn.effects.push({ type: "WAKE_RELAY", relayId: row.id, revoked });
}

/** The open streams of the principal's frameworks, and its operator streams. */
export function streamCountOf({ tables }: MasterState, principal: string): number {
  const ofFrameworks = tables.stream
    .rows()
    .filter(({ frameworkId }) => tables.framework.get(frameworkId)?.principal === principal);
  const ofOperators = tables.subscriber.rows().filter((row) => row.principal.value === principal);
  return ofFrameworks.length + ofOperators.length;
}
