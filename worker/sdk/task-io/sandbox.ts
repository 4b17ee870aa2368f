/**
 * Follows a running task's output file through the master.
 *
 * The agent pushes new output. An agent that is too old for that, or has too many readers, is
 * polled: quickly while the file grows, and less often while it does not.
 */
import type { LogPosition } from "../../protocol/files/log-stream.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { abortable } from "../transport.ts";
import { filesBefore, LogStream } from "./log-stream.ts";
import { listRotated, type RotatedFile, RotatedLog } from "./rotated-log.ts";

/** An answer of so many bytes may have been cut short. */
const FULL_BYTES = 32 * 1024;
/** Longer pauses grow slowly, so that output is late by a fraction of the silence before it. */
const SLOW_GROWTH_FROM_MS = 1_000;
/** How long to wait for the agent's own report of an exit that the caller has already seen. */
const EXIT_PATIENCE_MS = 1_000;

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
  /** The shortest and longest delay between retries, or polls of an older or busy agent. */
  readonly pollMs: { readonly initial: number; readonly max: number };
  /** How long to keep retrying failed reads after the task has exited. */
  readonly graceMs: number;
  /**
   * A promise that you resolve when the task has started, if you follow it from its launch. Until
   * then, the file is requested only once, a failure is ignored, and nothing is yielded.
   */
  readonly started?: Promise<void>;
  /** A promise that you resolve when the task exits. The rest of the file is then read. */
  readonly ended: Promise<void>;
  /**
   * Also ends, without waiting for `ended`, once the agent reports that the task has exited and all
   * of its output was read. Do not set it to follow `latest` across several runs of a task ID.
   */
  readonly endsAtExit?: boolean;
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
  yield* followFrom(operator, options);
}

/** Like `followFile`. A `position` replaces the options `offset` and `older`. */
export async function* followFrom(
  operator: Operator,
  options: FollowOptions,
  position?: LogPosition,
): AsyncGenerator<Uint8Array, void> {
  const rest = yield* followPushed(operator, options, position);
  if (rest !== undefined) yield* followPolled(operator, options, rest);
}

/** Like `followFile`, but returns the position reached if the agent is too old to push its logs. */
export async function* followPushed(
  operator: Operator,
  options: FollowOptions,
  from?: LogPosition,
): AsyncGenerator<Uint8Array, LogPosition | undefined> {
  const { agentId, path, offset = 0, older, endsAtExit, onGap = () => {} } = options;
  const position = from ?? { after: older && (older[0]?.id ?? ""), offset };
  const log = new LogStream(operator, { agentId, path, position, onGap });
  yield* rounds(operator, options, async function* ({ hasEnded, signal, end }) {
    // The agent does not see every end. A request that does not wait then reads the rest.
    const request = new AbortController();
    let cancelTimer = (): void => {};
    const abort = (): void => request.abort();
    const abortSoon = (): void => {
      cancelTimer = operator.clock.after(endsAtExit ? EXIT_PATIENCE_MS : 0, abort);
    };
    signal.addEventListener("abort", abort);
    end.addEventListener("abort", abortSoon);
    try {
      yield* log.next({ waits: !hasEnded, signal: request.signal });
    } catch (error) {
      if (!request.signal.aborted) throw error;
      return "MORE";
    } finally {
      cancelTimer();
      signal.removeEventListener("abort", abort);
      end.removeEventListener("abort", abortSoon);
    }
    if (log.state === "MORE") return "MORE";
    const isDone = log.state === "UNSUPPORTED" || (log.state === "EXITED" && endsAtExit);
    return isDone || hasEnded ? "DONE" : "CURRENT";
  });
  return log.state === "UNSUPPORTED" ? log.position : undefined;
}

function followPolled(
  operator: Operator,
  options: FollowOptions,
  position: LogPosition,
): AsyncGenerator<Uint8Array, void> {
  const { agentId, path, onGap = () => {} } = options;
  let log: RotatedLog | undefined;
  // `followPushed` has waited for the start.
  return rounds(operator, { ...options, started: undefined }, async function* (round) {
    const { hasEnded, signal } = round;
    if (log === undefined) {
      const place = { agentId, path, signal };
      // An agent that was downgraded meanwhile has pushed a part of the log.
      const wasPushed = position.check !== undefined;
      const older = wasPushed
        ? filesBefore(position, await listRotated(operator, place))
        : options.older;
      log = new RotatedLog(operator, { ...place, offset: position.offset, older, onGap });
    }
    let most = 0;
    for await (const data of log.next(hasEnded)) {
      most = Math.max(most, data.length);
      yield data;
    }
    // A full piece may have more after it; a shorter one reached the end.
    if (most >= FULL_BYTES) return "MORE";
    return most === 0 && hasEnded && log.isAtEnd ? "DONE" : "CURRENT";
  });
}

/** Reads for a while, and returns whether to go on at once, after a pause, or not at all. */
type Round = (round: {
  /** The writer had exited before this round. */
  readonly hasEnded: boolean;
  /** The same in every round. */
  readonly signal: AbortSignal;
  /** Aborts when the writer exits. */
  readonly end: AbortSignal;
}) => AsyncGenerator<Uint8Array, "MORE" | "CURRENT" | "DONE">;

/** Repeats `read` with pauses, also after failures that may pass. */
async function* rounds(
  { clock }: Operator,
  options: FollowOptions,
  read: Round,
): AsyncGenerator<Uint8Array, void> {
  const { pollMs } = options;
  // One listener on the author's signal, however many pieces are asked for.
  const stop = new AbortController();
  const { signal } = stop;
  const abort = (): void => stop.abort();
  if (options.signal.aborted) abort();
  options.signal.addEventListener("abort", abort, { once: true });
  const writer = watchEnd(options.ended, signal);
  let started = options.started && abortable(options.started, signal).catch(() => {});
  let waitMs = pollMs.initial;
  let failedSinceMs: number | undefined;
  try {
    // Lets `watchEnd` see an end that has already happened.
    await undefined;
    for (; !signal.aborted; started = undefined) {
      // Check before reading, so that the read includes everything written before the end.
      const hasEnded = writer.ended;
      let next: "MORE" | "CURRENT" | "DONE" | undefined;
      async function* round(): AsyncGenerator<Uint8Array, void> {
        next = yield* read({ hasEnded, signal, end: writer.signal });
      }
      try {
        for await (const data of round()) {
          await started;
          if (signal.aborted) return;
          failedSinceMs = undefined;
          if (data.length === 0) continue;
          waitMs = pollMs.initial;
          yield data;
        }
        failedSinceMs = undefined;
      } catch (error) {
        if (signal.aborted) return;
        // Before the start, the agent may not know the task. A failure that lasts comes again.
        if (!(started ? SchedulerError.is(error) : isTransient(error))) throw error;
        if (hasEnded) {
          failedSinceMs ??= clock.now();
          if (clock.now() - failedSinceMs >= options.graceMs) throw error;
        }
      }
      await started;
      if (next === "DONE") return;
      if (next === "MORE" || started) continue;
      if (!writer.ended) await sleep(clock, waitMs, writer.signal);
      else if (failedSinceMs !== undefined) await sleep(clock, waitMs, signal);
      waitMs = Math.min(waitMs * (waitMs < SLOW_GROWTH_FROM_MS ? 1.5 : 1.1), pollMs.max);
    }
  } finally {
    options.signal.removeEventListener("abort", abort);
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
