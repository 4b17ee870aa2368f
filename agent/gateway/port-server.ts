/** Forwards one published port to the ready instances of its service. */

import { createSocket, type RemoteInfo, type Socket as UdpSocket } from "node:dgram";
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Limits } from "../router/limits.ts";
import { errnoOf } from "../system/files.ts";

/** For a UDP client, and for a connection that its instance has closed. */
const IDLE_MS = 90_000;
/** Keepalives free the connections of clients that have vanished. */
const TCP = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 };

/** Over all ports, which share the process's file descriptors. */
let clients = 0;

interface Flow {
  readonly socket: UdpSocket;
  readonly target: Address;
  readonly timer: NodeJS.Timeout;
  /** False if it has failed. */
  readonly connected: Promise<boolean>;
}

export class PortServer {
  readonly #isUdp: boolean;
  readonly #targets: () => readonly Address[];
  readonly #limits: Limits;
  readonly #tcp = createServer(TCP, (client) => void this.#serve(client)).on("error", () => {});
  #udp: UdpSocket | undefined;
  /** By the client's address. */
  readonly #flows = new Map<string, Flow>();
  /** The open connections to instances. */
  readonly #upstreams = new Map<Socket, Address>();
  #turn = 0;

  /** `port`: like `80/tcp`. */
  constructor(port: string, targets: () => readonly Address[], limits: Limits) {
    this.#isUdp = port.endsWith("/udp");
    this.#targets = targets;
    this.#limits = limits;
    // Leaves room for the other ports.
    this.#tcp.maxConnections = Math.max(1, limits.connections / 2);
  }

  get handles(): readonly (Server | UdpSocket)[] {
    return [this.#udp ?? this.#tcp];
  }

  /** For TCP, 0.0.0.0 includes IPv6. The error is an errno. */
  async listen({ ip, port }: Address): Promise<Result<number, string>> {
    if (this.#isUdp) this.adoptUdp(createSocket(ip.includes(":") ? "udp6" : "udp4"));
    const host = ip === "0.0.0.0" ? undefined : ip;
    try {
      await once(this.#udp?.bind(port, ip) ?? this.#tcp.listen(port, host), "listening");
      return ok(port);
    } catch (cause) {
      this.close();
      return err(errnoOf(cause));
    }
  }

  adopt(socket: Server): void {
    this.#tcp.listen(socket);
  }

  adoptUdp(udp: UdpSocket): void {
    this.#udp = udp.on("error", () => {}).on("message", (bytes, from) => this.#relay(bytes, from));
  }

  /** Open connections last until their instances stop. */
  close(): void {
    void this.drain();
  }

  async drain(): Promise<void> {
    for (const key of this.#flows.keys()) this.#endFlow(key);
    this.#udp?.close();
    this.#udp = undefined;
    const closed = new Promise((resolve) => this.#tcp.close(resolve));
    await Promise.race([closed, sleep(this.#limits.drainMs, undefined, { ref: false })]);
  }

  /** Resets the connections to these instances, unless their clients have no other to go to. */
  abandon(isDead: (instance: Address) => boolean): void {
    const used = new Set(this.#targets().map(({ ip }) => ip));
    for (const [socket, target] of this.#upstreams)
      if (isDead(target) && !used.has(target.ip)) socket.destroy(new Error("its machine is dead"));
  }

  async #serve(client: Socket): Promise<void> {
    clients++;
    client.on("error", () => {}).once("close", () => clients--);
    const upstream = clients > this.#limits.connections ? undefined : await this.#dial(client);
    if (upstream === undefined) return reset(client);
    if (client.destroyed) return reset(upstream);
    // After a reset, the data so far does not look complete.
    client.on("error", () => reset(upstream)).pipe(upstream);
    upstream.on("error", () => reset(client)).pipe(client);
    client.once("finish", () =>
      client.setTimeout(IDLE_MS, () => client.destroy(new Error("idle"))),
    );
  }

  /** Tries the instances in turn, for as long as the router would. */
  async #dial(client: Socket): Promise<Socket | undefined> {
    const { connectMs, refusedWaitMs, emptyWaitMs, retryEveryMs } = this.#limits;
    const startMs = performance.now();
    for (let turn = this.#turn++; !client.destroyed; turn++) {
      const target = this.#targetAt(turn);
      if (performance.now() - startMs > (target ? refusedWaitMs : emptyWaitMs)) break;
      const socket = target && connect({ ...TCP, host: target.ip, port: target.port });
      if (socket && (await connects(socket, connectMs))) {
        this.#upstreams.set(socket, target);
        return socket.once("close", () => this.#upstreams.delete(socket));
      }
      socket?.destroy();
      await sleep(retryEveryMs);
    }
    return undefined;
  }

  #targetAt(turn: number): Address | undefined {
    const targets = this.#targets();
    return targets[turn % targets.length];
  }

  #relay(bytes: Buffer, from: RemoteInfo): void {
    const key = `${from.address}:${from.port}`;
    const old = this.#flows.get(key)?.target;
    if (!this.#targets().some(({ ip, port }) => ip === old?.ip && port === old.port))
      this.#endFlow(key);
    const flow = this.#flows.get(key) ?? this.#startFlow(key, from);
    flow?.timer.refresh();
    void flow?.connected.then(
      (is) => is && this.#flows.get(key) === flow && flow.socket.send(bytes),
    );
  }

  #startFlow(key: string, from: RemoteInfo): Flow | undefined {
    const target = this.#targetAt(this.#turn++);
    // Node throws at a reply to port 0.
    if (target === undefined || from.port === 0) return undefined;
    // DNS clients use a new port for each query, and must not crowd out TCP.
    const [oldest = ""] = this.#flows.keys();
    if (clients >= this.#limits.connections / 2) this.#endFlow(oldest);
    const timer = setTimeout(() => this.#endFlow(key), IDLE_MS).unref();
    const socket = createSocket("udp4", (reply) => {
      timer.refresh();
      this.#udp?.send(reply, from.port, from.address);
    });
    socket.on("error", () => this.#endFlow(key)).connect(target.port, target.ip);
    const flow = { socket, target, timer, connected: connects(socket, this.#limits.connectMs) };
    this.#flows.set(key, flow);
    clients++;
    return flow;
  }

  #endFlow(key: string): void {
    const flow = this.#flows.get(key);
    if (flow === undefined) return;
    this.#flows.delete(key);
    clearTimeout(flow.timer);
    flow.socket.close();
    clients--;
  }
}

function connects(socket: Socket | UdpSocket, withinMs: number): Promise<boolean> {
  return once(socket, "connect", { signal: AbortSignal.timeout(withinMs) }).then(
    Boolean,
    () => false,
  );
}

/** Node cannot reset a socket that it is shutting down. */
function reset(socket: Socket): void {
  if (socket.destroyed || socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}
