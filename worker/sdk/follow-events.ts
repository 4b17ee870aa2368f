/** Follows `/events` across lost connections, so that each event arrives once and in order. */

import { createParser } from "eventsource-parser";
import type { EventParameters } from "../protocol/http/records.ts";
import type { ClusterEvent } from "../protocol/records/events.ts";
import { type BackOffOptions, backOffMs } from "../std/back-off.ts";
import { type Clock, type ClockOptions, sleep, timingOf } from "./clock.ts";
import { SchedulerError } from "./error.ts";
import { pathOf } from "./paths.ts";
import { abortable } from "./transport.ts";

/** Three missed heartbeats. */
const SILENCE_MS = 45_000;
const BACK_OFF = { initialMs: 500, maxMs: 5_000 };

/** The options for following a stream of events. */
export interface FollowEventsOptions {
  /** Ends the stream without an error. */
  readonly signal?: AbortSignal;
  /** Called each time the stream connects. */
  readonly onConnected?: () => void;
  /** Called before each attempt to reconnect. If the first connection fails, it throws instead. */
  readonly onDisconnected?: (error: SchedulerError) => void;
}

/** Resolves with a 2xx response, or rejects with a `SchedulerError`. */
export type OpenEvents = (path: string, signal: AbortSignal) => Promise<Response>;

export async function* followEvents(
  open: OpenEvents,
  parameters: EventParameters,
  options: FollowEventsOptions & ClockOptions,
): AsyncGenerator<ClusterEvent, void> {
  let { after } = parameters;
  const resume = (signal: AbortSignal) =>
    open(pathOf("GET /events", { ...parameters, after }), signal);
  // After a `gap` message the next attempt gets the 410.
  for await (const { event, id, data } of followMessages(resume, options)) {
    after = id ?? after;
    if (event === undefined) yield JSON.parse(data);
  }
}

/** The parser is bundled, so the SDK's declarations cannot name its types. */
interface Message {
  readonly event?: string | undefined;
  readonly id?: string | undefined;
  readonly data: string;
}

type OpenStream = (signal: AbortSignal) => Promise<Response>;

/** Reads server-sent events across lost connections. `isPatient` also retries the first attempt. */
export async function* followMessages(
  open: OpenStream,
  options: FollowEventsOptions &
    ClockOptions & {
      readonly isPatient?: boolean;
      readonly backOff?: BackOffOptions;
    },
): AsyncGenerator<Message, void> {
  const { signal = new AbortController().signal, onConnected, onDisconnected } = options;
  const { backOff = BACK_OFF } = options;
  const { clock, random } = timingOf(options);
  let failures = options.isPatient ? 0 : undefined;
  while (!signal.aborted) {
    try {
      for await (const message of messagesOf(open, clock, signal)) {
        failures = 0;
        if (message.event === "ready") onConnected?.();
        yield message;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (failures === undefined || !SchedulerError.is(error) || !error.retryable) throw error;
      onDisconnected?.(error);
      await sleep(clock, error.retryAfterMs ?? backOffMs(backOff, failures++, random()), signal);
    }
  }
}

/** Always ends by throwing. Silence counts only while the caller waits. */
async function* messagesOf(
  open: OpenStream,
  clock: Clock,
  caller: AbortSignal,
): AsyncGenerator<Message, never> {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  const watched = <T>(promise: Promise<T>): Promise<T> => {
    const cancelTimer = clock.after(SILENCE_MS, () =>
      controller.abort(
        new SchedulerError("HEARTBEAT_LOST", "no event or heartbeat was received in time"),
      ),
    );
    return abortable(promise, controller.signal).finally(cancelTimer);
  };
  const messages: Message[] = [];
  const parser = createParser({ onEvent: (message) => messages.push(message) });
  const decoder = new TextDecoder();
  caller.addEventListener("abort", abort);
  try {
    const reader = (await watched(open(controller.signal))).body?.getReader();
    for (;;) {
      const { value } = (reader && (await watched(reader.read()))) ?? {};
      if (value === undefined)
        throw new SchedulerError("STREAM_ENDED", "the master closed the event stream");
      parser.feed(decoder.decode(value, { stream: true }));
      yield* messages.splice(0);
    }
  } catch (cause) {
    throw SchedulerError.is(cause)
      ? cause
      : new SchedulerError("UNAVAILABLE", "the event stream was interrupted", { cause });
  } finally {
    caller.removeEventListener("abort", abort);
    abort();
  }
}
