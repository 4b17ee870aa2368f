/** The DNS server's sockets: UDP and TCP on one address. */

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { pipeline } from "node:stream/promises";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf } from "../containerizer/host/files.ts";
import { framed, type Transport } from "./forwarder.ts";

const IDLE_MS = 10_000;
const CONNECTIONS_MAX = 256;
/** Further datagrams are dropped while this many wait for the control plane. */
const WAITING_MAX = 4_096;

const ADVICE: Readonly<Record<string, string>> = {
  EACCES: "a port below 1024 needs root",
  EADDRINUSE: "the address is already in use",
  EADDRNOTAVAIL: "this machine does not have that address",
};

/** `from`: the client's address. Undefined: it gets no response. */
export type Answerer = (
  bytes: Buffer,
  transport: Transport,
  from: string,
) => Promise<Buffer | undefined>;

/** The error is the predicate of a sentence. */
export async function listenForDns(
  address: Address,
  answerTo: Answerer,
  log: (line: string) => void,
): Promise<Result<{ close(): void }, string>> {
  const report = (cause: unknown): void => log(`DNS: ${errnoOf(cause)}`);
  const tcp = createServer({ allowHalfOpen: true }, (socket) => serveConnection(socket, answerTo));
  tcp.maxConnections = CONNECTIONS_MAX;
  let waiting = 0;
  const udp = createSocket("udp4", (bytes, from) => {
    if (waiting >= WAITING_MAX) return;
    waiting++;
    answerTo(bytes, "UDP", from.address)
      .then((answer) => answer && udp.send(answer, from.port, from.address))
      .catch(report)
      .finally(() => waiting--);
  });
  const close = (): void => {
    tcp.close();
    udp.close();
  };
  try {
    await once(tcp.listen(address.port, address.ip), "listening");
    await once(udp.bind(address.port, address.ip), "listening");
  } catch (cause) {
    close();
    const errno = errnoOf(cause);
    return err(`cannot listen on ${addressText(address)}: ${ADVICE[errno] ?? errno}`);
  }
  tcp.on("error", report);
  udp.on("error", report);
  return ok({ close });
}

function serveConnection(socket: Socket, answerTo: Answerer): void {
  socket.setTimeout(IDLE_MS, () => socket.destroy());
  const pieces = socket.iterator({ destroyOnReturn: false });
  const from = socket.remoteAddress ?? "";
  pipeline(
    answersTo(pieces, (bytes) => answerTo(bytes, "TCP", from)),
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
