/**
 * Reads requests for the edge and for the agent's server: content negotiation, bounded bodies,
 * decoding, and the query parameters that both take.
 *
 * Negotiation follows Mesos, not RFC 9110: a Content-Type must match exactly, parameters and case
 * included, and the weights in `Accept` do not rank types, although a weight of 0 excludes one.
 */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import { REQUEST_BYTES } from "../protocol/limits.ts";
import type { DecodeError } from "../protocol/wire/decode-error.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { decodeJson } from "../protocol/wire/json.ts";
import { decodeProtobuf } from "../protocol/wire/protobuf.ts";
import { joinBytes } from "../std/binary.ts";
import { parseDurationMs } from "../std/duration.ts";
import { err, ok, type Result } from "../std/result.ts";
import { type Answer, answerOf, type ErrorAnswer } from "./answer.ts";
import { asLine, requestErrors } from "./request-errors.ts";

/** A value, or the answer that rejects the request. */
export type Checked<T> = Result<T, ErrorAnswer>;

export interface ApiRequest {
  readonly method: string;
  /** `name` is in lower case. Repeated headers are joined by commas. */
  header(name: string): string | undefined;
  /** Reads the whole body, unless it has more than `limit` bytes. */
  bytes(limit: number): Promise<Checked<Uint8Array>>;
}

/** The first value of each query parameter. */
export type Query = Readonly<Record<string, string>>;

/** In order of preference. */
export const ENCODINGS: readonly MessageEncoding[] = ["application/json", "application/x-protobuf"];
export const JSON_ONLY = { encodings: ["application/json"] } as const;

export function contentType<T extends string>(
  value: string | null | undefined,
  supported: readonly T[],
  name = "Content-Type",
): Checked<T> {
  if (typeof value !== "string") return err(requestErrors.CONTENT_TYPE_MISSING(name, supported));
  const found = supported.find((type) => type === value);
  if (found !== undefined) return ok(found);
  return err(requestErrors.CONTENT_TYPE_NOT_SUPPORTED({ name, value, supported }));
}

/** The first supported type that the client accepts. A missing or empty header accepts all. */
export function answerType<T extends string>(
  header: string | null | undefined,
  supported: readonly T[],
  name = "Accept",
): Checked<T> {
  const value = header ?? "";
  const entries = value.replaceAll(/[ \t]/g, "").toLowerCase().split(",");
  const ranges = entries.filter((entry) => entry !== "").map((entry) => entry.split(";"));
  const found = supported.find((type) => ranges.length === 0 || accepts(ranges, type));
  if (found !== undefined) return ok(found);
  return err(requestErrors.NOTHING_ACCEPTABLE({ name, value, supported }));
}

/** Each range is followed by its parameters. The first of the most specific ranges decides. */
function accepts(ranges: readonly (readonly string[])[], type: string): boolean {
  for (const wanted of [type, `${type.slice(0, type.indexOf("/"))}/*`, "*/*"]) {
    const match = ranges.find(([range]) => range === wanted);
    if (match !== undefined) return !match.some((part) => /^q=0+(?:\.0*)?$/.test(part));
  }
  return false;
}

export interface Posted<Message> {
  readonly message: Message;
  readonly body: Uint8Array;
  readonly encoding: MessageEncoding;
}

/** Reads a POST of the message `name`. Checks in Mesos' order: method, type, size, content. */
export async function readPost<N extends MessageName>(
  request: ApiRequest,
  name: N,
  { encodings = ENCODINGS, limit = REQUEST_BYTES } = {},
): Promise<Checked<Posted<Messages[N]>>> {
  const { method } = request;
  if (method !== "POST") return err(requestErrors.METHOD_NOT_ALLOWED(method, "POST"));
  const type = contentType(request.header("content-type"), encodings);
  if (!type.ok) return type;
  const body = await request.bytes(limit);
  if (!body.ok) return body;
  const message = decodeBody(name, body.value, type.value);
  if (!message.ok) return message;
  return ok({ message: message.value, body: body.value, encoding: type.value });
}

/** Stops reading and returns undefined as soon as there are more than `limit` bytes. */
export async function readBounded(
  body: AsyncIterable<Uint8Array>,
  limit: number,
): Promise<Uint8Array | undefined> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body) {
    length += chunk.length;
    if (length > limit) return undefined;
    chunks.push(chunk);
  }
  return joinBytes(chunks);
}

export function decodeBody<N extends MessageName>(
  name: N,
  body: Uint8Array,
  encoding: MessageEncoding,
): Checked<Messages[N]> {
  if (encoding === "application/x-protobuf") return decoded(decodeProtobuf(name, body));
  const text = decodeText(body);
  return text.ok ? decoded(decodeJson(name, text.value)) : text;
}

export function decoded<T>(result: Result<T, DecodeError>): Checked<T> {
  return result.ok ? result : err(requestErrors.BODY_NOT_DECODED(result.error));
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });

export function decodeText(body: Uint8Array): Checked<string> {
  try {
    return ok(utf8.decode(body));
  } catch {
    return err(requestErrors.BODY_NOT_UTF8());
  }
}

/** A JSONP callback may be a name, a member or an element, but nothing that could be a script. */
export function checkCallback({ jsonp }: Query): ErrorAnswer | undefined {
  const isValid = jsonp === undefined || /^[\w$][\w$.[\]]{0,99}$/.test(jsonp);
  return isValid ? undefined : requestErrors.CALLBACK_INVALID();
}

/** A JSON document, wrapped in a function call if the query has `jsonp=name`. */
export function documentAnswer(json: Answer["body"], query: Query): Answer {
  if (query.jsonp === undefined) return answerOf("application/json", json);
  const parts = [`${query.jsonp}(`, json, ")"].map(bytesOf);
  return checkCallback(query) ?? answerOf("text/javascript", joinBytes(parts));
}

const encoder = new TextEncoder();

export function bytesOf(body: Answer["body"]): Uint8Array {
  return typeof body === "string" ? encoder.encode(body) : body;
}

/** `/metrics/snapshot` never waits, but clients expect it to reject a malformed `timeout`. */
export function checkTimeout({ timeout: text }: Query): ErrorAnswer | undefined {
  if (text === undefined || parseDurationMs(text).ok) return undefined;
  const wanted = "a duration such as 5secs or 500ms";
  return requestErrors.PARAMETER_INVALID("timeout", { text, wanted });
}

export interface LoggingLevel {
  readonly level: number;
  readonly durationMs: number;
}

/** The level that `/logging/toggle` sets; undefined if the query only asks for the current one. */
export function readLoggingToggle({ level, duration }: Query): Checked<LoggingLevel | undefined> {
  const { PARAMETER_MISSING, PARAMETER_INVALID } = requestErrors;
  if (level === undefined && duration === undefined) return ok(undefined);
  const hint = "give both 'level' and 'duration', or neither";
  if (level === undefined) return err(PARAMETER_MISSING("level", hint));
  if (duration === undefined) return err(PARAMETER_MISSING("duration", hint));
  // SET_LOGGING_LEVEL carries the level as a uint32.
  if (!/^\d+$/.test(level) || Number(level) >= 2 ** 32) {
    const wanted = "a whole number, 0 or more";
    return err(asLine(PARAMETER_INVALID("level", { text: level, wanted })));
  }
  const parsed = parseDurationMs(duration);
  if (parsed.ok) return ok({ level: Number(level), durationMs: parsed.value });
  const wanted = "a duration such as 30secs or 5mins";
  return err(asLine(PARAMETER_INVALID("duration", { text: duration, wanted })));
}

/** Undefined if the percent-encoding is malformed. */
export function decodePath(path: string): string | undefined {
  try {
    return decodeURIComponent(path);
  } catch {
    return undefined;
  }
}
