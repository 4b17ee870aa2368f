/**
 * HTTP answers as plain values, and the form of the error tables. The edge turns an answer into a
 * `Response`; the agent writes it to a socket or posts it over the link.
 */
import type { MessageName, Messages } from "../protocol/descriptors.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { encodeJson } from "../protocol/wire/json.ts";
import { encodeProtobuf } from "../protocol/wire/protobuf.ts";

export interface Answer<Body = string | Uint8Array> {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Body;
}

/** Some clients reject a body or a Content-Type in these two. */
export const DONE: Answer = { status: 200, headers: {}, body: "" };
export const ACCEPTED: Answer = { status: 202, headers: {}, body: "" };

export const PLAIN_TEXT = "text/plain; charset=utf-8";

export function answerOf(type: string, body: Answer["body"]): Answer {
  return { status: 200, headers: { "Content-Type": type }, body };
}

export function messageAnswer<N extends MessageName>(
  name: N,
  message: Messages[N],
  encoding: MessageEncoding = "application/json",
): Answer {
  const encode = encoding === "application/json" ? encodeJson : encodeProtobuf;
  return answerOf(encoding, encode(name, message));
}

/** The body is a sentence that says what happened, to which id, and what to do. */
export interface ErrorAnswer extends Answer<string> {
  readonly code: string;
}

/** Maps each error code to the function that makes its answer from the error's facts. */
export type ErrorTable = Readonly<Record<string, (...facts: never[]) => ErrorAnswer>>;

/** A table's errors as values, for code that knows no HTTP: the code beside its facts. */
export type ErrorOf<Table> = {
  [C in keyof Table]: Table[C] extends (facts: infer Facts) => ErrorAnswer
    ? Readonly<{ code: C } & Facts>
    : never;
}[keyof Table];

export function failure(code: string, status: number, body: string, headers = {}): ErrorAnswer {
  return { code, status, headers: { "Content-Type": PLAIN_TEXT, ...headers }, body };
}

/** The rows of an error table that share a status and headers. */
export function withStatus<Rows extends Record<string, (...facts: never[]) => string>>(
  status: number,
  sentences: Rows,
  headers: Answer["headers"] = {},
): { readonly [C in keyof Rows]: (...facts: Parameters<Rows[C]>) => ErrorAnswer } {
  const rows = Object.entries(sentences).map(([code, sentence]) => [
    code,
    (...facts: never[]) => failure(code, status, sentence(...facts), headers),
  ]);
  return Object.fromEntries(rows);
}

export function errorAnswer<Table>(table: Table, error: ErrorOf<Table>): ErrorAnswer {
  // `ErrorOf` pairs each code with its row's facts, but the compiler cannot follow the pair.
  const row = table[error.code] as (facts: unknown) => ErrorAnswer;
  return row(error);
}
