/**
 * Reads text files as people save them. It does not know the agent's options, whose table would
 * load every containerizer into the command.
 */

import { readFileSync } from "node:fs";
import { REQUEST_JSON } from "../../worker/protocol/limits.ts";
import { type DecodeError, describeDecodeError } from "../../worker/protocol/wire/decode-error.ts";
import { parseJson } from "../../worker/protocol/wire/json-text.ts";
import { repeatedKey } from "../../worker/std/repeated-key.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf } from "../system/files.ts";

/** Parses JSON that a person wrote. The error is a clause. */
export function parseJsonFile(text: string): Result<unknown, string> {
  const parsed = parseJson(text, REQUEST_JSON);
  if (!parsed.ok) return err(jsonMistake(text, parsed.error));
  const repeated = repeatedKey(text);
  return repeated === undefined ? parsed : err(repeated);
}

/** The error is a clause. */
export function readJsonFile(path: string): Result<unknown, string> {
  const text = readTextFile(path);
  if (!text.ok) return text;
  const unreadable = unreadableLine(text.value);
  return unreadable === undefined ? parseJsonFile(text.value) : err(unreadable);
}

export function jsonMistake(text: string, error: DecodeError): string {
  if (error.code !== "JSON_MALFORMED") return describeDecodeError(error);
  const line = text.slice(0, error.offset).split("\n").length;
  return `invalid JSON on line ${line}: expected ${error.expected}`;
}

/** The error is a clause. Undecodable bytes become U+FFFD: see `unreadableLine`. */
export function readTextFile(path: string): Result<string, string> {
  try {
    return ok(decodeText(readFileSync(path)));
  } catch (cause) {
    return err(`the file cannot be read (${errnoOf(cause)})`);
  }
}

/** Decodes UTF-8, or UTF-16 as Windows saves it, and drops the byte-order mark. */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes;
  // Without a mark, a zero byte reveals UTF-16: ordinary text contains none.
  const isLittle = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  const isBig = (first === 0xfe && second === 0xff) || (first === 0 && second !== 0);
  const encoding = isLittle ? "utf-16le" : isBig ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

/** Names the first line that could not be decoded, if any. */
export function unreadableLine(text: string): string | undefined {
  const lines = text.split("\n");
  const at = lines.findIndex((line) => line.includes("\ufffd"));
  if (at < 0) return undefined;
  return `line ${at + 1}, '${lines[at]?.trim()}', is not valid UTF-8; save the file as UTF-8`;
}
