/**
 * One request of a client and its response, from its arrival to its last byte.
 *
 *   connecting ──connected──▶ sent ──response head──▶ answered ──▶ ended
 *       │  ▲                   │
 *       └──┘ refused: again    └─ lost: again if the Worker never saw it, once more if it was a
 *                                 bare GET or HEAD, or else 502
 *
 * The body stays unread until workerd connects, so a waiting request needs no buffer. Only a short
 * scheduler call is read first, and is then sent, perhaps in a batch, even if its client has gone.
 */
import type { ClientRequest, IncomingMessage, ServerResponse } from "node:http";
import type { Readable } from "node:stream";
import { createGzip, gzip } from "node:zlib";
import { writeChunk } from "../../host/http/write-chunk.ts";
import { RequestBody } from "./body.ts";
import { type CallMerger, type HeldCall, mergeableType } from "./call-merger.ts";
import { type Refusal, refuse } from "./errors.ts";
import { endToEnd, headOf, type RequestHead, shouldGzip, withoutHeader } from "./head.ts";
import {
  isForScheduler,
  mayBeShortCall,
  type OpenCalls,
  SHORT_CALL_BYTES,
  streamIdOf,
  wasNotRead,
} from "./open-calls.ts";
import { RecordChunks } from "./records.ts";
import type { StrictNetwork } from "./strict.ts";
import type { Attempt, UpstreamOptions } from "./upstream.ts";

const RETRY_FIRST_MS = 10;
const RETRY_MAX_MS = 100;
/** A longer response is gzipped as a stream, without a Content-Length. */
const GZIP_WHOLE_MAX_BYTES = 4 * 1024 * 1024;

interface ExchangeOptions extends FrontDoorOptions {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly openCalls: OpenCalls;
  readonly merger: CallMerger;
}

/** A streamed body is forwarded as it arrives, so it needs no limit. */
export function isEndless(request: IncomingMessage): boolean {
  return request.headers["content-type"] === "application/recordio" && !isForScheduler(request);
}

export class Exchange {
  readonly #options: ExchangeOptions;
  readonly #hasBody: boolean;
  readonly #head: RequestHead;
  /** Set when the first attempt fails. */
  #deadlineMs: number | undefined;
  #body: RequestBody | undefined;
  #outgoing: ClientRequest | undefined;
  #incoming: IncomingMessage | undefined;
  #retryTimer: NodeJS.Timeout | undefined;
  #retryMs = RETRY_FIRST_MS;
  #repeated = false;
  #sent = false;
  #answered = false;
  #ended = false;
  /** Set while a short scheduler call waits for its response. */
  #closeCall: (() => void) | undefined;
  #isAbandoned = false;
  readonly #answeredListeners: (() => void)[] = [];
  #endedListener: (() => void) | undefined;

  constructor(options: ExchangeOptions) {
    this.#options = options;
    this.#head = headOf(options.request, options.trustedProxies);
    const { headers } = options.request;
    this.#hasBody =
      headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
  }

  start(): this {
    const { request, response, strict } = this.#options;
    const heldBytes = this.#hasBody ? (strict?.settings.heldBodyBytes ?? 0) : 0;
    response.on("close", () => this.#end());
    if (Number(request.headers["content-length"]) > this.#bytesMax) this.refuse("BODY_TOO_LARGE");
    else if (heldBytes > 0)
      this.#requestBody().readAhead(Math.min(heldBytes, this.#bytesMax), () => this.#connect());
    else if (mayBeShortCall(request))
      this.#requestBody().readAhead(SHORT_CALL_BYTES + 1, () => this.#openCall());
    else this.#connect();
    return this;
  }

  /** False until the whole request body has arrived. */
  get isReceived(): boolean {
    return this.#options.request.complete;
  }

  /** Fires once the response has a head, when the next pipelined request may start. */
  onAnswered(listener: () => void): void {
    if (this.#answered) listener();
    else this.#answeredListeners.push(listener);
  }

  onEnded(listener: () => void): void {
    if (this.#ended) listener();
    else this.#endedListener = listener;
  }

  /** Cancels the request to workerd after the client has disconnected. */
  abandon(): void {
    this.#end();
  }

  #openCall(): void {
    const { openCalls, merger, request, strict } = this.#options;
    if (request.readableEnded) this.#closeCall = openCalls.add(streamIdOf(request));
    const type = !strict && request.readableEnded ? mergeableType(request) : undefined;
    if (type === undefined || this.#head.kind === "REFUSED") this.#connect();
    else merger.add({ ...this.#head, type }, this.#heldCall());
  }

  #heldCall(): HeldCall {
    const { request, response } = this.#options;
    return {
      streamId: streamIdOf(request),
      body: this.#requestBody().kept,
      sendAlone: () => {
        this.#connect();
        return new Promise((resolve) => this.onAnswered(resolve));
      },
      respond: (status, headers, body) => {
        response.writeHead(status, headers).end(body);
        this.#markAnswered();
      },
      lose: () => this.refuse("CONTROL_PLANE_LOST"),
    };
  }

  #connect(): void {
    const { request, upstream } = this.#options;
    const head = this.#head;
    if (head.kind === "REFUSED") {
      this.refuse(head.refusal);
      return;
    }
    const attempt = upstream.open({
      method: request.method ?? "GET",
      path: head.path,
      rawHeaders: this.#requestHeaders(head.headers),
      isRetry: this.#repeated || this.#deadlineMs !== undefined,
    });
    this.#sent = false;
    if (attempt === undefined) {
      this.#connectLater();
      return;
    }
    const { outgoing } = attempt;
    this.#outgoing = outgoing;
    outgoing.on("error", (error) => void this.#lost(attempt, error));
    outgoing.on("response", (incoming) => {
      if (!this.#ended) {
        this.#answer(incoming);
        return;
      }
      this.#reportHangUp(incoming);
      reset(outgoing);
    });
    outgoing.on("socket", (socket) => {
      if (socket.connecting) socket.once("connect", () => this.#send(outgoing));
      else this.#send(outgoing);
    });
  }

  get #bytesMax(): number {
    const { request, maxRequestBytes } = this.#options;
    return isEndless(request) ? Number.POSITIVE_INFINITY : maxRequestBytes;
  }

  #connectLater(): void {
    this.#deadlineMs ??= performance.now() + this.#options.unavailableWaitMs;
    if (performance.now() + this.#retryMs > this.#deadlineMs) {
      this.refuse("CONTROL_PLANE_AWAY");
      return;
    }
    this.#retryTimer = setTimeout(() => this.#connect(), this.#retryMs);
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MAX_MS);
  }

  #requestHeaders(endToEndHeaders: readonly string[]): string[] {
    const { request } = this.#options;
    const headers = [...endToEndHeaders];
    if (request.headers["transfer-encoding"] !== undefined) {
      headers.push("Transfer-Encoding", "chunked");
    } else if (request.headers["content-length"] === undefined && request.method === "POST") {
      // Otherwise Node would announce a chunked body for a request that has none.
      headers.push("Content-Length", "0");
    }
    return headers;
  }

  #send(outgoing: ClientRequest): void {
    if (this.#ended || outgoing.destroyed) return;
    this.#sent = true;
    if (!this.#hasBody) {
      this.#options.request.resume();
      outgoing.end();
      return;
    }
    this.#requestBody().sendTo(outgoing);
  }

  #requestBody(): RequestBody {
    const { request, maxRequestBytes } = this.#options;
    this.#body ??= new RequestBody(request, {
      keptBytesMax: maxRequestBytes,
      onOverflow: () => {
        if (!isEndless(request)) this.refuse("BODY_TOO_LARGE");
      },
    });
    return this.#body;
  }

  async #lost({ outgoing, wasUnseen }: Attempt, error: Error): Promise<void> {
    // Once a response exists, its own end shows whether it is complete.
    if (this.#ended || this.#answered || outgoing !== this.#outgoing) return;
    this.#outgoing = undefined;
    this.#body?.suspend();
    const hadNoEffect = !this.#sent || (this.#closeCall !== undefined && wasNotRead(error));
    const canStartOver = hadNoEffect || (this.#body?.isRepeatable !== false && (await wasUnseen()));
    if (this.#ended || this.#answered) return;
    const { request } = this.#options;
    const repeatable = !this.#hasBody && (request.method === "GET" || request.method === "HEAD");
    if (canStartOver) {
      this.#connectLater();
    } else if (repeatable && !this.#repeated) {
      this.#repeated = true;
      this.#connect();
    } else {
      this.refuse("CONTROL_PLANE_LOST");
    }
  }

  #answer(incoming: IncomingMessage): void {
    this.#incoming = incoming;
    this.#body?.forget();
    const { request, response, maxRecordBytes } = this.#options;
    incoming.on("error", () => response.destroy());
    incoming.on("close", () => {
      if (!incoming.complete) response.destroy();
    });
    const status = incoming.statusCode ?? 502;
    const headers = endToEnd(incoming.rawHeaders);
    const gzipped = shouldGzip(request, incoming);
    const kept = gzipped ? withoutHeader(headers, "content-length") : headers;
    if (gzipped) kept.push("Content-Encoding", "gzip");
    if (gzipped && Number(incoming.headers["content-length"]) <= GZIP_WHOLE_MAX_BYTES) {
      this.#answerWhole(incoming, kept);
      return;
    }
    response.writeHead(status, incoming.statusMessage ?? "", kept);
    const streams =
      request.method !== "HEAD" && incoming.headers["transfer-encoding"] !== undefined;
    if (streams) {
      response.flushHeaders();
      this.#options.strict?.watch("streams", response);
    }
    const records = streams && request.method === "POST" && status === 200;
    this.#passBody(
      gzipped ? incoming.pipe(createGzip()) : incoming,
      records ? new RecordChunks(maxRecordBytes) : undefined,
    );
    this.#markAnswered();
  }

  /** Gzips in one piece, so that the response has a Content-Length, as in Mesos. */
  #answerWhole(incoming: IncomingMessage, headers: readonly string[]): void {
    const { response } = this.#options;
    const pieces: Buffer[] = [];
    incoming.on("data", (piece: Buffer) => pieces.push(piece));
    incoming.on("end", () => {
      gzip(Buffer.concat(pieces), (error, zipped) => {
        if (this.#ended) return;
        if (error) {
          response.destroy();
          return;
        }
        const all = [...headers, "Content-Length", String(zipped.length)];
        response.writeHead(incoming.statusCode ?? 502, incoming.statusMessage ?? "", all);
        response.end(zipped);
      });
    });
    this.#markAnswered();
  }

  #passBody(body: Readable, records: RecordChunks | undefined): void {
    const { response } = this.#options;
    const write = (pieces: readonly Buffer[]): boolean => {
      let roomLeft = true;
      for (const piece of pieces) roomLeft = writeChunk(response, piece);
      return roomLeft;
    };
    body.on("data", (piece: Buffer) => {
      if (!write(records === undefined ? [piece] : records.push(piece))) body.pause();
    });
    response.on("drain", () => body.resume());
    body.on("end", () => {
      const type = this.#incoming?.headers["content-type"];
      if (type === "application/recordio" && records?.isTorn === true) {
        // The agent was lost, and the client must not mistake that for a normal end. Flush the
        // earlier output first, some of which leaves at the end of this tick.
        setImmediate(() => response.socket?.destroySoon());
        return;
      }
      if (records !== undefined) write(records.end());
      response.end();
    });
  }

  /** Sends an error response, or aborts a response that has already started. */
  refuse(refusal: Refusal): void {
    const { response, lingerMs } = this.#options;
    this.#body?.discard();
    clearTimeout(this.#retryTimer);
    this.#outgoing?.destroy();
    this.#outgoing = undefined;
    refuse(response, refusal, lingerMs);
    this.#markAnswered();
  }

  /** The master would refuse the framework's last calls, which may still wait in a merger. */
  async #hangUp(outgoing: ClientRequest): Promise<void> {
    const streamId = this.#incoming && streamIdOf(this.#incoming);
    if (streamId) await this.#options.openCalls.answered(streamId);
    this.#reportHangUp(this.#incoming);
    reset(outgoing);
  }

  /** Reports that the client left a stream that the master was still serving. */
  #reportHangUp(incoming: IncomingMessage | undefined): void {
    if (incoming === undefined || incoming.destroyed || incoming.complete) return;
    if (this.#head.kind === "REFUSED" || this.#options.strict) return;
    const { host, path } = this.#head;
    for (const header of ["Mesos-Stream-Id", "Rimrock-Call-Name"] as const) {
      const value = incoming.headers[header.toLowerCase()];
      if (typeof value === "string") this.#options.upstream.hungUp({ header, value, host, path });
    }
  }

  #markAnswered(): void {
    this.#answered = true;
    for (const listener of this.#answeredListeners.splice(0)) listener();
    this.#closeCall?.();
    this.#closeCall = undefined;
    if (this.#isAbandoned) this.#end();
  }

  #end(): void {
    this.#isAbandoned = this.#closeCall !== undefined;
    if (this.#ended || this.#isAbandoned) return;
    this.#ended = true;
    clearTimeout(this.#retryTimer);
    const outgoing = this.#outgoing;
    const whole = this.#options.response.writableFinished && outgoing?.writableFinished === true;
    // A complete exchange has already released its connection. For a fully sent request, wait for
    // the response: workerd does not notify the master of a client that leaves before it.
    const isAwaited = outgoing?.writableFinished === true && !this.#answered;
    if (!whole && !isAwaited && outgoing !== undefined) void this.#hangUp(outgoing);
    this.#body?.discard();
    this.#options.request.resume();
    this.#endedListener?.();
  }
}

/**
 * workerd notices a closed stream only when a write fails. After a reset that is the next write (at
 * the latest a heartbeat); after an orderly close it is the one after that.
 */
function reset(outgoing: ClientRequest): void {
  if (outgoing.destroyed) return;
  outgoing.socket?.resetAndDestroy();
  outgoing.destroy();
}

export interface FrontDoorOptions extends UpstreamOptions {
  readonly strict?: StrictNetwork;
  /** Bytes of one request's body. */
  readonly maxRequestBytes: number;
  /** Bytes of one record that is put together into one chunk; larger ones pass in pieces. */
  readonly maxRecordBytes: number;
  /** From the first byte of a request to the end of its head: ms. */
  readonly headTimeoutMs: number;
  /** From the first byte of a request to the last one of its body: ms. */
  readonly requestTimeoutMs: number;
  /** How long the rest of a body that is refused is read and thrown away: ms. */
  readonly lingerMs: number;
}
