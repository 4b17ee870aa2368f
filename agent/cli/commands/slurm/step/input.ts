/** The input of a step, which every task reads at its own pace. */

import { EventEmitter, once } from "node:events";
import { createReadStream, fstatSync, openSync, readFileSync, readSync, statSync } from "node:fs";
import { Socket } from "node:net";
import type { Readable } from "node:stream";
import { isatty } from "node:tty";
import { errnoOf } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import { say } from "./output.ts";

const CHUNK_BYTES = 64 * 1_024;
/** How much of a pipe is kept for the slowest task. The others then wait for it. */
const WINDOW_BYTES = 8 * 1024 ** 2;
const NOTICE_MS = 10_000;

export interface Input {
  /** The task's next bytes. Empty at the end. */
  read(rank: number): Promise<string>;
  /** The task reads no more. */
  leave(rank: number): void;
}

export function hasStandardInput(): boolean {
  if (!isatty(0)) return fstatSync(0).rdev !== statSync("/dev/null").rdev;
  // The kernel would stop a step that reads the terminal from the background.
  const stat = readFileSync("/proc/self/stat", "utf8");
  const [, , group, , , foreground] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return group === foreground || foreground === "-1";
}

/** Without `path`, the standard input. */
export function openInput(path: string | undefined, ranks: readonly number[]): Input {
  let descriptor: number;
  try {
    descriptor = path === undefined ? 0 : openSync(path, "r");
  } catch (error) {
    return fail(`cannot read the file ${path} (${errnoOf(error)})`);
  }
  const stats = fstatSync(descriptor);
  if (stats.isFile()) return fileInput(descriptor);
  if (descriptor === 0) return new StreamInput(process.stdin, ranks);
  const fd = descriptor;
  const stream = stats.isFIFO()
    ? new Socket({ fd, writable: false })
    : createReadStream("", { fd });
  return new StreamInput(stream, ranks);
}

/** It leaves the file's offset alone, so a loop around `srun` keeps reading its own lines. */
function fileInput(descriptor: number): Input {
  const info = readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8");
  const start = Number(/^pos:\s*(\d+)/.exec(info)?.[1] ?? 0);
  const positions = new Map<number, number>();
  const chunk = Buffer.alloc(CHUNK_BYTES);
  return {
    async read(rank) {
      const position = positions.get(rank) ?? start;
      const length = readSync(descriptor, chunk, { position });
      positions.set(rank, position + length);
      return chunk.toString("latin1", 0, length);
    },
    leave: () => undefined,
  };
}

class StreamInput implements Input {
  readonly #chunks: AsyncIterator<Buffer>;
  /** What each task has not read yet. The strings are shared. */
  readonly #unread: Map<number, { chunks: string[]; bytes: number }>;
  readonly #changes = new EventEmitter();
  #fetching: Promise<void> | undefined;

  constructor(stream: Readable, ranks: readonly number[]) {
    this.#chunks = stream[Symbol.asyncIterator]();
    this.#unread = new Map(ranks.map((rank) => [rank, { chunks: [], bytes: 0 }]));
  }

  async read(rank: number): Promise<string> {
    const own = this.#unread.get(rank);
    while (own?.chunks.length === 0 && this.#unread.has(rank)) {
      this.#fetching ??= this.#fetch().finally(() => {
        this.#fetching = undefined;
      });
      await this.#fetching;
    }
    const chunk = own?.chunks.shift() ?? "";
    if (own) own.bytes -= chunk.length;
    this.#changes.emit("change");
    return chunk;
  }

  leave(rank: number): void {
    this.#unread.delete(rank);
    this.#changes.emit("change");
  }

  async #fetch(): Promise<void> {
    const slowest = () => [...this.#unread].find(([, { bytes }]) => bytes > WINDOW_BYTES);
    for (let found = slowest(); found; found = slowest()) {
      const advice = "if only task 0 needs it, add --input=0";
      const warning = `srun: warning: the input waits, because task ${found[0]} does not read it; ${advice}`;
      const notice = setTimeout(() => say(warning), NOTICE_MS);
      await once(this.#changes, "change");
      clearTimeout(notice);
    }
    const waiting = [...this.#unread.values()];
    const { value } = await this.#chunks.next();
    const chunk: string = value?.toString("latin1") ?? "";
    for (const each of waiting) {
      each.chunks.push(chunk);
      each.bytes += chunk.length;
    }
  }
}
