/**
 * What a relay does outside, in this order. Losing one is harmless: the agent polls and reports
 * again, the master keeps unacknowledged commands as rows, and an operator repeats a call.
 */
import type { RelayMessage } from "../core/state/input.ts";
import type { CallRefusal } from "../ports/ports.ts";
import type * as link from "../protocol/link/messages.ts";

export type RelayEffect =
  | {
      readonly type: "ANSWER_POLL";
      readonly requestId: number;
      readonly commands: readonly link.Command[];
      /** In every answer to an agent that follows them. */
      readonly endpoints: link.EndpointChanges | undefined;
    }
  /** The poll goes on standing. */
  | {
      readonly type: "PUSH_COMMANDS";
      readonly requestId: number;
      readonly commands: readonly link.Command[];
    }
  /** The report is durable. */
  | { readonly type: "ANSWER_REPORT"; readonly requestId: number }
  /** Confirms the piece once the caller has room for more. */
  | { readonly type: "ANSWER_CALL_REPLY"; readonly requestId: number; readonly callId: string }
  /** Answers with this piece of the body when it arrives. Replaces the call's earlier request. */
  | {
      readonly type: "TAKE_FROM_CALLER";
      readonly requestId: number;
      readonly callId: string;
      readonly sequence: number;
    }
  /** Answers that there is nothing yet. */
  | { readonly type: "ANSWER_CALL_INPUT"; readonly requestId: number }
  | { readonly type: "REFUSE"; readonly requestId: number; readonly code: RefusalCode }
  /** `batch` comes back with the answer. The same batch is sent again until it is answered. */
  | {
      readonly type: "SEND_TO_MASTER";
      readonly batch: number;
      readonly messages: readonly RelayMessage[];
    }
  /** ENDPOINTS_READ follows, also after a failure. */
  | { readonly type: "READ_ENDPOINTS"; readonly from: string; readonly wantsAll: boolean }
  | {
      readonly type: "SEND_TO_CALLER";
      readonly callId: string;
      /** With the first piece only. */
      readonly head?: CallHead;
      readonly data: Uint8Array;
      readonly last: boolean;
    }
  | { readonly type: "FAIL_CALL"; readonly callId: string; readonly reason: CallRefusal }
  /** Another instance has replaced this relay: abort, and break the held requests. */
  | { readonly type: "RETIRE" }
  /** Lost: the relay asks for its roster when it wakes. */
  | { readonly type: "STORE_NOTE"; readonly note: RestNote }
  /** Replaces the timer set before; undefined: nothing is due any more. */
  | { readonly type: "SET_TIMER"; readonly atMs: number | undefined };

/** What a relay stores before it sleeps. */
export interface RestNote {
  /** The master's life that the roster is from. */
  readonly life: string | undefined;
  /** With fewer standing polls than this, the sockets no longer hold the whole roster. */
  readonly agents: number;
}

export type RefusalCode =
  /** Not the agent's live session: it has to register again. */
  | "REGISTER_AGAIN"
  /** The master did not answer in time, or a piece came out of order. */
  | "TRY_AGAIN"
  /** No caller is waiting for this answer. */
  | "CALL_UNKNOWN";

export interface CallHead {
  readonly status: number;
  readonly contentType: string;
  /** Of an answer in application/recordio: the type of its messages. */
  readonly messageContentType: string | undefined;
}
