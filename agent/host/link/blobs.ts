/** Downloads a role's stored blobs (`protocol/files/blobs.ts`), with the machine's token. */

import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import { PART_BYTES } from "../../../worker/protocol/files/blobs.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { RoleBlobs } from "../../containerizer/images/spec.ts";
import { errnoOf } from "../../system/files.ts";
import { type Poster, postErrorText, refusalOf } from "./poster.ts";

/** For one part, which allows for 14 kB/s. */
const TIMEOUT_MS = 600_000;
/** About a minute in all, which outlasts a restart of the control plane. */
const PAUSES_MS = [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000];

export function blobsOf(poster: Poster, role: string): RoleBlobs {
  const download: RoleBlobs["download"] = async (digest, write, signal) => {
    const index = await get(poster, { role, digest }, signal);
    if (!index.ok) return index;
    const hash = createHash("sha256");
    for (const part of JSON.parse(index.value)) {
      const got = await get(poster, { role, digest, part }, signal);
      if (!got.ok) return got;
      const limits = { maxOutputLength: PART_BYTES, chunkSize: 1024 ** 2 };
      const content = await promisify(gunzip)(Buffer.from(got.value, "latin1"), limits);
      hash.update(content);
      await write(content);
    }
    const found = `sha256:${hash.digest("hex")}`;
    return found === digest
      ? ok(undefined)
      : err(`digest mismatch: expected ${digest}, got ${found}`);
  };
  return { role, download: (...call) => download(...call).catch((cause) => err(errnoOf(cause))) };
}

async function get(
  poster: Poster,
  query: Record<string, string>,
  signal: AbortSignal,
): Promise<Result<string, string>> {
  const path = `/agent-link/v1/blob?${new URLSearchParams(query)}`;
  const options = { method: "GET", timeoutMs: TIMEOUT_MS, encoding: "latin1", signal } as const;
  for (let attempt = 0; ; attempt++) {
    const got = await poster.post(path, "", options);
    if (got.ok) return got;
    const { error } = got;
    if (error.code === "REFUSED") return err(error.why);
    const isFinal = error.code === "STATUS" && error.status < 500 && error.status !== 429;
    if (isFinal || attempt === PAUSES_MS.length) {
      const why = postErrorText(error);
      const message = refusalOf(got)?.message?.replace(/\.$/, "");
      return err(message ?? `the download from the control plane failed (${why})`);
    }
    await sleep(PAUSES_MS[attempt], undefined, { signal });
  }
}
