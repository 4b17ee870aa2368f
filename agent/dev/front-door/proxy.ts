/**
 * The local proxy, a reverse proxy between Mesos clients and workerd on the same machine. Its
 * process, log and routes are named "front-door".
 *
 * workerd closes a connection that was idle for 5 s, cuts event streams at buffer edges, and is not
 * there for a moment while it restarts; clients written for Mesos survive none of that. What a
 * client sees here:
 *
 * 1. A connection is never closed for being idle.
 * 2. An event stream arrives unbuffered, one RecordIO record per HTTP chunk.
 * 3. Header names and values pass as they were written, Host and X-Forwarded-* too; hop-by-hop ones
 *    do not. CF-Connecting-IP is always the client's address, as on the platform. Behind a
 *    trusted proxy, that is the address which the proxy reports.
 * 4. Pipelined requests reach workerd in order: the next one when the one before has its response
 *    head.
 * 5. A slow reader slows workerd down; memory here is bounded by socket buffers, one record, and
 *    the body of a request that has no answer yet.
 * 6. A client that goes away ends its request to workerd at once, except for a whole scheduler
 *    call; a response that breaks off in workerd breaks off at the client.
 * 7. While workerd is away, requests of which nothing was sent wait a moment, then get 503. A
 *    request that a busy workerd dropped is sent again; no call reaches the Worker twice.
 * 8. A request that has begun arrives within a bounded time, or is refused with 408; a malformed or
 *    oversized one gets its 4xx after the answers to those before it. Only a RecordIO body, which
 *    carries interactive input, has no time limit.
 * 9. Only a few pipelined requests are read ahead; the rest wait in the socket.
 * 10. Concurrent scheduler calls of one machine reach workerd in batches.
 *
 * In the strict mode (`strict.ts`) it merges no calls, reports no hang-ups, holds back the start
 * of each body and cuts streams.
 *
 * It reads no message of Mesos.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { CallMerger } from "./call-merger.ts";
import { endConnection, refuse, refuseTunnel, TOO_SLOW } from "./errors.ts";
import { Exchange, type FrontDoorOptions, isEndless } from "./exchange.ts";
import { OpenCalls } from "./open-calls.ts";
import { DoorRequest, Tunnels } from "./tunnel.ts";

/** How often to check for requests that have timed out. */
const TIMEOUT_GRAIN_MS = 5_000;

/** A connection is paused once this many of its requests are queued. */
const REQUESTS_AHEAD = 64;

/** How often the kernel asks a silent client whether it still exists; never closes a live one. */
const TCP_KEEP_ALIVE_MS = 30_000;

/** A server that does not listen yet. */
export function createFrontDoor(options: FrontDoorOptions): Server {
  const { headTimeoutMs, requestTimeoutMs } = options;
  const server = createServer({
    IncomingMessage: DoorRequest,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: TCP_KEEP_ALIVE_MS,
    keepAliveTimeout: 0,
    headersTimeout: headTimeoutMs,
    // Node's timeout cannot exempt streamed bodies, so `watchBody` replaces it.
    requestTimeout: 0,
    connectionsCheckingInterval: Math.min(TIMEOUT_GRAIN_MS, headTimeoutMs),
  });
  server.timeout = 0;
  // The size limit already bounds the headers; Node would silently drop those over a count.
  server.maxHeadersCount = 0;
  const openCalls = new OpenCalls();
  const merger = new CallMerger(options.upstream);
  const tunnels = new Tunnels(options);
  const lanes = new WeakMap<Duplex, Lane>();
  server.on("connection", (socket) => lanes.set(socket, openLane(socket, options)));
  const accept = (request: IncomingMessage, response: ServerResponse): void => {
    const lane = lanes.get(request.socket);
    if (lane === undefined) throw new Error("a request arrived on a connection that never opened");
    if (options.strict?.serve(request, response)) return;
    if (!isEndless(request)) watchBody(request, lane, requestTimeoutMs);
    lane.enter(() => new Exchange({ request, response, openCalls, merger, ...options }).start());
  };
  server.on("request", accept);
  server.on("checkContinue", (request, response) => {
    const tooLarge = Number(request.headers["content-length"]) > options.maxRequestBytes;
    if (!tooLarge) response.writeContinue();
    accept(request, response);
  });
  server.on("checkExpectation", (_request, response) =>
    refuse(response, "EXPECTATION_UNKNOWN", options.lingerMs),
  );
  server.on("upgrade", (request, socket) => {
    options.strict?.watch("sockets", socket);
    tunnels.open(request, socket);
  });
  server.on("connect", (_request, socket) => refuseTunnel(socket));
  server.on("clientError", (error: NodeJS.ErrnoException, socket) => {
    // Node applies the header timeout once to a connection that has sent nothing, but some clients
    // connect long before their first call.
    if (error.code === TOO_SLOW && "bytesRead" in socket && socket.bytesRead === 0) return;
    if (error.code === "ECONNRESET") socket.destroy();
    else lanes.get(socket)?.fail(error);
  });
  return server;
}

/** Fails the lane when the body of a request has not come in time. */
function watchBody(request: IncomingMessage, lane: Lane, timeoutMs: number): void {
  const timer = setTimeout(() => {
    if (!request.complete) lane.fail(Object.assign(new Error("too slow"), { code: TOO_SLOW }));
  }, timeoutMs);
  timer.unref();
  const done = (): void => clearTimeout(timer);
  request.once("end", done);
  request.once("close", done);
}

/** The exchanges of one connection: started in order, all ended when the client goes. */
interface Lane {
  enter(start: () => Exchange): void;
  /** The next request is malformed or has timed out. */
  fail(error: NodeJS.ErrnoException): void;
}

function openLane(socket: Socket, { lingerMs }: FrontDoorOptions): Lane {
  const live = new Set<Exchange>();
  let waiting: (() => Exchange)[] = [];
  let last: Exchange | undefined;
  let failure: NodeJS.ErrnoException | undefined;
  let settling = false;
  let ended = false;
  const holdBack = (): void => {
    if (waiting.length > REQUESTS_AHEAD) socket.pause();
  };
  const run = (start: () => Exchange): void => {
    const exchange = start();
    last = exchange;
    live.add(exchange);
    exchange.onEnded(() => {
      live.delete(exchange);
      settle();
    });
    exchange.onAnswered(() => {
      last = undefined;
      settle();
    });
  };
  const runWaiting = (): void => {
    while (last === undefined) {
      const next = waiting.shift();
      if (next === undefined) return;
      run(next);
      if (waiting.length === REQUESTS_AHEAD) socket.resume();
    }
  };
  const settle = (): void => {
    // An exchange may be answered while it is started.
    if (settling) return;
    settling = true;
    runWaiting();
    settling = false;
    if (failure === undefined || waiting.length > 0) return;
    if (last === undefined) {
      if (live.size === 0 && !ended) endConnection(failure, socket, lingerMs);
      ended ||= live.size === 0;
    } else if (!last.isReceived) {
      // Only the newest request can lack a part of its body.
      last.refuse(failure.code === TOO_SLOW ? "BODY_TOO_SLOW" : "BODY_MALFORMED");
    }
  };
  // Node resumes a socket for reasons of its own as well.
  socket.on("resume", holdBack);
  socket.on("close", () => {
    waiting = [];
    for (const exchange of live) exchange.abandon();
  });
  return {
    enter: (start) => {
      waiting.push(start);
      settle();
      holdBack();
    },
    fail: (error) => {
      failure ??= error;
      settle();
    },
  };
}
