/**
 * The network of bridge mode, unless a file defines one of the same name.
 *
 * The bridge and the address pool are named after the subnet, and not after the agent. So agents on
 * one machine share both, and host-local's lock keeps them from assigning an address twice.
 */

import { statSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { BRIDGE_NETWORK } from "../../../worker/protocol/networks.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { type PluginList, PORTMAP } from "./network-file.ts";

/** Outside the default ranges of Docker, Podman, Kubernetes, Nomad and the large clouds. */
export const DEFAULT_BRIDGE_SUBNET = "10.237.0.0/20";
/** For the members of the private network, and for their services' stable addresses. */
export const PRIVATE_SUBNET = "10.238.0.0/20";
export const SERVICE_SUBNET = "10.239.0.0/16";

/** The error completes a sentence that starts with the option's name. */
export function parseSubnet(text: string): Result<string, string> {
  const [, address = "", length = "0"] = /^((?:\d{1,3}\.){3}\d{1,3})\/(\d\d?)$/.exec(text) ?? [];
  const isAddress = address.split(".").every((octet) => Number(octet) < 256);
  if (!isAddress || Number(length) < 8 || Number(length) > 30) {
    return err(`'${text}' is not an IPv4 subnet from /8 to /30; write one like 10.50.0.0/24`);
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
  if (subnet === PRIVATE_SUBNET) return "rimrock1";
  return `rr-${rangeOf(subnet).first.toString(16)}-${subnet.split("/")[1]}`;
}

/** Under /run, so that a reboot releases every address. A bridge belongs to one namespace. */
export function addressPoolDirectory(subnet: string): string {
  return `/run/rimrock/cni/${statSync("/proc/self/ns/net").ino}/${bridgeDevice(subnet)}`;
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

/** A clause, if the bridge would take over addresses that the machine reaches another way. */
export function subnetConflict(
  subnet: string,
  interfaces = networkInterfaces(),
): string | undefined {
  const own = rangeOf(subnet);
  for (const [device, addresses = []] of Object.entries(interfaces)) {
    if (device === bridgeDevice(subnet)) continue;
    for (const { family, cidr } of addresses) {
      const other = family === "IPv4" && cidr !== null ? rangeOf(cidr) : undefined;
      if (other === undefined || other.last < own.first || own.last < other.first) continue;
      const isFixed = subnet === PRIVATE_SUBNET || subnet === SERVICE_SUBNET;
      const advice = isFixed ? "give that device other addresses" : "set --network-bridge-subnet";
      return `its subnet ${subnet} overlaps ${cidr} of ${device}; ${advice}`;
    }
  }
  return undefined;
}

/** Wraps around at the subnet's end. */
export function addressIn(subnet: string, index: number): string {
  const { first, last } = rangeOf(subnet);
  const address = first + (index % (last - first + 1));
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join(".");
}

function rangeOf(cidr: string): { readonly first: number; readonly last: number } {
  const [address = "", length] = cidr.split("/");
  const number = address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
  const size = 2 ** (32 - Number(length));
  const first = number - (number % size);
  return { first, last: first + size - 1 };
}
