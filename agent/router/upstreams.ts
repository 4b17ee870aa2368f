/** The connections to instances, and the choice among a route's instances. */

import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { InstanceSocket } from "./instance-socket.ts";
import type { Limits } from "./limits.ts";
import type { Target } from "./table.ts";

export class Upstreams {
  readonly #limits: Limits;
  /** Until when an instance is the last choice, by address. */
  readonly #avoided = new Map<string, number>();
  readonly #open = new Set<InstanceSocket>();
  /** By address, the most recently used last. */
  readonly #idle = new Map<string, InstanceSocket[]>();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Round robin. Undefined if the request has tried every instance. */
  choose(target: Target, tried: readonly string[]): Address | undefined {
    const { addresses } = target;
    let lastChoice: Address | undefined;
    for (let step = 0; step < addresses.length; step++) {
      target.turn = (target.turn + 1) % addresses.length;
      const address = addresses[target.turn];
      if (address === undefined) continue;
      if (tried.length + this.#avoided.size === 0) return address;
      const key = addressText(address);
      if (tried.includes(key)) continue;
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

  closeIdle(address: Address): void {
    for (const socket of this.#idle.get(addressText(address)) ?? []) socket.destroy();
  }

  /** Fails the connections to these instances. A request is repeated elsewhere if it can be. */
  abandon(isDead: (instance: Address) => boolean): void {
    for (const socket of this.#open) if (isDead(socket.instance)) timeOut(socket);
  }

  destroy(): void {
    for (const socket of this.#open) socket.destroy();
  }

  /** An idle connection, or one that is still connecting. */
  take(address: Address): InstanceSocket {
    const idle = this.#idle.get(addressText(address));
    for (let socket = idle?.pop(); socket !== undefined; socket = idle?.pop())
      if (!socket.destroyed) return socket;
    return this.#connect(address);
  }

  /** For a connection whose request and response are both complete. */
  release(socket: InstanceSocket): void {
    const { connections, upstreamIdleMs } = this.#limits;
    if (!socket.isReusable || socket.writableLength > 0 || this.#open.size > connections)
      return void socket.destroy();
    const key = addressText(socket.instance);
    const idle = this.#idle.get(key);
    if (idle === undefined) this.#idle.set(key, [socket]);
    else idle.push(socket);
    if (socket.isPaused()) socket.resume();
    socket.idleTimer ??= setTimeout(() => socket.user ?? socket.destroy(), upstreamIdleMs);
    socket.idleTimer.refresh();
  }

  #connect(address: Address): InstanceSocket {
    const socket = new InstanceSocket(address);
    // If the router was busy, the connection may be there and only not reported yet.
    const check = () => setImmediate(() => socket.connecting && timeOut(socket));
    const timer = setTimeout(check, this.#limits.connectMs);
    this.#open.add(socket);
    socket.once("connect", () => clearTimeout(timer));
    socket.once("close", () => {
      clearTimeout(timer);
      clearTimeout(socket.idleTimer);
      this.#open.delete(socket);
      const key = addressText(address);
      const idle = this.#idle.get(key) ?? [];
      if (idle.includes(socket)) idle.splice(idle.indexOf(socket), 1);
      if (idle.length === 0) this.#idle.delete(key);
    });
    return socket;
  }
}

function timeOut(socket: InstanceSocket): void {
  socket.destroy(Object.assign(new Error(), { code: "ETIMEDOUT" }));
}
