/**
 * Relays operators' calls to an agent's own API. The relay parks the caller and sends the call as
 * an unnumbered command; the agent posts the answer back in numbered pieces.
 *
 * The agent pulls the caller's body piece by piece. It also asks when there is no body: the relay
 * holds that request, and refuses it as soon as the caller has gone.
 *
 * 1. A caller gets the pieces in order, each once.
 * 2. A call fails when the agent has not mentioned it for `CALL_TIMEOUT_MS`.
 */

import type { CallRefusal } from "../ports/ports.ts";
import type { AgentId } from "../protocol/ids.ts";
import type * as link from "../protocol/link/messages.ts";
import { deliver, noteSignOfLife } from "./delivery.ts";
import type { RelayInput } from "./input.ts";
import { type RelayedAgent, type RelayTurn, refuse, sessionOf } from "./state.ts";

/** How long a caller waits for the agent to send a piece of the answer or to ask for input. */
const CALL_TIMEOUT_MS = 30_000;
/** Each open call may hold `CALLER_QUEUED_BYTES`. */
const CALLS_PER_AGENT = 64;

type CallInput = RelayInput & { readonly type: "CALL" };

export function takeCall(turn: RelayTurn, { callId, agentId, call: asked }: CallInput): void {
  const { proof, ...call } = asked;
  const { state } = turn;
  const agent = state.agents.get(agentId);
  if (agent?.hasLeft ?? !state.rosterAsked) {
    turn.effects.push({ type: "FAIL_CALL", callId, reason: "AGENT_NOT_CONNECTED" });
    return;
  }
  const others = [...state.calls.values()].filter((other) => other.agentId === agentId);
  if (others.length >= CALLS_PER_AGENT) {
    turn.effects.push({ type: "FAIL_CALL", callId, reason: "TOO_MANY_CALLS" });
    return;
  }
  state.calls.set(callId, {
    agentId,
    proof,
    call,
    inputRequestId: undefined,
    nextSequence: undefined,
  });
  state.timers.set(`call|${callId}`, turn.nowMs + CALL_TIMEOUT_MS);
  if (agent !== undefined) attachCalls(turn, agent);
}

/** Hands the agent the calls that waited for it. */
export function attachCalls(turn: RelayTurn, agent: RelayedAgent): void {
  for (const [callId, parked] of turn.state.calls) {
    const { call } = parked;
    if (call === undefined || parked.agentId !== agent.agentId) continue;
    parked.call = undefined;
    deliver(turn, agent, [{ type: "CALL", call: { call_id: callId, ...call } }]);
  }
}

/** One piece of an answer. The agent repeats a piece until it is answered, so pieces come twice. */
export function takeCallReply(turn: RelayTurn, requestId: number, reply: link.CallReply): void {
  const { state, effects } = turn;
  const callId = reply.call_id;
  noteSignOfLife(turn, sessionOf(reply));
  const call = state.calls.get(callId);
  if (call === undefined || call.agentId !== reply.agent_id.value) {
    refuse(turn, requestId, "CALL_UNKNOWN");
    return;
  }
  const first = call.nextSequence === undefined;
  const expected = call.nextSequence ?? reply.sequence;
  const early = first ? reply.status === undefined : reply.sequence > expected;
  if (early) {
    refuse(turn, requestId, "TRY_AGAIN");
    return;
  }
  if (reply.sequence < expected) {
    // The agent repeats the piece while the caller has no room, so the call is still alive.
    state.timers.set(`call|${callId}`, turn.nowMs + CALL_TIMEOUT_MS);
    effects.push({ type: "ANSWER_CALL_REPLY", requestId, callId });
    return;
  }
  const { status, content_type: contentType = "application/octet-stream" } = reply;
  const messageContentType = reply.message_content_type;
  const isHead = first && status !== undefined;
  const head = isHead ? { status, contentType, messageContentType } : undefined;
  const last = reply.last === true;
  const data = reply.data ?? new Uint8Array();
  effects.push({ type: "SEND_TO_CALLER", callId, head, data, last });
  // After the piece: the caller may have no room for another one yet.
  effects.push({ type: "ANSWER_CALL_REPLY", requestId, callId });
  call.nextSequence = reply.sequence + 1;
  if (last) forgetCall(turn, callId);
  else state.timers.set(`call|${callId}`, turn.nowMs + CALL_TIMEOUT_MS);
}

/** The agent asks for a piece of a call's body, and so learns whether the caller has gone. */
export function takeCallInput(
  turn: RelayTurn,
  requestId: number,
  request: link.CallInputRequest,
): void {
  const { state, effects } = turn;
  const callId = request.call_id;
  noteSignOfLife(turn, sessionOf(request));
  const call = state.calls.get(callId);
  if (call === undefined || call.agentId !== request.agent_id.value) {
    refuse(turn, requestId, "CALL_UNKNOWN");
    return;
  }
  state.timers.set(`call|${callId}`, turn.nowMs + CALL_TIMEOUT_MS);
  releaseCallInput(turn, callId);
  call.inputRequestId = requestId;
  state.timers.set(`input|${callId}`, turn.nowMs + state.settings.pollHoldMs);
  effects.push({ type: "TAKE_FROM_CALLER", requestId, callId, sequence: request.sequence });
}

/** The held request has timed out, or a newer one replaces it. */
export function releaseCallInput(turn: RelayTurn, callId: string): void {
  const call = turn.state.calls.get(callId);
  if (call?.inputRequestId === undefined) return;
  // This does nothing if a piece has answered the request meanwhile.
  turn.effects.push({ type: "ANSWER_CALL_INPUT", requestId: call.inputRequestId });
  call.inputRequestId = undefined;
}

/** The agent finds out with its next request about the call. */
export function forgetCall(turn: RelayTurn, callId: string): void {
  const inputRequestId = turn.state.calls.get(callId)?.inputRequestId;
  if (inputRequestId !== undefined) refuse(turn, inputRequestId, "CALL_UNKNOWN");
  turn.state.calls.delete(callId);
  for (const timer of ["input", "call", "caller", "expiry"])
    turn.state.timers.delete(`${timer}|${callId}`);
}

export function failCall(turn: RelayTurn, callId: string, reason: CallRefusal): void {
  if (!turn.state.calls.has(callId)) return;
  forgetCall(turn, callId);
  turn.effects.push({ type: "FAIL_CALL", callId, reason });
}

/** The agent, or the session that had the calls, is gone. */
export function failCallsOf(turn: RelayTurn, agentId: AgentId): void {
  for (const [callId, call] of [...turn.state.calls]) {
    if (call.agentId === agentId && call.call === undefined) failCall(turn, callId, "AGENT_LOST");
  }
}

/** The roster has come: calls to agents that are not on it fail. */
export function failUnattachedCalls(turn: RelayTurn): void {
  for (const [callId, call] of [...turn.state.calls]) {
    if (call.call === undefined || turn.state.agents.has(call.agentId)) continue;
    failCall(turn, callId, "AGENT_NOT_CONNECTED");
  }
}
