/**
 * Passes one request to an instance, and its response back.
 *
 * 1. Nothing is read from the visitor's body until an instance has accepted the connection, so any
 *    request can move on from an instance that refuses.
 * 2. A request that may have reached an instance is repeated only if its method is idempotent, all
 *    of its body so far was kept, and no response has begun.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { afterReads } from "./batch.ts";
import type { Counts } from "./counts.ts";
import {
  hasBody,
  interimHead,
  type NamedProxies,
  requestHead,
  requestHeaders,
  responseHeaders,
  risksCaching,
  upgradeHeaders,
} from "./headers.ts";
import type { InstanceSocket, SocketUser } from "./instance-socket.ts";
import type { Limits } from "./limits.ts";
import { type Page, sendPage } from "./pages.ts";
import type { Head } from "./response-head.ts";
import { ResponseReader } from "./response-reader.ts";
import type { RouteTable } from "./table.ts";
import type { Counted, Traffic } from "./traffic.ts";
import type { Upstreams } from "./upstreams.ts";

/** RFC 9110, section 9.2.2. */
const IDEMPOTENT = new Set(["GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"]);
/** A longer piece of a body waits for a slow visitor outside the JavaScript heap. */
const TEXT_BYTES_MAX = 8 * 1_024;

export interface Parts {
  readonly table: RouteTable;
  readonly upstreams: Upstreams;
  readonly limits: Limits;
  readonly counts: Counts;
  readonly proxies: NamedProxies;
}

/** For a request to switch protocols: takes over the connection to the instance that agrees. */
export type Switch = (head: Head, upstream: Socket) => void;

interface Attempt {
  readonly socket: InstanceSocket;
  readonly reader: ResponseReader;
  readonly isReused: boolean;
  sent: "NOTHING" | "PART" | "ALL";
  /** Stops reading the visitor's body. */
  stopBody: (() => void) | undefined;
}

export class Exchange implements SocketUser, Counted {
  isSent = false;
  readonly #parts: Parts;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #onSwitch: Switch | undefined;
  readonly #startMs = performance.now();
  /** The instances that have failed since the last pause. */
  #tried: string[] = [];
  /** The body so far. Undefined if the request cannot be repeated. */
  #replay: Buffer[] | undefined;
  #replayBytes = 0;
  #repeats = 0;
  #hasFailed = false;
  #hasContinued = false;
  #upstream: Attempt | undefined;
  /** The last instance that was tried. */
  #address: Address | undefined;
  #pause: NodeJS.Timeout | undefined;
  /** Its service's, from when that is known until the request is counted. */
  #traffic: Traffic | undefined;
  /** It is the service's turn. A client that withholds its body says nothing about the service. */
  #isAwaited = false;

  constructor(parts: Parts, response: ServerResponse, onSwitch?: Switch) {
    this.#parts = parts;
    this.#request = response.req;
    this.#response = response;
    this.#onSwitch = onSwitch;
    this.#replay = IDEMPOTENT.has(response.req.method ?? "") ? [] : undefined;
  }

  get url(): string {
    return this.#request.url ?? "/";
  }

  /** A forged header only makes one client look like several, so any sender's will do. */
  get client(): string | undefined {
    return (
      this.#request.headers["x-forwarded-for"]?.toString() ?? this.#request.socket.remoteAddress
    );
  }

  get address(): string | undefined {
    return this.#address && addressText(this.#address);
  }

  start(): void {
    this.#response.on("close", () => {
      // The router's own page, or no response at all.
      this.#count(this.#response.headersSent ? this.#response.statusCode : undefined);
      clearTimeout(this.#pause);
      this.#replay = undefined;
      this.#leaveUpstream()?.destroy();
      // The rest of the body stands between this request and the connection's next one.
      this.#request.resume();
    });
    this.#attempt();
  }

  /** Looks the route up each time, because instances come and go while a request waits. */
  #attempt(): void {
    const { table, upstreams } = this.#parts;
    const target = table.find(this.#request);
    if (target === "NO_TABLE") return void this.#waitOr(target);
    if (typeof target === "string") return void sendPage(this.#response, target);
    if (this.#traffic === undefined) {
      this.#traffic = target.traffic;
      if (!hasBody(this.#request)) this.#await();
    }
    const address = upstreams.choose(target, this.#tried);
    if (address === undefined)
      return void this.#waitOr(target.addresses.length > 0 ? "UNREACHABLE" : "NO_INSTANCE");
    if (this.#hasFailed) this.#parts.counts.add("retries");
    this.#address = address;
    this.#send(address);
  }

  #await(): void {
    if (!this.#isAwaited) this.#traffic?.begin();
    this.#isAwaited = true;
  }

  #count(status: number | undefined): void {
    if (status !== undefined || this.#request.complete) this.#await();
    if (this.#isAwaited) this.#traffic?.end(status, performance.now() - this.#startMs, this);
    this.#traffic = undefined;
  }

  #waitOr(page: Page): void {
    const { refusedWaitMs, emptyWaitMs, retryEveryMs } = this.#parts.limits;
    const waitedMs = performance.now() - this.#startMs;
    if (waitedMs >= (this.#hasFailed ? refusedWaitMs : emptyWaitMs))
      return void sendPage(this.#response, page);
    this.#tried = [];
    // Growing pauses, so that many waiting requests do not keep the router busy.
    this.#pause = setTimeout(() => this.#attempt(), Math.max(retryEveryMs, waitedMs / 4));
  }

  #send(address: Address): void {
    const { upstreams, limits, proxies } = this.#parts;
    const request = this.#request;
    const headers = requestHeaders(request, request.socket.remoteAddress ?? "unknown", proxies);
    if (this.#onSwitch) headers.push(...upgradeHeaders(request.headers.upgrade));
    else headers.push("Connection", "keep-alive");
    const head = requestHead(request, headers);
    if (head === undefined) return void sendPage(this.#response, "MALFORMED");
    const socket = upstreams.take(address);
    const attempt: Attempt = {
      socket,
      reader: new ResponseReader(request.method ?? "", limits.headerBytes, (it) =>
        this.#inform(it),
      ),
      isReused: socket.idleTimer !== undefined,
      sent: "NOTHING",
      stopBody: undefined,
    };
    this.#upstream = attempt;
    socket.user = this;
    const write = () => this.#upstream === attempt && this.#write(attempt, head);
    if (attempt.isReused) afterReads(write);
    else socket.once("connect", write);
  }

  #write(attempt: Attempt, head: string): void {
    const { socket } = attempt;
    const request = this.#request;
    this.isSent = true;
    attempt.sent = hasBody(request) ? "PART" : "ALL";
    if (attempt.sent === "ALL") return void socket.write(head, "latin1");
    socket.cork();
    // The body starts to flow in the next tick, and should share a packet with the head.
    process.nextTick(() => process.nextTick(() => socket.uncork()));
    socket.write(head, "latin1");
    const isChunked = request.headers["transfer-encoding"] !== undefined;
    const write = (piece: Buffer): boolean => socket.write(isChunked ? chunkOf(piece) : piece);
    const onData = (piece: Buffer): void => {
      this.#keep(piece);
      if (!write(piece)) request.pause();
    };
    const onDrain = () => request.resume();
    const onEnd = (): void => {
      if (isChunked) socket.write("0\r\n\r\n");
      attempt.sent = "ALL";
      this.#await();
    };
    for (const piece of this.#replay ?? []) write(piece);
    if (request.readableEnded) return void onEnd();
    request.on("data", onData).on("end", onEnd).resume();
    socket.on("drain", onDrain);
    attempt.stopBody = () => {
      request.off("data", onData).off("end", onEnd).pause();
      socket.off("drain", onDrain);
    };
  }

  #keep(chunk: Buffer): void {
    // A body of tiny chunks costs more in objects than in bytes.
    this.#replayBytes += Math.max(chunk.length, 256);
    if (this.#replayBytes > this.#parts.limits.replayBytes) this.#replay = undefined;
    this.#replay?.push(chunk);
  }

  #leaveUpstream(): InstanceSocket | undefined {
    if (this.#upstream === undefined) return undefined;
    const { socket, stopBody } = this.#upstream;
    this.#upstream = undefined;
    socket.user = undefined;
    stopBody?.();
    return socket;
  }

  onBytes(bytes: string): void {
    const attempt = this.#upstream;
    if (attempt === undefined) return;
    if (attempt.sent === "NOTHING") return void this.#skipStale();
    const { socket, reader } = attempt;
    const response = this.#response;
    const body = reader.read(bytes);
    if (reader.phase === "INVALID") return void this.#broke(attempt, "GARBLED");
    if (reader.head === undefined) return;
    if (reader.head.statusCode === 101) return void this.#switch(attempt, reader.head);
    if (!response.headersSent) this.#respond(reader.head);
    if (reader.phase === "DONE") {
      this.#leaveUpstream();
      if (reader.isReusable && reader.rest === "" && attempt.sent === "ALL")
        this.#parts.upstreams.release(socket);
      else socket.destroy();
      const last = body.length > TEXT_BYTES_MAX ? bufferOf(body) : body;
      afterReads(() => response.end(last, "latin1"));
    } else if (!response.write(bufferOf(body))) {
      socket.pause();
      response.once("drain", () => this.#upstream?.socket.resume());
    }
  }

  onClose(errno: string | undefined): void {
    const attempt = this.#upstream;
    if (attempt === undefined) return;
    if (attempt.sent === "NOTHING" && attempt.isReused) return void this.#skipStale();
    this.#leaveUpstream();
    const { head } = attempt.reader;
    // A reset may have cut the response short (RFC 9112, section 8). But a server that rejects a
    // request without reading its body causes one too, and the visitor needs that error.
    const isRejection = hasBody(this.#request) && (head?.statusCode ?? 0) >= 400;
    const hasEnded = errno === undefined || (errno === "ECONNRESET" && isRejection);
    if (attempt.sent === "NOTHING") this.#refused(attempt.socket.instance, errno);
    else if (hasEnded && head?.length === "UNTIL_CLOSE") this.#response.end();
    else this.#broke(attempt, "CLOSED");
  }

  /** An idle connection has closed, or sent what is left of another visitor's response. */
  #skipStale(): void {
    this.#leaveUpstream()?.destroy();
    this.#attempt();
  }

  #switch(attempt: Attempt, head: Head): void {
    const { socket, reader } = attempt;
    if (this.#onSwitch === undefined || !head.upgrade) return void this.#broke(attempt, "GARBLED");
    this.#leaveUpstream();
    this.#count(head.statusCode);
    socket.user = "STREAM";
    this.#onSwitch(head, socket);
    socket.push(bufferOf(reader.rest));
  }

  #refused(address: Address, errno: string | undefined): void {
    const { upstreams, limits } = this.#parts;
    const isRefused = errno === "ECONNREFUSED";
    upstreams.avoid(address, isRefused ? limits.avoidRefusedMs : limits.avoidSilentMs);
    this.#tried.push(addressText(address));
    this.#hasFailed = true;
    if (performance.now() - this.#startMs < limits.refusedWaitMs) this.#attempt();
    else sendPage(this.#response, "UNREACHABLE");
  }

  #broke({ socket: { instance: address }, isReused }: Attempt, cause: "CLOSED" | "GARBLED"): void {
    this.#leaveUpstream()?.destroy();
    // The visitor must not take a truncated body for a whole one.
    if (this.#response.headersSent) {
      // Without chunks, an orderly close can mean that the body is complete.
      const { httpVersion, socket } = this.#request;
      if (httpVersion !== "1.1" && socket.writable) socket.resetAndDestroy();
      return void this.#response.destroy();
    }
    const { upstreams, limits } = this.#parts;
    // A healthy instance closes idle connections too, and may have closed all of them.
    if (isReused) upstreams.closeIdle(address);
    else {
      upstreams.avoid(address, limits.avoidRefusedMs);
      this.#tried.push(addressText(address));
    }
    this.#hasFailed = true;
    const isGarbled = cause === "GARBLED";
    if (this.#replay === undefined || isGarbled || this.#repeats++ >= limits.repeats)
      return void sendPage(this.#response, "BROKEN");
    this.#attempt();
  }

  /** RFC 9110, section 15.2. These have no backpressure, so a visitor that lags misses some. */
  #inform(head: Head): void {
    const { httpVersion, socket } = this.#request;
    if (httpVersion !== "1.1") return;
    if (
      head.statusCode === 100 &&
      this.#request.headers.expect !== undefined &&
      !this.#hasContinued
    ) {
      this.#hasContinued = true;
      this.#response.writeContinue();
    } else if (!socket.writableNeedDrain) socket.write(interimHead(head), "latin1");
  }

  #respond(head: Head): void {
    this.#count(head.statusCode);
    this.#replay = undefined;
    const passed = responseHeaders(head);
    if (risksCaching(this.#request, head)) passed.push("Cloudflare-CDN-Cache-Control", "no-store");
    this.#response.writeHead(head.statusCode, head.statusMessage, passed);
  }
}

function chunkOf(piece: Buffer): Buffer {
  return bufferOf(`${piece.length.toString(16)}\r\n${piece.toString("latin1")}\r\n`);
}

/** Not from Node's pool, where one byte that waits would hold on to kilobytes. */
function bufferOf(latin1: string): Buffer {
  const buffer = Buffer.allocUnsafeSlow(latin1.length);
  buffer.write(latin1, "latin1");
  return buffer;
}
