/**
 * The scheduler API. The order of the checks is part of the API, and follows Mesos'
 * `Master::Http::scheduler`. Checks that need state come afterwards, in the master.
 */

import { type Answer, answerOf } from "../../api/answer.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import {
  type ApiRequest,
  answerType,
  type Checked,
  contentType,
  decodeBody,
  ENCODINGS,
  type Posted,
  readPost,
} from "../../api/request.ts";
import { invalidCall } from "../../api/request-errors.ts";
import { validateSchedulerCall } from "../../api/validate.ts";
import type { Principal } from "../../core/state/input.ts";
import type { SizedCall } from "../../ports/ports.ts";
import { BATCH_BYTES, BATCH_CALLS, BATCH_TYPE } from "../../protocol/call-batch.ts";
import type { StreamId } from "../../protocol/ids.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { describeRecordError, RecordDecoder } from "../../protocol/wire/record-io.ts";
import { defined } from "../../std/assert.ts";
import { err, ok } from "../../std/result.ts";
import { type EdgeAnswer, type EdgeContext, requestOf } from "../context.ts";
import { appliedAnswer } from "./master-api.ts";

/** A body is taken apart in pieces, to stop early at too many records. */
const PIECE_BYTES = 16 * 1024;

export async function schedulerRoute(context: EdgeContext): Promise<EdgeAnswer> {
  const request = requestOf(context);
  if (isBatch(request)) return await serveBatch(context, request);
  const posted = await readPost(request, "mesos.v1.scheduler.Call");
  if (!posted.ok) return posted.error;
  const principal = context.get("principal");
  const checked = checkCall(posted.value, request, principal);
  if (!checked.ok) return checked.error;
  const { call } = checked.value;
  const { master } = context.get("cluster");
  const accept =
    call.type === "SUBSCRIBE" ? answerType(request.header("accept"), ENCODINGS) : undefined;
  if (accept?.ok) {
    const subscribed = await master.subscribe(principal, call, accept.value);
    return subscribed instanceof Response ? subscribed : appliedAnswer(subscribed);
  }
  const streamId = streamIdOf(request);
  return appliedAnswer(await master.apply(principal, { type: "SCHEDULER_CALL", streamId, call }));
}

function checkCall(
  posted: Posted<scheduler.Call>,
  request: ApiRequest,
  principal: Principal,
): Checked<SizedCall> {
  const problem = validateSchedulerCall(posted, principal);
  if (problem !== undefined) return err(invalidCall("scheduler", problem));
  const { message: call, body } = posted;
  if (call.type === "SUBSCRIBE" || call.type === "RECONCILE_OPERATIONS") {
    const accept = answerType(request.header("accept"), ENCODINGS);
    if (!accept.ok) return accept;
  }
  if (call.type === "SUBSCRIBE") {
    if (streamIdOf(request) !== undefined) return err(edgeErrors.STREAM_ID_ON_SUBSCRIBE());
    if (isBatch(request)) return err(edgeErrors.SUBSCRIBE_IN_BATCH());
  }
  return ok({ call, bytes: body.length });
}

/** RecordIO that does not name the type of its records gets Mesos' 415. */
function isBatch({ method, header }: ApiRequest): boolean {
  return (
    method === "POST" &&
    header("content-type") === BATCH_TYPE &&
    header("message-content-type") !== undefined
  );
}

async function serveBatch(context: EdgeContext, request: ApiRequest): Promise<Answer> {
  const type = contentType(
    request.header("message-content-type"),
    ENCODINGS,
    "Message-Content-Type",
  );
  if (!type.ok) return type.error;
  const whole = await request.bytes(BATCH_BYTES);
  const records = whole.ok ? recordsIn(whole.value) : whole;
  if (!records.ok) return records.error;
  const principal = context.get("principal");
  const checked = records.value.map((body) => {
    const call = decodeBody("mesos.v1.scheduler.Call", body, type.value);
    if (!call.ok) return call;
    return checkCall({ message: call.value, body, encoding: type.value }, request, principal);
  });
  const streamIds = streamIdsOf(request, checked.length);
  const calls = checked.flatMap((call, at) =>
    call.ok ? [{ ...call.value, streamId: streamIds?.[at] }] : [],
  );
  const { master } = context.get("cluster");
  const shared = streamIds ? undefined : streamIdOf(request);
  const applied = await master.applyCalls(principal, shared, calls);
  let next = 0;
  const answers = checked.map((call) =>
    call.ok ? appliedAnswer(defined(applied[next++], "each call is answered")) : call.error,
  );
  // The entrance must see a refused credential, to forget it and to ask for another.
  const unauthenticated = answers.find(({ status }) => status === 401);
  if (unauthenticated && answers.every(({ status }) => status >= 400)) return unauthenticated;
  const listed = answers.map(({ status, headers, body }) =>
    body === "" ? { status } : { status, headers, body },
  );
  return answerOf("application/json", JSON.stringify(listed));
}

function recordsIn(body: Uint8Array): Checked<readonly Uint8Array[]> {
  const decoder = new RecordDecoder(BATCH_BYTES);
  const records: Uint8Array[] = [];
  for (let at = 0; at < body.length; at += PIECE_BYTES) {
    records.push(...decoder.push(body.subarray(at, at + PIECE_BYTES)).records);
    if (records.length > BATCH_CALLS) return err(edgeErrors.BATCH_TOO_LONG(BATCH_CALLS));
  }
  const end = decoder.end();
  return end.ok ? ok(records) : err(edgeErrors.BATCH_MALFORMED(describeRecordError(end.error)));
}

function streamIdOf(request: ApiRequest): StreamId | undefined {
  // Any text will do: the master compares it with the id of the live stream.
  return request.header("mesos-stream-id") as StreamId | undefined;
}

/** Undefined unless the header lists a stream for each of several calls. */
function streamIdsOf(request: ApiRequest, count: number): readonly StreamId[] | undefined {
  const ids = streamIdOf(request)?.split(",") ?? [];
  return count > 1 && ids.length === count ? (ids as StreamId[]) : undefined;
}
