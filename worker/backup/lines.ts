import { REQUEST_BYTES } from "../protocol/limits.ts";

/**
 * The lines of a stream, without a byte order mark, line ends and empty lines. A line that no
 * request could carry comes in pieces, which bounds the memory that a foreign file takes.
 */
export async function* linesOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  let open = "";
  for await (const piece of bytes) {
    const [first = "", ...others] = decoder.decode(piece, { stream: true }).split(/[\r\n]/);
    const lines = [open + first, ...others];
    open = open.length > REQUEST_BYTES ? "" : (lines.pop() ?? "");
    yield* lines.filter((line) => line !== "");
  }
  if (open !== "") yield open;
}
