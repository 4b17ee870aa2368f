/**
 * Keeps a project's first data out of a volume that a restore leaves empty. A launch says so too,
 * but agents up to format 13 know only the volume's record, and the control plane has not seen the
 * first start of a service that was stopped before its upgrade.
 */

import { SENT_RECORD } from "../../protocol/files/project-files.ts";
import { sharedVolumesOf } from "../../protocol/services/run-spec.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import type { Context } from "../operation.ts";

const BLOCK_BYTES = 512;

/** `users`: the services that mount it. */
export async function preventSeed(
  { operator, signal }: Context,
  volume: Volume,
  users: readonly string[],
): Promise<void> {
  const specs = await Promise.all(users.map((id) => operator.services.get(id)));
  const folders = specs
    .flatMap(({ definition }) => sharedVolumesOf(definition))
    .flatMap(({ name, archive, subPath }) => (name === volume.path && archive && subPath) || []);
  if (folders.length === 0) return;
  const record = { versions: Object.fromEntries(folders.map((it) => [it, ""])) };
  await operator.volumes.upload(volume.id, [tarOf(SENT_RECORD, JSON.stringify(record))], {
    signal,
  });
}

/** An archive of one file with a short name. Source: the ustar format in pax(1). */
function tarOf(name: string, text: string): Uint8Array {
  const encoder = new TextEncoder();
  const content = encoder.encode(text);
  const tar = new Uint8Array((Math.ceil(content.length / BLOCK_BYTES) + 3) * BLOCK_BYTES);
  const put = (at: number, field: string): void => tar.set(encoder.encode(field), at);
  put(0, name);
  put(100, `0000600\0${"0000000\0".repeat(2)}${content.length.toString(8).padStart(11, "0")}`);
  // The time, the checksum as it counts for itself, and the type.
  put(136, `${"0".repeat(11)}\0${" ".repeat(8)}0`);
  put(257, "ustar\x0000");
  put(
    148,
    `${tar
      .reduce((sum, byte) => sum + byte)
      .toString(8)
      .padStart(6, "0")}\0`,
  );
  tar.set(content, BLOCK_BYTES);
  return tar;
}
