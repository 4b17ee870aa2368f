/** Passes queries to the machine's DNS servers, byte for byte and over the same transport. */

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";

export type Transport = "UDP" | "TCP";
/** Undefined: no server gave a response. */
export type Forward = (query: Buffer, transport: Transport) => Promise<Buffer | undefined>;

/** The next server is asked after this long, while the earlier ones may still respond. */
const NEXT_SERVER_MS = 1_000;
/** Resolvers give up after 5 s. */
const TIMEOUT_MS = 4_500;
/** Each takes a socket for each server. The limit also ends a loop that changes its queries. */
const QUERIES_MAX = 256;
const HEADER_BYTES = 12;
/** SERVFAIL, NOTIMP and REFUSED, after which the C library also asks the next server. */
const FAILURES = [2, 4, 5];

/**
 * Equal queries share one exchange. A query that the machine's server sends back to the agent
 * therefore waits for itself and times out, instead of circling.
 */
export function forwarderOf(servers: () => readonly string[], port = 53): Forward {
  const pending = new Map<string, Promise<Buffer | undefined>>();
  return async (query, transport) => {
    const key = `${transport} ${query.toString("latin1", 2)}`;
    let exchange = pending.get(key);
    if (exchange === undefined) {
      if (pending.size >= QUERIES_MAX) return undefined;
      const asking = { query: withId(query, randomInt(2 ** 16)), transport, port };
      exchange = askInTurn(servers(), asking).finally(() => pending.delete(key));
      pending.set(key, exchange);
    }
    const response = await exchange;
    return response && withId(response, query.readUInt16BE());
  };
}

function withId(message: Buffer, id: number): Buffer {
  const copy = Buffer.from(message);
  copy.writeUInt16BE(id);
  return copy;
}

interface Asking {
  readonly query: Buffer;
  readonly transport: Transport;
  readonly port: number;
}

function askInTurn(servers: readonly string[], asking: Asking): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const closers: (() => void)[] = [];
    let failures = 0;
    let failure: Buffer | undefined;
    let next: NodeJS.Timeout | undefined;
    const finish = (response: Buffer | undefined): void => {
      clearTimeout(next);
      clearTimeout(timeout);
      for (const close of closers) close();
      resolve(response);
    };
    const timeout = setTimeout(() => finish(failure), TIMEOUT_MS);
    const askNext = (): void => {
      clearTimeout(next);
      const ip = servers[closers.length];
      if (failures === servers.length) finish(failure);
      if (ip === undefined) return;
      next = setTimeout(askNext, NEXT_SERVER_MS);
      const close = ask(ip, asking, (response) => {
        if (response && !FAILURES.includes(response.readUInt8(3) & 0xf)) return finish(response);
        failure = response ?? failure;
        failures++;
        askNext();
      });
      closers.push(close);
    };
    askNext();
  });
}

/** Calls `done` at most once, and never after the returned function has closed the socket. */
function ask(ip: string, asking: Asking, done: (response?: Buffer) => void): () => void {
  const { query, transport, port } = asking;
  const socket =
    transport === "UDP" ? createSocket(isIPv6(ip) ? "udp6" : "udp4") : connect(port, ip);
  let isOpen = true;
  const close = (): void => {
    if (isOpen) "destroy" in socket ? socket.destroy() : socket.close();
    isOpen = false;
  };
  const end = (response?: Buffer): void => {
    if (!isOpen) return;
    close();
    done(response);
  };
  const matches = (bytes: Buffer): boolean =>
    bytes.length >= HEADER_BYTES && bytes.readUInt16BE() === query.readUInt16BE();
  if ("destroy" in socket) {
    let received = Buffer.alloc(0);
    socket.on("error", () => end()).on("close", () => end());
    socket.on("data", (piece) => {
      received = Buffer.concat([received, piece]);
      if (received.length < 2 || received.length < 2 + received.readUInt16BE()) return;
      const response = received.subarray(2, 2 + received.readUInt16BE());
      end(matches(response) ? response : undefined);
    });
    socket.write(framed(query));
  } else {
    // A connected socket takes only that server's datagrams, and learns of a closed port.
    socket.on("error", () => end()).on("message", (bytes) => matches(bytes) && end(bytes));
    socket.once("connect", () => isOpen && socket.send(query, (error) => error && end()));
    socket.connect(port, ip);
  }
  return close;
}

/** Over TCP, two bytes of length precede each message. */
export function framed(message: Buffer): Buffer {
  return Buffer.concat([Buffer.of(message.length >> 8, message.length & 0xff), message]);
}
