/**
 * File names as strings. Linux names are bytes, but JSON and protobuf carry text, so each byte that
 * is not valid UTF-8 maps to a private-use character, U+EF80 to U+EFFF. The bytes of those
 * characters are escaped the same way, which makes the mapping reversible.
 */
import { decodeUtf8, encodeUtf8 } from "../wire/utf8.ts";

/** Add a byte of 0x80 or more to get its character. */
const RAW = 0xef00;
const RAW_CHARACTERS = /[\uef80-\uefff]/;

export function fileNameText(bytes: Uint8Array): string {
  const whole = decodeUtf8(bytes);
  if (whole !== undefined && !RAW_CHARACTERS.test(whole)) return whole;
  let text = "";
  for (let at = 0; at < bytes.length;) {
    const character = characterAt(bytes, at);
    if (character === undefined) text += String.fromCharCode(RAW + (bytes[at++] ?? 0));
    else {
      text += character.text;
      at += character.bytes;
    }
  }
  return text;
}

export function fileNameBytes(text: string): Uint8Array {
  if (!RAW_CHARACTERS.test(text)) return encodeUtf8(text);
  const bytes: number[] = [];
  for (const character of text) {
    if (RAW_CHARACTERS.test(character)) bytes.push(character.charCodeAt(0) - RAW);
    else bytes.push(...encodeUtf8(character));
  }
  return Uint8Array.from(bytes);
}

/** For display: invalid UTF-8 appears as it does in a terminal. */
export function shownFileName(text: string): string {
  return text.replace(/[\uef80-\uefff]/g, "\ufffd");
}

function characterAt(
  bytes: Uint8Array,
  at: number,
): { readonly text: string; readonly bytes: number } | undefined {
  for (let length = 1; length <= 4 && at + length <= bytes.length; length++) {
    const text = decodeUtf8(bytes, at, at + length);
    if (text !== undefined) return RAW_CHARACTERS.test(text) ? undefined : { text, bytes: length };
  }
  return undefined;
}

const PLAIN = /^[ -~]*$/;
const CONTROLS = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/** Keeps a name in a message on one line, and at a known width. */
export function printable(text: string): string {
  return PLAIN.test(text) ? text : shownFileName(text).replace(CONTROLS, "?");
}
