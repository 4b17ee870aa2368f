/**
 * Ends relayed calls with their callers' credentials. The master announces each revocation, but the
 * announcement may overtake the call or be lost. So the relay also asks: once about each call that
 * stays open, and about all calls when the master has restarted.
 */
import type { Proof } from "../api/identity.ts";
import { failCall } from "./calls.ts";
import { enqueue } from "./master-queue.ts";
import type { RelayTurn } from "./state.ts";

/** Most calls end sooner, and cost no question. */
const ASK_AFTER_MS = 500;
/** For a client to refresh its session. A hidden browser tab runs its timers once a minute. */
const RENEWAL_MS = 60_000;

/** A call of a single sign-on session also extends the open calls of that session. */
export function watchCaller({ state, nowMs }: RelayTurn, callId: string): void {
  const proof = state.calls.get(callId)?.proof;
  if (proof !== undefined) state.timers.set(`caller|${callId}`, nowMs + ASK_AFTER_MS);
  const { session, expiresMs } = proof ?? {};
  if (expiresMs === undefined) return;
  if (session === undefined) state.timers.set(`expiry|${callId}`, expiresMs);
  else {
    for (const [id, call] of state.calls) {
      if (call.proof?.session !== session || (call.proof.expiresMs ?? 0) > expiresMs) continue;
      call.proof = { ...call.proof, expiresMs };
      state.timers.set(`expiry|${id}`, expiresMs + RENEWAL_MS);
    }
  }
}

export function askAboutCaller(turn: RelayTurn, callId: string): void {
  const proof = turn.state.calls.get(callId)?.proof;
  // The master cannot revoke what the root secret vouches for.
  if (proof === undefined || proof.type === "ROOT") return;
  enqueue(turn, `caller|${proof.id}|${proof.salt ?? proof.version}`, {
    type: "CHECK_CALLER",
    proof,
  });
}

/** Without a version, it ends the calls under every version of an issuer's rules. */
export function endCallsWith(turn: RelayTurn, { id, salt, version }: Omit<Proof, "type">): void {
  for (const [callId, { proof }] of [...turn.state.calls]) {
    if (proof?.id !== id || proof.salt !== salt) continue;
    if (version === undefined || proof.version === version)
      failCall(turn, callId, "CALLER_REFUSED");
  }
}
