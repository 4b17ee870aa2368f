/**
 * The inputs of a relay. A `requestId` identifies a request that the host holds until an effect
 * answers it; a `callId` identifies an operator's call to an agent.
 */
import type { RelayBatchAnswer, TurnMessage } from "../core/relay/exchange.ts";
import type { EndpointNews } from "../ports/built-in.ts";
import type { RelayedCall } from "../ports/ports.ts";
import type { AgentId } from "../protocol/ids.ts";
import type * as link from "../protocol/link/messages.ts";
import type { RestNote } from "./effect.ts";
import type { Session } from "./state.ts";

export interface PollInput {
  readonly type: "POLL";
  readonly requestId: number;
  readonly request: link.PollRequest;
  /** It came over a socket, and is held without a time limit. */
  readonly isStanding?: boolean;
}

export type RelayInput =
  /** The first input of a life: the relay's memory is empty. */
  | { readonly type: "STARTED" }
  /** Instead of STARTED, after sleep: there is one standing poll for each agent. */
  | { readonly type: "RESUMED"; readonly note: RestNote; readonly polls: readonly PollInput[] }
  | PollInput
  /** A standing poll ends: the agent has asked for that, or its socket is closed. */
  | {
      readonly type: "POLL_RELEASED";
      readonly requestId: number;
      readonly session: Session;
      readonly isClosed: boolean;
    }
  | {
      readonly type: "REPORT";
      readonly requestId: number;
      readonly report: link.ReportRequest;
      /** The report's size on the wire, which counts towards the size of its batch. */
      readonly bytes: number;
    }
  /** An operator calls an agent's own API. */
  | {
      readonly type: "CALL";
      readonly callId: string;
      readonly agentId: AgentId;
      readonly call: RelayedCall;
    }
  | { readonly type: "CALL_REPLY"; readonly requestId: number; readonly reply: link.CallReply }
  /** The agent asks for the next piece of a call's body, or for the last piece again. */
  | {
      readonly type: "CALL_INPUT";
      readonly requestId: number;
      readonly request: link.CallInputRequest;
    }
  /** The operator has gone away. */
  | { readonly type: "CALL_ABANDONED"; readonly callId: string }
  | {
      readonly type: "FROM_MASTER";
      readonly life: string;
      readonly messages: readonly TurnMessage[];
    }
  | {
      readonly type: "MASTER_ANSWERED";
      readonly batch: number;
      readonly answer: RelayBatchAnswer;
    }
  | { readonly type: "MASTER_FAILED"; readonly batch: number; readonly cause: BatchFailure }
  | { readonly type: "ENDPOINTS_CHANGED" }
  /** Without `news`, the read has failed. */
  | { readonly type: "ENDPOINTS_READ"; readonly news: EndpointNews | undefined }
  /** A timer may be due. Firing early is harmless. */
  | { readonly type: "TIMER" };

export type BatchFailure =
  /** The batch may or may not have reached the master. */
  | "UNREACHED"
  /** As UNREACHED, and the master is overloaded. */
  | "OVERLOADED"
  /** A message triggered a bug in the master, which applied none of the batch. */
  | "TURN_FAILED";
