/** Keeps the WireGuard device in step with the pushed peers, and finds out which ones respond. */

import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { type Peer, relayOf } from "../../worker/protocol/link/peers.ts";
import { ignoreErrors, readIfExists, readIfReadable } from "../containerizer/host/files.ts";
import { bridgeDevice } from "../containerizer/network/default-bridge.ts";
import { writeWholeFile } from "../host/whole-file.ts";
import { changeLinks, ensureDevice, type Link, run, tearDown } from "./wireguard.ts";

/** WireGuard tries a handshake every 5 s. */
const SILENT_MS = 12_000;
/** By then, a peer that is alive has reported the silence too. */
const SETTLED_MS = 20_000;

export class Tunnel {
  /** As in `PeerReport`. */
  found: Pick<Peer, "heard" | "silent"> = { heard: [], silent: [] };
  readonly #keyFile: string;
  /** Where peers were last heard from. After a reboot, only that leads to one behind NAT. */
  readonly #seenFile: string;
  /** An abstract socket, which keeps the machine's other agents away from the device. */
  readonly #claim = createServer((socket) => socket.destroy()).on("error", () => {});
  /** By subnet: since when a link has been down. */
  #downMs = new Map<string, number>();

  constructor(folder: string) {
    this.#keyFile = join(folder, "wireguard.key");
    this.#seenFile = join(folder, "wireguard-endpoints.json");
  }

  /** Creates the key at first use. Throws, as do the other asynchronous methods. */
  async publicKey(): Promise<string> {
    if (!readIfExists(this.#keyFile)) writeWholeFile(this.#keyFile, await run("wg", ["genkey"]));
    return await run("wg", ["pubkey"], readIfExists(this.#keyFile));
  }

  /** Whether the link is down, but may be about to come up. */
  isTrying({ subnet }: Peer): boolean {
    return performance.now() - (this.#downMs.get(subnet) ?? -Infinity) < SETTLED_MS;
  }

  async update(own: Peer, all: readonly Peer[], mtu: number): Promise<void> {
    const remote = all.filter(
      (it) =>
        it.publicKey &&
        it.range === own.range &&
        it.machine !== own.machine &&
        it.subnet !== own.subnet,
    );
    const stored = readIfReadable(this.#seenFile);
    if (remote.length === 0 && stored === undefined) return;
    if (!this.#claim.listening)
      await once(this.#claim.unref().listen("\0rimrock-wireguard"), "listening").catch(() => {
        throw new Error("another agent has the machine's tunnel");
      });
    const links = await ensureDevice(own, { keyFile: this.#keyFile, mtu });
    // An earlier agent's empty bridge would hide the machine that has its subnet now.
    const routes = readIfReadable("/proc/net/route") ?? "";
    for (const bridge of remote.map(({ subnet }) => bridgeDevice(subnet)))
      if (routes.includes(bridge) && !(await run("ip", ["link", "show", "master", bridge])))
        await run("ip", ["link", "del", bridge]);
    const nowMs = performance.now();
    const down = remote.filter(({ publicKey = "" }) => !links.get(publicKey)?.isUp);
    this.#downMs = new Map(down.map(({ subnet }) => [subnet, this.#downMs.get(subnet) ?? nowMs]));
    // A restart changes nothing that was reported, or peers would switch between relays and links.
    const silent = [...this.#downMs].flatMap(([subnet, ms]) =>
      nowMs - ms >= SILENT_MS || own.silent.includes(subnet) ? subnet : [],
    );
    const heard = remote
      .map(({ subnet }) => subnet)
      .filter((it) => !this.#downMs.has(it) || (own.heard.includes(it) && !silent.includes(it)));
    this.found = { heard: heard.sort(), silent: silent.sort() };
    const seen: Record<string, string> = ignoreErrors(() => JSON.parse(stored ?? "")) ?? {};
    const hops = remote.map((it) => relayOf(own, it, all) ?? it);
    const wanted = remote.map((peer): [string, Link] => {
      const { publicKey: key = "" } = peer;
      const last = silent.includes(peer.subnet)
        ? undefined
        : (links.get(key)?.endpoint ?? seen[key]);
      const subnets = remote.flatMap(({ subnet }, at) => (hops[at] === peer ? subnet : []));
      return [key, { endpoint: last ?? peer.endpoint, subnets: subnets.sort().join() }];
    });
    await changeLinks(links, new Map(wanted));
    const text = JSON.stringify(Object.fromEntries(wanted.map(([key, it]) => [key, it.endpoint])));
    // A full disk must not count as a broken tunnel, and the next update tries again.
    if (text !== stored) ignoreErrors(() => writeWholeFile(this.#seenFile, text));
  }

  async remove(range: string): Promise<void> {
    await tearDown(range, { ownsDevice: this.#claim.listening });
  }
}
