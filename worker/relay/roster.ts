/**
 * Tracks which agents belong to this relay. The master's answers (snapshots as of a turn) and its
 * own messages (each with its turn) can overtake each other. So the relay keeps the messages that
 * arrive while a question is open, and replays them over an older snapshot.
 */

import type { TurnMessage } from "../core/relay/exchange.ts";
import type { RosterEntry } from "../core/state/effect.ts";
import type { AgentId } from "../protocol/ids.ts";
import { unreachable } from "../std/assert.ts";
import { attachCalls, failCallsOf } from "./calls.ts";
import { noteConnected, noteDisconnected, reportUndelivered } from "./connection.ts";
import { closeChannel, deliver, noteSignOfLife, queueCommands } from "./delivery.ts";
import type { RelayInput } from "./input.ts";
import { ALIVE_INTERVAL_MS, enqueue, isAsked } from "./master-queue.ts";
import { askAboutCaller, endCallsWith } from "./revocation.ts";
import {
  type Channel,
  liveAgent,
  type RelayedAgent,
  type RelayTurn,
  type Session,
  sessionKey,
} from "./state.ts";

export function askRoster(turn: RelayTurn): void {
  turn.state.rosterAsked = true;
  enqueue(turn, "started", { type: "STARTED", acceptsTaskText: true });
}

/** A restarted master may have lost effects, so the relay asks for the roster again. */
export function noteLife(
  turn: RelayTurn,
  { life, bringsRoster }: { readonly life: string; readonly bringsRoster: boolean },
): void {
  const { state } = turn;
  if (state.life === life) return;
  const known = state.life !== undefined;
  state.life = life;
  state.early = [];
  // Turn numbers restart, so every answer of this life is newer than the current roster.
  for (const agent of state.agents.values()) agent.knownSinceTurn = -1;
  if (known && !bringsRoster) askRoster(turn);
  if (known) for (const callId of state.calls.keys()) askAboutCaller(turn, callId);
}

export function handleFromMaster(turn: RelayTurn, messages: readonly TurnMessage[]): void {
  // Commands that arrive together leave together: a second answer would wait for a second poll.
  const addressed = new Set<RelayedAgent>();
  const flush = (): void => {
    for (const agent of addressed) agent.channel?.flush(turn, agent);
    addressed.clear();
  };
  for (const sent of messages) {
    const { message } = sent;
    const agent = message.type === "SEND_COMMANDS" ? liveAgent(turn, message) : undefined;
    if (message.type === "SEND_COMMANDS" && agent !== undefined) {
      queueCommands(turn, agent, message.commands);
      addressed.add(agent);
      if (agent.isDisconnected && agent.unsent.length > 0) reportUndelivered(turn, agent);
    } else {
      // The message may end a session, which must get its last commands first.
      flush();
      updateRoster(turn, sent);
    }
  }
  flush();
}

function updateRoster(turn: RelayTurn, { message, turn: masterTurn }: TurnMessage): void {
  const { state } = turn;
  switch (message.type) {
    case "SEND_COMMANDS":
      remember(turn, { message, turn: masterTurn });
      return;
    case "ADD_TO_RELAY":
      addAgent(turn, message.agent, masterTurn);
      return;
    case "REMOVE_FROM_RELAY":
      remember(turn, { message, turn: masterTurn });
      endSession(turn, message);
      return;
    case "WAKE_RELAY":
      if (message.revoked !== undefined) endCallsWith(turn, message.revoked);
      // The master expects agents here. If there are none, a message was lost.
      else if (state.agents.size > 0) enqueue(turn, "alive", { type: "ALIVE" });
      else if (!state.rosterAsked) askRoster(turn);
      return;
    default:
      unreachable(message);
  }
}

/** All of the relay's agents as of the master's `asOfTurn`. */
export function applyRoster(
  turn: RelayTurn,
  { agents, asOfTurn }: { readonly agents: readonly RosterEntry[]; readonly asOfTurn: number },
): void {
  const { state } = turn;
  state.rosterAsked = false;
  const named = new Map(agents.map((entry) => [entry.agentId, entry]));
  for (const agent of [...state.agents.values()]) {
    const gone = !named.has(agent.agentId) && agent.knownSinceTurn <= asOfTurn;
    if (gone) removeAgent(turn, agent.agentId);
  }
  for (const entry of agents) applyEntry(turn, entry, asOfTurn);
  // Ask about each remaining stranger: the roster may predate its registration.
  for (const { session } of state.strangers.values()) askWhoIs(turn, session);
}

/** Applies one agent as of `asOfTurn`, unless a newer message overrides it. */
export function applyEntry(turn: RelayTurn, entry: RosterEntry, asOfTurn: number): void {
  const { state } = turn;
  const newer = state.early.filter((kept) => kept.turn > asOfTurn && isAbout(kept.message, entry));
  if (newer.some(({ message }) => message.type === "REMOVE_FROM_RELAY")) return;
  const present = state.agents.get(entry.agentId);
  if (present !== undefined && present.sessionId !== entry.sessionId) {
    if (present.knownSinceTurn > asOfTurn) return;
  }
  const agent = addAgent(turn, entry, asOfTurn);
  for (const { message } of newer) {
    if (message.type === "SEND_COMMANDS") deliver(turn, agent, message.commands);
  }
}

/** The session is not (or no longer) the live one of its agent. */
export function endSession(turn: RelayTurn, session: Session): void {
  if (liveAgent(turn, session) !== undefined) removeAgent(turn, session.agentId);
  takeStranger(turn, sessionKey(session))?.close(turn, "REGISTER_AGAIN");
}

/** Reports the silence once. If the agent returns, it counts as a stranger. */
export function agentSilent(turn: RelayTurn, agentId: AgentId): void {
  const agent = turn.state.agents.get(agentId);
  if (agent === undefined) return;
  const { sessionId } = agent;
  removeAgent(turn, agentId);
  enqueue(turn, `silent|${sessionKey(agent)}`, { type: "SILENT", agentId, sessionId });
}

/** The agent is shutting down. It stays on the roster until its silence timer fires. */
export function agentLeaves(turn: RelayTurn, agent: RelayedAgent): void {
  agent.hasLeft = true;
  closeChannel(turn, agent);
  failCallsOf(turn, agent.agentId);
}

/** Drops the early messages once no question is open. */
export function forgetEarly(turn: RelayTurn): void {
  if (turn.state.early.length > 0 && !questionOpen(turn)) turn.state.early = [];
}

/** The channel of an unknown session waits until the master has identified it. */
export function openChannel(turn: RelayTurn, session: Session, channel: Channel): void {
  const agent = noteSignOfLife(turn, session);
  if (agent !== undefined) {
    channel.attach(turn, agent);
    return;
  }
  const { strangers, timers, settings, rosterAsked } = turn.state;
  const key = sessionKey(session);
  const older = strangers.get(key);
  older?.channel.close(turn);
  strangers.set(key, { session, channel });
  timers.set(`wait|${key}`, turn.nowMs + settings.pollHoldMs);
  if (older === undefined && !rosterAsked) askWhoIs(turn, session);
}

/** Closes the channel of this request, if it is still open. */
export function releaseChannel(
  turn: RelayTurn,
  { session, requestId, isClosed }: RelayInput & { readonly type: "POLL_RELEASED" },
): void {
  const agent = liveAgent(turn, session);
  const key = sessionKey(session);
  if (agent?.channel?.requestId === requestId) {
    closeChannel(turn, agent);
    if (isClosed) noteDisconnected(turn, agent);
  } else if (turn.state.strangers.get(key)?.channel.requestId === requestId)
    takeStranger(turn, key)?.close(turn);
}

export function takeStranger({ state }: RelayTurn, key: string): Channel | undefined {
  const stranger = state.strangers.get(key);
  state.strangers.delete(key);
  state.timers.delete(`wait|${key}`);
  return stranger?.channel;
}

function askWhoIs(turn: RelayTurn, session: Session): void {
  enqueue(turn, `who|${sessionKey(session)}`, { type: "WHO_IS", ...session });
}

export function addAgent(turn: RelayTurn, entry: RosterEntry, masterTurn: number): RelayedAgent {
  const { state, nowMs } = turn;
  const { agentId, sessionId } = entry;
  let agent = liveAgent(turn, entry);
  if (agent === undefined) {
    removeAgent(turn, agentId);
    agent = {
      agentId,
      sessionId,
      knownSinceTurn: masterTurn,
      acknowledged: -1n,
      numbered: [],
      unsent: [],
      wasUndelivered: false,
      dropped: [],
      volatile: [],
      volatileLength: 0,
      channel: undefined,
      heardMs: nowMs,
      hasLeft: false,
      isDisconnected: false,
      followsEndpoints: false,
    };
    state.agents.set(agentId, agent);
    noteSignOfLife(turn, agent);
    if (state.agents.size === 1) state.timers.set("alive", nowMs + ALIVE_INTERVAL_MS);
  }
  agent.knownSinceTurn = Math.max(agent.knownSinceTurn, masterTurn);
  if (entry.isDisconnected) agent.isDisconnected = true;
  if (agent.channel !== undefined) noteConnected(turn, agent);
  deliver(turn, agent, entry.commands);
  attachCalls(turn, agent);
  takeStranger(turn, sessionKey(agent))?.attach(turn, agent);
  return agent;
}

function removeAgent(turn: RelayTurn, agentId: AgentId): void {
  const { state } = turn;
  const agent = state.agents.get(agentId);
  if (agent === undefined) return;
  state.agents.delete(agentId);
  closeChannel(turn, agent, "REGISTER_AGAIN");
  state.timers.delete(`life|${agentId}`);
  state.timers.delete(`poll|${agentId}`);
  state.queue.expected.delete(agentId);
  failCallsOf(turn, agentId);
}

function remember(turn: RelayTurn, kept: TurnMessage): void {
  if (questionOpen(turn)) turn.state.early.push(kept);
}

function questionOpen(turn: RelayTurn): boolean {
  return (
    turn.state.rosterAsked || isAsked(turn, ({ type }) => type === "WHO_IS" || type === "STARTED")
  );
}

function isAbout(message: TurnMessage["message"], { agentId, sessionId }: RosterEntry): boolean {
  return (
    (message.type === "SEND_COMMANDS" || message.type === "REMOVE_FROM_RELAY") &&
    message.agentId === agentId &&
    message.sessionId === sessionId
  );
}
