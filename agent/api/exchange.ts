/** Requests to the agent and its answers, the same over HTTP and through the link. */
import type { agentCalls, ServedAgentCall } from "../../worker/api/agent-calls.ts";
import { agentErrors } from "../../worker/api/agent-errors.ts";
import { type Answer, messageAnswer } from "../../worker/api/answer.ts";
import type { PartOf } from "../../worker/api/call.ts";
import type { Identity } from "../../worker/api/identity.ts";
import { type ApiRequest, bytesOf, readBounded } from "../../worker/api/request.ts";
import type { MessageName, Messages } from "../../worker/protocol/descriptors.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type { MessageEncoding } from "../../worker/protocol/wire/encoding.ts";
import { encodeRecord } from "../../worker/protocol/wire/record-io.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { AgentView } from "./view.ts";

export interface AgentRequest extends ApiRequest {
  readonly caller: Identity;
  readonly body: AsyncIterable<Uint8Array>;
  /** Aborts when the client has gone. */
  readonly signal: AbortSignal;
}

/** An answer that is produced piece by piece, no faster than the client reads. */
export interface StreamAnswer extends Omit<Answer, "body"> {
  /** Called once. Ends without an error when `signal` aborts. */
  readonly pieces: (signal: AbortSignal) => AsyncIterable<Uint8Array>;
}

export type AgentAnswer = Answer | StreamAnswer;

/** How to answer a call of the operator API. */
export interface Exchange extends Pick<AgentRequest, "signal"> {
  readonly encoding: MessageEncoding;
  /** The client asked for application/recordio by name. */
  readonly asRecords: boolean;
  /** The request's `Accept` header. */
  readonly accept: string | undefined;
  readonly traceparent: string | undefined;
}

export type Handled = agent.Response | AgentAnswer;

export type CallHandler<Part> = (
  part: Part,
  view: AgentView,
  exchange: Exchange,
) => Promise<Handled> | Handled;

/** ATTACH_CONTAINER_INPUT is a stream of calls: see `attach-input.ts`. */
export type CallHandlers = {
  readonly [T in Exclude<ServedAgentCall, "ATTACH_CONTAINER_INPUT">]: CallHandler<
    PartOf<agent.Call, (typeof agentCalls)[T]>
  >;
};

export function agentRequest(request: Omit<AgentRequest, "bytes">): AgentRequest {
  const bytes: AgentRequest["bytes"] = async (limit) => {
    const body = await readBounded(request.body, limit);
    return body === undefined ? err(agentErrors.BODY_TOO_LARGE(limit)) : ok(body);
  };
  return { ...request, bytes };
}

export function recordOf<N extends MessageName>(
  name: N,
  message: Messages[N],
  encoding: MessageEncoding,
): Uint8Array {
  return encodeRecord(bytesOf(messageAnswer(name, message, encoding).body));
}
