/**
 * The S3-compatible bucket with the last output of tasks. Its objects are plain text:
 *
 *   <cluster>/<agent>/<framework>/<task>/<container>/stdout
 *
 * An object's metadata names the sandbox's owner, so reading it needs no memory of the task.
 */

import { AwsV4Signer } from "aws4fetch";
import { PLAIN_TEXT } from "../api/answer.ts";
import type { Place } from "../api/permission.ts";
import type { BucketSettings } from "../config/output.ts";
import { describeBucketAnswer } from "../protocol/files/task-output.ts";
import type * as link from "../protocol/link/messages.ts";
import { decodeBase64, encodeBase64 } from "../protocol/wire/base64.ts";
import { decodeUtf8, encodeUtf8 } from "../protocol/wire/utf8.ts";
import { retryLostConnection } from "../runtime/lost-connection.ts";
import { hexOf } from "../std/binary.ts";
import { err, ok, type Result } from "../std/result.ts";

export interface ObjectName
  extends Pick<link.OutputFile, "framework" | "task" | "container" | "stream"> {
  readonly cluster: string;
  readonly agent: string;
}

export interface StoredOutput {
  readonly place: Place;
  readonly skippedBytes: number;
  readonly data: Uint8Array;
}

const OWNER = "x-amz-meta-owner";
const USER = "x-amz-meta-user";
const SKIPPED = "x-amz-meta-skipped";
const UPLOAD_SECONDS = 600;
const READ_TIMEOUT_MS = 15_000;

export class Bucket {
  readonly tailBytes: number;
  readonly #settings: BucketSettings;
  readonly #send: (request: Request) => Promise<Response>;
  /** One derived key a day. */
  readonly #signingKeys = new Map<string, ArrayBuffer>();

  constructor(settings: BucketSettings, send = (request: Request) => fetch(request)) {
    this.tailBytes = settings.tailBytes;
    this.#settings = settings;
    this.#send = send;
  }

  /** The signature covers the name, the length and the metadata. */
  async signUpload(file: link.OutputFile & ObjectName): Promise<link.OutputUpload> {
    const headers = {
      "content-length": String(file.bytes),
      "content-type": PLAIN_TEXT,
      [SKIPPED]: String(file.skipped_bytes),
      ...(file.owner && { [OWNER]: encodeBase64(encodeUtf8(file.owner)) }),
      ...(file.user && { [USER]: encodeBase64(encodeUtf8(file.user)) }),
    };
    const url = `${await this.#urlOf(file)}?X-Amz-Expires=${UPLOAD_SECONDS}`;
    const signed = await this.#sign({ url, method: "PUT", headers, signQuery: true });
    return {
      url: signed.url.href,
      headers: Object.entries(headers).map(([key, value]) => ({ key, value })),
    };
  }

  /** Undefined if there is no such object. The error continues "The bucket ...". */
  async read(name: ObjectName): Promise<Result<StoredOutput | undefined, string>> {
    const { url, headers } = await this.#sign({ url: await this.#urlOf(name) });
    const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
    try {
      const answer = await retryLostConnection(() =>
        this.#send(new Request(url.href, { headers, signal, redirect: "manual" })),
      );
      if (answer.ok) return ok(await storedIn(answer));
      const why = describeBucketAnswer(answer.status, await answer.text());
      return why.endsWith(" NoSuchKey") ? ok(undefined) : err(why);
    } catch {
      return err(signal.aborted ? "did not respond in time" : "cannot be reached");
    }
  }

  /** Uploads an object as an agent would, reads it back, and deletes it. The error is a clause. */
  async roundTrip(cluster: string): Promise<Result<void, string>> {
    const name = { cluster, agent: "check", framework: "check", task: "check", stream: "stdout" };
    const body = crypto.randomUUID();
    const upload = await this.signUpload({ ...name, bytes: body.length, skipped_bytes: 0n });
    const headers = (upload.headers ?? []).map(({ key, value }): [string, string] => [key, value]);
    const stored = await this.#change(upload.url, { method: "PUT", headers, body });
    if (!stored.ok) return err(`at an upload, it ${stored.error}`);
    const read = await this.read(name);
    const removal = await this.#sign({ url: await this.#urlOf(name), method: "DELETE" });
    const removed = await this.#change(removal.url.href, {
      method: "DELETE",
      headers: removal.headers,
    });
    if (!read.ok) return err(`at a download, it ${read.error}`);
    if (new TextDecoder().decode(read.value?.data) !== body)
      return err("it did not return the uploaded object");
    return removed.ok ? removed : err(`at a deletion, it ${removed.error}`);
  }

  async #change(url: string, init: RequestInit): Promise<Result<void, string>> {
    const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
    try {
      const answer = await retryLostConnection(() =>
        this.#send(new Request(url, { ...init, signal, redirect: "manual" })),
      );
      const text = await answer.text();
      return answer.ok ? ok(undefined) : err(describeBucketAnswer(answer.status, text));
    } catch {
      return err(signal.aborted ? "did not respond in time" : "cannot be reached");
    }
  }

  #sign(request: {
    url: string;
    method?: string;
    headers?: Record<string, string>;
    signQuery?: true;
  }) {
    const { keyId, secret, region } = this.#settings;
    return new AwsV4Signer({
      ...request,
      accessKeyId: keyId,
      secretAccessKey: secret.reveal(),
      service: "s3",
      region,
      allHeaders: true,
      cache: this.#signingKeys,
    }).sign();
  }

  async #urlOf({
    cluster,
    agent,
    framework,
    task,
    container,
    stream,
  }: ObjectName): Promise<string> {
    const names = [cluster, agent, framework, task, container ?? "unstarted", stream];
    return [this.#settings.url, ...(await Promise.all(names.map(segmentOf)))].join("/");
  }
}

/** A long or unusual id becomes its digest: stores limit a key's length and differ in escaping. */
async function segmentOf(id: string): Promise<string> {
  if (/^[A-Za-z0-9][\w.-]{0,127}$/.test(id)) return id;
  return `_${hexOf(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(id))))}`;
}

async function storedIn(answer: Response): Promise<StoredOutput> {
  const [owner, user] = [OWNER, USER].map((name) => {
    const bytes = decodeBase64(answer.headers.get(name) ?? "");
    return (bytes.ok && decodeUtf8(bytes.value)) || undefined;
  });
  return {
    place: { owner, user },
    skippedBytes: Number(answer.headers.get(SKIPPED)) || 0,
    data: new Uint8Array(await answer.arrayBuffer()),
  };
}
