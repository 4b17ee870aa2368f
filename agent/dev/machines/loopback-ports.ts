/**
 * Opens the machines' router and published ports on this computer's loopback address. Several
 * machines may serve one port, so that it outlasts the loss of a machine.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import type { Duplex } from "node:stream";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { OuterPort } from "../../gateway/outer-ports.ts";
import { errnoOf } from "../../system/files.ts";
import { LOCAL_HOST } from "../local-agent.ts";
import { joinSocket, sendDatagram, TCP_OPTIONS, type ToMachine } from "./requests.ts";

const UDP_IDLE_MS = 90_000;

interface Server {
  readonly machine: { open(request: ToMachine): Duplex };
  readonly to: OuterPort;
}

interface Listener {
  readonly port: number;
  close(): void;
}

interface Entry {
  readonly servers: Set<Server>;
  /** The error is an errno. */
  readonly listener: Promise<Result<Listener, string>>;
  /** The router's port stays open while no machine serves it, so that nothing else takes it. */
  isKept: boolean;
}

export class LoopbackPorts {
  readonly #entries = new Map<string, Entry>();

  /** Opens a TCP port until `close`, and returns it. 0: any free one. The error is an errno. */
  async keep(port: number): Promise<Result<number, string>> {
    const entry = { ...newEntry({ ip: LOCAL_HOST, port, protocol: "tcp" }), isKept: true };
    const listener = await entry.listener;
    if (!listener.ok) return listener;
    this.#entries.set(`${LOCAL_HOST} ${listener.value.port} tcp`, entry);
    return ok(listener.value.port);
  }

  /** Sends clients to `server` until `lease` closes. Returns an errno if the port cannot open. */
  async publish(server: Server, lease: Duplex): Promise<string | undefined> {
    const { port, protocol } = server.to;
    const ip = /^(?:127\.|::1$)/.test(server.to.ip) ? server.to.ip : LOCAL_HOST;
    const key = `${ip} ${port} ${protocol}`;
    const entry = this.#entries.get(key) ?? newEntry({ ip, port, protocol });
    this.#entries.set(key, entry);
    entry.servers.add(server);
    lease.once("close", () => {
      entry.servers.delete(server);
      if (entry.servers.size === 0 && !entry.isKept) this.#close(key, entry);
    });
    const listener = await entry.listener;
    if (listener.ok) return undefined;
    this.#close(key, entry);
    return listener.error;
  }

  close(): void {
    for (const [key, entry] of this.#entries) this.#close(key, entry);
  }

  #close(key: string, entry: Entry): void {
    if (this.#entries.get(key) !== entry) return;
    this.#entries.delete(key);
    void entry.listener.then((listener) => listener.ok && listener.value.close());
  }
}

function newEntry(address: OuterPort): Entry {
  const servers = new Set<Server>();
  const listen = address.protocol === "tcp" ? listenTcp : listenUdp;
  const listener = listen(address, () => connectToAny([...servers])).then(ok, (cause) =>
    err(errnoOf(cause)),
  );
  return { servers, listener, isKept: false };
}

/** Takes the machine that responds first, because a paused one would accept and never respond. */
async function connectToAny(servers: readonly Server[]): Promise<Duplex | undefined> {
  const pings = servers.map((server) => ({ server, ping: server.machine.open({ type: "PING" }) }));
  const replies = pings.map(
    ({ server, ping }) =>
      new Promise<Server>((resolve, reject) => {
        ping.once("data", () => resolve(server)).once("close", reject);
      }),
  );
  const first = await Promise.any(replies).catch(() => undefined);
  for (const { ping } of pings) ping.destroy();
  return first?.machine.open({ type: "CONNECT", to: first.to });
}

type Connect = () => Promise<Duplex | undefined>;

async function listenTcp({ ip, port }: OuterPort, connect: Connect): Promise<Listener> {
  // macOS would take the port's local clients from a program that listens on every address.
  if (process.platform !== "linux" && port !== 0 && (await isListening(ip, port)))
    throw Object.assign(new Error(`port ${port} is in use`), { code: "EADDRINUSE" });
  const server = createServer(TCP_OPTIONS, async (client) => {
    client.on("error", () => {});
    const connection = await connect();
    if (connection !== undefined && !client.destroyed) return joinSocket(client, connection);
    connection?.destroy();
    client.destroy();
  });
  await once(server.listen(port, ip), "listening");
  // A failure to accept one client must not end the cluster.
  server.on("error", () => {});
  // A server that listens on TCP has an AddressInfo.
  return { port: (server.address() as AddressInfo).port, close: () => server.close() };
}

async function isListening(host: string, port: number): Promise<boolean> {
  const probe = createConnection({ host, port });
  const isConnected = await once(probe, "connect").then(Boolean, () => false);
  probe.destroy();
  return isConnected;
}

async function listenUdp({ ip, port }: OuterPort, connect: Connect): Promise<Listener> {
  /** By the client's address. */
  const flows = new Map<string, Promise<Duplex | undefined>>();
  let isClosed = false;
  const socket = createSocket(ip.includes(":") ? "udp6" : "udp4", async (datagram, from) => {
    const key = `${from.address} ${from.port}`;
    const flow =
      flows.get(key) ?? startFlow(key, (reply) => socket.send(reply, from.port, from.address));
    const connection = await flow;
    if (connection !== undefined) sendDatagram(connection, datagram);
  });
  const startFlow = (key: string, reply: (datagram: Buffer) => void) => {
    const flow = connect().then((connection) => {
      if (connection === undefined) return void flows.delete(key);
      // Only replies count, so that a client that keeps sending leaves a paused machine.
      const timer = setTimeout(() => connection.destroy(), UDP_IDLE_MS).unref();
      connection.on("data", (datagram: Buffer) => {
        timer.refresh();
        if (!isClosed) reply(datagram);
      });
      return connection.once("close", () => flows.delete(key));
    });
    flows.set(key, flow);
    return flow;
  };
  const close = (): void => {
    isClosed = true;
    socket.close();
  };
  await once(socket.bind(port, ip), "listening").catch((cause) => {
    close();
    throw cause;
  });
  socket.on("error", () => {});
  return { port, close };
}
