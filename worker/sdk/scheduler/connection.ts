/**
 * Keeps one subscription alive: opens the stream, opens it again when it is lost, and sends calls
 * with the id of the stream that is live.
 *
 * Invariants:
 * 1. At most one stream is live. A call carries the stream id that was live when it was sent.
 * 2. Once a framework id is known, every SUBSCRIBE carries it.
 * 3. A call that waits for a live stream is woken by the next SUBSCRIBED, or rejected when `run`
 *    ends.
 *
 * Knows nothing of tasks, offers and acknowledgements.
 */
import type { FrameworkId, StreamId } from "../../protocol/ids.ts";
import type * as wire from "../../protocol/v1/scheduler.ts";
import { type BackOffOptions, backOffMs } from "../../std/back-off.ts";
import { type Clock, sleep } from "../clock.ts";
import { codeOfErrorEvent, InterceptedError, SchedulerError } from "../error.ts";
import type { SchedulerEvent } from "../event.ts";
import { type CallOptions, failure, type MasterClient } from "../master-client.ts";
import { operatorCall } from "../operator.ts";
import { type PlainIds, withWireIds } from "../plain-ids.ts";
import { batchesFor, type CallBatches } from "./call-batches.ts";
import { eventStream } from "./event-stream.ts";
import { warnOfUnknownFields } from "./unknown-fields.ts";

const PATH = "/api/v1/scheduler";
const STREAM_ID_HEADER = "Mesos-Stream-Id";

/** How often a call is repeated on streams that are up; waiting for a stream does not count. */
const REPEATS_MAX = 20;
/** With a shorter failover timeout, closing a stream risks the framework and all of its tasks. */
const REPLACE_FAILOVER_SECONDS_MIN = 60;

export interface ConnectionOptions {
  readonly client: MasterClient;
  readonly backOff: BackOffOptions;
  readonly subscribeTimeoutMs: number;
  readonly heartbeatsMissedMax: number;
  readonly clock: Clock;
  readonly random: () => number;
  /** The SUBSCRIBE to send; `frameworkId` is undefined until the master has given one. */
  subscribeCall(frameworkId: string | undefined): wire.Call;
  failoverSeconds(): number;
  /** The ID of an earlier run. If that framework has been removed, a new one is registered. */
  storedId?(): Promise<string | undefined>;
}

/** Receives the master's events. */
export interface Sink {
  /** Reading pauses until this resolves. */
  event(event: SchedulerEvent): Promise<void>;
  lost(error: SchedulerError, retryMs: number): void;
}

interface LiveStream {
  readonly streamId: StreamId;
  readonly frameworkId: FrameworkId;
  readonly abort: AbortController;
  readonly drain: AbortController;
  /** Absent unless the master has announced that it takes batches. */
  readonly batches: CallBatches | undefined;
  /** A SUPPRESS got no response from the master, and may still arrive. */
  isSuppressInDoubt?: boolean;
}

interface Waiter {
  resolve(live: LiveStream): void;
  reject(error: SchedulerError): void;
}

type SchedulerCall = PlainIds<Omit<wire.Call, "framework_id">>;

export class Connection {
  readonly #options: ConnectionOptions;
  readonly #waiters = new Set<Waiter>();
  readonly #warned = new Set<string>();
  #frameworkId: FrameworkId | undefined;
  #storedId: string | undefined;
  #tookOver = false;
  #live: LiveStream | undefined;
  #lastLive: LiveStream | undefined;
  #running = false;
  #wasLeft = false;
  /** True once SUBSCRIBED came: what follows is a resumption. */
  #wasSubscribed = false;

  constructor(options: ConnectionOptions) {
    this.#options = options;
  }

  get frameworkId(): FrameworkId | undefined {
    return this.#frameworkId;
  }

  /** Whether the last SUBSCRIBE named an existing framework. */
  get tookOver(): boolean {
    return this.#tookOver;
  }

  /** Whether `run` is keeping a stream open, or trying to. */
  get running(): boolean {
    return this.#running;
  }

  /** Whether the author has ended a subscription that was still this scheduler's own. */
  get wasLeft(): boolean {
    return this.#wasLeft && !this.#running;
  }

  get subscribed(): boolean {
    return this.#live !== undefined;
  }

  get sendsBatches(): boolean {
    return this.#live?.batches !== undefined;
  }

  /** Keeps a stream open until `signal` aborts (then undefined) or trying again cannot help. */
  async run(sink: Sink, signal: AbortSignal): Promise<SchedulerError | undefined> {
    this.#running = true;
    let end = this.#options.storedId && (await this.#loadId());
    let attempt = -1;
    while (end === undefined && !signal.aborted) {
      const { error, upMs } = await this.#stream(sink, signal);
      const wasUp = upMs !== undefined;
      if (signal.aborted) break;
      if (error.code === "FRAMEWORK_REMOVED" && this.#storedId !== undefined) {
        this.#storedId = undefined;
        continue;
      }
      if (!error.retryable && !(await this.#isOwnDuplicate(error, upMs, signal))) {
        end = error;
        break;
      }
      attempt = wasUp ? 0 : attempt + 1;
      const retryMs = this.#retryMs(error, attempt);
      sink.lost(error, retryMs);
      await sleep(this.#options.clock, retryMs, signal);
    }
    this.#running = false;
    this.#wasLeft = this.#wasSubscribed && end === undefined;
    const gone = end ?? new SchedulerError("NOT_SUBSCRIBED", "the subscription has ended");
    for (const waiter of this.#waiters) waiter.reject(gone);
    return end;
  }

  /** Sends one call after `run` has ended, unless a successor is connected. Connects only once. */
  async alone(call: SchedulerCall, options: CallOptions): Promise<void> {
    // Subscribing would displace a successor, which the response to the old stream's ID reveals.
    try {
      const last = this.#lastLive;
      if (last) return await this.#post({ ...last, batches: undefined }, call, options);
    } catch (error) {
      if (!SchedulerError.is(error, "NOT_SUBSCRIBED")) throw error;
      if (error.status === 400 && SchedulerError.is(error.cause, "NOT_SUBSCRIBED")) {
        const message = `${call.type} was not sent: another scheduler has taken over the framework`;
        throw new SchedulerError("FAILED_OVER", message, { cause: error });
      }
    }
    const abort = new AbortController();
    const sink: Sink = { event: async () => {}, lost: (error) => abort.abort(error) };
    const running = this.run(sink, abort.signal);
    try {
      await this.repeated(call, options);
    } catch (error) {
      throw abort.signal.reason ?? error;
    } finally {
      abort.abort();
      await running;
    }
  }

  async #loadId(): Promise<SchedulerError | undefined> {
    try {
      this.#storedId = await this.#options.storedId?.();
      return undefined;
    } catch (error) {
      if (SchedulerError.is(error)) return error;
      throw error;
    }
  }

  /**
   * "Framework failed over" nearly always means another instance. But a proxy may have sent our own
   * SUBSCRIBE twice; then the new stream has no reader, and the master soon notices.
   */
  async #isOwnDuplicate(
    error: SchedulerError,
    upMs: number | undefined,
    signal: AbortSignal,
  ): Promise<boolean> {
    const id = this.#frameworkId;
    if (error.code !== "FAILED_OVER" || upMs === undefined || id === undefined) return false;
    return upMs < REPEATED_WITHIN_MS && !(await isTakenOver(this.#options.client, id, signal));
  }

  /** Sends on the live stream. Rejects with NOT_SUBSCRIBED when there is none. */
  async once(call: SchedulerCall, options: CallOptions): Promise<void> {
    if (this.#live === undefined) {
      throw new SchedulerError(
        "NOT_SUBSCRIBED",
        `cannot send ${call.type} without an active subscription to ` +
          `${this.#options.client.url}: wait for the SUBSCRIBED event`,
      );
    }
    await this.#post(this.#live, call, options);
  }

  /**
   * For calls that may reach the master twice: waits for a stream, and repeats after a lost one.
   */
  async repeated(call: SchedulerCall, options: CallOptions): Promise<void> {
    // Arriving after this call, it would stop the offers for good.
    if (call.type === "REVIVE" && this.#live?.isSuppressInDoubt) this.replaceStream("SUPPRESS");
    for (let attempt = 0; ; attempt++) {
      const live = await this.#untilLive(options.signal);
      try {
        return await this.#post(live, call, options);
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable || attempt >= REPEATS_MAX) throw error;
        const signal = options.signal ?? new AbortController().signal;
        if (this.#live === live)
          await sleep(this.#options.clock, this.#retryMs(error, attempt), signal);
      }
    }
  }

  /**
   * For calls that mean nothing on another stream: repeats while this one is up; when it is lost,
   * or there is none, the call is done.
   */
  async whileLive(call: SchedulerCall, options: CallOptions): Promise<void> {
    const live = this.#live;
    for (let attempt = 0; live !== undefined; attempt++) {
      try {
        return await this.#post(live, call, options);
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable || attempt >= REPEATS_MAX) throw error;
        await sleep(
          this.#options.clock,
          this.#retryMs(error, attempt),
          options.signal ?? live.abort.signal,
        );
        if (this.#live !== live) return;
      }
    }
  }

  /** Subscribes again, so that the master rejects a call of the old stream that arrives late. */
  replaceStream(late: wire.CallType): void {
    if (this.#options.failoverSeconds() < REPLACE_FAILOVER_SECONDS_MIN) return;
    const live = this.#live;
    this.#live = undefined;
    const message = `a call (${late}) got no response, and must not take effect later`;
    live?.drain.abort(new SchedulerError("STREAM_ENDED", message));
  }

  #retryMs({ retryAfterMs = 0 }: SchedulerError, attempt: number): number {
    const { backOff, random } = this.#options;
    return retryAfterMs + backOffMs(backOff, attempt, random());
  }

  async #post(live: LiveStream, call: SchedulerCall, options: CallOptions): Promise<void> {
    try {
      const post = {
        path: PATH,
        name: "mesos.v1.scheduler.Call",
        message: withWireIds("mesos.v1.scheduler.Call", {
          ...call,
          framework_id: live.frameworkId,
        }),
        headers: { [STREAM_ID_HEADER]: live.streamId },
      } as const;
      warnOfUnknownFields(post.message, this.#warned);
      await (live.batches ?? this.#options.client).post(post, options);
    } catch (cause) {
      const error = this.#live === live ? asOutage(cause) : ofLostStream(asOutage(cause));
      if (call.type === "SUPPRESS" && mayStillArrive(error)) live.isSuppressInDoubt = true;
      // The master no longer knows our stream: it noticed the break before we did.
      const broken =
        SchedulerError.is(error, "NOT_SUBSCRIBED") || SchedulerError.is(error, "FRAMEWORK_UNKNOWN");
      if (broken && this.#live === live) {
        this.#live = undefined;
        // The stream may still hold "Framework failed over": subscribing would displace the
        // successor.
        live.drain.abort(error);
      }
      throw error;
    }
  }

  #untilLive(signal: AbortSignal | undefined): Promise<LiveStream> {
    if (this.#live !== undefined) return Promise.resolve(this.#live);
    return new Promise((resolve, reject) => {
      const url = this.#options.client.url;
      const abort = (): void => waiter.reject(failure(signal?.reason, url, signal));
      const settled = (): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener("abort", abort);
      };
      const waiter: Waiter = {
        resolve: (live) => {
          settled();
          resolve(live);
        },
        reject: (error) => {
          settled();
          reject(error);
        },
      };
      this.#waiters.add(waiter);
      signal?.addEventListener("abort", abort, { once: true });
      if (signal?.aborted) abort();
      const message = "the scheduler is not subscribed: call subscribe() or run() first";
      if (!this.#running) waiter.reject(new SchedulerError("NOT_SUBSCRIBED", message));
    });
  }

  /**
   * Runs one stream and returns why it ended; never rejects. `upMs` is how long it was up, or
   * undefined if it never was.
   */
  async #stream(
    sink: Sink,
    outer: AbortSignal,
  ): Promise<{ readonly error: SchedulerError; readonly upMs: number | undefined }> {
    const { client, clock } = this.#options;
    const abort = new AbortController();
    const drain = new AbortController();
    const stop = (): void => abort.abort(outer.reason);
    outer.addEventListener("abort", stop, { once: true });
    let upSinceMs: number | undefined;
    try {
      client.forgetLeader();
      const { response, streamId } = await this.#open(abort);
      const stream = eventStream({
        ...this.#options,
        response,
        url: client.url,
        resumed: this.#wasSubscribed,
        signal: abort.signal,
        drain: drain.signal,
      });
      for await (const decoded of stream) {
        if (decoded.kind === "UNKNOWN") continue;
        if (decoded.kind === "ERROR") throw endOfStream(decoded.message, upSinceMs !== undefined);
        if (decoded.event.type === "SUBSCRIBED") {
          upSinceMs = clock.now();
          this.#subscribed(decoded.event, {
            streamId,
            abort,
            drain,
            batches: batchesFor(client, response),
          });
        }
        await sink.event(decoded.event);
      }
      throw new SchedulerError("STREAM_ENDED", `${client.url} closed the event stream`);
    } catch (cause) {
      const upMs = upSinceMs === undefined ? undefined : clock.now() - upSinceMs;
      // Before the first subscription, a proxy's refusal means that a setting is wrong.
      const reason = this.#wasSubscribed ? asOutage(cause) : cause;
      return { error: failure(reason, client.url, abort.signal), upMs };
    } finally {
      outer.removeEventListener("abort", stop);
      this.#live = undefined;
      abort.abort();
    }
  }

  #subscribed(event: SchedulerEvent<"SUBSCRIBED">, stream: Omit<LiveStream, "frameworkId">): void {
    // Ids become branded where they come from the wire.
    const frameworkId = event.framework_id.value as FrameworkId;
    const live = { ...stream, frameworkId };
    this.#frameworkId = frameworkId;
    this.#storedId = undefined;
    this.#wasSubscribed = true;
    this.#live = live;
    this.#lastLive = live;
    for (const waiter of this.#waiters) waiter.resolve(live);
  }

  /** Sends SUBSCRIBE; the time until the head of the answer is bounded. */
  async #open(
    abort: AbortController,
  ): Promise<{ readonly response: Response; readonly streamId: StreamId }> {
    const { client, clock, subscribeTimeoutMs } = this.#options;
    const cancelTimer = clock.after(subscribeTimeoutMs, () => {
      const message = `${client.url} did not respond to SUBSCRIBE within ${subscribeTimeoutMs / 1_000} s`;
      abort.abort(new SchedulerError("UNAVAILABLE", message));
    });
    try {
      const post = {
        path: PATH,
        name: "mesos.v1.scheduler.Call",
        message: this.#options.subscribeCall(this.#frameworkId ?? this.#storedId),
        headers: { Accept: "application/json" },
      } as const;
      warnOfUnknownFields(post.message, this.#warned);
      this.#tookOver = post.message.framework_id !== undefined;
      const response = await client.open(post, abort.signal);
      const streamId = response.headers.get(STREAM_ID_HEADER);
      // Ids become branded where they come from the wire.
      if (streamId !== null) return { response, streamId: streamId as StreamId };
      throw new SchedulerError(
        "PROTOCOL",
        `the SUBSCRIBE response from ${client.url} has no ${STREAM_ID_HEADER} header: check ` +
          "that the URL points to a Rimrock or Mesos master",
      );
    } finally {
      cancelTimer();
    }
  }
}

/** There was no response, or only that of a gateway which gave up waiting. */
function mayStillArrive(error: unknown): boolean {
  return SchedulerError.is(error) && [undefined, 502, 504, 524].includes(error.status);
}

/** The master has not seen a request that a proxy intercepted, as if it were unreachable. */
function asOutage(error: unknown): unknown {
  if (!(error instanceof InterceptedError)) return error;
  return new SchedulerError("UNAVAILABLE", error.message, { url: error.url, cause: error });
}

/** A refusal on a stream that has since been lost says nothing about the call itself. */
function ofLostStream(error: unknown): unknown {
  if (!SchedulerError.is(error) || (error.status !== 400 && error.status !== 403)) return error;
  const { message, status } = error;
  return new SchedulerError("NOT_SUBSCRIBED", message, { status, cause: error });
}

/** An ERROR before SUBSCRIBED refuses the framework; an unknown later one ends only the stream. */
function endOfStream(message: string, wasUp: boolean): SchedulerError {
  const code = codeOfErrorEvent(message);
  const sentence = `the master ended the subscription: ${message}`;
  return new SchedulerError(code === "REFUSED" && wasUp ? "STREAM_ENDED" : code, sentence);
}

/** A repeated request arrives within this time of the first one. */
const REPEATED_WITHIN_MS = 10_000;
/** A master notices a missing reader within a few heartbeats. */
const NOTICED_WITHIN_MS = 60_000;

/** Also true if the master cannot answer, so that we never displace another instance by mistake. */
async function isTakenOver(
  client: MasterClient,
  frameworkId: FrameworkId,
  signal: AbortSignal,
): Promise<boolean> {
  const { clock } = client.timing;
  const untilMs = clock.now() + NOTICED_WITHIN_MS;
  for (let attempt = 0; clock.now() < untilMs && !signal.aborted; attempt++) {
    try {
      const { get_frameworks } = await client.ask(operatorCall({ type: "GET_FRAMEWORKS" }), {
        signal,
      });
      const ours = get_frameworks?.frameworks?.find(
        ({ framework_info }) => framework_info.id?.value === frameworkId,
      );
      if (ours === undefined) return true;
      if (!ours.connected) return false;
    } catch (error) {
      if (!SchedulerError.is(error)) throw error;
      return true;
    }
    await sleep(clock, backOffMs({ initialMs: 1_000, maxMs: 10_000 }, attempt, 0.5), signal);
  }
  return true;
}
