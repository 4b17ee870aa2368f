/**
 * Actions that the shell performs in order once the turn's rows are durable. Each says why losing
 * it in a crash after the transaction is harmless.
 */

import type { Proof } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import type { FleetOrder, StartOrder } from "../../protocol/fleets/fleets.ts";
import type { AgentId, RelayId, SessionId, StreamId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";

export type Effect =
  /** Answers the caller. Lost: the caller sees a broken connection and retries. */
  | { readonly type: "REPLY"; readonly reply: Reply }
  /**
   * Lost: the stream is lost with it, and at the next SUBSCRIBE offers are made afresh, agents send
   * unacknowledged updates again, and the framework may reconcile. HEARTBEAT is lossy by contract.
   */
  | { readonly type: "SEND_EVENT"; readonly streamId: StreamId; readonly event: scheduler.Event }
  /** Requests STREAM_READ once the framework has read all events so far. Lost: with the stream. */
  | { readonly type: "AWAIT_READER"; readonly streamId: StreamId }
  /** Opens an operator stream with the state after this turn. Lost: the reader resubscribes. */
  | { readonly type: "SEND_SNAPSHOT"; readonly streamId: StreamId }
  /** Goes to all operator streams. Lost: with the streams; the next snapshot covers it. */
  | {
      readonly type: "PUBLISH";
      readonly event: master.Event;
      /** Streams whose readers may not see it; absent: none. */
      readonly hiddenFrom?: ReadonlySet<StreamId>;
    }
  /** A HEARTBEAT for one operator stream; lossy by contract. */
  | {
      readonly type: "SEND_OPERATOR_EVENT";
      readonly streamId: StreamId;
      readonly event: master.Event;
    }
  /** Ends the stream after everything sent so far. Lost: the stream is lost anyway. */
  | { readonly type: "CLOSE_STREAM"; readonly streamId: StreamId }
  /**
   * Lost: numbered commands remain rows until acknowledged and are resent after either side
   * restarts. The others (ACKNOWLEDGE, RESUME_UPDATES, FRAMEWORK_MESSAGE) are covered by the
   * agent's retries, or are best effort by contract.
   */
  | {
      readonly type: "SEND_COMMANDS";
      readonly relayId: RelayId;
      readonly agentId: AgentId;
      readonly sessionId: SessionId;
      readonly commands: readonly link.Command[];
    }
  /** Announces an agent to its relay. Lost: the relay asks WHO_IS at the agent's first poll. */
  | { readonly type: "ADD_TO_RELAY"; readonly relayId: RelayId; readonly agent: RosterEntry }
  /** Removes the agent's session from the relay. Lost: its next message is refused. */
  | {
      readonly type: "REMOVE_FROM_RELAY";
      readonly relayId: RelayId;
      readonly agentId: AgentId;
      readonly sessionId: SessionId;
    }
  /**
   * Wakes a silent relay so that it checks its agents. Lost: the watch row fires again.
   * With `revoked`, it ends that credential's calls instead (older relays would fail on a new
   * type). Lost: the relay asks the restarted master about its callers.
   */
  | {
      readonly type: "WAKE_RELAY";
      readonly relayId: RelayId;
      readonly revoked?: Pick<Proof, "id" | "salt">;
    };

/** An agent's live session and unacknowledged commands, for its relay. */
export interface RosterEntry {
  readonly agentId: AgentId;
  readonly sessionId: SessionId;
  readonly commands: readonly link.Command[];
  /** The master waits for the relay to report the agent's next poll. */
  readonly isDisconnected?: true;
}

export type Reply =
  /** 202 with an empty body. */
  | { readonly type: "ACCEPTED" }
  /** 200, followed by the stream's events (even if the first is an ERROR). */
  | { readonly type: "STREAMING"; readonly streamId: StreamId }
  | { readonly type: "REFUSED"; readonly error: CallError }
  | { readonly type: "REGISTERED"; readonly agentId: AgentId; readonly relayId: RelayId }
  | { readonly type: "RELAY_REPLY"; readonly replies: readonly RelayReply[] }
  | {
      readonly type: "FLEET_ORDERS";
      readonly start: readonly MachineStart[];
      readonly stop: readonly FleetOrder[];
    }
  /** 200 with an empty body: carried out. */
  | { readonly type: "DONE" };

/** A start order, with the claims of the join token that the edge must sign for it. */
export interface MachineStart extends Omit<StartOrder, "token"> {
  readonly join?:
    | { readonly id: string; readonly principal: string; readonly expiresMs: number | undefined }
    | undefined;
}

/** Replies to those messages of a batch that need one. */
export type RelayReply =
  /** To STARTED: all of the relay's agents. */
  | { readonly type: "ROSTER"; readonly agents: readonly RosterEntry[] }
  /** To WHO_IS: the session is the agent's live one. */
  | { readonly type: "KNOWN"; readonly agent: RosterEntry }
  /** To a `LinkChange`: these of its undelivered launches must never be sent. */
  | { readonly type: "DROPPED"; readonly agentId: AgentId; readonly numbers: readonly number[] }
  /** To CHECK_CALLER. */
  | { readonly type: "REVOKED"; readonly proof: Proof }
  /** To any batch: a newer instance of the relay has taken over. */
  | { readonly type: "REPLACED" }
  /** To WHO_IS, ACKNOWLEDGED or REPORT: the session is stale. */
  | { readonly type: "REGISTER_AGAIN"; readonly agentId: AgentId; readonly sessionId: SessionId };
