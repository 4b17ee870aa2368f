/**
 * Passes flags to workerd's V8. workerd takes them only from its configuration, a Cap'n Proto
 * message, and the pinned Miniflare has no option for them. So this adds them to the message
 * (https://capnproto.org/encoding.html).
 */
import { assert } from "../../worker/std/assert.ts";

type Miniflare = Pick<typeof import("miniflare"), "Runtime" | "serializeConfig">;

const WORD_BYTES = 8;
/** In the first segment, after the root pointer, the data word, `services` and `sockets`. */
const FLAGS_WORD = 4;
const FAR_POINTER = 2;

/** Applies to every workerd that this process starts, until the returned function is called. */
export function passV8Flags(miniflare: Miniflare, v8Flags: readonly string[]): () => void {
  const { prototype } = miniflare.Runtime;
  const { updateConfig } = prototype;
  const flags = miniflare.serializeConfig({ v8Flags: [...v8Flags] });
  prototype.updateConfig = function (config, ...rest) {
    return updateConfig.call(this, withFlags(config, flags), ...rest);
  };
  return () => {
    prototype.updateConfig = updateConfig;
  };
}

/** Appends the one segment of `flags`, and points from the configuration to the list in it. */
function withFlags(config: Buffer, flags: Buffer): Buffer {
  const segments = segmentsOf(config);
  const [first] = segments;
  const [added, ...more] = segmentsOf(flags);
  assert(first !== undefined && added !== undefined && more.length === 0, "the flags are short");
  assert(first.readBigUInt64LE() === added.readBigUInt64LE(), "both roots have the same layout");
  const at = FLAGS_WORD * WORD_BYTES;
  assert(first.readBigUInt64LE(at) === 0n, "Miniflare sets no V8 flags of its own");
  assert(added.readBigUInt64LE(at) !== 0n, "the flags are the third pointer of the root");
  first.writeUInt32LE((FLAGS_WORD << 3) | FAR_POINTER, at);
  first.writeUInt32LE(segments.length, at + 4);
  return messageOf([...segments, added]);
}

function tableBytes(segmentCount: number): number {
  return Math.ceil((segmentCount + 1) / 2) * WORD_BYTES;
}

function segmentsOf(message: Buffer): Buffer[] {
  const count = message.readUInt32LE() + 1;
  let end = tableBytes(count);
  return Array.from({ length: count }, (_, index) => {
    const start = end;
    end += message.readUInt32LE(4 * (index + 1)) * WORD_BYTES;
    return message.subarray(start, end);
  });
}

function messageOf(segments: readonly Buffer[]): Buffer {
  const table = Buffer.alloc(tableBytes(segments.length));
  table.writeUInt32LE(segments.length - 1);
  for (const [index, { length }] of segments.entries())
    table.writeUInt32LE(length / WORD_BYTES, 4 * (index + 1));
  return Buffer.concat([table, ...segments]);
}
