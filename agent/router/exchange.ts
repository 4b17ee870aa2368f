/**
 * Passes one request to an instance, and its response back.
 *
 * 1. Nothing is read from the visitor's body until an instance has accepted the connection, so any
 *    request can move on from an instance that refuses.
 * 2. A request that may have reached an instance is repeated only if its method is idempotent, all
 *    of its body so far was kept, and no response has begun.
 */

import { type ClientRequest, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { errnoOf } from "../containerizer/host/files.ts";
import type { Counts } from "./counts.ts";
import {
  type Head,
  hasBody,
  interimHead,
  type NamedProxies,
  requestHeaders,
  responseHeaders,
  risksCaching,
  upgradeHeaders,
} from "./headers.ts";
import type { Limits } from "./limits.ts";
import { type Page, sendPage } from "./pages.ts";
import type { RouteTable } from "./table.ts";
import type { Upstreams } from "./upstreams.ts";

/** RFC 9110, section 9.2.2. */
const IDEMPOTENT = new Set(["GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"]);
/** Writing it sends the headers. `flushHeaders` would encode their non-ASCII bytes twice. */
const NOTHING = Buffer.alloc(0);

export interface Parts {
  readonly table: RouteTable;
  readonly upstreams: Upstreams;
  readonly limits: Limits;
  readonly counts: Counts;
  readonly proxies: NamedProxies;
}

/** For a request to switch protocols: takes over the connection to the instance that agrees. */
export type Switch = (response: IncomingMessage, upstream: Socket) => void;

export class Exchange {
  readonly #parts: Parts;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #onSwitch: Switch | undefined;
  readonly #startMs = performance.now();
  /** The instances that have failed since the last pause. */
  readonly #tried = new Set<string>();
  /** The body so far. Undefined if the request cannot be repeated. */
  #replay: Buffer[] | undefined;
  #replayBytes = 0;
  #repeats = 0;
  #hasFailed = false;
  #hasContinued = false;
  #upstream: ClientRequest | undefined;
  #pause: NodeJS.Timeout | undefined;

  constructor(parts: Parts, response: ServerResponse, onSwitch?: Switch) {
    this.#parts = parts;
    this.#request = response.req;
    this.#response = response;
    this.#onSwitch = onSwitch;
    this.#replay = IDEMPOTENT.has(response.req.method ?? "") ? [] : undefined;
  }

  start(): void {
    this.#response.once("close", () => {
      clearTimeout(this.#pause);
      this.#replay = undefined;
      this.#leaveUpstream();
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
    const address = upstreams.choose(target, this.#tried);
    if (address === undefined)
      return void this.#waitOr(target.addresses.length > 0 ? "UNREACHABLE" : "NO_INSTANCE");
    if (this.#hasFailed) this.#parts.counts.add("retries");
    this.#send(address);
  }

  #waitOr(page: Page): void {
    const { refusedWaitMs, emptyWaitMs, retryEveryMs } = this.#parts.limits;
    const waitedMs = performance.now() - this.#startMs;
    if (waitedMs >= (this.#hasFailed ? refusedWaitMs : emptyWaitMs))
      return void sendPage(this.#response, page);
    this.#tried.clear();
    // Growing pauses, so that many waiting requests do not keep the router busy.
    this.#pause = setTimeout(() => this.#attempt(), Math.max(retryEveryMs, waitedMs / 4));
  }

  #send(address: Address): void {
    const upstream = this.#open(address);
    if (upstream === undefined) return void sendPage(this.#response, "MALFORMED");
    this.#upstream = upstream;
    let isSent = false;
    const write = (): void => {
      isSent = true;
      if (this.#upstream === upstream) this.#writeBody(upstream);
    };
    const fail = (errno: string): void => {
      if (this.#upstream !== upstream || this.#response.headersSent) return;
      this.#leaveUpstream();
      if (isSent) this.#broke(address, errno, upstream);
      else this.#refused(address, errno);
    };
    upstream.once("socket", (socket) => {
      if (socket.connecting) socket.once("connect", write);
      else write();
    });
    upstream.on("error", (error) => fail(errnoOf(error)));
    // Node reports no error if an instance switches protocols unasked.
    upstream.once("close", () => fail("HPE_UNEXPECTED_UPGRADE"));
    upstream.once("response", (response) => this.#respond(response));
    upstream.on("information", (head) => this.#inform(head));
    if (this.#onSwitch === undefined) return;
    upstream.once("upgrade", (response, socket, head) => {
      this.#upstream = undefined;
      socket.unshift(head);
      this.#onSwitch?.(response, socket);
    });
  }

  /** Undefined if Node's client rejects what its server has accepted. */
  #open({ ip, port }: Address): ClientRequest | undefined {
    const { method, url: path, socket } = this.#request;
    const { upstreams: agent, limits, proxies } = this.#parts;
    const headers = requestHeaders(this.#request, socket.remoteAddress ?? "unknown", proxies);
    if (this.#onSwitch) headers.push(...upgradeHeaders(this.#request));
    try {
      const maxHeaderSize = limits.headerBytes;
      return request({ host: ip, port, method, path, headers, agent, maxHeaderSize });
    } catch {
      return undefined;
    }
  }

  #writeBody(upstream: ClientRequest): void {
    if (!hasBody(this.#request)) return void upstream.end();
    upstream.write(NOTHING);
    for (const chunk of this.#replay ?? []) upstream.write(chunk);
    this.#request.pipe(upstream);
    if (this.#replay !== undefined) this.#request.on("data", this.#keep);
  }

  readonly #keep = (chunk: Buffer): void => {
    // A body of tiny chunks costs more in objects than in bytes.
    this.#replayBytes += Math.max(chunk.length, 256);
    if (this.#replayBytes > this.#parts.limits.replayBytes) this.#replay = undefined;
    this.#replay?.push(chunk);
  };

  #leaveUpstream(): void {
    const upstream = this.#upstream;
    this.#upstream = undefined;
    this.#request.off("data", this.#keep).unpipe();
    // This does nothing to a connection that is back in the pool.
    upstream?.destroy();
  }

  #refused(address: Address, errno: string): void {
    const { upstreams, limits } = this.#parts;
    const isRefused = errno === "ECONNREFUSED";
    upstreams.avoid(address, isRefused ? limits.avoidRefusedMs : limits.avoidSilentMs);
    this.#tried.add(addressText(address));
    this.#hasFailed = true;
    if (performance.now() - this.#startMs < limits.refusedWaitMs) this.#attempt();
    else sendPage(this.#response, "UNREACHABLE");
  }

  #broke(address: Address, errno: string, { reusedSocket }: ClientRequest): void {
    const { upstreams, limits } = this.#parts;
    // A healthy instance closes idle connections too, and may have closed all of them.
    if (reusedSocket) upstreams.closeIdle(address);
    else {
      upstreams.avoid(address, limits.avoidRefusedMs);
      this.#tried.add(addressText(address));
    }
    this.#hasFailed = true;
    const isGarbled = errno.startsWith("HPE_");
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

  #respond(response: IncomingMessage): void {
    const { statusCode = 0, statusMessage = "", headers } = response;
    this.#replay = undefined;
    // `writeHead` throws on these. Node's parser has checked the headers.
    if (statusCode < 200 || /[^\t\x20-\x7e\x80-\xff]/.test(statusMessage)) {
      this.#leaveUpstream();
      return void sendPage(this.#response, "BROKEN");
    }
    const passed = responseHeaders(response);
    if (risksCaching(this.#request, response))
      passed.push("Cloudflare-CDN-Cache-Control", "no-store");
    this.#response.writeHead(statusCode, statusMessage, passed);
    if (headers["content-length"] === undefined) this.#response.write(NOTHING);
    // The visitor must not take a truncated body for a whole one.
    response.once("error", () => this.#response.destroy());
    response.pipe(this.#response);
  }
}
