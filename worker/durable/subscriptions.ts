/** Answers the SUBSCRIBE of a framework or an operator with a stream, if the core accepts it. */

import type { Input, Principal } from "../core/state/input.ts";
import type { Applied } from "../ports/ports.ts";
import { NO_STREAM_HEADER, type RequestOf } from "../ports/rpc.ts";
import { BATCH_CALLS, BATCH_HEADER } from "../protocol/call-batch.ts";
import type { StreamId } from "../protocol/ids.ts";
import { ANSWER_JSON } from "../protocol/limits.ts";
import { decodeJsonWithin } from "../protocol/wire/json.ts";
import { streamHeaders } from "../runtime/event-reader.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { assert } from "../std/assert.ts";
import { readAnswer } from "./answers.ts";
import type { LongReads } from "./long-reads.ts";
import type { Streams } from "./streams.ts";

export type Subscription = Extract<Input, { readonly type: "SUBSCRIBE" | "OPERATOR_SUBSCRIBE" }>;

export interface SubscriptionHost {
  readonly runtime: Runtime;
  readonly streams: Streams;
  readonly longReads: LongReads;
  apply(principal: Principal, input: Subscription): Applied;
}

export function subscribeFramework(
  host: SubscriptionHost,
  { principal, call: text, encoding }: RequestOf<"SUBSCRIBE">,
): Response {
  // As JSON the call may be longer than the client's original.
  const call = decodeJsonWithin("mesos.v1.scheduler.Call", text, ANSWER_JSON);
  assert(call.ok, "the edge has validated the call");
  const streamId = host.runtime.uuid() as StreamId;
  const body = host.streams.open(streamId, encoding);
  const headers = {
    ...streamHeaders(encoding),
    "Mesos-Stream-Id": streamId,
    [BATCH_HEADER]: String(BATCH_CALLS),
  };
  const refusal = admit(host, principal, { type: "SUBSCRIBE", streamId, call: call.value });
  return refusal ?? new Response(body, { headers });
}

/** The stream's initial snapshot queues like any other long read. */
export async function subscribeOperator(
  host: SubscriptionHost,
  { principal, encoding }: RequestOf<"OPERATOR_SUBSCRIBE">,
): Promise<Response> {
  const { runtime, streams, longReads } = host;
  if (!(await longReads.enter())) return readAnswer(undefined, {});
  const streamId = runtime.uuid() as StreamId;
  const body = streams.operators.open(streamId, encoding, () => longReads.leave());
  const refusal = admit(host, principal, { type: "OPERATOR_SUBSCRIBE", streamId });
  return refusal ?? new Response(body, { headers: streamHeaders(encoding) });
}

/** Applies a subscription. If the core does not accept it, closes the stream and says why. */
function admit(
  host: SubscriptionHost,
  principal: Principal,
  input: Subscription,
): Response | undefined {
  const applied = host.apply(principal, input);
  if (applied.type === "REPLIED" && applied.reply.type === "STREAMING") return undefined;
  host.streams.close(input.streamId);
  return Response.json(applied, { headers: { [NO_STREAM_HEADER]: "true" } });
}
