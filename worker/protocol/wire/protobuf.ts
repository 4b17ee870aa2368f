/**
 * Messages as binary protobuf (proto2), the second encoding of the v1 HTTP API.
 *
 * `name` is a message's full name, e.g. "mesos.v1.TaskInfo". What is read has the same form as from
 * JSON, and everything that is read can be written in both. Explicit defaults of unset fields are
 * not written, so `decodeProtobuf(name, encodeProtobuf(name, message))` gives the message.
 *
 * `protobuf-decode.ts` and `protobuf-encode.ts` are all that is specific to this encoding. Does not
 * know which message to expect where, or HTTP.
 */

import { assert } from "../../std/assert.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { MessageName, Messages } from "../descriptors.ts";
import { type ProtobufLimits, REQUEST_PROTOBUF } from "../limits.ts";
import { ByteReader } from "./byte-reader.ts";
import { ByteWriter } from "./byte-writer.ts";
import type { DecodeError } from "./decode-error.ts";
import { MissingFields, type PathStep, pathText } from "./decode-error.ts";
import { type FieldType, isObject, messageDescriptor } from "./descriptor.ts";
import { contentReader } from "./protobuf-decode.ts";
import { messageWriter } from "./protobuf-encode.ts";

/** Decodes what a client sent, within the limits of a request. Never throws, whatever the bytes. */
export function decodeProtobuf<N extends MessageName>(
  name: N,
  bytes: Uint8Array,
): Result<Messages[N], DecodeError> {
  return decodeProtobufWithin(name, bytes, REQUEST_PROTOBUF);
}

/** `decodeProtobuf` with other limits: a client reads a whole cluster's state. */
export function decodeProtobufWithin<N extends MessageName>(
  name: N,
  bytes: Uint8Array,
  limits: ProtobufLimits,
): Result<Messages[N], DecodeError> {
  const { length } = bytes;
  if (length > limits.length)
    return err({ code: "PROTOBUF_TOO_LONG", length, limit: limits.length });
  const input = new ByteReader(bytes, limits);
  const message: Record<string, unknown> = {};
  contentReader(name)(message, input);
  if (input.error !== undefined) {
    return err({ ...input.error, path: pathText(input.path.toReversed()) });
  }
  const missing = input.incomplete > 0 ? missingRequired(name, message) : undefined;
  if (missing !== undefined) return err(missing);
  // Types and descriptors are generated from one table, so the result has this type.
  return ok(message as unknown as Messages[N]);
}

/** Asserts that required fields are set and values fit their fields. */
export function encodeProtobuf<N extends MessageName>(name: N, message: Messages[N]): Uint8Array {
  const out = new ByteWriter();
  messageWriter(name)(message, out);
  return out.copy(out.length);
}

/** Lists the missing fields of a decoded message, in the same order as the JSON decoder. */
function missingRequired(name: string, message: object): DecodeError | undefined {
  const missing = new MissingFields();
  noteMissing(name, message, [], missing);
  return missing.error();
}

/** Goes as deep as the decoder has gone. `path` is as it was when this returns. */
function noteMissing(name: string, value: unknown, path: PathStep[], missing: MissingFields): void {
  assert(isObject(value), "a message is an object");
  const { fields } = messageDescriptor(name);
  for (const field of fields) {
    const isMissing = field.label === "required" && value[field.name] === undefined;
    if (isMissing) missing.note(path, field.name);
  }
  for (const { name: fieldName, type } of fields) {
    const within = value[fieldName];
    if (within === undefined || type.kind === "SCALAR" || type.kind === "ENUM") continue;
    path.push(fieldName);
    noteWithin(type, within, path, missing);
    path.pop();
  }
}

function noteWithin(
  type: FieldType,
  value: unknown,
  path: PathStep[],
  missing: MissingFields,
): void {
  if (type.kind === "MESSAGE" && !Array.isArray(value)) {
    noteMissing(type.name, value, path, missing);
    return;
  }
  const element = type.kind === "MAP" ? type.value : type;
  if (element.kind !== "MESSAGE") return;
  for (const [key, each] of Object.entries(Object(value))) {
    path.push(type.kind === "MAP" ? key : Number(key));
    noteMissing(element.name, each, path, missing);
    path.pop();
  }
}
