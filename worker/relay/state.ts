/** A relay's memory. The master's roster and the agents' next messages rebuild all of it. */
import type { Proof } from "../api/identity.ts";
import { isWhollyOpen } from "../api/realms.ts";
import type { TurnMessage } from "../core/relay/exchange.ts";
import type { RelayMessage } from "../core/state/input.ts";
import { agentSilenceMs, defaultSettings, type MasterSettings } from "../core/state/settings.ts";
import type { EndpointRead } from "../ports/built-in.ts";
import type { RelayedCall } from "../ports/ports.ts";
import type { AgentId, SessionId } from "../protocol/ids.ts";
import { EndpointLog } from "../protocol/link/endpoint-log.ts";
import type * as link from "../protocol/link/messages.ts";
import { POLL_HOLD_MS } from "../protocol/link/polls.ts";
import { TimerQueue } from "../std/timer-queue.ts";
import type { RefusalCode, RelayEffect, RestNote } from "./effect.ts";

/** An open path for commands to an agent. */
export interface Channel {
  readonly requestId: number;
  /** The session is live: the channel may now become `agent.channel`. */
  attach(turn: RelayTurn, agent: RelayedAgent): void;
  /** Sends the queued commands, if there are any. */
  flush(turn: RelayTurn, agent: RelayedAgent): void;
  /** Without a code, the agent simply opens another channel. */
  close(turn: RelayTurn, code?: RefusalCode): void;
}

export interface Session {
  readonly agentId: AgentId;
  readonly sessionId: SessionId;
}

/** An agent in its live session. */
export interface RelayedAgent extends Session {
  /** The master's turn that added the agent. An older roster cannot remove it. */
  knownSinceTurn: number;
  /** The agent has stored all commands up to this number. */
  acknowledged: bigint;
  /** Not acknowledged, by rising number. */
  numbered: link.Command[];
  /** Launches that no relay can have sent yet, which the master may drop. */
  unsent: bigint[];
  /** The master was asked about some in this session. It spares all other agents a search. */
  wasUndelivered: boolean;
  /** Launches that the master has dropped. An older message may still bring them. */
  dropped: readonly bigint[];
  /** Sent once. */
  volatile: link.Command[];
  /** Their rough length. */
  volatileLength: number;
  channel: Channel | undefined;
  /** The time of its last message. */
  heardMs: number;
  /** The agent has announced its shutdown. Its next process starts a new session. */
  hasLeft: boolean;
  /** The master may take the agent for disconnected, and must hear of its next poll. */
  isDisconnected: boolean;
  /** Its latest poll asked for the services' endpoints. */
  followsEndpoints: boolean;
}

/** An operator's call that waits for (more of) its answer. */
export interface ParkedCall {
  readonly agentId: AgentId;
  /** The caller's credential; undefined in an open realm. */
  proof: Proof | undefined;
  /** Set until the command is handed to the agent's session. */
  call: RelayedCall | undefined;
  /** The agent's request for a piece of its body, while it is held. */
  inputRequestId: number | undefined;
  /** Undefined before the first piece. */
  nextSequence: number | undefined;
}

export interface QueuedMessage {
  readonly key: string;
  readonly message: RelayMessage;
  readonly bytes: number;
  /** The report's request, which is answered with the batch. */
  readonly requestId: number | undefined;
}

export interface Batch {
  readonly number: number;
  readonly messages: readonly QueuedMessage[];
  failures: number;
}

export interface MasterQueue {
  readonly waiting: Map<string, QueuedMessage>;
  /** Messages that have failed the master's turn by themselves, until their next attempt. */
  readonly postponed: Map<string, RelayMessage>;
  inFlight: Batch | undefined;
  /** A waiting message must not be delayed. */
  urgent: boolean;
  nextBatch: number;
  /** Agents that were sent numbered commands, and have not polled since. Their reports are near. */
  readonly expected: Set<AgentId>;
  /** The waiting messages have begun their one wait for those reports. */
  isGathering: boolean;
}

export interface Endpoints {
  log: EndpointLog;
  /** The next read, if one is needed. `from` counts only while the log has no version. */
  wanted: Omit<EndpointRead, "relayId"> | undefined;
  isReading: boolean;
  failures: number;
}

export function noEndpoints(): Endpoints {
  return { log: new EndpointLog(), wanted: undefined, isReading: false, failures: 0 };
}

export interface RelaySettings {
  /** An agent that sends nothing for this long is reported silent. */
  readonly silenceMs: number;
  /** How long a poll is held, and the time between pings: an agent must not seem silent. */
  readonly pollHoldMs: number;
}

export function relaySettings(settings: Pick<MasterSettings, "agentPing">): RelaySettings {
  const silenceMs = agentSilenceMs(settings);
  return { silenceMs, pollHoldMs: Math.min(POLL_HOLD_MS, Math.floor(silenceMs / 3)) };
}

export interface RelayState {
  readonly settings: RelaySettings;
  /** The cluster requires no authentication at all, so it hides nothing from any caller. */
  readonly isOpen: boolean;
  endpoints: Endpoints;
  readonly agents: Map<AgentId, RelayedAgent>;
  /** The agents with a standing poll. They have no silence timer: the host watches their pings. */
  readonly standing: Set<RelayedAgent>;
  /** Channels of sessions that the master has yet to identify, by `sessionKey`. */
  readonly strangers: Map<string, { readonly session: Session; readonly channel: Channel }>;
  readonly calls: Map<string, ParkedCall>;
  /** Requests of the reports that wait for the master's answer. */
  readonly reports: Set<number>;
  readonly queue: MasterQueue;
  readonly timers: TimerQueue<string>;
  /** The master's latest known life. */
  life: string | undefined;
  /** The master has been asked for the roster and has not answered. */
  rosterAsked: boolean;
  /** Messages that arrived while a question to the master was open. Its answer may be older. */
  early: TurnMessage[];
  timerSetMs: number | undefined;
  /** The master expects to hear from this relay, and stays awake for that. */
  isWatched: boolean;
  note: RestNote | undefined;
}

export interface RelayStamp {
  readonly nowMs: number;
  /** The last sign of life on the socket of a standing poll. */
  readonly heardMs: (requestId: number) => number;
}

export interface RelayTurn extends RelayStamp {
  readonly state: RelayState;
  readonly effects: RelayEffect[];
}

export function createRelay(settings: MasterSettings = defaultSettings): RelayState {
  return {
    settings: relaySettings(settings),
    isOpen: isWhollyOpen(settings.openRealms),
    endpoints: noEndpoints(),
    agents: new Map(),
    standing: new Set(),
    strangers: new Map(),
    calls: new Map(),
    reports: new Set(),
    queue: {
      waiting: new Map(),
      postponed: new Map(),
      inFlight: undefined,
      urgent: false,
      nextBatch: 1,
      expected: new Set(),
      isGathering: false,
    },
    timers: new TimerQueue(),
    life: undefined,
    rosterAsked: false,
    early: [],
    timerSetMs: undefined,
    isWatched: true,
    note: undefined,
  };
}

export type Sender = Pick<link.ReportRequest, "agent_id" | "session_id">;

export function sessionOf({ agent_id, session_id }: Sender): Session {
  // The casts brand ids that come from the wire as plain strings.
  return { agentId: agent_id.value as AgentId, sessionId: session_id as SessionId };
}

export function sessionKey({ agentId, sessionId }: Session): string {
  return `${agentId}/${sessionId}`;
}

export function liveAgent({ state }: RelayTurn, session: Session): RelayedAgent | undefined {
  const agent = state.agents.get(session.agentId);
  return agent?.sessionId === session.sessionId ? agent : undefined;
}

export function refuse(turn: RelayTurn, requestId: number, code: RefusalCode): void {
  turn.effects.push({ type: "REFUSE", requestId, code });
}
