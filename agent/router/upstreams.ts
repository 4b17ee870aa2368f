/** The connections to instances, and the choice among a route's instances. */

import { Agent, type ClientRequest } from "node:http";
import type { NetConnectOpts, Socket } from "node:net";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { InstanceSocket } from "./instance-socket.ts";
import type { Limits } from "./limits.ts";
import type { Target } from "./table.ts";

/** Few, because a body of tiny chunks queues several objects for each byte. */
const QUEUED_BYTES = 1_024;

export class Upstreams extends Agent {
  readonly #limits: Limits;
  /** Until when an instance is the last choice, by address. */
  readonly #avoided = new Map<string, number>();
  #open = 0;

  constructor(limits: Limits) {
    super({ keepAlive: true, keepAliveMsecs: 15_000, timeout: limits.upstreamIdleMs });
    this.#limits = limits;
  }

  /** Round robin. Undefined if the request has tried every instance. */
  choose(target: Target, tried: ReadonlySet<string>): Address | undefined {
    const { addresses } = target;
    let lastChoice: Address | undefined;
    for (let step = 0; step < addresses.length; step++) {
      target.turn = (target.turn + 1) % addresses.length;
      const address = addresses[target.turn];
      if (address === undefined) continue;
      const key = addressText(address);
      if (tried.has(key)) continue;
      if ((this.#avoided.get(key) ?? 0) <= performance.now()) return address;
      lastChoice ??= address;
    }
    return lastChoice;
  }

  avoid(address: Address, forMs: number): void {
    const nowMs = performance.now();
    for (const [key, untilMs] of this.#avoided) if (untilMs <= nowMs) this.#avoided.delete(key);
    this.#avoided.set(addressText(address), nowMs + forMs);
  }

  closeIdle({ ip: host, port }: Address): void {
    for (const socket of [...(this.freeSockets[this.getName({ host, port })] ?? [])])
      socket.destroy();
  }

  override createConnection(options: object): Socket {
    // Node passes the request's host and port.
    const all = { ...(options as NetConnectOpts), writableHighWaterMark: QUEUED_BYTES };
    const socket = new InstanceSocket(all, this.#limits.headerBytes);
    socket.setTimeout(this.#limits.upstreamIdleMs).connect(all);
    const timeOut = () => socket.destroy(Object.assign(new Error(), { code: "ETIMEDOUT" }));
    // If the router was busy, the connection may be there and only not reported yet.
    const check = () => setImmediate(() => socket.connecting && timeOut());
    const timer = setTimeout(check, this.#limits.connectMs);
    this.#open++;
    socket.once("connect", () => clearTimeout(timer));
    socket.once("close", () => {
      clearTimeout(timer);
      this.#open--;
    });
    return socket;
  }

  /** Node's own limit on idle connections is per instance. */
  override keepSocketAlive(socket: InstanceSocket) {
    socket.expects = "NOTHING";
    return (
      socket.isReusable && this.#open <= this.#limits.connections && super.keepSocketAlive(socket)
    );
  }

  override reuseSocket(socket: InstanceSocket, request: ClientRequest): void {
    socket.expects = "HEAD";
    super.reuseSocket(socket, request);
  }
}
