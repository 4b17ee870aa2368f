/**
 * The operator API. The order of the checks is part of the API, and follows Mesos'
 * `Master::Http::api`. Checks that need state come afterwards, in the master.
 */

import { ACCEPTED, type Answer, DONE, type ErrorAnswer, messageAnswer } from "../../api/answer.ts";
import type { CallEntry } from "../../api/call.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { masterCalls } from "../../api/master-calls.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { checkPermission, type Permission } from "../../api/permission.ts";
import {
  answerType,
  type Checked,
  ENCODINGS,
  type LoggingLevel,
  readPost,
} from "../../api/request.ts";
import { invalidCall } from "../../api/request-errors.ts";
import { checkBytes, validateOperatorCall } from "../../api/validate.ts";
import type { RimrockFacts } from "../../core/operator/rimrock/reads.ts";
import type { Applied, RefusedRead } from "../../ports/ports.ts";
import type { ResponseOf } from "../../protocol/http/contract.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type * as master from "../../protocol/v1/master.ts";
import type { MessageEncoding } from "../../protocol/wire/encoding.ts";
import { defined } from "../../std/assert.ts";
import { err, ok } from "../../std/result.ts";
import { type EdgeAnswer, type EdgeContext, requestOf } from "../context.ts";
import {
  type ContextOf,
  type EdgeRoute,
  EMPTY,
  encodedAs,
  type Outcome,
  reply,
} from "../handler.ts";

export async function operatorRoute(context: EdgeContext): Promise<EdgeAnswer> {
  const request = requestOf(context);
  const posted = await readPost(request, "mesos.v1.master.Call");
  if (!posted.ok) return posted.error;
  const problem = validateOperatorCall(posted.value);
  if (problem !== undefined) return invalidCall("master", problem);
  const accept = answerType(request.header("accept"), ENCODINGS);
  return accept.ok ? serve(context, posted.value.message, accept.value) : accept.error;
}

async function serve(
  context: EdgeContext,
  call: master.Call,
  encoding: MessageEncoding,
): Promise<EdgeAnswer> {
  const { type = "UNKNOWN" } = call;
  const { kind, permission } = masterCalls[type];
  const { master } = context.get("cluster");
  const principal = context.get("principal");
  if (kind === "CHANGE") return change(context, call);
  if (kind === "READ" || type === "GET_LOGGING_LEVEL") {
    const read = await readShort(context, call);
    return read.ok ? messageAnswer("mesos.v1.master.Response", read.value, encoding) : read.error;
  }
  if (kind === "LONG_READ" || type === "GET_METRICS") {
    return longAnswer(await master.readLong(principal, call, encoding));
  }
  if (kind === "STREAM") {
    const subscribed = await master.subscribeOperator(principal, encoding);
    return subscribed instanceof Response ? longAnswer(subscribed) : appliedAnswer(subscribed);
  }
  if (type === "SET_LOGGING_LEVEL" && call.set_logging_level !== undefined) {
    const { level, duration } = call.set_logging_level;
    return setLoggingLevel(context, { level, durationMs: Number(duration.nanoseconds) / 1e6 });
  }
  if (type !== "LIST_FILES" && type !== "READ_FILE") return notServed(type);
  return (await checkAtEdge(context, type, permission)) ?? edgeErrors.FILE_NOT_FOUND();
}

export function notServed(callType = "UNKNOWN"): ErrorAnswer {
  return refusedCall({ code: "CALL_NOT_SERVED", callType });
}

export async function readShort(
  context: EdgeContext,
  call: master.Call,
): Promise<Checked<master.Response>> {
  const response = await context.get("cluster").master.read(context.get("principal"), call);
  if (response === undefined) return err(notServed(call.type));
  if ("refused" in response) return err(refusedCall(response.refused));
  const { cursor, ...message } = response;
  context.set("readAt", cursor);
  return ok(message);
}

export function longAnswer(read: Response | RefusedRead): EdgeAnswer {
  if ("refused" in read) return refusedCall(read.refused);
  return read.status === 503 ? edgeErrors.TOO_MANY_READS() : read;
}

export async function setLoggingLevel(context: EdgeContext, level: LoggingLevel): Promise<Answer> {
  const { master } = context.get("cluster");
  const refusal = await master.setLoggingLevel(context.get("principal"), level);
  return refusal === undefined ? DONE : refusedCall(refusal);
}

export async function change(context: EdgeContext, call: master.Call): Promise<Answer> {
  const entry: CallEntry<master.Call> = masterCalls[call.type ?? "UNKNOWN"];
  const { needs: field, bytesMax: limit } = entry;
  const tooLong = field && limit && checkBytes("mesos.v1.master.Call", call, { field, limit });
  if (tooLong) return invalidCall("master", tooLong);
  const { cluster, principal } = context.var;
  return appliedAnswer(await cluster.master.apply(principal, { type: "OPERATOR_CALL", call }));
}

export async function changeRimrock(
  context: EdgeContext,
  call: rimrock.Call,
): Promise<Outcome<undefined>> {
  const { cluster, principal } = context.var;
  return appliedAnswer(await cluster.master.apply(principal, { type: "OWN_CALL", call }));
}

export async function readRimrock(
  context: EdgeContext,
  call: rimrock.Call,
): Promise<Checked<RimrockFacts>> {
  const { cluster, principal } = context.var;
  const asked = await cluster.master.ask(principal, call);
  if (asked.type === "ANSWERED") {
    context.set("readAt", asked.cursor);
    return ok(asked.answer);
  }
  if (asked.type === "REFUSED") return err(refusedCall(asked.error));
  return err(asked.type === "BUSY" ? edgeErrors.TOO_MANY_READS() : edgeErrors.TURN_FAILED());
}

/** Replies with the part of a read's result that `pick` returns. */
export async function replyToRead<R extends EdgeRoute>(
  context: ContextOf<R>,
  call: rimrock.Call,
  pick: (facts: RimrockFacts) => NoInfer<ResponseOf<R>> | undefined,
): Promise<Outcome<ResponseOf<R>>> {
  const read = await readRimrock(context, call);
  if (!read.ok) return read.error;
  return reply(context, defined(pick(read.value), `${call.type} is answered`));
}

/** Guards what the edge answers itself. Only the master knows whether a credential is revoked. */
export async function checkAtEdge(
  context: EdgeContext,
  call: string,
  permission: Permission,
): Promise<ErrorAnswer | undefined> {
  const { cluster, principal } = context.var;
  // The administrator must be able to restore or delete a cluster whose master does not start.
  if (principal.proof === undefined || principal.proof.type === "ROOT") {
    return checkPermission(principal, permission);
  }
  const refusal = await cluster.master.authorize(principal, call, permission);
  return refusal && refusedCall(refusal);
}

export function appliedAnswer(applied: Applied): Outcome<undefined> {
  const replied = applied.type === "REPLIED" ? applied.reply : undefined;
  if (replied?.type === "DONE") return EMPTY;
  if (replied?.type === "ACCEPTED") return encodedAs(ACCEPTED);
  return replied?.type === "REFUSED" ? refusedCall(replied.error) : edgeErrors.TURN_FAILED();
}
