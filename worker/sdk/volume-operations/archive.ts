/** Checks a volume's archive while it is downloaded. */

import type { Volume } from "../../protocol/services/volumes.ts";
import { fail, hostOf, reasonOf } from "./operation.ts";

/** Passes the archive on, and fails at its end unless gzip's checksum holds. */
export async function* verified(
  archive: ReadableStream<Uint8Array>,
  volume: Volume,
): AsyncGenerator<Uint8Array> {
  const gunzip = new DecompressionStream("gzip");
  const [reader, writer] = [archive.getReader(), gunzip.writable.getWriter()];
  const checked = gunzip.readable.pipeTo(new WritableStream());
  // It is awaited below, unless the download fails first.
  checked.catch(() => {});
  try {
    let bytes = 0;
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      bytes += piece.value.length;
      await writer.write(new Uint8Array(piece.value));
      yield piece.value;
    }
    if (bytes === 0) throw new Error("it is empty");
    await Promise.all([checked, writer.close()]);
  } catch (cause) {
    fail(
      `the archive of ${volume.name} is incomplete (${reasonOf(cause) || "invalid gzip data"}); ` +
        `try again, and see: rimrock agent logs ${hostOf(volume)}`,
    );
  } finally {
    void Promise.allSettled([reader.cancel(), writer.abort()]);
  }
}
