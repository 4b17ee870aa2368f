/** Reads back the messages that rows keep as wire JSON, which can be longer than a request. */

import type { MessageName, Messages } from "../../worker/protocol/descriptors.ts";
import { ANSWER_JSON } from "../../worker/protocol/limits.ts";
import { decodeJsonWithin } from "../../worker/protocol/wire/json.ts";
import { assert } from "../../worker/std/assert.ts";

export function decodeStored<N extends MessageName>(name: N, text: string): Messages[N] {
  const decoded = decodeJsonWithin(name, text, ANSWER_JSON);
  assert(decoded.ok, `a stored ${name} decodes`);
  return decoded.value;
}
