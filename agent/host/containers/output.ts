/**
 * Streams a container's output to any number of readers.
 *
 * With pipes, each reader gets everything written after it attached. The slowest reader sets the
 * pace, and without one the container blocks. With sandbox files, each reads at its own pace.
 */
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
} from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { ignoreErrors } from "../../system/files.ts";
import { deferred } from "../../system/waiting.ts";

interface OutputPiece {
  readonly stream: "STDOUT" | "STDERR";
  readonly data: Uint8Array;
}

export interface OutputReader {
  /** Undefined at the end. Calls must not overlap. */
  next(): Promise<OutputPiece | undefined>;
  /** Also resolves a pending `next`. Idempotent. */
  close(): void;
}

/** Delays the end of the output until the container ends, as it may close its streams early. */
export function untilEnded(reader: OutputReader, ended: Promise<unknown>): OutputReader {
  const closed = deferred();
  return {
    async next() {
      const piece = await reader.next();
      if (piece === undefined) await Promise.race([ended, closed.promise]);
      return piece;
    },
    close() {
      reader.close();
      closed.resolve();
    },
  };
}

export class PipedOutput {
  readonly #readers = new Set<QueueReader>();
  #arrived: (() => void)[] = [];
  #open = 2;

  constructor(pipes: { readonly stdout: Socket; readonly stderr: Socket }) {
    void this.#pump("STDOUT", pipes.stdout);
    void this.#pump("STDERR", pipes.stderr);
  }

  attach(): OutputReader {
    const reader = new QueueReader(() => this.#readers.delete(reader));
    if (this.#open === 0) reader.finish();
    else this.#readers.add(reader);
    for (const arrived of this.#arrived.splice(0)) arrived();
    return reader;
  }

  async #pump(stream: OutputPiece["stream"], socket: Socket): Promise<void> {
    try {
      // A socket without an encoding gives bytes.
      for await (const data of socket) await this.#deliver({ stream, data: data as Uint8Array });
    } catch {
      // Treat a broken pipe like EOF.
    }
    this.#open--;
    if (this.#open === 0) for (const reader of this.#readers) reader.finish();
  }

  async #deliver(piece: OutputPiece): Promise<void> {
    while (this.#readers.size === 0) {
      await new Promise<void>((resolve) => this.#arrived.push(resolve));
    }
    await Promise.all([...this.#readers].map((reader) => reader.offer(piece)));
  }
}

/** Holds at most one piece of each stream. */
class QueueReader implements OutputReader {
  readonly #onClose: () => void;
  #waiting: { readonly piece: OutputPiece; readonly taken: () => void }[] = [];
  #next: ((piece: OutputPiece | undefined) => void) | undefined;
  #state: "OPEN" | "FINISHED" | "CLOSED" = "OPEN";

  constructor(onClose: () => void) {
    this.#onClose = onClose;
  }

  next(): Promise<OutputPiece | undefined> {
    const first = this.#waiting.shift();
    first?.taken();
    if (first !== undefined || this.#state !== "OPEN") return Promise.resolve(first?.piece);
    return new Promise((resolve) => {
      this.#next = resolve;
    });
  }

  /** Resolves when the piece is read or the reader is closed. */
  offer(piece: OutputPiece): Promise<void> {
    if (this.#state === "CLOSED") return Promise.resolve();
    const next = this.#next;
    this.#next = undefined;
    if (next !== undefined) {
      next(piece);
      return Promise.resolve();
    }
    return new Promise((taken) => this.#waiting.push({ piece, taken }));
  }

  finish(): void {
    if (this.#state === "OPEN") this.#state = "FINISHED";
    this.#next?.(undefined);
    this.#next = undefined;
  }

  close(): void {
    this.#state = "CLOSED";
    for (const { taken } of this.#waiting.splice(0)) taken();
    this.finish();
    this.#onClose();
  }
}

const POLL_MS = 50;
const PIECE_BYTES = 64 * 1024;
const { O_RDONLY, O_NONBLOCK, O_NOCTTY, O_NOFOLLOW } = constants;

/**
 * Tails `stdout` and `stderr` in a sandbox. Polls, as no notification works on every file system.
 *
 * 1. A replaced (rotated) file is read to its end first.
 * 2. Only regular files are read, because the container may put symlinks or FIFOs there.
 */
export class FollowedOutput implements OutputReader {
  readonly #files: readonly FollowedFile[];
  #hasEnded = false;
  #isClosed = false;
  #wake: (() => void) | undefined;

  /** `sandboxDirectory` must be a real path. `ended` resolves after the last write. */
  constructor(sandboxDirectory: string, ended: Promise<unknown>) {
    this.#files = [
      new FollowedFile("STDOUT", join(sandboxDirectory, "stdout")),
      new FollowedFile("STDERR", join(sandboxDirectory, "stderr")),
    ];
    const end = (): void => {
      this.#hasEnded = true;
      this.#wake?.();
    };
    ended.then(end, end);
  }

  async next(): Promise<OutputPiece | undefined> {
    while (!this.#isClosed) {
      // Check before reading, so that output written just before the end is not missed.
      const hadEnded = this.#hasEnded;
      for (const file of this.#files) {
        const piece = file.read();
        if (piece !== undefined) return piece;
      }
      if (hadEnded) break;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        setTimeout(resolve, POLL_MS);
      });
    }
    this.close();
    return undefined;
  }

  close(): void {
    this.#isClosed = true;
    for (const file of this.#files) file.close();
    this.#wake?.();
  }
}

class FollowedFile {
  readonly #stream: OutputPiece["stream"];
  readonly #path: string;
  #file: { readonly descriptor: number; readonly inode: number } | undefined;
  #offset = 0;

  constructor(stream: OutputPiece["stream"], path: string) {
    this.#stream = stream;
    this.#path = path;
    this.#file = openRegular(path);
    if (this.#file !== undefined) this.#offset = fstatSync(this.#file.descriptor).size;
  }

  read(): OutputPiece | undefined {
    const piece = this.#readOn();
    if (piece !== undefined) return piece;
    const now = lstatSync(this.#path, { throwIfNoEntry: false });
    if (now === undefined || now.ino === this.#file?.inode) return undefined;
    const next = openRegular(this.#path);
    if (next === undefined) return undefined;
    this.close();
    this.#file = next;
    this.#offset = 0;
    return this.#readOn();
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file.descriptor);
    this.#file = undefined;
  }

  #readOn(): OutputPiece | undefined {
    if (this.#file === undefined) return undefined;
    const { descriptor } = this.#file;
    if (fstatSync(descriptor).size < this.#offset) {
      // Rotation has copied the file and truncated it: finish the copy, then start over.
      const older = openRegular(`${this.#path}.1`)?.descriptor;
      const rest = older === undefined ? undefined : this.#readFrom(older);
      if (older !== undefined) closeSync(older);
      if (rest !== undefined) return rest;
      this.#offset = 0;
    }
    return this.#readFrom(descriptor);
  }

  #readFrom(descriptor: number): OutputPiece | undefined {
    const { size } = fstatSync(descriptor);
    if (size <= this.#offset) return undefined;
    const buffer = Buffer.alloc(Math.min(PIECE_BYTES, size - this.#offset));
    const length = readSync(descriptor, buffer, 0, buffer.length, this.#offset);
    this.#offset += length;
    return length === 0 ? undefined : { stream: this.#stream, data: buffer.subarray(0, length) };
  }
}

/** Undefined unless the path is a readable regular file. */
function openRegular(
  path: string,
): { readonly descriptor: number; readonly inode: number } | undefined {
  const flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW;
  const descriptor = ignoreErrors(() => openSync(path, flags));
  if (descriptor === undefined) return undefined;
  const facts = fstatSync(descriptor);
  // Verify the open file's path, in case a parent directory was swapped for a symlink.
  if (facts.isFile() && readlinkSync(`/proc/self/fd/${descriptor}`) === path) {
    return { descriptor, inode: facts.ino };
  }
  closeSync(descriptor);
  return undefined;
}
