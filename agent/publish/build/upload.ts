/** Uploads blobs (`protocol/files/blobs.ts`) to one role, without what the cluster already has. */

import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import {
  type MissingBlob,
  PART_BYTES,
  PARTS_WITHOUT_STEPS_MAX,
} from "../../../worker/protocol/files/blobs.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { fail } from "../../../worker/sdk/operation.ts";
import { megabytes } from "../../../worker/std/readable.ts";
import { digestOf } from "../../containerizer/images/manifest.ts";
import type { LocalContext } from "../context.ts";

const PARTS_AT_ONCE = 3;
const TIMEOUT_MS = 600_000;
/** R2 takes one write a second for a key. A minute in all outlasts a control plane's restart. */
const PAUSES_MS = [1_100, 2_000, 4_000, 8_000, 15_000, 30_000];
const PROGRESS_MS = 2_000;

export interface Content {
  /** For messages. */
  readonly name: string;
  /** If absent, the content is read twice. */
  readonly bytes?: number;
  readonly layers?: readonly string[];
  read(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

export class Uploader {
  readonly #context: LocalContext;
  readonly #role: string | undefined;
  hasUploaded = false;

  constructor(context: LocalContext, role: string | undefined) {
    this.#context = context;
    this.#role = role;
  }

  missing(digests: readonly string[]): Promise<readonly MissingBlob[]> {
    return this.#retry((options) => this.#context.operator.blobs.check(digests, options));
  }

  /** Sends nothing if any content is too large. */
  async upload(...blobs: readonly (readonly [MissingBlob, Content])[]): Promise<void> {
    const measured: [MissingBlob, Content, number][] = [];
    for (const [blob, content] of blobs)
      measured.push([blob, content, await checkedSize(blob, content)]);
    for (const each of measured) await this.#send(...each);
  }

  async #send(
    { digest, parts: stored }: MissingBlob,
    content: Content,
    bytes: number,
  ): Promise<void> {
    const context = this.#context;
    const { name, layers = [] } = content;
    const [parts, known]: [string[], Set<string>] = [[], new Set(stored)];
    let [doneBytes, sentBytes, reportedMs] = [0, 0, performance.now()];
    if (stored.length > 0) context.onProgress?.(`Resuming the upload of ${name}`);
    // The senders share one generator, which the first failure ends for all.
    const pieces = piecesOf(content);
    const send = async (): Promise<void> => {
      for await (const [index, piece] of pieces) {
        // Higher levels are slower than a good uplink, and save only a tenth.
        const data = await promisify(gzip)(piece, { level: 1, chunkSize: 1024 ** 2 });
        const part = digestOf(data);
        parts[index] = part;
        if (!known.has(part)) {
          known.add(part);
          await this.#retry((how) =>
            context.operator.blobs.putPart(data, { ...how, digest, part }),
          );
          sentBytes += data.length;
        }
        doneBytes += piece.length;
        if (performance.now() - reportedMs < PROGRESS_MS) continue;
        reportedMs = performance.now();
        context.onProgress?.(`Uploading ${name}: ${megabytes(doneBytes)} of ${megabytes(bytes)}`);
      }
    };
    await Promise.all(Array.from({ length: PARTS_AT_ONCE }, send));
    if (parts.length > 10) context.onProgress?.(`Verifying ${name}`);
    await this.#retry((how) =>
      context.operator.blobs.commit({ parts, layers }, { ...how, digest }),
    ).catch((error: unknown) => {
      if (!SchedulerError.is(error) || error.status !== 400) throw error;
      fail(`${name} may have changed meanwhile; run the command again. ${error.serverMessage}`);
    });
    this.hasUploaded = true;
    const sizes = content.layers ? "" : `: ${megabytes(doneBytes)} (${megabytes(sentBytes)} sent)`;
    context.onProgress?.(`Uploaded ${name}${sizes}`);
  }

  /** A failure must not stop a deployment, and a later upload tries again. */
  async prune(): Promise<void> {
    await this.#context.operator.blobs
      .prune({ role: this.#role, signal: AbortSignal.timeout(TIMEOUT_MS) })
      .catch((error: Error) =>
        this.#context.onWarning?.(`unused images were not deleted: ${error.message}`),
      );
  }

  async #retry<T>(
    call: (options: { role: string | undefined; signal: AbortSignal }) => Promise<T>,
  ): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      try {
        return await call({ role: this.#role, signal });
      } catch (error) {
        if (!SchedulerError.is(error) || !(error.retryable || signal.aborted)) throw error;
        if (attempt === PAUSES_MS.length)
          fail(`the upload failed; run the command again to resume it: ${error.message}`);
        if (attempt === 1) this.#context.onWarning?.(`retrying the upload: ${error.message}`);
        await sleep(PAUSES_MS[attempt]);
      }
    }
  }
}

async function checkedSize({ maxBytes }: MissingBlob, content: Content): Promise<number> {
  const limit = maxBytes ?? PARTS_WITHOUT_STEPS_MAX * PART_BYTES;
  let bytes = content.bytes ?? 0;
  if (content.bytes === undefined) {
    for await (const chunk of content.read()) {
      bytes += chunk.length;
      if (bytes > limit) break;
    }
  }
  if (bytes <= limit) return bytes;
  const advice =
    maxBytes === undefined ? "upgrade the control plane" : "split it in the Dockerfile";
  return fail(
    `${content.name} is larger than the limit of ${limit / 1e9} GB; ${advice}, or use --registry`,
  );
}

/** Cuts at fixed offsets, so that a repeated upload has the same parts. */
async function* piecesOf(content: Content): AsyncGenerator<readonly [number, Buffer]> {
  let [index, length, piece] = [0, 0, Buffer.allocUnsafe(PART_BYTES)];
  for await (const chunk of content.read()) {
    for (let from = 0; from < chunk.length;) {
      const taken = chunk.subarray(from, from + PART_BYTES - length);
      piece.set(taken, length);
      [from, length] = [from + taken.length, length + taken.length];
      if (length < PART_BYTES) continue;
      yield [index++, piece];
      [length, piece] = [0, Buffer.allocUnsafe(PART_BYTES)];
    }
  }
  if (length > 0) yield [index, piece.subarray(0, length)];
}
