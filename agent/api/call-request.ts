/**
 * Takes a call of the agent's operator API from its request to its answer, over HTTP or through the
 * link. The order of the checks is Mesos': method, content type, decoding, fields, `Accept`.
 */

import { agentCalls } from "../../worker/api/agent-calls.ts";
import { agentErrors } from "../../worker/api/agent-errors.ts";
import { messageAnswer } from "../../worker/api/answer.ts";
import type { CallEntry } from "../../worker/api/call.ts";
import { relayedCaller } from "../../worker/api/relayed-rights.ts";
import {
  answerType,
  type Checked,
  contentType,
  ENCODINGS,
  readPost,
} from "../../worker/api/request.ts";
import { fieldMissing, requestErrors } from "../../worker/api/request-errors.ts";
import { parseTraceparent, traceFields } from "../../worker/protocol/trace.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import { defined } from "../../worker/std/assert.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { LinkedRequest } from "../host/link/linked-call.ts";
import type { Log } from "../host/log.ts";
import { authorize } from "./access.ts";
import { attachInput } from "./attach-input.ts";
import { handlers } from "./calls.ts";
import {
  type AgentAnswer,
  type AgentRequest,
  agentRequest,
  type CallHandler,
  type CallHandlers,
  type Exchange,
} from "./exchange.ts";
import { acceptsRawFile, rawFile } from "./files.ts";
import { answerPortForward } from "./port-forwards.ts";
import type { AgentView } from "./view.ts";

const RECORD_IO = "application/recordio";

export async function answerCall(view: AgentView, request: AgentRequest): Promise<AgentAnswer> {
  const { method, header } = request;
  if (method !== "POST") return requestErrors.METHOD_NOT_ALLOWED(method, "POST");
  const [type, recordType] = [header("content-type"), header("message-content-type")];
  if (type === RECORD_IO) return await attachInput(view, request, recordType);
  if (recordType !== undefined && contentType(type, ENCODINGS).ok) {
    return agentErrors.MESSAGE_TYPE_UNEXPECTED();
  }
  const posted = await readPost(request, "mesos.v1.agent.Call");
  return posted.ok ? await answerDecoded(view, posted.value.message, request) : posted.error;
}

/** The edge has already decoded the call, unless its body is a stream of records. */
export async function answerLinkedCall(
  view: AgentView,
  { call: command, body, signal }: LinkedRequest,
  log: Log,
): Promise<AgentAnswer> {
  const { restricted } = command;
  const relayed = restricted?.call ?? command;
  const { call, accept, message_accept, records, principal, traceparent } = relayed;
  const fields = { principal, ...traceFields({ requestId: relayed.request_id, traceparent }) };
  // Clients poll with reads, which would flood the log.
  const isTracedChange = traceparent && agentCalls[call.type ?? "UNKNOWN"].kind === "CHANGE";
  if (isTracedChange || view.verbosity.level > 0) log(`${call.type} relayed by the master`, fields);
  const known = relayedCaller(principal, restricted?.rights);
  if (known === undefined) return agentErrors.NOT_SERVED("these access lists");
  const caller = relayed.is_viewer ? { ...known, kind: "viewer" as const } : known;
  const header = (name: string) =>
    ({ accept, "message-accept": message_accept, traceparent })[name];
  const request = agentRequest({ method: "POST", header, caller, body, signal });
  try {
    if (relayed.port_forward) return await answerPortForward(view, relayed.port_forward, request);
    if (records !== undefined) return await attachInput(view, request, records || undefined);
    return await answerDecoded(view, call, request);
  } catch (cause) {
    // A caller that leaves halfway is not a failure.
    if (!signal.aborted)
      log(`the agent API failed to handle ${call.type} relayed by the master: ${cause}`, fields);
    return agentErrors.FAILED();
  }
}

async function answerDecoded(
  view: AgentView,
  call: agent.Call,
  request: AgentRequest,
): Promise<AgentAnswer> {
  const { type } = call;
  if (type === undefined) return fieldMissing("agent", "type");
  if (type === "ATTACH_CONTAINER_INPUT") return agentErrors.RECORDS_EXPECTED();
  const isRawFile = type === "READ_FILE" && acceptsRawFile(request.header("accept"));
  const exchange = isRawFile ? undefined : negotiate(type, request);
  if (exchange?.ok === false) return exchange.error;
  if (view.counters.recoverySeconds === undefined) return agentErrors.RECOVERING();
  const { kind, needs, permission }: CallEntry<agent.Call> = agentCalls[type];
  if (kind === "NOT_SERVED") return agentErrors.NOT_SERVED(`the call ${type}`);
  const part = needs === undefined ? call : call[needs];
  if (typeof part !== "object") return fieldMissing("agent", needs ?? "type");
  const seen = await authorize(view, request.caller, permission, part);
  if (!seen.ok) return seen.error;
  if (exchange === undefined) return await rawFile(view, defined(call.read_file, "it is required"));
  // Every served call has a handler, which takes the part that the call requires.
  const handler = handlers[type as keyof CallHandlers] as CallHandler<object>;
  const answer = await handler(part, seen.value, exchange.value);
  if ("status" in answer) return answer;
  return messageAnswer("mesos.v1.agent.Response", answer, exchange.value.encoding);
}

function negotiate(call: agent.CallType, { header, signal }: AgentRequest): Checked<Exchange> {
  const accept = header("accept");
  const type = answerType(accept, [...ENCODINGS, RECORD_IO]);
  if (!type.ok) return type;
  const common = { signal, accept, traceparent: parseTraceparent(header("traceparent")) };
  if (type.value !== RECORD_IO) {
    if (header("message-accept") !== undefined) return err(agentErrors.MESSAGE_ACCEPT_UNEXPECTED());
    return ok({ encoding: type.value, asRecords: false, ...common });
  }
  if (!("isStreamed" in agentCalls[call])) return err(agentErrors.ANSWER_NOT_STREAMED(call));
  const inner = answerType(header("message-accept"), ENCODINGS, "Message-Accept");
  return inner.ok ? ok({ encoding: inner.value, asRecords: true, ...common }) : inner;
}
