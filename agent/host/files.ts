/**
 * Reads sandboxes for operators. A path names a run and a place below it:
 *
 *   /frameworks/<framework>/executors/<executor>/runs/<container or latest>[/...]
 *   <work directory>/slaves/<agent>/frameworks/...                                  (the real path)
 *
 * `/slave` is a sandbox of the agent's own, with its log.
 *
 * Invariant: nothing outside that run's own sandbox is ever read, whatever links a task plants
 * there. The path is resolved first and what was opened is checked again through /proc, because a
 * task can exchange a folder for a link in between. Nothing blocks: a pipe or a device is refused.
 *
 * File names may contain any bytes. Internally a path has one character per byte (latin1);
 * `file-name.ts` defines how the API shows it.
 */

import { type BigIntStats, constants, lstatSync } from "node:fs";
import {
  type FileHandle,
  lstat,
  open,
  readdir,
  readFile,
  readlink,
  realpath,
  stat,
} from "node:fs/promises";
import { join } from "node:path";
import { fileNameBytes, fileNameText } from "../../worker/protocol/files/file-name.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { getent } from "../containerizer/supervisor/users.ts";
import { errnoOf } from "../system/files.ts";
import { logFileName, logFolder } from "./log-file.ts";
import type { SandboxPlace } from "./sandbox.ts";

export type FilesError =
  | { readonly code: "NOT_FOUND"; readonly path: string }
  | { readonly code: "NOT_A_FILE"; readonly path: string }
  | { readonly code: "NOT_A_DIRECTORY"; readonly path: string }
  | { readonly code: "FAILED"; readonly path: string; readonly errno: string };

/** 16 pages: more is read by asking again with a later offset (semantics.md#sandboxes). */
export const READ_BYTES_MAX = 64 * 1024;

/** Where the sandboxes are. Without an `agentId` there are none yet. */
export interface FilesRoot {
  readonly workDirectory: string;
  readonly agentId: string | undefined;
}

/** A regular file in a sandbox, open for reading. The caller closes it. */
export interface OpenFile {
  readonly file: FileHandle;
  readonly size: bigint;
}

/** Reads up to `length` bytes (at most 64 KiB) from `offset`. `size` is the file's size. */
export async function readSandboxFile(
  root: FilesRoot,
  request: { path: string; offset: bigint; length: bigint | undefined },
): Promise<Result<{ size: bigint; data: Uint8Array }, FilesError>> {
  const { path } = request;
  const opened = await openSandboxFile(root, path);
  if (!opened.ok) return opened;
  const { file, size } = opened.value;
  return await guarded(path, async () => {
    try {
      return ok({ size, data: await readAt(file, size, request) });
    } finally {
      await file.close();
    }
  });
}

export async function openSandboxFile(
  root: FilesRoot,
  path: string,
): Promise<Result<OpenFile, FilesError>> {
  return await guarded(path, async () => {
    const place = await resolve(root, path);
    if (place === undefined) return err({ code: "NOT_FOUND", path });
    if (!(await lstat(systemPath(place.real))).isFile()) return err({ code: "NOT_A_FILE", path });
    const { O_RDONLY, O_NONBLOCK, O_NOCTTY, O_NOFOLLOW } = constants;
    const flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW;
    const file = await open(systemPath(place.real), flags);
    const checked = await guarded(path, () => checkOpened(file, path, place.sandbox));
    if (!checked.ok) await file.close();
    return checked;
  });
}

/** Checks the open file itself, because the path may have changed since it was resolved. */
async function checkOpened(
  file: FileHandle,
  path: string,
  sandbox: string,
): Promise<Result<OpenFile, FilesError>> {
  if (!isInside(sandbox, await openedPath(file))) return err({ code: "NOT_FOUND", path });
  const facts = await file.stat({ bigint: true });
  return facts.isFile() ? ok({ file, size: facts.size }) : err({ code: "NOT_A_FILE", path });
}

/** One slice takes a few milliseconds. */
const SLICE_ENTRIES = 500;

/** One level, sorted by path; each path begins with the one asked for. */
export async function listSandboxFiles(
  root: FilesRoot,
  path: string,
): Promise<Result<mesos.FileInfo[], FilesError>> {
  const listing = await openListing(root, path);
  if (!listing.ok) return listing;
  const infos: mesos.FileInfo[] = [];
  for await (const slice of listing.value.slices()) infos.push(...slice);
  return ok(infos);
}

/** A folder's entries. Holds only their names, and keeps nothing open between slices. */
export interface Listing {
  readonly entries: number;
  /** The entries of `listSandboxFiles`, in slices that do not block the event loop for long. */
  readonly slices: () => AsyncGenerator<readonly mesos.FileInfo[], void>;
}

export async function openListing(
  root: FilesRoot,
  path: string,
): Promise<Result<Listing, FilesError>> {
  const names = await inFolder(root, path, async (folder) =>
    (await readdir(folder, { encoding: "latin1" })).sort(),
  );
  if (!names.ok) return names;
  return ok({ entries: names.value.length, slices: () => slicesOf(root, path, names.value) });
}

async function* slicesOf(
  root: FilesRoot,
  path: string,
  names: readonly string[],
): AsyncGenerator<readonly mesos.FileInfo[], void> {
  const inside = join(path, "/");
  for (let from = 0; from < names.length; from += SLICE_ENTRIES) {
    const some = names.slice(from, from + SLICE_ENTRIES);
    const infos = await inFolder(root, path, async (folder) =>
      some.flatMap((name) => fileInfo(inside + textOf(name), `${folder}/${name}`)),
    );
    // The folder has been removed, along with the remaining entries.
    if (!infos.ok) return;
    yield await withNames(infos.value);
  }
}

/** Gives `work` a path to the folder that the task cannot redirect. */
async function inFolder<T>(
  root: FilesRoot,
  path: string,
  work: (folder: string) => Promise<T>,
): Promise<Result<T, FilesError>> {
  return await guarded(path, async () => {
    const place = await resolve(root, path);
    if (place === undefined) return err({ code: "NOT_FOUND", path });
    const real = systemPath(place.real);
    if (!(await stat(real)).isDirectory()) return err({ code: "NOT_A_DIRECTORY", path });
    const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = constants;
    const folder = await open(real, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    try {
      // Check the open folder itself, as `checkOpened` does.
      const opened = await openedPath(folder);
      const isOwn = opened === place.sandbox || isInside(place.sandbox, opened);
      return isOwn
        ? ok(await work(`/proc/self/fd/${folder.fd}`))
        : err({ code: "NOT_FOUND", path });
    } finally {
      await folder.close();
    }
  });
}

type NumberedInfo = mesos.FileInfo & { readonly uid: string; readonly gid: string };

/** Owner and group are numeric. Empty if the file has been removed. */
function fileInfo(path: string, real: string): NumberedInfo[] {
  let facts: BigIntStats | undefined;
  try {
    facts = lstatSync(systemPath(real), { bigint: true, throwIfNoEntry: false });
  } catch {
    // The file has been removed, or is inaccessible.
  }
  if (facts === undefined) return [];
  return [
    {
      path,
      nlink: Number(facts.nlink),
      size: facts.size,
      mtime: { nanoseconds: facts.mtimeNs },
      mode: Number(facts.mode),
      uid: String(facts.uid),
      gid: String(facts.gid),
    },
  ];
}

async function withNames(infos: readonly NumberedInfo[]): Promise<readonly mesos.FileInfo[]> {
  const users = await accountNames("passwd", new Set(infos.map(({ uid }) => uid)));
  const groups = await accountNames("group", new Set(infos.map(({ gid }) => gid)));
  return infos.map((info) => ({
    ...info,
    uid: users.get(info.uid) ?? info.uid,
    gid: groups.get(info.gid) ?? info.gid,
  }));
}

/** The real path, with one character for each byte. */
export async function openedPath(file: FileHandle): Promise<string> {
  return await readlink(`/proc/self/fd/${file.fd}`, { encoding: "latin1" });
}

/** The ids of the sandbox that `path` leads into, and its rest. The container may be `latest`. */
export function sandboxIdsOf(
  root: FilesRoot,
  path: string,
): (SandboxPlace & { readonly below: string }) | undefined {
  // Escaped bytes can spell a folder's name in a second way.
  const names = sandboxNames(root, path)?.map((name) =>
    Buffer.from(fileNameBytes(name)).toString(),
  );
  if (names === undefined) return undefined;
  const [agentId = "", , frameworkId = "", , executorId = "", , containerId = ""] = names;
  return { agentId, frameworkId, executorId, containerId, below: names.slice(7).join("/") };
}

/** Both paths have one character for each byte. */
interface Place {
  /** Real path of the run's sandbox. */
  readonly sandbox: string;
  /** Real path of the requested file. */
  readonly real: string;
}

/** Undefined: the path is not inside a sandbox. A missing file throws ENOENT. */
async function resolve(root: FilesRoot, path: string): Promise<Place | undefined> {
  const logName = logFileName(path);
  if (logName !== undefined) {
    const folder = await realPath(bytesOf(logFolder(root.workDirectory)));
    return { sandbox: folder, real: join(folder, logName) };
  }
  const names = sandboxNames(root, path)?.map(bytesOf);
  if (names === undefined) return undefined;
  const top = await realPath(join(bytesOf(root.workDirectory), "slaves"));
  const runs = join(top, ...names.slice(0, 6));
  const [container, ...rest] = names.slice(6);
  if (container === undefined) return undefined;
  const sandbox = await realPath(join(runs, container));
  // `latest` points to its neighbour; nothing above a sandbox is a link.
  if (!isInside(runs, sandbox) || sandbox.slice(runs.length + 1).includes("/")) return undefined;
  const real = await realPath(await resolveLossyPath(sandbox, rest));
  return real === sandbox || isInside(sandbox, real) ? { sandbox, real } : undefined;
}

/** U+FFFD in UTF-8, as terminals show it and shells pass it on. */
const REPLACEMENT = "\xef\xbf\xbd";

/** Resolves a name with U+FFFD in place of invalid UTF-8 to the only file that matches it. */
async function resolveLossyPath(sandbox: string, names: readonly string[]): Promise<string> {
  let path = sandbox;
  for (const name of names) {
    const looksAlike = name.includes(REPLACEMENT) ? await lookalikes(path, name) : [];
    path = join(path, looksAlike.length === 1 ? (looksAlike[0] ?? name) : name);
  }
  return path;
}

async function lookalikes(folder: string, name: string): Promise<readonly string[]> {
  const names = await readdir(systemPath(folder), { encoding: "latin1" });
  if (names.includes(name)) return [name];
  const shownAs = (other: string): string => Buffer.from(other, "latin1").toString("utf8");
  return names.filter((other) => shownAs(other) === shownAs(name));
}

async function realPath(path: string): Promise<string> {
  return await realpath(systemPath(path), { encoding: "latin1" });
}

/** Most names are ASCII and need no conversion. */
const ASCII = /^[\0-\x7f]*$/;

function systemPath(path: string): string | Buffer {
  return ASCII.test(path) ? path : Buffer.from(path, "latin1");
}

function bytesOf(text: string): string {
  return ASCII.test(text) ? text : Buffer.from(fileNameBytes(text)).toString("latin1");
}

function textOf(name: string): string {
  return ASCII.test(name) ? name : fileNameText(Buffer.from(name, "latin1"));
}

/** [agent, "frameworks", framework, "executors", executor, "runs", container, ...rest] */
function sandboxNames(root: FilesRoot, path: string): string[] | undefined {
  const real = join(root.workDirectory, "slaves");
  const below = path.startsWith(`${real}/`)
    ? path.slice(real.length + 1)
    : `${root.agentId ?? ""}/${path.replace(/^\/+/, "")}`;
  const names = below.split("/").filter((name, at) => name !== "" || at === 0);
  const legal = names.every(
    (name) => name !== "" && name !== "." && name !== ".." && !name.includes("\0"),
  );
  const shaped = names[1] === "frameworks" && names[3] === "executors" && names[5] === "runs";
  return legal && shaped && names.length >= 7 ? names : undefined;
}

function isInside(directory: string, path: string): boolean {
  return path.startsWith(`${directory}/`);
}

async function readAt(
  file: FileHandle,
  size: bigint,
  { offset, length }: { offset: bigint; length: bigint | undefined },
): Promise<Uint8Array> {
  const left = size - offset;
  const most = BigInt(READ_BYTES_MAX);
  const wanted = [left, length ?? most, most].reduce((a, b) => (b < a ? b : a));
  if (wanted <= 0n) return new Uint8Array();
  const buffer = Buffer.alloc(Number(wanted));
  const { bytesRead } = await file.read(buffer, 0, buffer.length, Number(offset));
  return buffer.subarray(0, bytesRead);
}

async function guarded<T>(
  path: string,
  work: () => Promise<Result<T, FilesError>>,
): Promise<Result<T, FilesError>> {
  try {
    return await work();
  } catch (cause) {
    const errno = errnoOf(cause);
    const missing = ["ENOENT", "ENOTDIR", "ELOOP", "ENAMETOOLONG"].includes(errno);
    return err(missing ? { code: "NOT_FOUND", path } : { code: "FAILED", path, errno });
  }
}

type Database = "passwd" | "group";

interface NameLookup {
  /** Undefined: the number has no name. */
  readonly name: string | undefined;
  readonly askedMs: number;
}

/** By "database number". */
const answers = new Map<string, NameLookup>();
/** How long a lookup is cached. */
const LOOKUP_CACHE_MS = 600_000;
/** Bounds both one lookup and the cache. */
const NUMBERS_MAX = 1_000;

/** Looks up user or group names in local files and directory services. Omits unknown numbers. */
export async function accountNames(
  database: Database,
  numbers: Iterable<string>,
): Promise<ReadonlyMap<string, string>> {
  const byNumber = await namesInFile(`/etc/${database}`);
  const nowMs = performance.now();
  const unknown = [...new Set(numbers)].filter((number) => !byNumber.has(number));
  const isOld = (number: string): boolean =>
    nowMs - (answers.get(`${database} ${number}`)?.askedMs ?? -Infinity) > LOOKUP_CACHE_MS;
  const asked = unknown.filter(isOld).slice(0, NUMBERS_MAX);
  if (asked.length > 0) {
    const lines = await getent(database, asked);
    const found = namesIn(lines.ok ? lines.value : []);
    if (answers.size > NUMBERS_MAX) answers.clear();
    for (const number of asked) {
      answers.set(`${database} ${number}`, { name: found.get(number), askedMs: nowMs });
    }
  }
  for (const number of unknown) {
    const name = answers.get(`${database} ${number}`)?.name;
    if (name !== undefined) byNumber.set(number, name);
  }
  return byNumber;
}

/** A machine without the file has numbers only. */
async function namesInFile(path: string): Promise<Map<string, string>> {
  return namesIn((await readFile(path, "utf8").catch(() => "")).split("\n"));
}

/** Both databases have lines like `daemon:x:1:...`. */
function namesIn(lines: readonly string[]): Map<string, string> {
  const byNumber = new Map<string, string>();
  for (const line of lines) {
    const [name, , number] = line.split(":");
    if (name && number && !byNumber.has(number)) byNumber.set(number, name);
  }
  return byNumber;
}
