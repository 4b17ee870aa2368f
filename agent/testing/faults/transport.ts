/**
 * The network between schedulers and the master. It does only what a real one can:
 * 1. The calls of one batch share a request, so they are lost or delayed together.
 * 2. A request that is on its way arrives even if its sender has stopped waiting.
 * 3. An event stream keeps its order. A delayed event holds up the later ones, and a lost event
 *    breaks the stream.
 */
import { BATCH_TYPE } from "../../../worker/protocol/call-batch.ts";
import { ANSWER_BYTES } from "../../../worker/protocol/limits.ts";
import { encodeRecord, RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";
import { type Clock, sleep } from "../../../worker/sdk/clock.ts";
import { abortable, type Transport } from "../../../worker/sdk/transport.ts";
import { unreachable } from "../../../worker/std/assert.ts";
import { type EncodedCall, type Message, MessageReader } from "./messages.ts";
import type { Effect } from "./rules.ts";

/** A client that retries without a pause must not stop virtual time. */
const RESET_MS = 1;

export interface Hit<M extends Message> {
  readonly effect: Effect;
  readonly message: M;
}

/** Decides the fate of the calls of one request, or of one event. */
export type Judge = <M extends Message>(messages: readonly M[]) => Hit<M> | undefined;

export class FaultyTransport implements Transport {
  readonly #inner: Transport;
  readonly #clock: Clock;
  readonly #judge: Judge;
  readonly #reader = new MessageReader();
  /** Each function breaks an open event stream. */
  readonly #streams = new Set<() => void>();
  #delayed = 0;

  constructor(inner: Transport, clock: Clock, judge: Judge) {
    this.#inner = inner;
    this.#clock = clock;
    this.#judge = judge;
  }

  /** Whether a delayed call or event is still on its way. */
  get isDelaying(): boolean {
    return this.#delayed > 0;
  }

  async send(request: Request, signal: AbortSignal): Promise<Response> {
    const { url, method, headers } = request;
    if (method !== "POST" || !/\/api\/v1\/scheduler\/?$/.test(new URL(url).pathname))
      return this.#inner.send(request, signal);
    const body = new Uint8Array(await request.arrayBuffer());
    signal.throwIfAborted();
    const calls = this.#reader.calls(headers, body);
    const hit = this.#judge(calls);
    const copy = new Request(url, { method, headers, body });
    const response = await (hit === undefined
      ? this.#inner.send(copy, signal)
      : abortable(this.#suffer(hit, copy, signal), signal));
    const isStream = response.ok && calls[0]?.name === "SUBSCRIBE" && response.body !== null;
    if (!isStream) return response;
    return new Response(this.#events(response.body, response.headers, signal), response);
  }

  /** Returns how many streams were open. */
  breakStreams(): number {
    const open = [...this.#streams];
    for (const breakStream of open) breakStream();
    return open.length;
  }

  async #suffer(
    { effect, message }: Hit<EncodedCall>,
    request: Request,
    signal: AbortSignal,
  ): Promise<Response> {
    switch (effect.type) {
      case "lose":
        await sleep(this.#clock, RESET_MS);
        throw reset(`${message.name} was lost`);
      case "loseResponse":
        await this.#sendUnheard(request);
        await sleep(this.#clock, RESET_MS);
        throw reset(`the response to ${message.name} was lost`);
      case "delay":
        await this.#delay(effect.ms);
        if (!signal.aborted) return this.#inner.send(request, signal);
        await this.#sendUnheard(request);
        throw signal.reason;
      case "repeat": {
        const again = alone(message, request);
        if (message.name === "SUBSCRIBE") {
          // The master ends the first stream, so a proxy that retries passes on the second.
          await this.#sendUnheard(again);
          return this.#inner.send(request, signal);
        }
        const response = await this.#inner.send(request, signal);
        await this.#sendUnheard(again);
        return response;
      }
      case "failTask":
      case "slowTask":
        throw new Error(`${effect.type} cannot hit a call`);
      default:
        return unreachable(effect);
    }
  }

  async #sendUnheard(request: Request): Promise<void> {
    const response = await this.#inner.send(request, new AbortController().signal);
    await response.body?.cancel();
  }

  async #delay(ms: number, signal?: AbortSignal): Promise<void> {
    this.#delayed++;
    await sleep(this.#clock, ms, signal);
    this.#delayed--;
  }

  #events(
    source: ReadableStream<Uint8Array>,
    headers: Headers,
    signal: AbortSignal,
  ): ReadableStream<Uint8Array> {
    const reader = source.getReader();
    const decoder = new RecordDecoder(ANSWER_BYTES);
    const records: Uint8Array[] = [];
    const ended = new AbortController();
    let stream: ReadableStreamDefaultController<Uint8Array>;
    const end = (reason: unknown): void => {
      this.#streams.delete(breakStream);
      signal.removeEventListener("abort", abort);
      ended.abort();
      // Either side may have failed already, which makes no difference now.
      reader.cancel(reason).catch(() => {});
    };
    const fail = (reason: unknown): void => {
      stream.error(reason);
      end(reason);
    };
    const breakStream = (): void => fail(reset("the event stream was broken"));
    const abort = (): void => fail(signal.reason);
    const pass = async (): Promise<void> => {
      let record = records.shift();
      for (; record === undefined; record = records.shift()) {
        const { done, value } = await reader.read();
        if (ended.signal.aborted) return;
        if (done) {
          stream.close();
          return end(undefined);
        }
        records.push(...decoder.push(value).records);
      }
      const event = this.#reader.event(headers, record);
      const effect = event && this.#judge([event])?.effect;
      if (effect?.type === "lose") return fail(reset(`${event?.name} was lost`));
      if (effect?.type === "delay") await this.#delay(effect.ms, ended.signal);
      if (ended.signal.aborted) return;
      stream.enqueue(encodeRecord(record));
      if (effect?.type === "repeat") stream.enqueue(encodeRecord(record));
    };
    const start = (controller: typeof stream): void => {
      stream = controller;
      this.#streams.add(breakStream);
      signal.addEventListener("abort", abort);
      if (signal.aborted) abort();
    };
    // Without reading ahead, a break cannot discard the events before the lost one.
    const pull = (): Promise<void> => pass().catch(fail);
    return new ReadableStream({ start, pull, cancel: end }, { highWaterMark: 0 });
  }
}

/** A request with only this call, so that the other calls of its batch are not repeated. */
function alone({ body }: EncodedCall, request: Request): Request {
  const headers = new Headers(request.headers);
  if (headers.get("Content-Type") === BATCH_TYPE) {
    headers.set("Content-Type", headers.get("Message-Content-Type") ?? "");
    headers.delete("Message-Content-Type");
    headers.delete("Content-Length");
  }
  return new Request(request.url, { method: "POST", headers, body: body.slice() });
}

/** As `fetch` fails when a connection is reset. */
function reset(what: string): TypeError {
  return new TypeError(`connection reset by an injected fault: ${what}`);
}
