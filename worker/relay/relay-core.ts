/**
 * The relay holds the agents' connections and tracks their liveness on the master's behalf. It is
 * pure: one `stepRelay` per input, effects out, time from the stamp.
 *
 * 1. It answers or refuses a poll within its hold, except a standing poll of a live session.
 * 2. It repeats a numbered command until the agent acknowledges it.
 * 3. It confirms a report only after the master has made it durable.
 * 4. It reports an agent as SILENT once, after `silenceMs` without a message or ping.
 * 5. It reports an agent as disconnected when its socket closes or its next poll is overdue.
 * 6. It never sends a launch that it has reported as undelivered, unless the master keeps it.
 */

import type { AgentId } from "../protocol/ids.ts";
import { unreachable } from "../std/assert.ts";
import {
  failCall,
  failUnattachedCalls,
  forgetCall,
  releaseCallInput,
  takeCall,
  takeCallInput,
  takeCallReply,
} from "./calls.ts";
import { pollOverdue } from "./connection.ts";
import { closeChannel, dropCommands, noteSignOfLife } from "./delivery.ts";
import type { RefusalCode, RelayEffect } from "./effect.ts";
import { doubtEndpoints, endpointsRead, readEndpoints } from "./endpoints.ts";
import type { RelayInput } from "./input.ts";
import {
  batchFailed,
  enqueue,
  postpone,
  retryBatch,
  retryPostponed,
  sendBatch,
  takeAnswered,
} from "./master-queue.ts";
import { Poll } from "./poll.ts";
import { planRest, rest, resume } from "./rest.ts";
import { askAboutCaller, endCallsWith, watchCaller } from "./revocation.ts";
import {
  agentLeaves,
  agentSilent,
  applyEntry,
  applyRoster,
  askRoster,
  endSession,
  forgetEarly,
  handleFromMaster,
  noteLife,
  openChannel,
  releaseChannel,
  takeStranger,
} from "./roster.ts";
import {
  liveAgent,
  type RelayStamp,
  type RelayState,
  type RelayTurn,
  refuse,
  sessionKey,
  sessionOf,
} from "./state.ts";

/** How long a report waits for the master before the agent has to try again. */
const REPORT_HOLD_MS = 25_000;

/** One turn of the relay. `nowMs` never runs backwards. Throws only on a bug. */
export function stepRelay(
  state: RelayState,
  stamped: RelayStamp & { readonly input: RelayInput },
): readonly RelayEffect[] {
  const turn: RelayTurn = { state, nowMs: stamped.nowMs, heardMs: stamped.heardMs, effects: [] };
  handle(turn, stamped.input);
  runDue(turn);
  sendBatch(turn);
  readEndpoints(turn);
  forgetEarly(turn);
  planRest(turn);
  const nextMs = state.timers.nextDueMs();
  if (nextMs !== state.timerSetMs) {
    state.timerSetMs = nextMs;
    turn.effects.push({ type: "SET_TIMER", atMs: nextMs });
  }
  return turn.effects;
}

function handle(turn: RelayTurn, input: RelayInput): void {
  switch (input.type) {
    case "STARTED":
      askRoster(turn);
      return;
    case "RESUMED":
      resume(turn, input);
      return;
    case "POLL":
      openChannel(turn, sessionOf(input.request), new Poll(input));
      return;
    case "POLL_RELEASED":
      releaseChannel(turn, input);
      return;
    case "REPORT":
      handleReport(turn, input);
      return;
    case "CALL":
      takeCall(turn, input);
      watchCaller(turn, input.callId);
      return;
    case "CALL_REPLY":
      takeCallReply(turn, input.requestId, input.reply);
      return;
    case "CALL_INPUT":
      takeCallInput(turn, input.requestId, input.request);
      return;
    case "CALL_ABANDONED":
      forgetCall(turn, input.callId);
      return;
    case "FROM_MASTER":
      noteLife(turn, { life: input.life, bringsRoster: false });
      handleFromMaster(turn, input.messages);
      return;
    case "MASTER_ANSWERED":
      handleAnswer(turn, input);
      return;
    case "MASTER_FAILED": {
      const culprit = batchFailed(turn, input);
      if (culprit?.requestId !== undefined) answerReport(turn, culprit.requestId, "TRY_AGAIN");
      else if (culprit !== undefined) postpone(turn, culprit);
      return;
    }
    case "ENDPOINTS_CHANGED":
      doubtEndpoints(turn);
      return;
    case "ENDPOINTS_READ":
      endpointsRead(turn, input);
      return;
    case "TIMER":
      // After the clock was set back, `nowMs` stands still, and reports must not wait for it.
      turn.state.timers.delete("distance");
      if (turn.nowMs < (turn.state.timerSetMs ?? 0)) turn.state.timers.delete("gather");
      // `runDue` follows every input, so just note that the host's timer is spent.
      turn.state.timerSetMs = undefined;
      return;
    default:
      unreachable(input);
  }
}

/** Reports of unknown sessions go to the master too, which decides whether they count. */
function handleReport(turn: RelayTurn, input: RelayInput & { readonly type: "REPORT" }): void {
  const { requestId, report, bytes } = input;
  const agent = noteSignOfLife(turn, sessionOf(report));
  if (agent !== undefined && report.standing?.leaves === true) agentLeaves(turn, agent);
  const key = `report|${requestId}`;
  enqueue(turn, key, { type: "REPORT", report }, { bytes, requestId });
  turn.state.reports.add(requestId);
  turn.state.timers.set(key, turn.nowMs + REPORT_HOLD_MS);
}

function handleAnswer(
  turn: RelayTurn,
  { batch, answer }: RelayInput & { readonly type: "MASTER_ANSWERED" },
): void {
  const answered = takeAnswered(turn, batch);
  if (answered === undefined) return;
  turn.state.isWatched = !answered.some(({ message }) => message.type === "ALIVE" && message.rests);
  const { life, turn: asOfTurn, replies } = answer;
  noteLife(turn, { life, bringsRoster: replies.some(({ type }) => type === "ROSTER") });
  const ended = new Set<string>();
  for (const reply of replies) {
    switch (reply.type) {
      case "ROSTER":
        applyRoster(turn, { agents: reply.agents, asOfTurn });
        failUnattachedCalls(turn);
        break;
      case "KNOWN":
        applyEntry(turn, reply.agent, asOfTurn);
        break;
      case "DROPPED": {
        const agent = turn.state.agents.get(reply.agentId);
        if (agent !== undefined) dropCommands(agent, reply.numbers);
        break;
      }
      case "REVOKED":
        endCallsWith(turn, reply.proof);
        break;
      case "REPLACED":
        turn.effects.push({ type: "RETIRE" });
        break;
      case "REGISTER_AGAIN":
        ended.add(sessionKey(reply));
        endSession(turn, reply);
        break;
      default:
        unreachable(reply);
    }
  }
  for (const { message, requestId } of answered) {
    if (message.type === "ALIVE" && message.link !== undefined) {
      const agent = liveAgent(turn, message.link);
      // Its commands may have been held back for this response.
      agent?.channel?.flush(turn, agent);
    }
    if (message.type !== "REPORT" || requestId === undefined) continue;
    const key = sessionKey(sessionOf(message.report));
    answerReport(turn, requestId, ended.has(key) ? "REGISTER_AGAIN" : undefined);
  }
}

/** Without a refusal, the report is durable. */
function answerReport(turn: RelayTurn, requestId: number, refusal?: RefusalCode): void {
  if (!turn.state.reports.delete(requestId)) return;
  turn.state.timers.delete(`report|${requestId}`);
  if (refusal === undefined) turn.effects.push({ type: "ANSWER_REPORT", requestId });
  else refuse(turn, requestId, refusal);
}

/** Runs the due timers, earliest first. */
function runDue(turn: RelayTurn): void {
  for (;;) {
    const name = turn.state.timers.takeDue(turn.nowMs);
    if (name === undefined) return;
    const bar = name.indexOf("|");
    if (bar === -1) runTimer(turn, name);
    else runKeyedTimer(turn, name.slice(0, bar), name.slice(bar + 1));
  }
}

function runTimer(turn: RelayTurn, name: string): void {
  const { state } = turn;
  if (name === "retry") retryBatch(turn);
  else if (name === "rest") rest(turn);
  else if (name === "lazy") state.queue.urgent = true;
  else if (name === "alive" && state.agents.size > 0) enqueue(turn, "alive", { type: "ALIVE" });
}

function runKeyedTimer(turn: RelayTurn, kind: string, key: string): void {
  const { state } = turn;
  if (kind === "life") agentSilent(turn, key as AgentId);
  else if (kind === "wait") takeStranger(turn, key)?.close(turn, "TRY_AGAIN");
  else if (kind === "postponed") retryPostponed(turn, key);
  else if (kind === "call") failCall(turn, key, "TIMED_OUT");
  else if (kind === "caller") askAboutCaller(turn, key);
  else if (kind === "expiry") failCall(turn, key, "CALLER_REFUSED");
  else if (kind === "input") releaseCallInput(turn, key);
  else if (kind === "report") {
    // Drop the report if it is still queued: the agent will send it again.
    state.queue.waiting.delete(`report|${key}`);
    answerReport(turn, Number(key), "TRY_AGAIN");
  } else if (kind === "channel") {
    const agent = state.agents.get(key as AgentId);
    if (agent !== undefined) closeChannel(turn, agent);
  } else if (kind === "poll") {
    const agent = state.agents.get(key as AgentId);
    if (agent !== undefined) pollOverdue(turn, agent);
  }
}
