/**
 * The blobs of all clusters, in R2:
 *
 *   CLUSTER/ROLE/BLOB_DIGEST/PART_DIGEST   a gzipped part, which R2 has verified
 *   CLUSTER/ROLE/BLOB_DIGEST/index         the order of the parts
 *
 * 1. A blob exists only if its index does, which is written last and deleted first.
 * 2. An index is written only if its parts give the blob's digest, so nobody can replace content.
 * 3. The index's time is that of the last request to keep the blob, to within an hour.
 */

import { blobErrors } from "../../api/blob-errors.ts";
import type { Checked } from "../../api/request.ts";
import { type BlobContents, PART_BYTES } from "../../protocol/blobs.ts";
import { err, ok } from "../../std/result.ts";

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
  readonly uploaded: Date;
  readonly customMetadata?: Readonly<Record<string, string>>;
}

type ObjectBody = Pick<Response, "body" | "text" | "arrayBuffer">;

/** Unlike the web's streams, Node's zlib can limit its output. */
declare const process: {
  getBuiltinModule(name: "node:zlib"): { gunzipSync(data: Uint8Array, how: object): Uint8Array };
  getBuiltinModule(name: "node:crypto"): {
    createHash(name: "sha256"): { update(data: Uint8Array): void; digest(as: "hex"): string };
  };
};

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
    // A concurrent prune, or a rule of the bucket, may have deleted parts.
    const present = await this.uploadedParts();
    return JSON.parse(text).every((part: string) => present.includes(part));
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
      return err(blobErrors.BLOB_INVALID(`the body does not have the digest ${part}`));
    }
  }

  /** Holds one part in memory at a time, and calls `reserve` before each. */
  async commit(
    { parts, layers }: BlobContents,
    reserve: (bytes: number) => Promise<Checked<void>>,
  ): Promise<Checked<void>> {
    const invalid = (problem: string) => err(blobErrors.BLOB_INVALID(problem));
    const hash = process.getBuiltinModule("node:crypto").createHash("sha256");
    for (const part of parts) {
      const reserved = await reserve(3 * PART_BYTES);
      if (!reserved.ok) return reserved;
      const data = await (await this.#bucket.get(this.#prefix + part))?.arrayBuffer();
      if (data === undefined) return invalid(`the part ${part} is missing; upload it again`);
      const content = gunzip(data);
      if (!content) return invalid(`the part ${part} is not gzip of at most ${PART_BYTES} bytes`);
      hash.update(content);
      // This frees them at once, where V8 would let 100 MB pile up. Node 20 lacks the method.
      const buffers = content.length > POOLED_BYTES_MAX ? [data, content.buffer] : [data];
      for (const buffer of buffers) Object(buffer).transfer?.(0);
    }
    if (`sha256:${hash.digest("hex")}` !== this.#digest)
      return invalid(`the content does not have the digest ${this.#digest}`);
    const customMetadata = { layers: layers.map(shortDigest).join() };
    await this.#bucket.put(`${this.#prefix}index`, JSON.stringify(parts), { customMetadata });
    return ok(undefined);
  }

  /** `name`: a part's digest, or "index". */
  async read(name: string): Promise<ReadableStream | undefined> {
    return (await this.#bucket.get(this.#prefix + name))?.body ?? undefined;
  }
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

export async function* pagesOf(bucket: BlobBucket, prefix: string): AsyncIterable<BucketObject[]> {
  const options = { prefix, limit: DELETED_AT_ONCE, include: ["customMetadata"] };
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
