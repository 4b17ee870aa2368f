/**
 * What this agent knows about its link to another machine. Pure.
 *
 * WireGuard's handshakes show whether a direct path exists, but a session outlasts a dead machine
 * by 3 min. Probes show within seconds whether packets get through, on whichever path they take.
 */

import { type Peer, type ProbeState, relayOf } from "../../worker/protocol/link/peers.ts";

/** WireGuard tries a handshake every 5 s. */
const FAILING_MS = 12_000;
/** By then, a peer that is alive has reported the failure too. */
const BLOCKED_MS = 20_000;
const SUSPECT_MS = 2_000;
const DEAD_MS = 9_000;
/** An agent that was itself paused has sent too few probes to judge. */
const PROBES_MIN = 6;

export type HandshakeState =
  /** WireGuard has a session. */
  | "DIRECT"
  /** It has had none so far. */
  | "CONNECTING"
  /** It has just lost one, as in a reboot. */
  | "RECONNECTING"
  /** Handshakes keep failing, and the peer may be about to report the same. */
  | "FAILING"
  | "BLOCKED";

export interface LinkState {
  readonly handshake: HandshakeState;
  /** Undefined: the peer is not probed. */
  readonly probe: ProbeState | undefined;
}

export interface ProbeFacts {
  /** To any probe of this process. */
  readonly hasResponded: boolean;
  /** The probes since the last response, and the age of the first of them. */
  readonly unanswered: number;
  readonly unansweredForMs: number;
}

export interface LinkFacts {
  /** Both as the control plane last pushed them. */
  readonly own: Peer;
  readonly peer: Peer;
  /** Undefined: there is a session. */
  readonly withoutSessionForMs: number | undefined;
  /** Packets go through a relay. */
  readonly isRelayed: boolean;
  /** A handshake has succeeded since the link was last found dead. */
  readonly hasNewHandshake: boolean;
  readonly probes: ProbeFacts | undefined;
  /** The last result of this process. */
  readonly before: ProbeState | undefined;
}

/** A restart changes nothing that was reported, or peers would switch between relays and links. */
export function linkStateOf(facts: LinkFacts): LinkState {
  return { handshake: handshakeStateOf(facts), probe: probeStateOf(facts) };
}

function handshakeStateOf({ own, peer, withoutSessionForMs: ms }: LinkFacts): HandshakeState {
  if (ms === undefined) return "DIRECT";
  if (ms >= BLOCKED_MS) return "BLOCKED";
  if (ms >= FAILING_MS || own.silent.includes(peer.subnet)) return "FAILING";
  return own.heard.includes(peer.subnet) ? "RECONNECTING" : "CONNECTING";
}

function probeStateOf(facts: LinkFacts): ProbeState | undefined {
  const { own, peer, probes, isRelayed, hasNewHandshake } = facts;
  if (probes === undefined) return undefined;
  const before = facts.before ?? own.links?.[peer.subnet] ?? "UNKNOWN";
  const { hasResponded, unanswered, unansweredForMs } = probes;
  if (unanswered < PROBES_MIN || unansweredForMs < SUSPECT_MS) {
    if (!hasResponded) return before;
    const wasBroken = before === "DEAD" || before === "RELAYED";
    return wasBroken && isRelayed && !hasNewHandshake ? "RELAYED" : "UP";
  }
  // If a peer is alive and packets get through in both directions, its firewall drops the probes.
  const isFiltered =
    hasNewHandshake || (peer.doubtedBy?.includes(own.subnet) && peer.links?.[own.subnet] === "UP");
  if (before === "UNKNOWN" || (before === "DEAD" && isFiltered)) return "UNKNOWN";
  return before === "DEAD" || unansweredForMs >= DEAD_MS ? "DEAD" : "SUSPECT";
}

/** Of `remote`: those that share a project or a router's traffic with `own`, and their relays. */
export function peersToProbe(own: Peer, remote: readonly Peer[], all: readonly Peer[]): Set<Peer> {
  const projects = new Set(own.members.map(({ project }) => project));
  const routes = (from: Peer, to: Peer) => from.isRouter && to.members.some((it) => it.service);
  const sharing = remote.filter(
    (it) =>
      it.members.some(({ project }) => projects.has(project)) || routes(own, it) || routes(it, own),
  );
  return new Set([...sharing, ...sharing.flatMap((it) => relayOf(own, it, all) ?? [])]);
}
