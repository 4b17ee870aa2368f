/**
 * The blobs of all clusters, in R2:
 *
 *   CLUSTER/ROLE/BLOB_DIGEST/PART_DIGEST   a gzipped part, which R2 has verified
 *   CLUSTER/ROLE/BLOB_DIGEST/index         the order of the parts
 *   CLUSTER/ROLE/BLOB_DIGEST/step-LIST     how far a commit of the parts with this hash has come
 *   CLUSTER/ROLE/transfer-ID/part-NAME     a part of a transfer, which is not a blob
 *
 * 1. A blob exists only if its index does, which is written last and deleted first.
 * 2. An index is written only if its parts give the blob's digest, so nobody can replace content.
 * 3. The index's time is that of the last request to keep the blob, to within an hour.
 * 4. Only a commit writes a step. Parts are named by their content, so a step is never out of date.
 */

import { blobErrors } from "../../api/blob-errors.ts";
import type { Checked } from "../../api/request.ts";
import {
  type BlobCommit,
  PART_BYTES,
  PARTS_WITHOUT_STEPS_MAX,
  STEP_PARTS,
  type UnfinishedCommit,
} from "../../protocol/files/blobs.ts";
import { err, ok } from "../../std/result.ts";
import { type Hash, nativeHash, ResumableHash, type SavedHash } from "./hashes.ts";

/** The part of R2's binding that is used. The test kit compiles the edge without its types. */
export interface BlobBucket {
  get(key: string): Promise<(BucketObject & ObjectBody) | null>;
  head(key: string): Promise<BucketObject | null>;
  put(key: string, value: ReadableStream | string | null, options?: object): Promise<unknown>;
  delete(keys: string | string[]): Promise<void>;
  list(options: object): Promise<{ objects: BucketObject[]; cursor?: string }>;
}

interface BucketObject {
  readonly key: string;
  readonly size: number;
  readonly uploaded: Date;
  readonly customMetadata?: Readonly<Record<string, string>>;
}

type ObjectBody = Pick<Response, "body" | "text" | "arrayBuffer">;

interface Step {
  /** The number of parts that `hash` has read. */
  readonly verified: number;
  readonly hash?: SavedHash;
}

type Reserve = (bytes: number) => Promise<Checked<void>>;

/** Unlike the web's streams, Node's zlib can limit its output. */
declare const process: {
  getBuiltinModule(name: "node:zlib"): { gunzipSync(data: Uint8Array, how: object): Uint8Array };
};

/** No digest starts with this, so the keys of transfers and blobs never meet. */
export const TRANSFER = "transfer-";
export const HOUR_MS = 3_600_000;
/** R2's limit. */
const DELETED_AT_ONCE = 1_000;
/** Content up to this size may be in Node's buffer pool, which also holds unrelated data. */
const POOLED_BYTES_MAX = 65_536;

export class StoredBlob {
  readonly #bucket: BlobBucket;
  readonly #digest: string;
  readonly #prefix: string;

  constructor(bucket: BlobBucket, name: { cluster: string; role: string; digest: string }) {
    this.#bucket = bucket;
    this.#digest = name.digest;
    this.#prefix = `${name.cluster}/${encodeURIComponent(name.role)}/${name.digest}/`;
  }

  /** Protects the blob from pruning for a day. False if it does not exist. */
  async keep(nowMs: number): Promise<boolean> {
    const index = await this.#bucket.get(`${this.#prefix}index`);
    if (index === null) return false;
    const [{ key, uploaded, customMetadata }, text] = [index, await index.text()];
    if (nowMs - uploaded.getTime() > HOUR_MS) await this.#bucket.put(key, text, { customMetadata });
    return (await this.#firstMissing(JSON.parse(text))) === undefined;
  }

  async uploadedParts(): Promise<readonly string[]> {
    const parts: string[] = [];
    for await (const page of pagesOf(this.#bucket, `${this.#prefix}sha256:`))
      parts.push(...page.map(({ key }) => key.slice(this.#prefix.length)));
    return parts;
  }

  /** `body` must have a known length. It passes through without being buffered. */
  async putPart(part: string, body: ReadableStream | null): Promise<Checked<void>> {
    try {
      await this.#bucket.put(this.#prefix + part, body, { sha256: part.slice("sha256:".length) });
      return ok(undefined);
    } catch (cause) {
      // R2's code for BadDigest.
      if (!String(cause).includes("(10037)")) throw cause;
      return invalid(`the body does not have the digest ${part}`);
    }
  }

  /** Calls `reserve` before it reads each part. The blob exists once no parts remain. */
  async commit(commit: BlobCommit, reserve: Reserve): Promise<Checked<UnfinishedCommit>> {
    const { parts, inSteps } = commit;
    if (inSteps && parts.length > STEP_PARTS) return await this.#step(commit, reserve);
    if (parts.length > PARTS_WITHOUT_STEPS_MAX)
      return invalid(`more than ${PARTS_WITHOUT_STEPS_MAX} parts need inSteps`);
    const hash = nativeHash();
    const read = await this.#hashParts(parts, hash, reserve);
    return read.ok ? await this.#writeIndex(commit, hash) : read;
  }

  /** `name`: a part's digest, or "index". */
  async read(name: string): Promise<ReadableStream | undefined> {
    return (await this.#bucket.get(this.#prefix + name))?.body ?? undefined;
  }

  async #step(commit: BlobCommit, reserve: Reserve): Promise<Checked<UnfinishedCommit>> {
    const { parts } = commit;
    const list = nativeHash();
    list.update(new TextEncoder().encode(parts.join()));
    const key = `${this.#prefix}step-${list.hex()}`;
    const stored = await (await this.#bucket.get(key))?.text();
    const before: Step = stored === undefined ? { verified: 0 } : JSON.parse(stored);
    const hash = new ResumableHash(before.hash);
    const verified = Math.min(before.verified + STEP_PARTS, parts.length);
    const read = await this.#hashParts(parts.slice(before.verified, verified), hash, reserve);
    if (!read.ok) return read;
    if (verified < parts.length) {
      await this.#bucket.put(key, JSON.stringify({ verified, hash: hash.save() } satisfies Step));
      return ok({ remaining: parts.length - verified });
    }
    const missing = await this.#firstMissing(parts);
    if (missing !== undefined) return partMissing(missing);
    const written = await this.#writeIndex(commit, hash);
    await this.#bucket.delete(key);
    return written;
  }

  /** Holds one part in memory at a time. */
  async #hashParts(parts: readonly string[], hash: Hash, reserve: Reserve): Promise<Checked<void>> {
    for (const part of parts) {
      const reserved = await reserve(3 * PART_BYTES);
      if (!reserved.ok) return reserved;
      const data = await (await this.#bucket.get(this.#prefix + part))?.arrayBuffer();
      if (data === undefined) return partMissing(part);
      const content = gunzip(data);
      if (!content) return invalid(`the part ${part} is not gzip of at most ${PART_BYTES} bytes`);
      hash.update(content);
      // This frees them at once, where V8 would let 100 MB pile up. Node 20 lacks the method.
      const buffers = content.length > POOLED_BYTES_MAX ? [data, content.buffer] : [data];
      for (const buffer of buffers) Object(buffer).transfer?.(0);
    }
    return ok(undefined);
  }

  async #writeIndex({ parts, layers }: BlobCommit, hash: Hash): Promise<Checked<UnfinishedCommit>> {
    if (`sha256:${hash.hex()}` !== this.#digest)
      return invalid(`the content does not have the digest ${this.#digest}`);
    const customMetadata = { layers: layers.map(shortDigest).join() };
    await this.#bucket.put(`${this.#prefix}index`, JSON.stringify(parts), { customMetadata });
    return ok({ remaining: 0 });
  }

  /** A concurrent prune, or a rule of the bucket, may have deleted parts. */
  async #firstMissing(parts: readonly string[]): Promise<string | undefined> {
    const present = new Set(await this.uploadedParts());
    return parts.find((part) => !present.has(part));
  }
}

function invalid(problem: string): Checked<never> {
  return err(blobErrors.BLOB_INVALID(problem));
}

function partMissing(part: string): Checked<never> {
  return invalid(`the part ${part} is missing; upload it again`);
}

function gunzip(part: ArrayBuffer): Uint8Array | undefined {
  const zlib = process.getBuiltinModule("node:zlib");
  try {
    return zlib.gunzipSync(new Uint8Array(part), { maxOutputLength: PART_BYTES });
  } catch {
    return undefined;
  }
}

/** Lets all layers fit into an object's metadata. A collision only keeps a blob for longer. */
export function shortDigest(digest: string): string {
  return digest.slice(-12);
}

export async function* pagesOf(
  bucket: BlobBucket,
  prefix: string,
  include = ["customMetadata"],
): AsyncIterable<BucketObject[]> {
  const options = { prefix, limit: DELETED_AT_ONCE, include };
  let cursor: string | undefined;
  do {
    const page = await bucket.list({ ...options, cursor });
    if (page.objects.length > 0) yield page.objects;
    cursor = page.cursor;
  } while (cursor);
}

export async function deleteBelow(bucket: BlobBucket, prefix: string): Promise<void> {
  for await (const page of pagesOf(bucket, prefix)) await bucket.delete(page.map(({ key }) => key));
}
