/** Downloads one file over HTTP or HTTPS. */

import type { FileHandle } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import type { Readable } from "node:stream";
import { USER_AGENT } from "../../../worker/protocol/user-agent.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Outward } from "../../http-client/outward.ts";
import { sendRequest } from "../../http-client/send.ts";
import { describeTransferError } from "../../system/files.ts";

export interface DownloadLimits {
  /** A download fails after this long without a byte. */
  readonly stallMs: number;
  readonly bytesMax: number;
  readonly redirectsMax: number;
}

export interface DownloadOptions {
  readonly limits: DownloadLimits;
  readonly signal: AbortSignal;
  readonly outward: Outward;
  /** Called for each chunk with the bytes so far, and the total if the server sent it. */
  readonly progress?: (bytes: number, total: number | undefined) => void;
}

/** The error is a clause. */
export async function download(
  from: URL,
  file: FileHandle,
  { limits, signal, outward, progress }: DownloadOptions,
): Promise<Result<void, string>> {
  let url = from;
  for (let redirects = 0; redirects <= limits.redirectsMax; redirects++) {
    const stall = { happened: false };
    const answered = await ask(url, stall, { limits, signal, outward });
    if (!answered.ok) return answered;
    const response = answered.value;
    const status = response.statusCode ?? 0;
    const { location } = response.headers;
    if (status >= 300 && status < 400 && location !== undefined) {
      response.destroy();
      const next = redirected(url, location);
      if (!next.ok) return next;
      url = next.value;
      continue;
    }
    if (status === 200) {
      const length = response.headers["content-length"];
      const total = length === undefined ? undefined : Number(length);
      const written = await writeBounded(response, file, {
        bytesMax: limits.bytesMax,
        progress: (bytes) => progress?.(bytes, total),
      });
      // To the body's reader, a stall looks like a broken connection.
      return stall.happened ? err(stalled(limits.stallMs)) : written;
    }
    response.destroy();
    return err(`HTTP ${status}`);
  }
  return err(`the request was redirected more than ${limits.redirectsMax} times`);
}

/** The error is a clause. */
export async function writeBounded(
  from: Readable,
  file: FileHandle,
  options: { readonly bytesMax: number; readonly progress?: (bytes: number) => void },
): Promise<Result<void, string>> {
  const { bytesMax, progress } = options;
  let bytes = 0;
  try {
    for await (const chunk of from) {
      bytes += chunk.length;
      if (bytes > bytesMax) return err(`the file is larger than the limit of ${bytesMax} bytes`);
      // Unlike `write`, this always writes the whole chunk.
      await file.appendFile(chunk);
      progress?.(bytes);
    }
    return ok(undefined);
  } catch (cause) {
    return err(describeTransferError(cause));
  }
}

/** Accept the headers that curl accepts: bare line feeds, folded or long lines, two lengths. */
const LENIENT = { insecureHTTPParser: true, maxHeaderSize: 1024 * 1024 } as const;

function ask(
  url: URL,
  stall: { happened: boolean },
  { signal, outward, limits }: DownloadOptions,
): Promise<Result<IncomingMessage, string>> {
  return sendRequest(url, {
    ...LENIENT,
    // Ask for the raw bytes: the file's name determines how it is unpacked.
    headers: { accept: "*/*", "accept-encoding": "identity", "user-agent": USER_AGENT },
    agent: outward.agentFor(url),
    signal,
    isRepeatable: true,
    timeout: limits.stallMs,
    onAttempt: (sent) =>
      sent.once("timeout", () => {
        stall.happened = true;
        sent.destroy(new Error(stalled(limits.stallMs)));
      }),
  }).then(ok, (cause) => err(describeTransferError(cause)));
}

function stalled(ms: number): string {
  return `no data received for ${ms / 1_000} s`;
}

function redirected(from: URL, location: string): Result<URL, string> {
  if (!URL.canParse(location, from.href))
    return err(`the server redirected to the invalid URL '${location}'`);
  const url = new URL(location, from);
  // Keep the URI's credentials only within the same origin.
  if (url.origin === from.origin && url.username === "") {
    url.username = from.username;
    url.password = from.password;
  }
  if (url.protocol === "http:" || url.protocol === "https:") return ok(url);
  return err(`the server redirected to the unsupported protocol '${url.protocol}'`);
}
