/** Keeps the WireGuard device in step with the pushed peers, and tracks the state of each link. */

import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { hasLink, type Peer, type ProbeState, relayOf } from "../../worker/protocol/link/peers.ts";
import { bridgeDevice } from "../containerizer/network/default-bridge.ts";
import { ignoreErrors, readIfExists, readIfReadable } from "../system/files.ts";
import { writeWholeFile } from "../system/whole-file.ts";
import { type HandshakeState, type LinkState, linkStateOf, peersToProbe } from "./link-state.ts";
import { Prober } from "./prober.ts";
import { changeLinks, ensureDevice, type Link, run, tearDown } from "./wireguard.ts";

/** WireGuard renews a session after 120 s, and rejects it after this long. */
const SESSION_MS = 180_000;

interface Tracked {
  peer: Peer;
  /** Undefined until the device has been read. */
  state?: LinkState;
  /** On the monotonic clock. Undefined: it has a session. */
  withoutSessionMs?: number;
  /** On the wall clock: its last handshake, and when it was found dead or first read. */
  handshakeMs?: number;
  deadMs?: number;
  isRelayed?: boolean;
}

export class Tunnel {
  readonly #keyFile: string;
  /** Where peers were last heard from. After a reboot, only that leads to one behind NAT. */
  readonly #seenFile: string;
  /** An abstract socket, which keeps the machine's other agents away from the device. */
  readonly #claim = createServer((socket) => socket.destroy()).on("error", () => {});
  readonly #prober = new Prober(() => this.#judge());
  readonly #onProbes: (peer: Peer, now: ProbeState | undefined, before?: ProbeState) => void;
  #own: Peer | undefined;
  /** The links to other machines, by subnet. */
  #links = new Map<string, Tracked>();

  /** `onProbes` is called when the probes of a link have a new result. */
  constructor(
    folder: string,
    onProbes: (peer: Peer, now: ProbeState | undefined, before?: ProbeState) => void,
  ) {
    this.#keyFile = join(folder, "wireguard.key");
    this.#seenFile = join(folder, "wireguard-endpoints.json");
    this.#onProbes = onProbes;
  }

  /** As in `PeerReport`. */
  get found(): Pick<Peer, "heard" | "silent" | "links" | "doubtedBy"> {
    const all = [...this.#links].sort(([a], [b]) => (a < b ? -1 : 1));
    const subnetsIn = (...states: (HandshakeState | undefined)[]): string[] =>
      all.flatMap(([subnet, { state }]) => (states.includes(state?.handshake) ? subnet : []));
    const doubts = (peer: Peer): boolean => peer.links?.[this.#own?.subnet ?? ""] === "DEAD";
    return {
      heard: subnetsIn("DIRECT", "RECONNECTING"),
      silent: subnetsIn("FAILING", "BLOCKED"),
      links: Object.fromEntries(
        all.flatMap(([subnet, { state }]) => (state?.probe ? [[subnet, state.probe]] : [])),
      ),
      doubtedBy: all.flatMap(([subnet, { peer }]) => (doubts(peer) ? subnet : [])),
    };
  }

  /** Creates the key at first use. Throws, as do the other asynchronous methods. */
  async publicKey(): Promise<string> {
    if (!readIfExists(this.#keyFile)) writeWholeFile(this.#keyFile, await run("wg", ["genkey"]));
    return await run("wg", ["pubkey"], readIfExists(this.#keyFile));
  }

  stateOf({ subnet }: Peer): LinkState | undefined {
    return this.#links.get(subnet)?.state;
  }

  /** Chooses the peers to probe. It runs no program. */
  watch(own: Peer, all: readonly Peer[]): void {
    const remote = all.filter((it) => hasLink(own, it));
    this.#own = own;
    this.#links = new Map(
      remote.map((peer) => [
        peer.subnet,
        Object.assign(this.#links.get(peer.subnet) ?? {}, { peer }),
      ]),
    );
    this.#prober.watch(Array.from(peersToProbe(own, remote, all), ({ subnet }) => subnet));
    this.#judge();
  }

  async update(own: Peer, all: readonly Peer[], mtu: number): Promise<void> {
    this.watch(own, all);
    const tracked = [...this.#links.values()];
    const remote = tracked.map(({ peer }) => peer);
    const stored = readIfReadable(this.#seenFile);
    if (remote.length === 0 && stored === undefined) return;
    const links = await this.#readDevice(own, remote, mtu);
    const hops = remote.map((it) => relayOf(own, it, all) ?? it);
    for (const [at, link] of tracked.entries()) {
      const { handshakeMs = 0 } = links.get(link.peer.publicKey ?? "") ?? {};
      const hasSession = Date.now() - handshakeMs < SESSION_MS;
      link.withoutSessionMs = hasSession ? undefined : (link.withoutSessionMs ?? performance.now());
      link.handshakeMs = handshakeMs;
      link.deadMs ??= Date.now();
      link.isRelayed = hops[at] !== remote[at];
    }
    this.#judge();
    const { silent } = this.found;
    const seen: Record<string, string> = ignoreErrors(() => JSON.parse(stored ?? "")) ?? {};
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
    this.#prober.watch([]);
    await tearDown(range, { ownsDevice: this.#claim.listening });
  }

  /** Creates it if need be. Returns its links by key. */
  async #readDevice(
    own: Peer,
    remote: readonly Peer[],
    mtu: number,
  ): Promise<ReadonlyMap<string, Link>> {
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
    return links;
  }

  #judge(): void {
    const own = this.#own;
    for (const [subnet, link] of this.#links) {
      const { peer, withoutSessionMs, handshakeMs, deadMs = 0, isRelayed = false } = link;
      if (own === undefined || handshakeMs === undefined) continue;
      const before = link.state?.probe;
      link.state = linkStateOf({
        ...{ own, peer, before, probes: this.#prober.factsOf(subnet) },
        withoutSessionForMs: withoutSessionMs && performance.now() - withoutSessionMs,
        isRelayed,
        hasNewHandshake: handshakeMs > deadMs,
      });
      if (link.state.probe === "DEAD" && before !== "DEAD") link.deadMs = Date.now();
      if (link.state.probe !== before) this.#onProbes(peer, link.state.probe, before);
    }
  }
}
