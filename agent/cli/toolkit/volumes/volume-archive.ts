/** Checks a volume's archive while it is downloaded. */

import { once } from "node:events";
import { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import type { Volume } from "../../../../worker/protocol/services/volumes.ts";
import { fail } from "../command.ts";

/** Passes the archive on, and fails at its end unless gzip's checksum holds. */
export async function* verified(
  archive: ReadableStream<Uint8Array>,
  volume: Volume,
): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: 262_144 });
  const checked = pipeline(gunzip, new Writable({ write: (_data, _encoding, done) => done() }));
  // It is awaited below, unless the download fails first.
  checked.catch(() => {});
  try {
    for await (const piece of archive) {
      if (gunzip.errored) throw gunzip.errored;
      if (!gunzip.write(piece)) await once(gunzip, "drain");
      yield piece;
    }
    gunzip.end();
    await checked;
    if (gunzip.bytesWritten === 0) throw new Error("it is empty");
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    fail(
      `the archive of ${volume.name} is incomplete (${reason}); try again, ` +
        `and see: rimrock agent logs ${hostOf(volume)}`,
    );
  } finally {
    gunzip.destroy();
  }
}

export function hostOf({ hostname, agent_id }: Volume): string {
  return hostname ?? agent_id;
}
