import type { Messages } from "../protocol/descriptors.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { encodeJson } from "../protocol/wire/json.ts";
import { encodeProtobuf } from "../protocol/wire/protobuf.ts";
import { unreachable } from "../std/assert.ts";

const utf8 = new TextEncoder();

export function encodeMessage<N extends keyof Messages & string>(
  name: N,
  message: Messages[N],
  encoding: MessageEncoding,
): Uint8Array {
  switch (encoding) {
    case "application/json":
      return utf8.encode(encodeJson(name, message));
    case "application/x-protobuf":
      return encodeProtobuf(name, message);
    default:
      return unreachable(encoding);
  }
}
