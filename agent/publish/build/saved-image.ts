/**
 * Reads layers from the output of `docker save`. Each of its layouts has a `manifest.json`. Up to
 * Docker 24 a repeated layer is a link, and containerd's image store keeps layers compressed.
 */

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import { pipeline } from "node:stream";
import { buffer, text } from "node:stream/consumers";
import { createGunzip } from "node:zlib";
import { fail } from "../../../worker/sdk/operation.ts";
import { BLOCK_BYTES, padded, parseHeader, parsePax } from "../../system/tar-blocks.ts";

const CHUNK_BYTES = 1024 ** 2;

interface Range {
  readonly start: number;
  readonly bytes: number;
}

export interface SavedLayer {
  /** Undefined if the archive has it compressed. */
  readonly bytes: number | undefined;
  /** Uncompressed. */
  read(): AsyncIterable<Uint8Array>;
}

/** The file has no name, so even `kill -9` frees its space. */
export async function openScratchFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `rimrock-image-${randomUUID()}`);
  const file = await open(path, "wx+", 0o600);
  await rm(path);
  return file;
}

/** Bottom layer first. Undefined for a layer that the manifest names but the archive omits. */
export async function savedLayers(file: FileHandle): Promise<readonly (SavedLayer | undefined)[]> {
  const [ranges, links] = [new Map<string, Range>(), new Map<string, string>()];
  let pax: ReadonlyMap<string, string> | undefined;
  for (let start = BLOCK_BYTES; ;) {
    const header = parseHeader(await readAt(file, start - BLOCK_BYTES, BLOCK_BYTES));
    if (header === undefined) break;
    const { name, type, link } = header;
    // From 8 GiB on, only the extended header before a member has its size.
    const range = { start, bytes: Number(pax?.get("size") ?? header.size) };
    pax = type === "x" ? parsePax(await buffer(chunksOf(file, range))) : undefined;
    if (type === "2") links.set(name, posix.join(name, "..", link));
    else ranges.set(name, range);
    start += padded(range.bytes) + BLOCK_BYTES;
  }
  const find = (name: string): Range | undefined => ranges.get(links.get(name) ?? name);
  const manifest = find("manifest.json") ?? fail("the output of docker save lacks manifest.json");
  const [{ Layers }]: [{ Layers: string[] }] = JSON.parse(await text(chunksOf(file, manifest)));
  return await Promise.all(Layers.map(find).map((range) => range && layerAt(file, range)));
}

async function layerAt(file: FileHandle, range: Range): Promise<SavedLayer> {
  const magic = (await readAt(file, range.start, 4)).toString("hex");
  const raw = (): AsyncIterable<Uint8Array> => chunksOf(file, range);
  // The reader of a pipeline's last stream receives its errors.
  const gunzip = () => pipeline(raw(), createGunzip({ chunkSize: CHUNK_BYTES }), () => {});
  if (magic.startsWith("1f8b")) return { bytes: undefined, read: gunzip };
  if (magic === "28b52ffd") return { bytes: undefined, read: () => unzstd(raw()) };
  return { bytes: range.bytes, read: raw };
}

async function* unzstd(input: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const child = spawn("zstd", ["-dc"], { stdio: ["pipe", "pipe", "inherit"] });
  const exit = new Promise((resolve) => child.on("error", resolve).on("close", resolve));
  pipeline(input, child.stdin, () => {});
  yield* child.stdout;
  if ((await exit) !== 0) fail("a layer of the image cannot be decompressed; is zstd installed?");
}

async function* chunksOf(file: FileHandle, { start, bytes }: Range): AsyncIterable<Uint8Array> {
  for (let at = 0; at < bytes; at += CHUNK_BYTES)
    yield await readAt(file, start + at, Math.min(CHUNK_BYTES, bytes - at));
}

async function readAt(file: FileHandle, position: number, bytes: number): Promise<Buffer> {
  return (await file.read({ buffer: Buffer.alloc(bytes), position })).buffer;
}
