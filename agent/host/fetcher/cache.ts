/**
 * Caches downloads per account and URI, as Mesos does (semantics.md#fetching). Entries are never
 * revalidated, so new content needs a new URI.
 *
 * 1. Concurrent requests share a download, which is aborted only when all are cancelled.
 * 2. A failure goes to all waiters and is not cached.
 * 3. Unused files are evicted least recently used first. Files in use may exceed the size limit.
 * 4. The cache does not survive the process.
 */
import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { type FileHandle, open, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, makeDirectory, withFile } from "../../system/files.ts";
import { whenAborted } from "../../system/waiting.ts";

/** Writes the file; the error is a clause. */
type Download = (file: FileHandle, signal: AbortSignal) => Promise<Result<void, string>>;

export interface CachedFile {
  readonly path: string;
  /** Call this after copying the file. */
  release(): void;
}

interface Entry {
  readonly path: string;
  readonly abort: AbortController;
  readonly arrived: Promise<Result<void, string>>;
  users: number;
  /** 0 until the download completes. */
  bytes: number;
}

export class FetchCache {
  readonly #directory: string;
  readonly bytesMax: number;
  /** The least recently used first. */
  readonly #entries = new Map<string, Entry>();

  /** Empties `directory`, which no task may be able to reach. */
  constructor(directory: string, bytesMax: number) {
    this.#directory = directory;
    this.bytesMax = bytesMax;
    rmSync(directory, { recursive: true, force: true });
  }

  /** An unused path in the cache directory. The next start removes any leftovers. */
  newPath(): string {
    makeDirectory(this.#directory, 0o700);
    return join(this.#directory, randomUUID());
  }

  get bytesUsed(): number {
    let bytes = 0;
    for (const entry of this.#entries.values()) bytes += entry.bytes;
    return bytes;
  }

  /** `signal` cancels this wait, and the download if it was the last. The error is a clause. */
  async take(
    key: string,
    download: Download,
    signal: AbortSignal,
  ): Promise<Result<CachedFile, string>> {
    const entry = this.#entries.get(key) ?? this.#begin(key, download);
    // Move it to the end of the LRU order.
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    entry.users++;
    const arrived = await Promise.race([entry.arrived, whenAborted(signal)]);
    if (arrived?.ok === true) {
      return ok({ path: entry.path, release: () => this.#release(key, entry) });
    }
    this.#release(key, entry);
    return arrived ?? err("the download was canceled");
  }

  #begin(key: string, download: Download): Entry {
    const path = join(this.#directory, randomUUID());
    const abort = new AbortController();
    const arrived = fetchInto(path, download, abort.signal).then((bytes) => {
      if (!bytes.ok) {
        this.#forget(key, entry);
        return bytes;
      }
      entry.bytes = bytes.value;
      this.#makeRoom();
      return ok(undefined);
    });
    const entry: Entry = { path, abort, arrived, users: 0, bytes: 0 };
    return entry;
  }

  #release(key: string, entry: Entry): void {
    entry.users--;
    if (entry.users > 0) return;
    if (entry.bytes === 0) {
      // The last waiter has left. This also drops empty files, which are cheap to refetch.
      entry.abort.abort();
      this.#forget(key, entry);
    }
    this.#makeRoom();
  }

  #makeRoom(): void {
    let bytes = this.bytesUsed;
    for (const [key, entry] of this.#entries) {
      if (bytes <= this.bytesMax) return;
      if (entry.users > 0 || entry.bytes === 0) continue;
      bytes -= entry.bytes;
      this.#forget(key, entry);
    }
  }

  #forget(key: string, entry: Entry): void {
    if (this.#entries.get(key) === entry) this.#entries.delete(key);
    // Open descriptors stay valid. If this fails, the next start removes the file.
    rm(entry.path, { force: true }).catch(() => {});
  }
}

/** Returns the file's size. */
async function fetchInto(
  path: string,
  download: Download,
  signal: AbortSignal,
): Promise<Result<number, string>> {
  try {
    makeDirectory(dirname(path), 0o700);
    return await withFile(open(path, "wx", 0o600), async (file) => {
      const downloaded = await download(file, signal);
      return downloaded.ok ? ok((await file.stat()).size) : downloaded;
    });
  } catch (cause) {
    return err(`cannot write to the download cache (${errnoOf(cause)})`);
  }
}
