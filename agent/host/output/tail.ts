/** Reads the end of a task's log, with the file API's guards against what a task has planted. */
import { withFile } from "../../system/files.ts";
import { type FilesRoot, openSandboxFile } from "../files.ts";

export interface Tail {
  readonly data: Uint8Array;
  /** What the sandbox has before `data`. */
  readonly skippedBytes: number;
}

/** A task can create any number of files that look rotated. */
const FILES_MAX = 100;
/** The most to give up for starting with a whole line. */
const BROKEN_LINE_BYTES = 512;
const LINE_FEED = 0x0a;

/** Includes rotated files. Undefined if there is no such log. Throws if a later try may work. */
export async function readTail(
  root: FilesRoot,
  path: string,
  bytesMax: number,
): Promise<Tail | undefined> {
  const pieces: Uint8Array[] = [];
  // One more byte shows whether the tail starts a line.
  let left = bytesMax + 1;
  let total = 0;
  for (let number = 0; number < FILES_MAX; number++) {
    const end = await readEnd(root, number === 0 ? path : `${path}.${number}`, left);
    if (end === undefined) break;
    pieces.unshift(end.data);
    left -= end.data.length;
    total = Math.min(total + end.skippedBytes + end.data.length, Number.MAX_SAFE_INTEGER);
  }
  if (pieces.length === 0) return undefined;
  const all = Buffer.concat(pieces);
  const data = left > 0 ? all : all.subarray(cleanStart(all));
  return { data, skippedBytes: total - data.length };
}

async function readEnd(root: FilesRoot, path: string, bytesMax: number): Promise<Tail | undefined> {
  const opened = await openSandboxFile(root, path);
  if (!opened.ok) {
    const { error } = opened;
    if (error.code === "FAILED" && error.errno !== "EACCES") throw new Error(error.errno);
    return undefined;
  }
  return await withFile(Promise.resolve(opened.value.file), async (file) => {
    const { nlink, size } = await file.stat();
    // A hard link could lead to another user's file.
    if (nlink > 1 || !Number.isSafeInteger(size)) return undefined;
    const buffer = Buffer.alloc(Math.min(size, bytesMax));
    const skippedBytes = size - buffer.length;
    const { bytesRead } = await file.read(buffer, 0, buffer.length, skippedBytes);
    return { data: buffer.subarray(0, bytesRead), skippedBytes };
  });
}

/** The start of a line if one is near, or else of a UTF-8 character. At least 1. */
function cleanStart(bytes: Uint8Array): number {
  const line = bytes.subarray(0, BROKEN_LINE_BYTES).indexOf(LINE_FEED);
  const character = bytes.subarray(1, 5).findIndex((byte) => (byte & 0xc0) !== 0x80);
  return 1 + (line >= 0 ? line : Math.max(character, 0));
}
