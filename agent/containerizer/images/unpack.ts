/** Unpacks a layer file into the store with the host's tar. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { open } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { BARE_ENVIRONMENT, describeExit, exitOf, runProgram } from "../../system/programs.ts";
import { BLOCK_BYTES, parseHeader } from "../../system/tar-blocks.ts";
import { LayerError, TRUNCATED } from "../../system/tar-members.ts";
import { LayerMembers } from "./layer-members.ts";
import type { ImageStore } from "./store.ts";

/** Far above any real layer; stops decompression bombs. */
const LAYER_BYTES_MAX = 64 * 1024 ** 3;

/** Keeps numeric owners, and the extended attributes that `layer-members.ts` passes on. */
const TAR = [
  ...["tar", "--extract", "--file=-", "--numeric-owner", "--same-owner", "--same-permissions"],
  ...["--xattrs", "--xattrs-include=*"],
] as const;

/** The formats that Docker accepts besides gzip. A zstd stream may begin with a skippable frame. */
const DECOMPRESSORS = [
  { program: "zstd", magic: /^(?:28b52ffd|5.2a4d18)/ },
  { program: "xz", magic: /^fd377a585a00/ },
  { program: "bzip2", magic: /^425a68/ },
] as const;

export async function unpackLayer(
  path: string,
  diffId: string,
  { store, signal }: { readonly store: ImageStore; readonly signal: AbortSignal },
  storedAs = diffId,
): Promise<Result<void, string>> {
  const folder = await store.temporaryFolder();
  const layer = new LayerMembers();
  try {
    const found = await extract(path, folder, { layer, signal });
    if (!found.ok) return found;
    if (found.value !== diffId) {
      if (!layer.hasEndMarker) throw new LayerError(TRUNCATED);
      return err(`layer digest mismatch: expected ${diffId}, got ${found.value}`);
    }
    const stdin = Readable.from(layer.structure());
    const finished = await runImageTool(TAR, { directory: folder, signal, stdin });
    if (stdin.errored instanceof LayerError) throw stdin.errored;
    if (!finished.ok) return finished;
    const synced = await runImageTool(["sync", "-f", folder], { directory: folder, signal });
    if (!synced.ok) return synced;
    await store.addLayer(folder, { diffId: storedAs, ...layer.facts });
    return ok(undefined);
  } catch (cause) {
    return err(cause instanceof LayerError ? `a layer: ${cause.message}` : errnoOf(cause));
  } finally {
    await store.discard(folder);
  }
}

/** Returns the digest of the uncompressed layer. */
async function extract(
  path: string,
  folder: string,
  { layer, signal }: { readonly layer: LayerMembers; readonly signal: AbortSignal },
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
  const members = Readable.from(layer.files(hashed(), LAYER_BYTES_MAX));
  const tar = await runImageTool([...TAR, "--recursive-unlink"], {
    directory: folder,
    signal: either,
    stdin: members,
  });
  // Stop the decompressor, which has lost its reader.
  if (!tar.ok) ended.abort();
  const uncompressed = await opened.done;
  const { errored } = members;
  // An input error is the cause of tar's error, so report it first.
  if (errored instanceof LayerError) throw errored;
  if (errored !== null && errnoOf(errored).startsWith("Z_")) {
    return err(`a layer cannot be decompressed (${errnoOf(errored)})`);
  }
  if (!tar.ok) return tar;
  return uncompressed.ok ? ok(`sha256:${hash.digest("hex")}`) : uncompressed;
}

interface Uncompressed {
  readonly bytes: AsyncIterable<Buffer>;
  /** The decompressor's outcome. */
  readonly done: Promise<Result<void, string>>;
}

/** Detects the compression from the magic bytes, because the media type is often wrong. */
async function openUncompressed(path: string, signal: AbortSignal): Promise<Uncompressed> {
  const file = await open(path, "r");
  const { buffer } = await file.read({ buffer: Buffer.alloc(BLOCK_BYTES), position: 0 });
  await file.close();
  // A plain archive begins with a file name, which may look like anything.
  const magic = parseHeader(buffer) ? "" : buffer.toString("hex");
  const stream = createReadStream(path);
  if (magic.startsWith("1f8b")) {
    const gunzip = createGunzip();
    // The reader of `gunzip` receives any error.
    pipeline(stream, gunzip).catch(() => {});
    return { bytes: gunzip, done: Promise.resolve(ok(undefined)) };
  }
  const program = DECOMPRESSORS.find((it) => it.magic.test(magic))?.program;
  if (program === undefined) return { bytes: stream, done: Promise.resolve(ok(undefined)) };
  stream.destroy();
  const child = spawn(program, ["-d", "-q", "-c", path], {
    env: BARE_ENVIRONMENT,
    signal,
    stdio: ["ignore", "pipe", "ignore"],
  });
  const done = exitOf(child).then((exit) => {
    if (exit.code === 0) return ok(undefined);
    if (exit.error === undefined) return err(`${program} cannot read a layer`);
    const advice = errnoOf(exit.error) === "ENOENT" ? "; run `rimrock-agent check` there" : "";
    return err(`${describeExit(program, exit)}${advice}`);
  });
  return { bytes: child.stdout, done };
}

/** `runProgram`, with advice added to the errors that an operator can fix. */
export const runImageTool: typeof runProgram = async (...call) => {
  const ran = await runProgram(...call);
  if (ran.ok) return ran;
  if (/no space left/i.test(ran.error))
    return err(
      `${ran.error}; free up disk space, or have the agent remove unused images with --image-gc-config`,
    );
  return /unrecognized option/i.test(ran.error) ? err(`${ran.error}; install GNU tar`) : ran;
};
