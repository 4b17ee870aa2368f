/** Uploads image layers and large files. Use it as `operator.blobs`. */

import type {
  BlobContents,
  MissingBlob,
  OfBlob,
  OfRole,
  OfTransfer,
  OfTransferPart,
} from "../protocol/files/blobs.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** These calls can take minutes, so only the signal limits them. */
type Slow = Required<CallOptions>;

/** `operator.blobs`: stores built images and large files. Every call is safe to repeat. */
export class Blobs extends RouteGroup {
  /** Returns the blobs that the role lacks, and keeps the others for at least a day. */
  async check(
    digests: readonly string[],
    options: OfRole & CallOptions = {},
  ): Promise<readonly MissingBlob[]> {
    return (await this.routes.call("POST /blobs/check", options, { digests })).missing;
  }

  /** Stores a gzipped part of a blob. `part` is the digest of `data`. */
  async putPart(
    data: Uint8Array<ArrayBuffer>,
    options: OfBlob & { part: string } & Slow,
  ): Promise<void> {
    await (await this.routes.open("PUT /blobs/part", options, data)).text();
  }

  /** Verifies the parts against the blob's digest, and makes the blob available to agents. */
  async commit(contents: BlobContents, options: OfBlob & Slow): Promise<void> {
    const body = { ...contents, inSteps: true };
    // Only the response to the last step is empty.
    while (await (await this.routes.open("POST /blobs/commit", options, body)).text());
  }

  /** For operators: returns a gzipped part or, without `part`, a JSON list of the blob's parts. */
  read(options: OfBlob & { part?: string | undefined } & Slow): Promise<Response> {
    return this.routes.open("GET /blobs/content", options);
  }

  /** Deletes the blobs that no definition names and that no `check` has kept in the last day. */
  async prune(options: OfRole & Slow): Promise<{ readonly deleted: number }> {
    return JSON.parse(await (await this.routes.open("POST /blobs/prune", options)).text());
  }

  /** Stores a part of a transfer. */
  async putTransfer(data: Uint8Array<ArrayBuffer>, options: OfTransferPart & Slow): Promise<void> {
    await (await this.routes.open("PUT /transfers", options, data)).text();
  }

  /** Returns a part of a transfer. */
  readTransfer(options: OfTransferPart & Slow): Promise<Response> {
    return this.routes.open("GET /transfers", options);
  }

  /** Deletes a part or, without `part`, the whole transfer. */
  async deleteTransfer(options: OfTransfer & { part?: string | undefined } & Slow): Promise<void> {
    await (await this.routes.open("DELETE /transfers", options)).text();
  }
}
