import type { MessageName, Messages } from "../../protocol/descriptors.ts";
import { ANSWER_JSON } from "../../protocol/limits.ts";
import { decodeBase64 } from "../../protocol/wire/base64.ts";
import { decodeJsonWithin } from "../../protocol/wire/json.ts";
import { assert } from "../../std/assert.ts";

/** Decodes a message from a row. Request limits do not apply: defaults may have made it longer. */
export function decodeStored<N extends MessageName>(name: N, text: string): Messages[N] {
  const decoded = decodeJsonWithin(name, text, ANSWER_JSON);
  assert(decoded.ok, `a stored ${name} decodes`);
  return decoded.value;
}

/** A task's text as plain JSON. An unbounded limit is a bare `Infinity` there, as in Mesos. */
export function storedTaskJson<Task>(text: string): Task {
  // Quotes inside a string are escaped, so this matches in none.
  return JSON.parse(text.replaceAll('{"value":Infinity}', '{"value":1e999}'));
}

export function storedUuid(text: string): Uint8Array {
  const uuid = decodeBase64(text);
  assert(uuid.ok, "a stored uuid decodes");
  return uuid.value;
}
