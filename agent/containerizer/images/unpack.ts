/** From a file with one layer to a layer of the store, with the machine's tar. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { open } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../host/files.ts";
import { BARE_ENVIRONMENT, describeExit, exitOf, runProgram } from "../host/programs.ts";
import { LayerError, type LayerFacts, overlayMembers } from "./layer-members.ts";
import type { ImageStore } from "./store.ts";

/** Far beyond what anybody ships; bounds what a small file may become. */
const LAYER_BYTES_MAX = 64 * 1024 ** 3;

/**
 * Owners are the image's numbers; of extended attributes there are file capabilities and the mark
 * that `layer-members.ts` makes. The error is a clause.
 */
const TAR = [
  ...["tar", "--extract", "--file=-", "--numeric-owner", "--same-owner", "--same-permissions"],
  ...["--xattrs", "--xattrs-include=security.capability"],
  "--xattrs-include=trusted.overlay.opaque",
] as const;

export async function unpackLayer(
  path: string,
  diffId: string,
  { store, signal }: { readonly store: ImageStore; readonly signal: AbortSignal },
): Promise<Result<void, string>> {
  const folder = await store.temporaryFolder();
  const facts: LayerFacts = { bytes: 0, opaque: [], implied: [] };
  try {
    const found = await extract(path, folder, { facts, signal });
    if (!found.ok) return found;
    if (found.value !== diffId) {
      return err(`a layer's content has the digest ${found.value}, not ${diffId} as it should`);
    }
    const synced = await runImageTool(["sync", "-f", folder], { directory: folder, signal });
    if (!synced.ok) return synced;
    await store.addLayer(folder, { diffId, ...facts });
    return ok(undefined);
  } catch (cause) {
    return err(cause instanceof LayerError ? `a layer: ${cause.message}` : errnoOf(cause));
  } finally {
    await store.discard(folder);
  }
}

/** The digest of what was read, before it was compressed. */
async function extract(
  path: string,
  folder: string,
  { facts, signal }: { readonly facts: LayerFacts; readonly signal: AbortSignal },
): Promise<Result<string, string>> {
  const hash = createHash("sha256");
  const ended = new AbortController();
  const either = AbortSignal.any([signal, ended.signal]);
  const opened = await openUncompressed(path, either);
  const hashed = async function* (): AsyncGenerator<Buffer> {
    for await (const chunk of opened.bytes) {
      hash.update(chunk);
      yield chunk;
    }
  };
  const members = Readable.from(overlayMembers(hashed(), facts, { bytesMax: LAYER_BYTES_MAX }));
  const tar = await runImageTool(TAR, { directory: folder, signal: either, stdin: members });
  // Nobody reads on where tar has failed.
  if (!tar.ok) ended.abort();
  const uncompressed = await opened.done;
  const { errored } = members;
  // What it says of its end comes before what tar makes of that.
  if (errored instanceof LayerError) throw errored;
  if (errored !== null && errnoOf(errored).startsWith("Z_")) {
    return err(`a layer cannot be uncompressed (${errnoOf(errored)})`);
  }
  if (!tar.ok) return tar;
  return uncompressed.ok ? ok(`sha256:${hash.digest("hex")}`) : uncompressed;
}

interface Uncompressed {
  readonly bytes: AsyncIterable<Buffer>;
  /** How the program ended that uncompresses. */
  readonly done: Promise<Result<void, string>>;
}

/** What it is shows in its first bytes; what its manifest calls it is often wrong. */
async function openUncompressed(path: string, signal: AbortSignal): Promise<Uncompressed> {
  const file = await open(path, "r");
  const { buffer } = await file.read({ buffer: Buffer.alloc(4), position: 0 });
  await file.close();
  const magic = buffer.toString("hex");
  const stream = createReadStream(path);
  if (magic.startsWith("1f8b")) {
    const gunzip = createGunzip();
    // Whoever reads the latter is told of the former's end.
    pipeline(stream, gunzip).catch(() => {});
    return { bytes: gunzip, done: Promise.resolve(ok(undefined)) };
  }
  if (magic !== "28b52ffd") return { bytes: stream, done: Promise.resolve(ok(undefined)) };
  stream.destroy();
  const child = spawn("zstd", ["-d", "-q", "-c", path], {
    env: BARE_ENVIRONMENT,
    signal,
    stdio: ["ignore", "pipe", "ignore"],
  });
  const done = exitOf(child).then((exit) => {
    if (exit.code === 0) return ok(undefined);
    return err(exit.error === undefined ? "zstd cannot read a layer" : describeExit("zstd", exit));
  });
  return { bytes: child.stdout, done };
}

/** `runProgram`, with advice added to the errors that an operator can fix. */
export const runImageTool: typeof runProgram = async (...call) => {
  const ran = await runProgram(...call);
  if (ran.ok) return ran;
  if (/no space left/i.test(ran.error))
    return err(`${ran.error}; free some space, or prune images`);
  return /unrecognized option/i.test(ran.error) ? err(`${ran.error}; install GNU tar`) : ran;
};
