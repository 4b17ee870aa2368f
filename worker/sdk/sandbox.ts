/**
 * Follows a running task's output file through the master.
 *
 * Polls from the last offset: quickly while the file grows, and less often while it does not.
 */
import { sleep } from "./clock.ts";
import { SchedulerError } from "./error.ts";
import type { Operator } from "./operator.ts";
import { type RotatedFile, RotatedLog } from "./rotated-log.ts";
import { abortable } from "./transport.ts";

/** An answer of so many bytes may have been cut short. */
const FULL_BYTES = 32 * 1024;
/** Longer pauses grow slowly, so that output is late by a fraction of the silence before it. */
const SLOW_GROWTH_FROM_MS = 1_000;

/** The options of `followFile`. */
export interface FollowOptions {
  /** The ID of the agent that has the file. */
  readonly agentId: string;
  /** The file's path in the agent's file API, for example from `outputPath`. */
  readonly path: string;
  /** The byte position at which to start. Default: 0. */
  readonly offset?: number;
  /** The rotated log files that precede `offset`. Default: those that exist at the first read. */
  readonly older?: readonly RotatedFile[];
  /** The shortest and longest delay between polls while there is no new data. */
  readonly pollMs: { readonly initial: number; readonly max: number };
  /** How long to keep retrying failed reads after the task has exited. */
  readonly graceMs: number;
  /**
   * A promise that you resolve when the task has started, if you follow it from its launch. Until
   * then, the file is read only once, a failure is ignored, and nothing is yielded.
   */
  readonly started?: Promise<void>;
  /** A promise that you resolve when the task exits. The rest of the file is then read. */
  readonly ended: Promise<void>;
  /** Stops following the file. */
  readonly signal: AbortSignal;
  /** Called when log rotation deleted output before it could be read. */
  readonly onGap?: () => void;
}

/**
 * Returns the path of a task's stdout or stderr in the agent's file API. For a task without a
 * custom executor, pass the task's ID as `executorId`.
 */
export function outputPath(
  frameworkId: string,
  executorId: string,
  stream: "stdout" | "stderr",
): string {
  return `/frameworks/${frameworkId}/executors/${executorId}/runs/latest/${stream}`;
}

/**
 * Follows a file on an agent like `tail -F`: yields its bytes from `offset`, across log rotations,
 * until the task has exited or `signal` aborts.
 *
 * Waits if the file does not exist yet, and retries while the agent is unreachable. Throws a
 * `SchedulerError` if retrying cannot help, or if reads still fail `graceMs` after the exit.
 */
export async function* followFile(
  operator: Operator,
  options: FollowOptions,
): AsyncGenerator<Uint8Array, void> {
  // One listener on the author's signal, however many pieces are asked for.
  const stop = new AbortController();
  const { signal } = stop;
  const abort = (): void => stop.abort();
  if (options.signal.aborted) abort();
  options.signal.addEventListener("abort", abort, { once: true });
  try {
    yield* pieces(operator, { ...options, signal });
  } finally {
    options.signal.removeEventListener("abort", abort);
  }
}

async function* pieces(
  operator: Operator,
  options: FollowOptions,
): AsyncGenerator<Uint8Array, void> {
  const { agentId, path, offset = 0, older, pollMs, signal, onGap = () => {} } = options;
  const writer = watchEnd(options.ended, signal);
  const log = new RotatedLog(operator, { agentId, path, offset, older, signal, onGap });
  if (options.started !== undefined) yield* earlyPieces(log, options.started, signal);
  let waitMs = pollMs.initial;
  let failedSinceMs: number | undefined;
  while (!signal.aborted) {
    // Check before reading, so that the read includes everything written before the end.
    const wasEnded = writer.ended;
    try {
      let most = 0;
      for await (const data of log.next(wasEnded)) {
        most = Math.max(most, data.length);
        yield data;
      }
      failedSinceMs = undefined;
      if (most > 0) waitMs = pollMs.initial;
      // A full piece may have more after it; a shorter one reached the end.
      if (most >= FULL_BYTES) continue;
      if (most === 0 && wasEnded && log.isAtEnd) return;
    } catch (error) {
      if (signal.aborted) return;
      if (!isTransient(error)) throw error;
      if (wasEnded) {
        failedSinceMs ??= operator.clock.now();
        if (operator.clock.now() - failedSinceMs >= options.graceMs) throw error;
      }
    }
    if (!writer.ended) await sleep(operator.clock, waitMs, writer.signal);
    else if (failedSinceMs !== undefined) await sleep(operator.clock, waitMs, signal);
    waitMs = Math.min(waitMs * (waitMs < SLOW_GROWTH_FROM_MS ? 1.5 : 1.1), pollMs.max);
  }
}

/** Reads once without waiting for the task's start, and returns after that start. */
async function* earlyPieces(
  log: RotatedLog,
  started: Promise<void>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const startedOrAborted = abortable(started, signal).catch(() => {});
  try {
    for await (const data of log.next(false)) {
      await startedOrAborted;
      if (signal.aborted) return;
      yield data;
    }
  } catch (error) {
    // The agent may not know the task yet. The next read reports a failure that lasts.
    if (!SchedulerError.is(error)) throw error;
  }
  await startedOrAborted;
}

/** Turns a task's end into a signal that can interrupt a pause. */
function watchEnd(ended: Promise<void>, signal: AbortSignal) {
  const controller = new AbortController();
  const writer = { ended: false, signal: controller.signal };
  const end = (): void => {
    writer.ended = true;
    controller.abort();
  };
  ended.then(end, end);
  signal.addEventListener("abort", () => controller.abort(), { once: true });
  return writer;
}

/** The file does not exist yet, or the agent is unreachable for now. */
function isTransient(error: unknown): boolean {
  return SchedulerError.is(error) && (error.retryable || error.code === "NOT_FOUND");
}
