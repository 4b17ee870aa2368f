/** Connects an exec's stream to the caller's descriptors, reopened as the caller closes them. */
import { closeSync, constants, createWriteStream, fstatSync, openSync } from "node:fs";
import { Socket } from "node:net";
import type { Duplex, Readable, Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import type { LaunchError } from "../containerizer.ts";
import type { SandboxOutput } from "../supervisor/output.ts";

export interface ExecStreams {
  readonly stdin: Readable | undefined;
  readonly stdout: Writable;
  readonly stderr: Writable;
  close(): void;
}

const { O_APPEND, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;

export function openStreams(
  given: SandboxOutput & { readonly stdin?: number },
): Result<ExecStreams, LaunchError> {
  const opened: number[] = [];
  try {
    const again = (file: number, flags: number): number => {
      const own = openSync(`/proc/self/fd/${file}`, flags | O_NONBLOCK);
      opened.push(own);
      return own;
    };
    const stdin = given.stdin === undefined ? undefined : reader(again(given.stdin, O_RDONLY));
    const stdout = writer(again(given.stdout, O_WRONLY | O_APPEND));
    const stderr = writer(again(given.stderr, O_WRONLY | O_APPEND));
    const close = (): void => {
      for (const stream of [stdin, stdout, stderr]) stream?.destroy();
    };
    return ok({ stdin, stdout, stderr, close });
  } catch (cause) {
    for (const file of opened) closeSync(file);
    return err({ code: "SPAWN_FAILED", path: "the command's streams", errno: errnoOf(cause) });
  }
}

/**
 * Resolves when the command's output has ended and is all passed on. `unread` is called when the
 * output loses its reader, which Docker would not signal to the command.
 */
export async function passThrough(
  exec: Duplex,
  { stdin, stdout, stderr, close }: ExecStreams,
  { isRaw, unread }: { readonly isRaw: boolean; readonly unread: () => void },
): Promise<void> {
  for (const output of [stdout, stderr]) {
    output.on("error", () => {
      exec.destroy();
      unread();
    });
  }
  exec.on("error", () => {});
  if (stdin !== undefined) {
    stdin.on("error", () => exec.end());
    stdin.pipe(exec);
  }
  try {
    if (isRaw) for await (const chunk of exec) await write(stdout, chunk);
    else {
      for await (const frames of framesOf(exec)) {
        for (const { stream, data } of frames)
          await write(stream === "stdout" ? stdout : stderr, data);
      }
    }
    for (const output of [stdout, stderr]) {
      output.end();
      await finished(output).catch(() => {});
    }
  } catch {
    // The connection is lost; `Execs` polls for the command's outcome.
  }
  close();
}

function write(output: Writable, data: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    // No copy is needed: the buffer behind `data` never changes.
    output.write(data, (failed) => (failed ? reject(failed) : resolve()));
  });
}

function reader(file: number): Readable {
  return new Socket({ fd: file, readable: true, writable: false });
}

function writer(file: number): Writable {
  if (fstatSync(file).isFile()) return createWriteStream("", { fd: file });
  return new Socket({ fd: file, readable: false, writable: true });
}

/**
 * The Engine multiplexes streams as frames: `[stream, 0, 0, 0, length]`, then the bytes. With
 * timestamps, each frame is a log entry that starts with an RFC 3339 time (ns) and a space.
 * Source: https://github.com/moby/moby/blob/master/api/pkg/stdcopy/stdcopy.go
 */
export interface Frame {
  /** "engine": the Engine's own message, like "Error grabbing logs: …". It has no timestamp. */
  readonly stream: "stdout" | "stderr" | "engine";
  readonly data: Buffer;
}

/** Indexed by stream number. Echoed stdin counts as stdout. */
const STREAMS = ["stdout", "stdout", "stderr", "engine"] as const;

const HEADER_BYTES = 8;
/** Limits the memory that a corrupt stream can take. Log entries are at most 16 KiB. */
const FRAME_BYTES_MAX = 16 * 1_048_576;

/** Yields the frames that each chunk completes, then throws if the rest is corrupt or cut off. */
export async function* framesOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<readonly Frame[]> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const frames: Frame[] = [];
    let at = 0;
    let isStray = false;
    while (rest.length - at >= HEADER_BYTES) {
      const length = rest.readUInt32BE(at + 4);
      const stream = STREAMS[rest[at] ?? STREAMS.length];
      isStray = stream === undefined || length > FRAME_BYTES_MAX;
      const from = at + HEADER_BYTES;
      if (stream === undefined || isStray || rest.length - from < length) break;
      frames.push({ stream, data: rest.subarray(from, from + length) });
      at = from + length;
    }
    rest = rest.subarray(at);
    if (frames.length > 0) yield frames;
    if (isStray)
      throw new Error(
        "Docker sent the command's output in an unexpected format (stdout and stderr are not multiplexed)",
      );
  }
  if (rest.length > 0) throw new Error("Docker's output stream was truncated");
}

export interface Entry extends Frame {
  readonly stream: "stdout" | "stderr";
  /** The Engine's timestamp. Its fixed length makes it comparable as text. */
  readonly time: string;
}

/** Undefined for an Engine message, or a frame without a timestamp. */
export function entryOf({ stream, data }: Frame): Entry | undefined {
  if (stream === "engine") return undefined;
  const blank = data.indexOf(0x20);
  const time = data.toString("latin1", 0, Math.max(blank, 0));
  if (!/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/.test(time)) return undefined;
  return { stream, time, data: data.subarray(blank + 1) };
}

/** Whole seconds since 1970. */
export function secondsOf(time: string): number {
  return Math.floor(Date.parse(`${time.slice(0, 19)}Z`) / 1_000);
}
