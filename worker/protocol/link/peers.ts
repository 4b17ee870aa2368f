/**
 * The agents on the private network (decision 37). Each reports itself to the services framework,
 * which assigns its subnet, and pushes all reports with the endpoints.
 */

import { addressIn } from "../../std/subnets.ts";
import { KNOWN } from "../known-messages.ts";

/** Takes a `PeerReport`, and responds with the agent's subnet as text. */
export const REPORT_PATH = "/services/network/report";
/** Takes an `Admission`, and responds with the project as text. */
export const ADMIT_PATH = "/services/network/admit";
/** Takes an ended task's `taskId`, and responds with "pending" until its successor has started. */
export const SUCCESSOR_PATH = "/services/network/successor";
/** How the master tells the services framework that an unreachable agent must lose access. */
export const KEY_REVOKED = "Reconciliation: Task's agent is unreachable, and its key was revoked";

export const PROBE_STATES = [
  /** It has never responded, or its firewall drops the probes. Traffic goes to it. */
  "UNKNOWN",
  "UP",
  /** It responds through a relay, because the direct path has failed. */
  "RELAYED",
  /** It has stopped responding. New connections avoid it. */
  "SUSPECT",
  /** It has not responded for long enough to give up its open connections. */
  "DEAD",
] as const;
export type ProbeState = (typeof PROBE_STATES)[number];

/** The subnets of the peers whose probes have these states. */
export type DownSubnets = Readonly<Record<"suspect" | "dead", readonly string[]>>;

export interface PeerReport {
  readonly hostname: string;
  /** Equal for the agents of one machine. */
  readonly machine: string;
  readonly range: string;
  /** The one that it had, which it keeps if possible. */
  readonly subnet?: string;
  /** Absent: it has no WireGuard. */
  readonly publicKey?: string;
  readonly endpoint: string;
  /** A clause, while its tunnel cannot be set up. */
  readonly problem?: string;
  readonly isRouter: boolean;
  /** The subnets of the peers with which handshakes succeed, and fail. A new peer is in neither. */
  readonly heard: readonly string[];
  readonly silent: readonly string[];
  /** By subnet, for the peers that it probes. Absent: the agent is of an earlier release. */
  readonly links?: Readonly<Record<string, ProbeState>> | undefined;
  /** The subnets of the peers that report it as dead. Listing them shows that it is not. */
  readonly doubtedBy?: readonly string[];
  readonly members: readonly PeerMember[];
}

export interface Peer extends PeerReport {
  readonly subnet: string;
  /** The control plane cannot reach it. Its peers may. */
  readonly isLost?: boolean;
}

export interface PeerMember {
  readonly ip: string;
  readonly project: string;
  /** As in `PrivateEntry`, or the task ID of a job or run. */
  readonly launch: string;
  readonly service?: string;
  /** That of a gang's member. */
  readonly name?: string;
  /** The principal of a tenant's job or run. */
  readonly tenant?: string;
  /** Those that it was launched in. Absent: it is in all. */
  readonly segments?: readonly string[];
  /** With segments: its hostname, if that is its container's ID. */
  readonly host?: string;
}

/** Asks whether a task may start in a project on this agent. */
export interface Admission {
  readonly group: string;
  readonly role: string;
  readonly service?: string;
  /** For a job or run, from its task's terms. */
  readonly author?: string;
}

/** Subnets come from the first half of the range, and stable addresses from the second. */
export function halvesOf(range: string): { readonly members: string; readonly services: string } {
  const length = Number(range.split("/")[1]) + 1;
  const half = (index: number) => `${addressIn(range, index * 2 ** (32 - length))}/${length}`;
  return { members: half(0), services: half(1) };
}

/** Whether the two are on different machines, and should have a WireGuard link. */
export function hasLink(a: Peer, b: Peer): boolean {
  const areApart = a.machine !== b.machine && a.subnet !== b.subnet;
  return Boolean(a.publicKey && b.publicKey) && a.range === b.range && areApart;
}

/** Both must say so, because a machine that has just died is silent too. */
function lacksLink(a: Peer, b: Peer): boolean {
  return a.silent.includes(b.subnet) && b.silent.includes(a.subnet);
}

function lostDirectPath({ links }: Peer, { subnet }: Peer): boolean {
  return links?.[subnet] === "DEAD" || links?.[subnet] === "RELAYED";
}

/** The peer that forwards between two without a working link. Both choose the same. */
export function relayOf(a: Peer, b: Peer, all: readonly Peer[]): Peer | undefined {
  if (!lacksLink(a, b) && !(lostDirectPath(a, b) && lostDirectPath(b, a))) return undefined;
  const doubts = (it: Peer): number =>
    2 * Number(lostDirectPath(a, it) || lostDirectPath(b, it)) + Number(it.isLost === true);
  return all
    .filter(({ subnet }) => a.heard.includes(subnet) && b.heard.includes(subnet))
    .sort((x, y) => doubts(x) - doubts(y) || (x.subnet < y.subnet ? -1 : 1))[0];
}

/** A clause, if the two are known not to reach each other. */
export function whyApart(a: Peer, b: Peer, all: readonly Peer[]): string | undefined {
  if (a.range !== b.range) return "their --network-private-range differs";
  if (a.machine === b.machine) return undefined;
  for (const { hostname, publicKey, problem, subnet } of [a, b]) {
    if (!publicKey) return `${hostname}${KNOWN.noWireGuard}; run rimrock-agent check there`;
    // A failed command does not break a tunnel that works.
    if (problem && !all.some((it) => !it.isLost && it.heard.includes(subnet)))
      return `on ${hostname}, ${problem}`;
  }
  if (!lacksLink(a, b) || relayOf(a, b, all)) return undefined;
  return `allow UDP to ${a.endpoint} or ${b.endpoint}, or set --network-private-endpoint`;
}

/**
 * Whether both have found their link dead, with no relay in its place. Probes show that within
 * seconds, so it is a reason to alert, but not yet one to move instances.
 */
export function isCut(a: Peer, b: Peer): boolean {
  return a.links?.[b.subnet] === "DEAD" && b.links?.[a.subnet] === "DEAD";
}

/** A clause that names both. Jobs and runs recognize its wording, and try another agent. */
export function apartText(a: Peer, b: Peer, all: readonly Peer[]): string | undefined {
  const why = whyApart(a, b, all);
  return why && `${a.hostname} and ${b.hostname}${KNOWN.apart}${why})`;
}
