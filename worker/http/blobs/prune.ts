/**
 * Deletes the blobs that no stored definition names, and that no upload has asked for in a day.
 * A transfer goes a day after its last upload, like a blob that nothing names.
 * Only uploads add to the store, so their clients start this, and an idle cluster pays nothing.
 */

import { builtInNames } from "../../api/built-ins.ts";
import { linesOf } from "../../backup/lines.ts";
import { EXPORT_END, type FrameworkRecord } from "../../ports/built-in.ts";
import type { Cluster } from "../../ports/ports.ts";
import { type BlobBucket, deleteBelow, HOUR_MS, pagesOf, shortDigest, TRANSFER } from "./store.ts";

const KEPT_MS = 25 * HOUR_MS;
/** Each takes four subrequests. The next call deletes the rest. */
const DELETED_MAX = 100;
const DIGEST_LENGTH = "sha256:".length + 64;

/** Returns the number of deleted blobs. Does nothing within an hour of the last pass. */
export async function pruneBlobs(
  bucket: BlobBucket,
  { id, cluster, nowMs }: { id: string; cluster: Cluster; nowMs: number },
): Promise<number> {
  const isWithin = (ageMs: number, object: { readonly uploaded: Date } | null): boolean =>
    object !== null && nowMs - object.uploaded.getTime() < ageMs;
  const marker = `${id}/pruned`;
  if (isWithin(HOUR_MS, await bucket.head(marker))) return 0;
  await bucket.put(marker, "");
  const named = await namedDigests(cluster);
  const [prefixes, kept] = [new Map<string, string>(), new Set<string>()];
  for await (const page of pagesOf(bucket, `${id}/`)) {
    for (const object of page) {
      const [, role, digest] = object.key.split("/");
      if (digest === undefined) continue;
      // A client chooses a transfer's ID, which may end like the digest of a blob.
      const short = digest.startsWith(TRANSFER) ? digest : shortDigest(digest);
      prefixes.set(`${role}/${short}`, `${id}/${role}/${digest}/`);
      if (!named.has(short) && !isWithin(KEPT_MS, object)) continue;
      const layers = object.customMetadata?.layers?.split(",") ?? [];
      for (const each of [short, ...layers]) kept.add(`${role}/${each}`);
    }
  }
  let deleted = 0;
  for (const [name, prefix] of prefixes) {
    // An upload may have asked for it since the listing.
    if (kept.has(name) || isWithin(KEPT_MS, await bucket.head(`${prefix}index`))) continue;
    await bucket.delete(`${prefix}index`);
    await deleteBelow(bucket, prefix);
    if (++deleted === DELETED_MAX) break;
  }
  if (deleted === DELETED_MAX) await bucket.delete(marker);
  return deleted;
}

/** Searches the frameworks' whole stores, so it misses no old version, job or run. */
async function namedDigests(cluster: Cluster): Promise<ReadonlySet<string>> {
  const named = new Set<string>();
  for (const name of builtInNames) {
    const { body } = await cluster.framework(name).request({ type: "EXPORT", hasSecrets: true });
    let [text, hasEnded] = ["", false];
    for await (const line of body ? linesOf(body) : []) {
      hasEnded = line === EXPORT_END;
      if (hasEnded) break;
      const record: FrameworkRecord = JSON.parse(line);
      // A long text may be split in the middle of a digest.
      text = text.slice(-DIGEST_LENGTH) + (record.text ?? "");
      for (const [digest] of text.matchAll(/sha256:[\da-f]{64}/g)) named.add(shortDigest(digest));
    }
    if (!hasEnded) throw new Error(`the stored ${name} could not be read to the end`);
  }
  return named;
}
