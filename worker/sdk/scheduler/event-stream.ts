/**
 * One subscription: the open response, read record by record and watched.
 *
 * It always ends by throwing a `SchedulerError`, because a scheduler stream has no normal end. The
 * heartbeat timer runs only while the caller waits for an event, so a slow caller cannot trip it.
 */
import { ANSWER_BYTES, ANSWER_JSON } from "../../protocol/limits.ts";
import { decodeJsonWithin, describeDecodeError } from "../../protocol/wire/json.ts";
import { describeRecordError, RecordDecoder } from "../../protocol/wire/record-io.ts";
import type { Clock } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { type Decoded, fromWire } from "../event.ts";
import { failure } from "../master-client.ts";
import { abortable } from "../transport.ts";

/** How long a stream that is being given up is still awaited. */
const DRAIN_MS = 2_000;

export interface EventStreamOptions {
  readonly response: Response;
  /** For error messages. */
  readonly url: string;
  /** True when this scheduler was subscribed before. */
  readonly resumed: boolean;
  /** The longest wait for SUBSCRIBED, the first event; ms. */
  readonly subscribeTimeoutMs: number;
  /** The stream is dead after this many silent heartbeat intervals. */
  readonly heartbeatsMissedMax: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Like `signal`, but the events that are already on their way are still read. */
  readonly drain?: AbortSignal;
}

export async function* eventStream(options: EventStreamOptions): AsyncGenerator<Decoded, never> {
  const { response, url, clock } = options;
  if (response.body === null) throw protocolError(url, "the SUBSCRIBE response has no body");
  const reader = response.body.getReader();
  const decoder = new RecordDecoder(ANSWER_BYTES);
  let timeoutMs = options.subscribeTimeoutMs;
  let drainMs = DRAIN_MS;
  try {
    for (;;) {
      const drainsSinceMs = options.drain?.aborted ? clock.now() : undefined;
      const chunk = await watched(reader, { timeoutMs, drainMs }, options);
      if (drainsSinceMs !== undefined) drainMs -= Math.min(clock.now() - drainsSinceMs, drainMs);
      const split = decoder.push(chunk);
      for (const record of split.records) {
        const decoded = decodeRecord(record, options);
        if (decoded.kind === "EVENT" && decoded.event.type === "SUBSCRIBED") {
          const { heartbeat_interval_seconds: seconds } = decoded.event;
          timeoutMs = seconds * 1_000 * options.heartbeatsMissedMax;
        }
        yield decoded;
      }
      if (split.error !== undefined) throw protocolError(url, describeRecordError(split.error));
    }
  } finally {
    // Let the master see that we stopped reading. A failure to cancel adds no information.
    reader.cancel().catch(() => {});
  }
}

/** The next chunk. Throws on silence, at the end, on a broken connection and when aborted. */
async function watched(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  { timeoutMs, drainMs }: { readonly timeoutMs: number; readonly drainMs: number },
  options: EventStreamOptions,
): Promise<Uint8Array> {
  const { url, signal, drain, clock } = options;
  let cancelTimer = (): void => {};
  let lastWait = (): void => {};
  const silence = new Promise<never>((_, reject) => {
    // Two timers: when a suspended process resumes, the first fires before any data is read.
    const lastMs = Math.min(drainMs, timeoutMs / 2);
    lastWait = () => {
      cancelTimer();
      cancelTimer = clock.after(lastMs, () => {
        const seconds = Math.round(timeoutMs / 100) / 10;
        const message = `no event or heartbeat received from ${url} for ${seconds} s`;
        reject(new SchedulerError("HEARTBEAT_LOST", message));
      });
    };
    if (drain?.aborted) lastWait();
    else cancelTimer = clock.after(timeoutMs - lastMs, lastWait);
  });
  drain?.addEventListener("abort", lastWait);
  try {
    const { done, value } = await abortable(Promise.race([reader.read(), silence]), signal);
    if (!done) return value;
  } catch (cause) {
    throw failure(cause, url, drain?.aborted ? drain : signal);
  } finally {
    drain?.removeEventListener("abort", lastWait);
    cancelTimer();
  }
  throw drain?.reason ?? new SchedulerError("STREAM_ENDED", `${url} closed the event stream`);
}

function decodeRecord(record: Uint8Array, options: EventStreamOptions): Decoded {
  const text = new TextDecoder().decode(record);
  const event = decodeJsonWithin("mesos.v1.scheduler.Event", text, ANSWER_JSON);
  if (!event.ok) throw protocolError(options.url, describeDecodeError(event.error));
  const decoded = fromWire(event.value, options.resumed);
  if (decoded.ok) return decoded.value;
  throw protocolError(options.url, `a ${event.value.type} event has no "${decoded.error}"`);
}

function protocolError(url: string, problem: string): SchedulerError {
  return new SchedulerError("PROTOCOL", `invalid data in the event stream from ${url}: ${problem}`);
}
