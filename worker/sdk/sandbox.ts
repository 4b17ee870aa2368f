/**
 * Follows a running task's output file through the master.
 *
 * Polls from the last offset: quickly while the file grows, and less often while it does not.
 */
import { pause } from "./back-off.ts";
import { SchedulerError } from "./error.ts";
import type { Operator } from "./operator.ts";
import { type RotatedFile, RotatedLog } from "./rotated-log.ts";

/** An answer of so many bytes may have been cut short. */
const FULL_BYTES = 32 * 1024;

export interface FollowOptions {
  readonly agentId: string;
  /** Where the agent shows it: see `outputPath`. */
  readonly path: string;
  readonly offset?: number;
  /** The rotated files that precede `offset`. Default: those that exist at the first read. */
  readonly older?: readonly RotatedFile[];
  /** The shortest and the longest pause while nothing new is there. */
  readonly pollMs: { readonly initial: number; readonly max: number };
  /** How long to keep retrying after the writer has ended. */
  readonly graceMs: number;
  /** Resolves when the writer has ended. The rest of the file is then read once more. */
  readonly ended: Promise<void>;
  readonly signal: AbortSignal;
  /** Called when rotation removed content before it could be read. */
  readonly onGap?: () => void;
}

/** Where the output of a command task lies in the agent's view of its files. */
export function outputPath(
  frameworkId: string,
  executorId: string,
  stream: "stdout" | "stderr",
): string {
  return `/frameworks/${frameworkId}/executors/${executorId}/runs/latest/${stream}`;
}

/**
 * Yields the file's bytes in order, across rotations, from `offset` until its writer has ended.
 * Waits for a missing file, and retries while the agent is unreachable. Throws the last
 * `SchedulerError` if a retry cannot help, or `graceMs` after the writer's end. Returns early when
 * `signal` aborts.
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
        failedSinceMs ??= Date.now();
        if (Date.now() - failedSinceMs >= options.graceMs) throw error;
      }
    }
    if (!writer.ended) await pause(waitMs, writer.signal);
    else if (failedSinceMs !== undefined) await pause(waitMs, signal);
    waitMs = Math.min(waitMs * 1.5, pollMs.max);
  }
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
