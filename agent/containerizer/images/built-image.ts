/** Reads an image that the cluster stores. Its configuration serves as its manifest. */

import { createHash } from "node:crypto";
import { err, type Result } from "../../../worker/std/result.ts";
import { objectOf, parseJson, strings } from "../docker/json.ts";
import { configObjection, type ImageConfig, parseConfig } from "./manifest.ts";
import type { Platform } from "./platforms.ts";
import type { RoleBlobs } from "./spec.ts";

const CONFIG_BYTES_MAX = 1024 ** 2;

/** The error is a clause. */
export async function readBuiltConfig(
  blobs: RoleBlobs,
  digest: string,
  { platforms, signal }: { readonly platforms: readonly Platform[]; readonly signal: AbortSignal },
): Promise<Result<ImageConfig, string>> {
  let bytes = Buffer.alloc(0);
  const append = async (part: Uint8Array): Promise<void> => {
    bytes = Buffer.concat([bytes, part]);
    if (bytes.length > CONFIG_BYTES_MAX) throw new Error("the image configuration exceeds 1 MiB");
  };
  const read = await blobs.download(digest, append, signal);
  if (!read.ok) return read;
  const content = bytes.toString();
  const objection = configObjection(content, platforms);
  if (objection !== undefined) return err(objection);
  return parseConfig(content, strings(objectOf(parseJson(content)?.rootfs).diff_ids).length);
}

/**
 * A role's layer in the agent's store. Under its plain digest, any image could list the layer and
 * get it from the store. No image can list this ID, and no layer's SHA-256 leads to its folder.
 */
export function privateLayerId(role: string, diffId: string): string {
  return `sha512:${createHash("sha512").update(`${role} ${diffId}`).digest("hex")}`;
}
