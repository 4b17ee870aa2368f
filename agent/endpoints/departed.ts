/**
 * The last instances of the services that have just lost all of them. If the control plane becomes
 * unreachable before their successors start, their agents run them again at the same addresses.
 */

import type { Peer, PeerMember } from "../../worker/protocol/link/peers.ts";

/** Twice the default limit of a service's backoff. Later, another task may have the address. */
const KEPT_MS = 600_000;
const NEVER = -Infinity;

export class Departed<Listed> {
  /** By service: its last version with instances, and when that ended. */
  readonly #services = new Map<string, { readonly atMs: number; readonly listed: Listed }>();
  /** By service: the last peers among which it had members. */
  readonly #members = new Map<string, { readonly atMs: number; readonly peers: readonly Peer[] }>();

  #peers: readonly Peer[] = [];

  /** Call it for each new version of a service. Undefined: it was deleted. */
  noteService(id: string, listed: Listed | undefined, instances: number): void {
    const last = this.#services.get(id);
    if (listed === undefined) this.#services.delete(id);
    else if (instances > 0) this.#services.set(id, { atMs: NEVER, listed });
    else if (last?.atMs === NEVER) this.#services.set(id, { ...last, atMs: performance.now() });
  }

  notePeers(now: readonly Peer[]): void {
    const before = this.#peers;
    this.#peers = now;
    const [had, has] = [servicesOf(before), servicesOf(now)];
    const atMs = performance.now();
    for (const id of had) if (!has.has(id)) this.#members.set(id, { atMs, peers: before });
    for (const [id, it] of this.#members)
      if (has.has(id) || !isRecent(it)) this.#members.delete(id);
  }

  /** The last to depart comes first. */
  services(): readonly Listed[] {
    const recent = [...this.#services.values()].filter(isRecent);
    return recent.sort((a, b) => b.atMs - a.atMs).map(({ listed }) => listed);
  }

  /** `peers` with their departed members, unless another member has the address now. */
  withMembers(peers: readonly Peer[]): readonly Peer[] {
    const recent = [...this.#members].filter(([, it]) => isRecent(it));
    return peers.map((peer) => {
      const isFree = ({ ip }: PeerMember): boolean => peer.members.every((it) => it.ip !== ip);
      const departed = recent.flatMap(([id, { peers: before }]) => {
        const { members = [] } = before.find(({ subnet }) => subnet === peer.subnet) ?? {};
        return members.filter((it) => it.service === id && isFree(it));
      });
      return departed.length > 0 ? { ...peer, members: [...peer.members, ...departed] } : peer;
    });
  }
}

function isRecent({ atMs }: { readonly atMs: number }): boolean {
  return performance.now() - atMs < KEPT_MS;
}

function servicesOf(peers: readonly Peer[]): ReadonlySet<string> {
  return new Set(peers.flatMap(({ members }) => members.flatMap(({ service }) => service ?? [])));
}
