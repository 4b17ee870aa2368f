/** The router's listener: admits visitors' connections, and hands their requests to `Exchange`. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, ServerResponse } from "node:http";
import { type AddressInfo, type Socket, Server as TcpServer } from "node:net";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf } from "../system/files.ts";
import { admitRequest, asksForHealth, hasHostPage } from "./admission.ts";
import type { Counts } from "./counts.ts";
import { Exchange, type Parts, type Switch } from "./exchange.ts";
import {
  hasBody,
  hasPlainFraming,
  interimHead,
  type NamedProxies,
  upgradeHeaders,
} from "./headers.ts";
import type { Limits } from "./limits.ts";
import { type Page, rawPage, sendPage } from "./pages.ts";
import type { RouteTable } from "./table.ts";
import { Upstreams } from "./upstreams.ts";
import { VisitorRequest } from "./visitor-request.ts";

export class RouterServer {
  readonly #server: Server;
  readonly #parts: Parts;
  /** With the number of pipelined requests that wait on each. */
  readonly #connections = new Map<Socket, number>();
  /** Those without a request, or whose request's headers are incomplete. Oldest first. */
  readonly #idle = new Set<Socket>();
  /** Without WebSockets. */
  readonly #open = new Map<Socket, ServerResponse>();
  #pipelined = 0;
  #turnedAway = 0;
  /** Set while the router closes. */
  #onLastResponse: (() => void) | undefined;

  constructor(table: RouteTable, limits: Limits, counts: Counts, proxies: NamedProxies = {}) {
    this.#parts = { table, limits, upstreams: new Upstreams(limits), counts, proxies };
    counts.set("connections_max", limits.connections);
    const server = createServer({
      IncomingMessage: VisitorRequest,
      maxHeaderSize: limits.headerBytes,
      headersTimeout: limits.headersMs,
      connectionsCheckingInterval: Math.ceil(limits.headersMs / 4),
      keepAliveTimeout: limits.keepAliveMs,
      requestTimeout: 0,
      keepAlive: true,
      keepAliveInitialDelay: 60_000,
    });
    server.timeout = limits.stalledMs;
    // Node would silently drop the headers beyond its limit, even one that frames the body.
    server.maxHeadersCount = 0;
    server.on("connection", (socket) => this.#admit(socket));
    server.on("request", (_, response) => this.#queue(response));
    server.on("checkContinue", (_, response) => this.#queue(response));
    server.on("upgrade", (request, _, head) => this.#upgrade(request, head));
    // A failed accept, as for lack of descriptors, must not end the router.
    server.on("error", () => {});
    this.#server = server;
  }

  /** Returns the port, or the errno. */
  async listen({ ip, port }: Address): Promise<Result<number, string>> {
    try {
      const { connections: backlog } = this.#parts.limits;
      await once(this.#server.listen({ host: ip, port, backlog }), "listening");
    } catch (cause) {
      return err(errnoOf(cause));
    }
    // A TCP server's address has a port.
    return ok((this.#server.address() as AddressInfo).port);
  }

  get handles(): readonly TcpServer[] {
    return [this.#server];
  }

  /** Accepts on a socket that another process has opened. */
  adopt(socket: TcpServer): void {
    this.#server.listen(socket, this.#parts.limits.connections);
  }

  /** Stops accepting, and ends each connection with its next response. */
  async drain(): Promise<void> {
    await new Promise((resolve) => {
      // The HTTP server's own `close` would cut idle connections, on which a POST may be under way.
      TcpServer.prototype.close.call(this.#server, resolve);
      setTimeout(resolve, this.#parts.limits.drainMs).unref();
    });
    await this.close();
  }

  /** Stops listening, and gives open requests `closeMs` to finish. */
  async close(): Promise<void> {
    this.#server.close();
    for (const response of this.#open.values()) response.shouldKeepAlive = false;
    await new Promise<void>((resolve) => {
      this.#onLastResponse = resolve;
      if (this.#open.size === 0) resolve();
      else setTimeout(resolve, this.#parts.limits.closeMs).unref();
    });
    for (const socket of this.#connections.keys()) socket.destroy();
    this.#parts.upstreams.destroy();
  }

  abandon(isDead: (instance: Address) => boolean): void {
    this.#parts.upstreams.abandon(isDead);
  }

  /** At the limit, an idle connection makes room, so that opening many locks nobody out. */
  #admit(socket: Socket): void {
    if (this.#connections.size >= this.#parts.limits.connections) {
      const [oldest] = this.#idle;
      if (oldest === undefined) return void this.#turnAway(socket);
      this.#drop(oldest);
    }
    this.#connections.set(socket, 0);
    this.#idle.add(socket);
    this.#parts.counts.set("connections", this.#connections.size);
    socket.once("close", () => this.#forget(socket));
  }

  /** Closing before the request is read would reset the connection, and the page would be lost. */
  #turnAway(socket: Socket): void {
    const { limits, counts } = this.#parts;
    if (this.#turnedAway >= limits.turnedAway) return void this.#drop(socket);
    counts.add("connections_dropped");
    this.#turnedAway++;
    const timer = setTimeout(() => socket.destroy(), limits.turnAwayMs);
    socket.end(rawPage("FULL")).once("close", () => {
      clearTimeout(timer);
      this.#turnedAway--;
    });
  }

  #drop(socket: Socket): void {
    this.#parts.counts.add("connections_dropped");
    this.#forget(socket);
    socket.destroy();
  }

  #forget(socket: Socket): void {
    this.#pipelined -= this.#connections.get(socket) ?? 0;
    this.#connections.delete(socket);
    this.#idle.delete(socket);
    this.#parts.counts.set("connections", this.#connections.size);
  }

  /** Node reports pipelined requests at once, and each would take a connection to an instance. */
  #queue(response: ServerResponse): void {
    const { socket } = response.req;
    if (!this.#connections.has(socket)) return;
    if (response.socket !== null) return void this.#serve(response);
    const { pipelined, headerCount } = this.#parts.limits;
    if (this.#pipelined >= pipelined || response.req.rawHeaders.length > 2 * headerCount)
      return void this.#drop(socket);
    const count = (change: number): boolean => {
      const waiting = this.#connections.get(socket);
      if (waiting === undefined) return false;
      this.#connections.set(socket, waiting + change);
      this.#pipelined += change;
      return true;
    };
    count(1);
    // Node is still handing the socket over when it emits the event.
    response.once("socket", () => process.nextTick(() => count(-1) && this.#serve(response)));
  }

  #serve(response: ServerResponse, onSwitch?: Switch): void {
    const { socket } = response.req;
    if (!socket.writable) return;
    this.#idle.delete(socket);
    this.#open.set(socket, response);
    if (!this.#server.listening) response.shouldKeepAlive = false;
    response.on("close", () => {
      if (response.headersSent) this.#parts.counts.addResponse(response.statusCode);
      if (this.#open.get(socket) !== response) return;
      if (this.#connections.has(socket)) this.#idle.add(socket);
      this.#finish(socket);
    });
    const page = this.#ownPage(response.req);
    if (page === "FRAMING") response.shouldKeepAlive = false;
    else if (!response.shouldKeepAlive && hasBody(response.req))
      closeInStages(socket, this.#parts.limits.lingerMs);
    if (page === undefined) new Exchange(this.#parts, response, onSwitch).start();
    else sendPage(response, page);
  }

  #ownPage(request: IncomingMessage): Page | undefined {
    const { limits, table } = this.#parts;
    if (!hasPlainFraming(request)) return "FRAMING";
    if (request.rawHeaders.length > 2 * limits.headerCount) return "HEADERS";
    // A label can publish a service at an IP address.
    if (!asksForHealth(request) || typeof table.find(request) !== "string")
      return hasHostPage(request, table) ?? admitRequest(request);
    if (this.#onLastResponse !== undefined) return "STOPPING";
    return table.services === undefined ? "NO_TABLE" : "READY";
  }

  #finish(socket: Socket): void {
    this.#open.delete(socket);
    if (this.#open.size === 0) this.#onLastResponse?.();
  }

  /** Node has let go of the socket, so this does what its server does for other requests. */
  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    socket.on("error", () => {});
    if (!this.#connections.has(socket)) return;
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket);
    } catch {
      // The request was pipelined behind one whose response is not finished.
      return void this.#drop(socket);
    }
    socket.unshift(head);
    socket.setTimeout(this.#parts.limits.stalledMs, () => socket.destroy());
    socket.on("drain", () => response.emit("drain"));
    response.shouldKeepAlive = false;
    response.once("finish", () => socket.destroySoon());
    const giveUp = () => socket.destroy();
    socket.once("end", giveUp);
    this.#serve(response, (answer, upstream) => {
      socket.off("end", giveUp);
      this.#parts.counts.addResponse(101);
      this.#finish(socket);
      socket.write(interimHead(answer, upgradeHeaders(answer.upgrade)), "latin1");
      join(socket, upstream);
    });
  }
}

/** RFC 9112, section 9.6. Node closes at once, and the reset can overtake an early response. */
function closeInStages(socket: Socket, lingerMs: number): void {
  socket.destroySoon = () =>
    socket.end(() => {
      const timer = setTimeout(() => socket.destroy(), lingerMs).unref();
      socket.once("close", () => clearTimeout(timer));
    });
}

function join(visitor: Socket, upstream: Socket): void {
  upstream.on("error", () => visitor.destroy());
  upstream.once("close", () => visitor.destroySoon());
  visitor.once("close", () => upstream.destroy());
  visitor.pipe(upstream).pipe(visitor);
}
