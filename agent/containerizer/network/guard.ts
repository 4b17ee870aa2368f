/**
 * Guards the machine's end of a container's interface, so that isolation holds for a container that
 * can forge packets or change its own firewall (decision 37). The filters belong to the interface:
 * they outlast the agent and firewall reloads, and vanish with the container.
 */

import { halvesOf } from "../../../worker/protocol/link/peers.ts";
import { PRIVATE_NETWORK } from "../../../worker/protocol/tasks/networks.ts";
import { defined } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../system/programs.ts";
import type { CapabilityName, ContainerSpec } from "../containerizer.ts";
import { type Json, listOf, objectOf, text } from "../docker/json.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import { DEFAULT_PRIVATE_RANGE, isBuiltInBridge, rangeConflict } from "./default-bridge.ts";
import {
  type Filters,
  GUARDED_PEERS_MAX,
  identityFilters,
  type PortIdentity,
  peerFilters,
} from "./guard-filters.ts";
import type { PluginConfig } from "./network-file.ts";
import type { NetworkOptions } from "./options.ts";
import { addressesIn } from "./plugin-messages.ts";
import type { Member } from "./projects.ts";

const TIMEOUT_MS = 30_000;
const PRIORITY = { identity: 1, peers: 2 };

export interface BridgePort extends PortIdentity {
  readonly network: string;
  /** The machine's end of the container's interface. */
  readonly device: string;
}

interface Attachment {
  readonly name: string;
  readonly calls: readonly PluginConfig[];
  readonly result?: Json;
}

type Rights = Pick<ContainerSpec, "capabilities" | "confinement" | "image">;

/** Whether it can have NET_RAW or NET_ADMIN, at its request or as one of Docker's defaults. */
export function mayForgePackets(spec: Rights, allowed: readonly CapabilityName[]): boolean {
  const dropped = spec.image?.overrides?.dockerDefaults?.droppedCapabilities;
  const isDefault = dropped?.every((name) => name !== "NET_RAW" && name !== "ALL") === true;
  return (isDefault && spec.confinement === undefined) || needsGuard(spec, allowed);
}

/** Whether it gets one of them even without a guard, and so must not start without one. */
export function needsGuard(
  { capabilities = {}, confinement, image }: Rights,
  allowed: readonly CapabilityName[],
): boolean {
  const { effective = [], bounding = allowed } = capabilities;
  const canForge = (name: CapabilityName): boolean => name === "NET_RAW" || name === "NET_ADMIN";
  const isPrivileged = image?.overrides?.dockerDefaults?.isPrivileged === true;
  return confinement === undefined && (isPrivileged || [...effective, ...bounding].some(canForge));
}

/** Those on the built-in bridges. The operator's own networks may use any address, or tc itself. */
export function portsToGuard(
  { networks, member }: { readonly networks: readonly Attachment[]; readonly member?: Member },
  options: NetworkOptions,
): readonly BridgePort[] {
  const { members } = halvesOf(options.privateRange ?? DEFAULT_PRIVATE_RANGE);
  return networks
    .filter(({ calls }) => calls.some(isBuiltInBridge))
    .map(({ name, result }) => {
      // The plugin lists the bridge, the machine's end, and the container's.
      const [, outer, inner] = listOf(result?.interfaces).map(objectOf);
      // After a conflict, the range's addresses belong to other machines.
      const isInUse = name === PRIVATE_NETWORK || rangeConflict(options) === undefined;
      return {
        network: name,
        device: defined(text(outer?.name), "the bridge plugin names its port"),
        mac: defined(text(inner?.mac), "the bridge plugin reports the hardware address"),
        ip: defined(addressesIn(result)[0], "the bridge assigns an address"),
        members: isInUse ? members : undefined,
        ...(member?.isInternal && { outside: member.dnsIp ? [member.dnsIp] : [] }),
      };
    });
}

/**
 * Ties the container to its addresses. On the private network, it can reach all members until
 * `admitPeers`; on another, none. Idempotent. The error is a clause.
 */
export function guardPort(port: BridgePort): Promise<Result<void, string>> {
  return runTc([], guardCommands(port));
}

/** Replaces the members that a guarded port exchanges packets with. The error is a clause. */
export async function admitPeers(
  device: string,
  peers: readonly string[],
): Promise<Result<void, string>> {
  const written = await runTc([], filterCommands(device, PRIORITY.peers, peerFilters(peers)));
  if (!written.ok) return err(`cannot write its packet filter: ${written.error}`);
  if (peers.length <= GUARDED_PEERS_MAX) return written;
  return err(
    `its project has ${peers.length} tasks, but a container with NET_RAW or NET_ADMIN can reach only ${GUARDED_PEERS_MAX}; split the project`,
  );
}

/** Tries a guard in a temporary namespace. Returns a clause if this machine cannot have one. */
export async function whyNoGuard(): Promise<string | undefined> {
  const port = { device: "lo", mac: "02:00:00:00:00:01", ip: "127.0.0.1", members: undefined };
  const tried = await runTc(["unshare", "--net"], guardCommands({ ...port, network: "" }));
  return tried.ok ? undefined : tried.error;
}

function guardCommands(port: BridgePort): readonly string[] {
  const { device, network } = port;
  return [
    `qdisc replace dev ${device} clsact`,
    ...filterCommands(device, PRIORITY.identity, identityFilters(port)),
    ...(network === PRIVATE_NETWORK ? [] : filterCommands(device, PRIORITY.peers, peerFilters([]))),
  ];
}

/** The kernel swaps a filter's program atomically. */
function filterCommands(device: string, priority: number, filters: Filters): readonly string[] {
  return (["ingress", "egress"] as const).map((direction) => {
    const program = filters[direction];
    const bytecode = [program.length, ...program.map((it) => it.join(" "))].join();
    const place = `dev ${device} ${direction} protocol all priority ${priority} handle 1`;
    return `filter replace ${place} bpf direct-action bytecode "${bytecode}"`;
  });
}

async function runTc(
  prefix: readonly string[],
  commands: readonly string[],
): Promise<Result<void, string>> {
  if (!findProgram("tc"))
    return err("the program tc is missing; install iproute2 (on Red Hat: iproute-tc)");
  const [file = "", ...argv] = [...prefix, "tc", "-batch", "-"];
  const input = `${commands.join("\n")}\n`;
  const exit = await captureProgram(file, argv, {
    env: BARE_ENVIRONMENT,
    input,
    timeout: TIMEOUT_MS,
  });
  if (exit.code === 0) return ok(undefined);
  // The last line only has the command's number.
  const why = exit.stderr.split("\n")[0] || describeExit(file, exit);
  if (why.startsWith("Cannot find device")) return err("its network interface is gone");
  return err(`tc failed (${why}); it needs root, and the kernel modules sch_ingress and cls_bpf`);
}
