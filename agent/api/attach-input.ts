/**
 * ATTACH_CONTAINER_INPUT: a client's keystrokes, record by record.
 *
 * Mesos' rules: An input stream names its container in the first record, then carries data,
 * terminal sizes and heartbeats. Without a terminal, empty data closes standard input. A second
 * input stream gets 409. An output stream has a heartbeat every 30 seconds, and labels all output
 * of a terminal as STDOUT.
 */
import { agentCalls } from "../../worker/api/agent-calls.ts";
import { agentErrors } from "../../worker/api/agent-errors.ts";
import { type Answer, DONE } from "../../worker/api/answer.ts";
import type { Identity } from "../../worker/api/identity.ts";
import { type Checked, contentType, decodeBody, ENCODINGS } from "../../worker/api/request.ts";
import { fieldMissing } from "../../worker/api/request-errors.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type { MessageEncoding } from "../../worker/protocol/wire/encoding.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { err, ok } from "../../worker/std/result.ts";
import { terminalSize } from "../core/mesos-container.ts";
import type { ContainerInput } from "../host/containers/container-input.ts";
import { authorize } from "./access.ts";
import { checked, readChain } from "./container-calls.ts";
import type { AgentRequest } from "./exchange.ts";
import type { AgentView } from "./view.ts";

/** Many times what a client reads at once, even in base64. */
const RECORD_BYTES = 1024 * 1024;

type InputRecord = agent.CallAttachContainerInput;

const missing = (field: string) => err(fieldMissing("agent", field));
const wrong = (problem: string) => err(agentErrors.CALL_INVALID(problem));

/** The end of the request's body does not end the container. */
export async function attachInput(
  view: AgentView,
  { body, caller }: AgentRequest,
  recordType: string | undefined,
): Promise<Answer> {
  const encoding = contentType(recordType, ENCODINGS, "Message-Content-Type");
  if (!encoding.ok) return encoding.error;
  let input: ContainerInput | undefined;
  try {
    for await (const record of recordsOf(body, encoding.value)) {
      if (!record.ok) return record.error;
      if (input === undefined) {
        const attached = await attach(view, caller, record.value);
        if (!attached.ok) return attached.error;
        input = attached.value;
      } else {
        const forwarded = await forward(input, record.value);
        if (!forwarded.ok) return forwarded.error;
      }
    }
    return input ? DONE : fieldMissing("agent", "attach_container_input.container_id");
  } finally {
    input?.release();
  }
}

async function* recordsOf(body: AgentRequest["body"], encoding: MessageEncoding) {
  const decoder = new RecordDecoder(RECORD_BYTES);
  for await (const chunk of body) {
    const { records, error } = decoder.push(chunk);
    for (const record of records) yield decodeRecord(record, encoding);
    if (error !== undefined) yield err(agentErrors.RECORDS_MALFORMED(error));
  }
  const end = decoder.end();
  if (!end.ok) yield err(agentErrors.RECORDS_MALFORMED(end.error));
}

function decodeRecord(record: Uint8Array, encoding: MessageEncoding): Checked<InputRecord> {
  const call = decodeBody("mesos.v1.agent.Call", record, encoding);
  if (!call.ok) return call;
  const { type, attach_container_input: part } = call.value;
  if (type === undefined) return missing("type");
  if (type !== "ATTACH_CONTAINER_INPUT") return err(agentErrors.RECORDS_UNEXPECTED(type));
  return part === undefined ? missing("attach_container_input") : ok(part);
}

async function attach(
  view: AgentView,
  caller: Identity,
  first: InputRecord,
): Promise<Checked<ContainerInput>> {
  const { type, container_id } = first;
  const allowed = await authorize(
    view,
    caller,
    agentCalls.ATTACH_CONTAINER_INPUT.permission,
    first,
  );
  if (!allowed.ok) return allowed;
  if (type !== "CONTAINER_ID") return wrong("the first record must have type CONTAINER_ID");
  if (container_id === undefined) return missing("attach_container_input.container_id");
  const chain = readChain(container_id);
  return chain.ok ? checked(view.inputs.take(chain.value)) : chain;
}

async function forward(input: ContainerInput, record: InputRecord): Promise<Checked<unknown>> {
  if (record.type !== "PROCESS_IO") {
    return wrong("every record after the first must have type PROCESS_IO");
  }
  const { type, data = {}, control = {} } = record.process_io ?? {};
  if (type === "DATA") {
    if (data.type !== "STDIN") return wrong("'process_io.data.type' must be STDIN");
    // Empty data is the end of the input.
    return data.data?.length ? checked(await input.write(data.data)) : ok(input.end());
  }
  if (type !== "CONTROL") return missing("attach_container_input.process_io.type");
  if (control.type === "HEARTBEAT") return ok(undefined);
  if (control.type !== "TTY_INFO") return missing("process_io.control.type");
  const size = control.tty_info?.window_size && terminalSize(control.tty_info);
  if (size === undefined) return missing("process_io.control.tty_info.window_size");
  return size.ok ? checked(await input.resize(size.value)) : wrong(size.error);
}
