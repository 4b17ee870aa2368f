/**
 * Records when tasks write their logs, for `rimrock logs --since` and `--timestamps`.
 *
 * A log's own modification time dates its latest bytes. So the first sample goes to disk only when
 * the log has grown again or has been quiet for a while, and a short task costs no file.
 *
 * The task controls its sandbox, so symlinks, FIFOs and hard-linked files are left alone.
 */
import {
  closeSync,
  constants,
  fchownSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readSync,
  type Stats,
  unlinkSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import {
  marksText,
  OUTPUT_TIMES_BYTES,
  type OutputMark,
  parseMarks,
  timesPathOf,
} from "../../../worker/protocol/files/output-times.ts";
import { outputStreams } from "../../../worker/protocol/files/task-output.ts";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import type { Log } from "../log.ts";

const QUIET_MS = 60_000;
const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDWR } = constants;

interface Sample extends OutputMark {
  readonly isStored: boolean;
}

export class LogTimes {
  /** The latest sample of each log that has content, by its path. */
  readonly #latest = new Map<string, Sample>();
  /** Logs whose failure has been reported. */
  readonly #failing = new Set<string>();
  readonly #log: Log;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Synchronous: with thousands of tasks, a promise for each costs many times more. */
  sample(sandbox: string, nowMs: number): void {
    for (const name of outputStreams) this.#sampleLog(join(sandbox, name), nowMs);
  }

  /** For a task that has ended. */
  finish(sandbox: string, nowMs: number): void {
    for (const name of outputStreams) {
      const path = join(sandbox, name);
      if (this.#latest.has(path)) this.#sampleLog(path, nowMs);
      this.#latest.delete(path);
      this.#failing.delete(path);
    }
  }

  #sampleLog(path: string, nowMs: number): void {
    const facts = ignoreErrors(() => lstatSync(path, { throwIfNoEntry: false }));
    if (!facts?.isFile()) return;
    const now = { size: facts.size, timeMs: Math.floor(facts.mtimeMs) };
    const before = this.#latest.get(path);
    if (before === undefined || now.size < before.size) {
      if (before !== undefined) forgetTimes(path);
      if (now.size === 0) this.#latest.delete(path);
      else this.#latest.set(path, { ...now, isStored: false });
      return;
    }
    const hasGrown = now.size > before.size;
    if (!hasGrown && (before.isStored || nowMs - before.timeMs < QUIET_MS)) return;
    this.#latest.set(path, { ...now, isStored: true });
    try {
      const marks = [...(before.isStored ? [] : [before]), ...(hasGrown ? [now] : [])];
      appendMarks(timesPathOf(path), marks, facts);
    } catch (cause) {
      if (!this.#failing.has(path))
        this.#log(
          `cannot record timestamps for ${path}: ${errnoOf(cause)}; the log is kept, but \`rimrock logs --since\` and --timestamps may be inaccurate`,
        );
      this.#failing.add(path);
    }
  }
}

/** For a log that was rotated or truncated: the recorded sizes no longer describe it. */
export function forgetTimes(logPath: string): void {
  ignoreErrors(() => unlinkSync(timesPathOf(logPath)));
}

function appendMarks(path: string, marks: readonly OutputMark[], log: Stats): void {
  const flags = O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK;
  const file = openSync(path, flags, log.mode & 0o666);
  try {
    const facts = fstatSync(file);
    if (!facts.isFile() || facts.nlink !== 1) return;
    if (facts.size === 0 && process.geteuid?.() === 0) fchownSync(file, log.uid, log.gid);
    const text = marksText(marks);
    if (facts.size + text.length > OUTPUT_TIMES_BYTES) thinOut(file);
    writeSync(file, text);
  } finally {
    closeSync(file);
  }
}

/** Drops the quarter of the marks that matter least: those close to the next, for their age. */
function thinOut(file: number): void {
  const bytes = Buffer.alloc(OUTPUT_TIMES_BYTES);
  const marks = parseMarks(bytes.toString("latin1", 0, readSync(file, bytes, 0, bytes.length, 0)));
  const lastMs = marks.at(-1)?.timeMs ?? 0;
  // Only every other mark is a candidate, so a gap at most doubles.
  const candidates = marks.flatMap((mark, at) => {
    const next = marks[at + 1];
    if (at % 2 === 1 || next === undefined) return [];
    return [{ mark, loss: (next.timeMs - mark.timeMs) / Math.max(1, lastMs - mark.timeMs) }];
  });
  const dropped = new Set(
    candidates
      .sort((a, b) => a.loss - b.loss)
      .slice(0, Math.ceil(marks.length / 4))
      .map(({ mark }) => mark),
  );
  ftruncateSync(file, 0);
  writeSync(file, marksText(marks.filter((mark) => !dropped.has(mark))));
}
