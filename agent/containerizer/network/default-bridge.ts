/**
 * The network of bridge mode, unless a file defines one of the same name.
 *
 * The bridge and the address pool are named after the subnet, and not after the agent. So agents on
 * one machine share both, and host-local's lock keeps them from assigning an address twice.
 */

import { statSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { BRIDGE_NETWORK } from "../../../worker/protocol/tasks/networks.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { addressIn, overlaps, rangeOf } from "../../../worker/std/subnets.ts";
import { readIfReadable } from "../../system/files.ts";
import { objectOf } from "../docker/json.ts";
import { type PluginConfig, type PluginList, PORTMAP } from "./network-file.ts";
import type { NetworkOptions } from "./options.ts";

/** Outside the default ranges of Docker, Podman, Kubernetes, Nomad and the large clouds. */
export const DEFAULT_BRIDGE_SUBNET = "10.237.0.0/20";
/** For the members of the private network, and for their services' stable addresses. */
export const DEFAULT_PRIVATE_RANGE = "10.238.0.0/15";
export const TUNNEL_DEVICE = "rimrock-wg";
const POOLS = "/run/rimrock/cni/";

/** The error completes a sentence that starts with the option's name. */
export function parseSubnet(text: string, longest = 30): Result<string, string> {
  const [, address = "", length = "0"] = /^((?:\d{1,3}\.){3}\d{1,3})\/(\d\d?)$/.exec(text) ?? [];
  const isAddress = address.split(".").every((octet) => Number(octet) < 256);
  if (!isAddress || Number(length) < 8 || Number(length) > longest) {
    return err(
      `'${text}' is not an IPv4 subnet from /8 to /${longest}; write one like 10.50.0.0/${Math.min(longest, 24)}`,
    );
  }
  const subnet = `${addressIn(text, 0)}/${length}`;
  return subnet === text ? ok(text) : err(`'${text}' is not the start of a subnet; use ${subnet}`);
}

/** IPv4 needs at least 576. The error completes a sentence that starts with the option's name. */
export function parseMtu(text: string): Result<number, string> {
  const mtu = /^\d+$/.test(text) ? Number(text) : 0;
  return mtu >= 576 && mtu <= 65_535 ? ok(mtu) : err(`'${text}' is not a number from 576 to 65535`);
}

/** The name of the interface, at most 15 characters. */
export function bridgeDevice(subnet: string): string {
  if (subnet === DEFAULT_BRIDGE_SUBNET) return "rimrock0";
  return `rr-${rangeOf(subnet).first.toString(16)}-${subnet.split("/")[1]}`;
}

/** Under /run, so that a reboot releases every address. A bridge belongs to one namespace. */
export function addressPoolDirectory(subnet: string): string {
  return `${POOLS}${statSync("/proc/self/ns/net").ino}/${bridgeDevice(subnet)}`;
}

/** Without `mtu`, a launch adds the machine's. */
export function defaultBridge(subnet: string, mtu?: number): PluginList {
  const ipam = {
    type: "host-local",
    ranges: [[{ subnet }]],
    routes: [{ dst: "0.0.0.0/0" }],
    dataDir: addressPoolDirectory(subnet),
  };
  // Hairpin mode lets a container reach itself through its own host port.
  const settings = { isGateway: true, ipMasq: true, hairpinMode: true, ...(mtu && { mtu }) };
  const bridge = { type: "bridge", bridge: bridgeDevice(subnet), ...settings, ipam };
  // 0.4.0 is the first version that the firewall plugin supports.
  const plugins = [bridge, PORTMAP, { type: "firewall" }];
  return { name: BRIDGE_NETWORK, cniVersion: "0.4.0", plugins, followsMachineMtu: !mtu };
}

/** Whether the plugin is one from `defaultBridge`. A file's network may have the same name. */
export function isBuiltInBridge({ type, ipam }: PluginConfig): boolean {
  return type === "bridge" && String(objectOf(ipam).dataDir).startsWith(POOLS);
}

/** A clause, if the bridge would take over addresses that the machine reaches another way. */
export function subnetConflict(
  subnet: string,
  interfaces = networkInterfaces(),
): string | undefined {
  for (const [device, addresses = []] of Object.entries(interfaces)) {
    if (device === bridgeDevice(subnet)) continue;
    for (const { family, cidr } of addresses) {
      if (family === "IPv4" && cidr !== null && overlaps(subnet, cidr))
        return `its subnet ${subnet} overlaps ${cidr} of ${device}; set --network-bridge-subnet`;
    }
  }
  return undefined;
}

/** A clause, if the private network would take over addresses that the machine has a route to. */
export function rangeConflict(
  { privateRange = DEFAULT_PRIVATE_RANGE, bridgeSubnet }: NetworkOptions,
  routes = readIfReadable("/proc/net/route") ?? "",
): string | undefined {
  const clash = (what: string) =>
    `its range ${privateRange} overlaps ${what}; set --network-private-range on all agents`;
  if (overlaps(privateRange, bridgeSubnet)) return clash(`the bridge's subnet ${bridgeSubnet}`);
  for (const line of routes.trim().split("\n").slice(1)) {
    const [device = "", address = "", , , , , , mask = ""] = line.split("\t");
    const length = Math.clz32(~Buffer.from(mask, "hex").readUInt32LE());
    const cidr = `${Buffer.from(address, "hex").reverse().join(".")}/${length}`;
    // A VPN replaces the default route with a few short prefixes. A blackhole has no device.
    const isHarmless = length < 8 || ["*", TUNNEL_DEVICE, bridgeDevice(cidr)].includes(device);
    if (!isHarmless && overlaps(privateRange, cidr))
      return clash(`the route to ${cidr} on ${device}`);
  }
  return undefined;
}
