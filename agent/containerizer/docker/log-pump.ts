/**
 * Copies a container's output from the Engine's log to its sandbox, exactly once, across lost
 * connections and restarts of the daemon or the agent.
 *
 * 1. The files hold a prefix of the log.
 * 2. The saved position is never past their end. Their sizes show how much to skip after it.
 * 3. Reading resumes after the last known entry, not at a time, because clocks jump.
 */
import { closeSync, constants, fstatSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { errnoOf } from "../../system/files.ts";
import type { ContainerId } from "../containerizer.ts";
import { type Engine, query } from "./engine.ts";
import { type Entry, entryOf, type Frame, framesOf, secondsOf } from "./exec-streams.ts";
import type { DockerRecords, LogPosition } from "./records.ts";

/** Entries of the two streams may be this far out of order. */
const DISORDER_SECONDS = 2;
/** Delay before saving the position. The file sizes make up for a missed save. */
const POSITION_DELAY_MS = 250;
const RETRY_MS = 1_000;
const REFUSED_PAUSE_MS = 60_000;
/** How long an ended container waits for space on a full disk. */
const ENDED_TIMEOUT_MS = 5_000;
/** Attempts at the final read, in case the Engine is unreachable just then. */
const LAST_READ_TRIES = 10;
/** How long the Engine may take to end the stream of a container that has ended. */
const STREAM_END_MS = 1_000;

/** After this many newer bytes without the position, assume that it was rotated away. */
const HELD_BYTES_MAX = 1_048_576;

const STREAMS = ["stdout", "stderr"] as const;
type Stream = (typeof STREAMS)[number];

export interface LogPumpOptions {
  readonly engine: Engine;
  readonly records: DockerRecords;
  readonly containerId: ContainerId;
  readonly dockerId: string;
  readonly sandboxDirectory: string;
  readonly log: (line: string) => void;
  /** Called when the Engine's stream ends, which may mean that the container has. */
  readonly streamEnded: () => void;
}

export class LogPump {
  readonly #options: LogPumpOptions;
  readonly #files: { readonly [S in Stream]: number | undefined };
  #position: LogPosition;
  /** Bytes that are in the files already, after the position. */
  readonly #surplus: { [S in Stream]: number };
  /** Each stream's latest timestamp, and the number of its entries with that timestamp. */
  readonly #latest: { [S in Stream]: { readonly time: string; readonly count: number } };
  readonly #stop = new AbortController();
  /** The Engine's last error message about the log. */
  #lastError = "";
  /** Ends the stream that is being followed. */
  #following = new AbortController();
  #hasEnded = false;
  #endedMs = 0;
  #timer: NodeJS.Timeout | undefined;
  readonly #done: Promise<void>;

  constructor(options: LogPumpOptions) {
    this.#options = options;
    const { records, containerId } = options;
    this.#files = { stdout: this.#open("stdout"), stderr: this.#open("stderr") };
    const sizes = { stdout: sizeOf(this.#files.stdout), stderr: sizeOf(this.#files.stderr) };
    const start: LogPosition = { time: "", stream: "stdout", nth: 0, sizes };
    this.#position = records.position(containerId) ?? start;
    const { time, nth, stream } = this.#position;
    this.#latest = { stdout: { time: "", count: 0 }, stderr: { time: "", count: 0 } };
    this.#latest[stream] = { time, count: nth };
    const surplus = (stream: Stream): number =>
      Math.max(sizes[stream] - this.#position.sizes[stream], 0);
    this.#surplus = { stdout: surplus("stdout"), stderr: surplus("stderr") };
    this.#done = this.#run();
  }

  /** The container has ended: resolves when all of its output is in the sandbox. */
  async finish(): Promise<void> {
    if (!this.#hasEnded) {
      this.#hasEnded = true;
      this.#endedMs = performance.now();
      // A stream that outlives its container this long is stuck; the final read gets the rest.
      const following = this.#following;
      setTimeout(() => following.abort(), STREAM_END_MS).unref();
    }
    await this.#done;
  }

  /** Stops copying. A later pump resumes from the saved position. */
  close(): void {
    this.#stop.abort();
    this.#following.abort();
  }

  async #run(): Promise<void> {
    try {
      while (!this.#hasEnded && !this.#stop.signal.aborted) {
        this.#following = new AbortController();
        // Catch up without following first: only the end of that read reveals a lost position.
        const isThere = this.#position.time === "" || (await this.#read({ follow: false }));
        const isWhole = isThere && (await this.#read({ follow: true }));
        this.#options.streamEnded();
        if (!this.#hasEnded) await this.#pause(isWhole ? 50 : RETRY_MS);
      }
      // Read anything that the followed stream missed.
      this.#following = new AbortController();
      for (let tries = 0; tries < LAST_READ_TRIES && !this.#stop.signal.aborted; tries++) {
        if (await this.#read({ follow: false })) break;
        await this.#pause(RETRY_MS);
      }
    } finally {
      clearTimeout(this.#timer);
      this.#savePosition();
      for (const stream of STREAMS) {
        const file = this.#files[stream];
        if (file !== undefined) closeSync(file);
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    const signal = this.#following.signal;
    await sleep(ms, undefined, { ref: false, signal }).catch(() => {});
  }

  /** Reads from the position. Returns whether it reached the end. */
  async #read({ follow }: { readonly follow: boolean }): Promise<boolean> {
    const { engine, dockerId, containerId, log } = this.#options;
    const { time } = this.#position;
    const isFromStart = time === "" || this.#isClockBehind();
    const members = {
      stdout: "1",
      stderr: "1",
      timestamps: "1",
      follow: follow ? "1" : "0",
      since: isFromStart ? undefined : String(secondsOf(time) - DISORDER_SECONDS),
    };
    const answer = await engine.stream({
      method: "GET",
      path: `/containers/${dockerId}/logs${query(members)}`,
      operation: "read the container's output",
      signal: this.#following.signal,
    });
    if (!answer.ok) {
      if (answer.error.code !== "DOCKER_REFUSED") return false;
      if (follow) {
        log(`container ${containerId}: cannot read its logs from Docker: ${answer.error.message}`);
        // The log driver does not support reading, so just wait for the end.
        await this.#pause(REFUSED_PAUSE_MS);
      }
      return true;
    }
    answer.value.socket.unref();
    const seek = new Seek(this.#position);
    let isWhole = true;
    try {
      for await (const frames of framesOf(answer.value)) {
        const entries = frames.flatMap((frame) => entryOf(frame) ?? []);
        await this.#write(entries.flatMap((entry) => seek.pass(entry)));
        if (this.#hasEngineError(frames)) isWhole = false;
      }
      await this.#write(seek.rest());
      // Retrying cannot get more from a finished log than the Engine is able to read.
      return isWhole || !follow;
    } catch {
      // The connection was lost or aborted. The next read resumes from the position.
      return false;
    }
  }

  /** If the clock was set back, `since` would omit the entries written after that. */
  #isClockBehind(): boolean {
    const { time } = this.#position;
    return time !== "" && secondsOf(time) > Date.now() / 1_000 + DISORDER_SECONDS;
  }

  /** Whether the frames contain an Engine error. Logs it unless it repeats the last one. */
  #hasEngineError(frames: readonly Frame[]): boolean {
    const { containerId, log } = this.#options;
    const own = frames.filter(({ stream }) => stream === "engine");
    for (const { data } of own) {
      const text = data.toString("utf8").trim();
      if (text !== this.#lastError)
        log(`container ${containerId}: Docker reported a log error: ${text}`);
      this.#lastError = text;
    }
    return own.length > 0;
  }

  async #write(entries: readonly Entry[]): Promise<void> {
    const last = entries.at(-1);
    if (last === undefined) return;
    for (const stream of STREAMS) {
      const data = Buffer.concat(
        entries.flatMap((entry) => (entry.stream === stream ? [entry.data] : [])),
      );
      const skipped = Math.min(this.#surplus[stream], data.length);
      this.#surplus[stream] -= skipped;
      await this.#append(stream, data.subarray(skipped));
    }
    for (const entry of entries) {
      const { time, count } = this.#latest[entry.stream];
      this.#latest[entry.stream] = { time: entry.time, count: time === entry.time ? count + 1 : 1 };
    }
    const { stream, time } = last;
    const nth = this.#latest[stream].count;
    // Measure the sizes instead of adding up, because log rotation truncates the files.
    const size = (of: Stream): number => sizeOf(this.#files[of]) - this.#surplus[of];
    const sizes = { stdout: size("stdout"), stderr: size("stderr") };
    this.#position = { time, stream, nth, sizes };
    this.#timer ??= setTimeout(() => this.#savePosition(), POSITION_DELAY_MS).unref();
  }

  /** Waits for space on a full disk; the Engine keeps the unread output. */
  async #append(stream: Stream, data: Buffer): Promise<void> {
    const file = this.#files[stream];
    if (file === undefined) return;
    for (let at = 0; at < data.length;) {
      try {
        at += writeSync(file, data, at);
      } catch (cause) {
        const isLate = performance.now() - this.#endedMs > ENDED_TIMEOUT_MS;
        if (this.#stop.signal.aborted || (this.#hasEnded && isLate)) {
          const { containerId, log } = this.#options;
          log(
            `container ${containerId}: ${data.length - at} bytes of ${stream} are lost, because the log file cannot be written: ${errnoOf(cause)}`,
          );
          return;
        }
        await sleep(RETRY_MS, undefined, { ref: false });
      }
    }
  }

  #savePosition(): void {
    this.#timer = undefined;
    const { records, containerId } = this.#options;
    // May fail on a full disk. The file sizes then show how far the copy got.
    records.writePosition(containerId, this.#position);
  }

  /** Opens only a regular file: the task may have put a symlink or a blocking FIFO there. */
  #open(stream: Stream): number | undefined {
    const { sandboxDirectory, containerId, log } = this.#options;
    const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants;
    const path = join(sandboxDirectory, stream);
    try {
      const flags = O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK;
      const file = openSync(path, flags, 0o644);
      if (fstatSync(file).isFile()) return file;
      closeSync(file);
      log(`container ${containerId}: its output is lost: ${path} is not a regular file`);
    } catch (cause) {
      log(`container ${containerId}: its output is lost: cannot open ${path}: ${errnoOf(cause)}`);
    }
    return undefined;
  }
}

/** Finds the position in a log that is reread from slightly before it. */
class Seek {
  readonly #position: LogPosition;
  #isFound: boolean;
  #seen = 0;
  /** Entries newer than the position, released if the log no longer contains it. */
  #held: Entry[] = [];
  #heldBytes = 0;

  constructor(position: LogPosition) {
    this.#position = position;
    this.#isFound = position.time === "";
  }

  /** Returns the entries that can be written now that `entry` has been seen. */
  pass(entry: Entry): readonly Entry[] {
    if (this.#isFound) return [entry];
    const { time, stream, nth } = this.#position;
    if (entry.time === time && entry.stream === stream) {
      this.#seen += 1;
      if (this.#seen < nth) return [];
      this.#isFound = true;
      this.#held = [];
      return [];
    }
    if (entry.time <= time) return [];
    this.#held.push(entry);
    this.#heldBytes += entry.data.length;
    return this.#heldBytes > HELD_BYTES_MAX ? this.rest() : [];
  }

  /** Gives up on finding the position, and releases the held entries. */
  rest(): readonly Entry[] {
    this.#isFound = true;
    return this.#held.splice(0);
  }
}

function sizeOf(file: number | undefined): number {
  return file === undefined ? 0 : fstatSync(file).size;
}
