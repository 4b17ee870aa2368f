/**
 * Downloads files into a local folder. Remote names are untrusted: nothing is written outside the
 * folder or through a link inside it. Names that are not UTF-8 keep their bytes.
 */
import * as fs from "node:fs";
import { join } from "node:path";
import { fileNameBytes } from "../../../../worker/protocol/files/file-name.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AgentPlace } from "../../../../worker/sdk/task-io/agent-files.ts";
import { readPieces } from "../../../../worker/sdk/task-io/read-pieces.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";

function onDisk(path: string): Buffer {
  return Buffer.from(fileNameBytes(path));
}

/** Marks an incomplete download. */
export const PART_SUFFIX = ".rimrock-part";

/** Does not follow links. Undefined if the path does not exist. */
function localStat(path: string): fs.Stats | undefined {
  return fs.lstatSync(onDisk(path), { throwIfNoEntry: false });
}

/** Whether both paths exist and lead to one file. */
export function isSameFile(first: string, second: string): boolean {
  // Windows drives under WSL have inode numbers that a `number` would round.
  const options = { bigint: true, throwIfNoEntry: false } as const;
  const [a, b] = [first, second].map((path) => fs.lstatSync(onDisk(path), options));
  return a !== undefined && a.ino === b?.ino && a.dev === b.dev;
}

/** The path of `name` in a folder of ours. The error is a sentence. */
export function pathIn(folder: string, name: string): Result<string, string> {
  if (name === "" || name === "." || name === ".." || /[/\0]/.test(name)) {
    return err(
      `did not download "${name}": a file with that name would be written outside ${folder}`,
    );
  }
  return ok(join(folder, name));
}

/** Creates the folder unless it exists. */
export function makeFolder(path: string): Result<void, string> {
  const facts = localStat(path);
  if (facts === undefined) fs.mkdirSync(onDisk(path), { recursive: true });
  else if (facts.isSymbolicLink())
    return err(
      `local path ${path} is a symbolic link, which is not followed; remove it, or choose another target`,
    );
  else if (!facts.isDirectory())
    return err(
      `local path ${path} exists and is not a directory; move it, or choose another target`,
    );
  return ok(undefined);
}

/** Opens a partial download for reading and appending. */
function openPart(path: string): Result<number, string> {
  const { O_CREAT, O_NOFOLLOW, O_RDWR } = fs.constants;
  const facts = localStat(path);
  if (facts !== undefined && !facts.isFile())
    return err(`local path ${path} is not a regular file; move it, or choose another target`);
  return ok(fs.openSync(onDisk(path), O_RDWR | O_CREAT | O_NOFOLLOW, 0o600));
}

/** How much of a partial download is compared with the remote file. */
const COMPARED_BYTES = 64 * 1024;

/** One resumable download from an agent. */
interface Fetch {
  readonly agentId: string;
  readonly file: mesos.FileInfo;
  readonly to: string;
  /** Replace a local file that differs. */
  readonly force: boolean;
}

interface Fetched {
  /** Transferred by this call. */
  readonly bytes: number;
  readonly wasHere: boolean;
}

/** The error is a sentence. `onProgress` gets the bytes so far and the total. */
export async function fetchFile(
  operator: Operator,
  { agentId, file, to, force }: Fetch,
  onProgress: (bytes: number, size: number) => void,
): Promise<Result<Fetched, string>> {
  const changedMs = Number((file.mtime?.nanoseconds ?? 0n) / 1_000_000n);
  const here = localStat(to);
  if (here !== undefined && !force) {
    const isSame =
      here.isFile() && BigInt(here.size) === file.size && sameTime(here.mtimeMs, changedMs);
    if (isSame) return ok({ bytes: 0, wasHere: true });
    return err(`local file ${to} already exists and differs; use --force to overwrite it`);
  }
  if (here?.isDirectory())
    return err(`local path ${to} is a directory; move it, or choose another target`);
  const part = `${to}${PART_SUFFIX}`;
  const opened = openPart(part);
  if (!opened.ok) return opened;
  const descriptor = opened.value;
  let bytes = 0;
  try {
    const place = { agentId, path: file.path };
    let at = await resumeAt(operator, place, descriptor);
    fs.ftruncateSync(descriptor, at);
    for await (const { data, size } of readPieces(operator, place, { from: at })) {
      for (let from = 0; from < data.length;) {
        from += fs.writeSync(descriptor, data, from, data.length - from, at + from);
      }
      at += data.length;
      bytes += data.length;
      onProgress(at, size);
    }
    // Grant no more than a local file would get, and drop set-user-id.
    fs.fchmodSync(descriptor, (file.mode ?? 0o600) & 0o777 & ~process.umask());
  } catch (error) {
    // An empty part is of no use for resuming.
    if (fs.fstatSync(descriptor).size === 0) fs.unlinkSync(onDisk(part));
    throw error;
  } finally {
    fs.closeSync(descriptor);
  }
  const seconds = (changedMs || Date.now()) / 1_000;
  fs.utimesSync(onDisk(part), seconds, seconds);
  // A rename replaces a link itself, never its target.
  fs.renameSync(onDisk(part), onDisk(to));
  return ok({ bytes, wasHere: false });
}

/** The offset to resume at; 0 unless the local part matches the remote file. */
async function resumeAt(
  operator: Operator,
  { agentId, path }: AgentPlace,
  descriptor: number,
): Promise<number> {
  const { size } = fs.fstatSync(descriptor);
  if (size === 0) return 0;
  const tail = Buffer.alloc(Math.min(size, COMPARED_BYTES));
  const here = tail.subarray(0, fs.readSync(descriptor, tail, 0, tail.length, size - tail.length));
  const range = { path, offset: size - here.length, length: here.length };
  const { data } = await operator.readFile(agentId, range);
  return Buffer.compare(data, here) === 0 ? size : 0;
}

/** Not every file system keeps the milliseconds. */
function sameTime(a: number, b: number): boolean {
  return Math.floor(a / 1_000) === Math.floor(b / 1_000);
}
