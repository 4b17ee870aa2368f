/**
 * The packet filters of a guarded bridge port, as classic BPF programs. Pure.
 *
 * Each direction has two. The first ties the container to its addresses, and never changes. It
 * leaves packets from or to other members to the second, which lists the project's addresses.
 *
 * Classic BPF needs no compiler, and unlike `u32` or `flower`, no further module to drop a packet.
 * Sources: tc-bpf(8), and the kernel's Documentation/networking/filter.rst.
 */

import { rangeOf } from "../../../worker/std/subnets.ts";

/** An operation, how many instructions to skip if it is true and if it is false, and an operand. */
type Instruction = readonly [number, number, number, number];
export type Program = readonly Instruction[];

/** Named as the bridge sees them: `ingress` is what the container sends. */
export interface Filters {
  readonly ingress: Program;
  readonly egress: Program;
}

export interface PortIdentity {
  readonly mac: string;
  readonly ip: string;
  /** The subnet of all projects' members. Undefined if the machine has no private network. */
  readonly members: string | undefined;
  /** The only addresses outside `members` that it may send to. Absent: all. */
  readonly outside?: readonly string[];
}

/** tc sends a program in one message of 16 KiB, and an address takes 16 bytes. */
export const GUARDED_PEERS_MAX = 1_000;

const [LOAD_32, LOAD_16, LOAD_8, LOAD_LENGTH, AND, COPY_TO_X] = [32, 40, 48, 128, 84, 7];
const [IF_EQUAL, IF_EQUAL_X, IF_AT_LEAST, SKIP, RETURN] = [21, 29, 53, 5, 6];
/** TC_ACT_OK, TC_ACT_SHOT and TC_ACT_UNSPEC. */
const PASS = op(RETURN, 0);
const DROP = op(RETURN, 2);
const NEXT_FILTER = op(RETURN, 0xffff_ffff);

/** Offsets in an Ethernet frame. */
const FRAME = { destination: 0, source: 6, type: 12 };
const IPV4 = { type: 0x0800, source: 26, destination: 30, end: 34 };
const ARP = { type: 0x0806, senderMac: 22, sender: 28, target: 38, end: 42 };

export function identityFilters({ mac, ip, members, outside }: PortIdentity): Filters {
  const allowed = outside?.flatMap((it) => when(rangeOf(it).first, PASS));
  const own = rangeOf(ip).first;
  const ingress = [
    // A load beyond the end would return 0, and so pass the frame.
    ...needsLength(IPV4.end),
    ...needsMac(FRAME.source, mac),
    ...op(LOAD_16, FRAME.type),
    ...when(ARP.type, [
      ...needsLength(ARP.end),
      ...needsMac(ARP.senderMac, mac),
      ...needs(op(LOAD_32, ARP.sender), own),
      ...byOtherEnd(ARP.target, members),
    ]),
    ...needs([], IPV4.type),
    ...needs(op(LOAD_32, IPV4.source), own),
    // Port mappings turn on `route_localnet`, which would expose the machine's loopback ports.
    ...op(LOAD_8, IPV4.destination),
    ...when(127, DROP),
    ...byOtherEnd(
      IPV4.destination,
      members,
      allowed && [...op(LOAD_32, IPV4.destination), ...allowed, ...DROP],
    ),
  ];
  const egress = [
    // A bridge floods a frame whose destination it does not know. The lowest bit means multicast.
    ...op(LOAD_8, FRAME.destination),
    ...op(AND, 1),
    ...when(0, needsMac(FRAME.destination, mac)),
    ...op(LOAD_16, FRAME.type),
    ...when(ARP.type, [
      ...op(LOAD_32, ARP.target),
      ...when(own, PASS),
      // A new container announces its address before any project lists it.
      ...op(COPY_TO_X, 0),
      ...op(LOAD_32, ARP.sender),
      [IF_EQUAL_X, 0, 1, 0] as const,
      ...PASS,
      ...DROP,
    ]),
    ...needs([], IPV4.type),
    ...byOtherEnd(IPV4.source, members),
  ];
  return { ingress, egress };
}

/** Admits only the first `GUARDED_PEERS_MAX` addresses. */
export function peerFilters(peers: readonly string[]): Filters {
  const admitted = peers.slice(0, GUARDED_PEERS_MAX).flatMap((ip) => when(rangeOf(ip).first, PASS));
  const target = [
    ...op(LOAD_16, FRAME.type),
    ...when(IPV4.type, [...op(LOAD_32, IPV4.destination), ...op(SKIP, 1)]),
    ...op(LOAD_32, ARP.target),
  ];
  return {
    ingress: [...target, ...admitted, ...DROP],
    egress: [...op(LOAD_32, IPV4.source), ...admitted, ...DROP],
  };
}

/** Runs `otherwise`, unless the address at `offset` may be a member's. */
function byOtherEnd(offset: number, members: string | undefined, otherwise = PASS): Program {
  if (members === undefined) return otherwise;
  const { first, last } = rangeOf(members);
  // In an agent's /24, the first address is the machine's, and the last is for broadcasts.
  const inRange = [...op(LOAD_8, offset + 3), ...when(1, PASS), ...when(255, PASS), ...NEXT_FILTER];
  const mask = ~(last - first) >>> 0;
  return [...op(LOAD_32, offset), ...op(AND, mask), ...when(first, inRange), ...otherwise];
}

function op(code: number, operand: number): Program {
  return [[code, 0, 0, operand]];
}

/** Runs `then` if the loaded value is `value`. */
function when(value: number, then: Program): Program {
  return [[IF_EQUAL, 0, then.length, value], ...then];
}

/** Drops the frame unless `load` results in `value`. */
function needs(load: Program, value: number): Program {
  return [...load, [IF_EQUAL, 1, 0, value], ...DROP];
}

function needsLength(bytes: number): Program {
  return [...op(LOAD_LENGTH, 0), [IF_AT_LEAST, 1, 0, bytes], ...DROP];
}

function needsMac(offset: number, mac: string): Program {
  const bytes = Buffer.from(mac.replaceAll(":", ""), "hex");
  return [
    ...needs(op(LOAD_32, offset), bytes.readUInt32BE(0)),
    ...needs(op(LOAD_16, offset + 4), bytes.readUInt16BE(4)),
  ];
}
