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

type ObjectBody = Pick<Response, "body" | "text">;

interface Gunzip extends AsyncIterable<Uint8Array> {
  write(data: Uint8Array, done: (error: unknown) => void): void;
  end(): void;
  destroy(cause: unknown): void;
}

/** Unlike the web's streams, Node's zlib stops when its reader does. */
declare const process: {
  getBuiltinModule(name: "node:zlib"): { createGunzip(options: object): Gunzip };
  getBuiltinModule(name: "node:crypto"): {
    createHash(name: "sha256"): { update(data: Uint8Array): void; digest(as: "hex"): string };
  };
};

const CHUNK_BYTES = 64 * 1024;
export const HOUR_MS = 3_600_000;
/** R2's limit. */
const DELETED_AT_ONCE = 1_000;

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

  async commit({ parts, layers }: BlobContents): Promise<Checked<void>> {
    const invalid = (problem: string) => err(blobErrors.BLOB_INVALID(problem));
    const hash = process.getBuiltinModule("node:crypto").createHash("sha256");
    for (const part of parts) {
      const body = await this.read(part);
      if (body === undefined) return invalid(`the part ${part} is missing; upload it again`);
      if (!(await gunzip(body, (chunk) => hash.update(chunk))))
        return invalid(`the part ${part} is not gzip of at most ${PART_BYTES} bytes`);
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

/** False for an invalid part. V8 frees small chunks much sooner than whole parts. */
async function gunzip(part: ReadableStream, use: (chunk: Uint8Array) => void): Promise<boolean> {
  const stream = process.getBuiltinModule("node:zlib").createGunzip({ chunkSize: 16 * 1024 });
  const reader = part.getReader({ mode: "byob" });
  const feed = async (): Promise<void> => {
    for (let buffer = new ArrayBuffer(CHUNK_BYTES); ; ) {
      const { done, value } = await reader.read(new Uint8Array(buffer));
      if (done) return stream.end();
      if (await new Promise((resolve) => stream.write(value, resolve))) return;
      buffer = value.buffer;
    }
  };
  feed().catch((cause) => stream.destroy(cause));
  let bytes = 0;
  try {
    for await (const chunk of stream) {
      bytes += chunk.length;
      if (bytes > PART_BYTES) return false;
      use(chunk);
    }
    return true;
  } catch (cause) {
    // Only zlib's errors have a code. R2's are worth a retry.
    if ("code" in Object(cause)) return false;
    throw cause;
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
