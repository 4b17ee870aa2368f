/**
 * The DNS server's sockets: UDP and TCP on one address. A response must come from the address that
 * was asked (RFC 2181, 4.1), which Node cannot choose, so 0.0.0.0 has a UDP socket for each.
 */

import { createSocket, type Socket as UdpSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../system/files.ts";
import { framed, type Transport } from "./forwarder.ts";

const IDLE_MS = 10_000;
const CONNECTIONS_MAX = 256;
/** Further datagrams are dropped while this many wait for the control plane. */
const WAITING_MAX = 4_096;
/** Resolvers have given up by then. */
const DRAIN_MS = 10_000;

const ANY_IP = "0.0.0.0";
const ADDRESS_POLL_MS = 2_000;

const ADVICE: Readonly<Record<string, string>> = {
  EACCES: "a port below 1024 needs root",
  EADDRINUSE: "the address is already in use",
  EADDRNOTAVAIL: "this machine does not have that address",
};

/** `from`, `to`: the client's address and the server's. Undefined: it gets no response. */
export type Answerer = (
  bytes: Buffer,
  transport: Transport,
  from: string,
  to: string,
) => Promise<Buffer | undefined>;

/** The error is the predicate of a sentence. */
export async function listenForDns(
  address: Address,
  answerTo: Answerer,
  log: (line: string) => void,
): Promise<Result<{ close(): void }, string>> {
  const server = new DnsServer(answerTo, log);
  const listening = await server.listen(address);
  return listening.ok ? ok(server) : listening;
}

export class DnsServer {
  readonly #answerTo: Answerer;
  readonly #report: (cause: unknown) => void;
  readonly #tcp: Server;
  /** By IP address. */
  readonly #udp = new Map<string, UdpSocket>();
  #poll: NodeJS.Timeout | undefined;
  #waiting = 0;

  constructor(answerTo: Answerer, log: (line: string) => void) {
    this.#answerTo = answerTo;
    this.#report = (cause) => log(`DNS: ${errnoOf(cause)}`);
    this.#tcp = createServer({ allowHalfOpen: true }, (it) => serveConnection(it, answerTo));
    this.#tcp.maxConnections = CONNECTIONS_MAX;
    this.#tcp.once("listening", () => {
      const own = this.#tcp.on("error", this.#report).address();
      if (typeof own === "string" || own?.address !== ANY_IP) return;
      // An address that cannot be bound yet is tried again in the next round.
      const bind = (ip: string) => this.#bind({ ip, port: own.port }).catch(() => {});
      this.#poll = setInterval(() => machineIps().map(bind), ADDRESS_POLL_MS).unref();
    });
  }

  get handles(): readonly (Server | UdpSocket)[] {
    return this.#udp.size > 0 ? [this.#tcp, ...this.#udp.values()] : [];
  }

  /** Returns the port. The error is the predicate of a sentence. */
  async listen(address: Address): Promise<Result<number, string>> {
    try {
      await once(this.#tcp.listen(address.port, address.ip), "listening");
      for (const ip of address.ip === ANY_IP ? machineIps() : [address.ip])
        await this.#bind({ ...address, ip });
    } catch (cause) {
      this.close();
      const errno = errnoOf(cause);
      return err(`cannot listen on ${addressText(address)}: ${ADVICE[errno] ?? errno}`);
    }
    return ok(address.port);
  }

  async #bind({ ip, port }: Address): Promise<void> {
    if (this.#udp.has(ip)) return;
    const udp = createSocket("udp4");
    try {
      await once(udp.bind(port, ip), "listening");
    } catch (cause) {
      udp.close();
      throw cause;
    }
    this.adoptUdp(udp);
  }

  /** Accepts on a socket that another process has opened. */
  adopt(socket: Server): void {
    this.#tcp.listen(socket);
  }

  adoptUdp(udp: UdpSocket): void {
    const { address: to } = udp.address();
    this.#udp.set(to, udp);
    udp.on("error", this.#report).on("message", (bytes, { address, port }) => {
      if (this.#waiting >= WAITING_MAX) return;
      this.#waiting++;
      this.#answerTo(bytes, "UDP", address, to)
        .then((answer) => answer && new Promise((sent) => udp.send(answer, port, address, sent)))
        .catch(this.#report)
        .finally(() => this.#waiting--);
    });
  }

  /** Node cannot stop only the reading of datagrams, so this closes when no response is due. */
  async drain(): Promise<void> {
    const closed = new Promise((resolve) => this.#tcp.close(resolve));
    const endMs = performance.now() + DRAIN_MS;
    while (this.#waiting > 0 && performance.now() < endMs) await sleep(1);
    this.close();
    await Promise.race([closed, sleep(DRAIN_MS)]);
  }

  close(): void {
    clearInterval(this.#poll);
    this.#tcp.close();
    // It throws if it is closed already.
    for (const udp of this.#udp.values()) ignoreErrors(() => udp.close());
  }
}

export function machineIps(): string[] {
  const all = Object.values(ignoreErrors(networkInterfaces) ?? {}).flat();
  return all.flatMap((it) => (it?.family === "IPv4" ? it.address : []));
}

function serveConnection(socket: Socket, answerTo: Answerer): void {
  socket.setTimeout(IDLE_MS, () => socket.destroy());
  const pieces = socket.iterator({ destroyOnReturn: false });
  const { remoteAddress: from = "", localAddress: to = "" } = socket;
  pipeline(
    answersTo(pieces, (bytes) => answerTo(bytes, "TCP", from, to)),
    socket,
  ).catch(() => socket.destroy());
}

async function* answersTo(
  pieces: AsyncIterable<Buffer>,
  answerTo: (bytes: Buffer) => ReturnType<Answerer>,
): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  for await (const piece of pieces) {
    rest = Buffer.concat([rest, piece]);
    while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE()) {
      const end = 2 + rest.readUInt16BE();
      const answer = await answerTo(rest.subarray(2, end));
      if (answer === undefined) return;
      rest = rest.subarray(end);
      yield framed(answer);
    }
  }
}
