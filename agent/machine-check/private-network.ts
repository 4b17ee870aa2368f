/** Checks WireGuard, and the links between machines as the agent last stored them. */

import { join } from "node:path";
import { apartText, relayOf } from "../../worker/protocol/link/peers.ts";
import { EndpointCopy } from "../endpoints/copy.ts";
import { SUBNET_FILE } from "../private-network/own-peer.ts";
import { whyNoWireGuard } from "../private-network/wireguard.ts";
import { readIfReadable } from "../system/files.ts";
import type { Check } from "./machine.ts";

/** Undefined until the agent has joined the private network. */
export function privateSubnetIn(workDirectory: string): string | undefined {
  return readIfReadable(join(workDirectory, "meta", SUBNET_FILE));
}

export const wireGuardCheck: Check = {
  title: "wireguard",
  run: async ({ config: { workDirectory, containerizer, router } }) => {
    if (containerizer !== "cgroups" && !router) return { state: "OK", detail: "not needed" };
    const lack = whyNoWireGuard();
    if (lack)
      return { state: "LACKING", detail: `the private network ends at this machine: ${lack}` };
    const copy = new EndpointCopy(() => {});
    copy.restore(readIfReadable(join(workDirectory, "meta", "endpoints.json")) ?? "[]");
    const [all, subnet] = [copy.peers, privateSubnetIn(workDirectory)];
    const own = all.find((it) => it.subnet === subnet);
    if (own === undefined) return { state: "OK", detail: "available, and not yet needed" };
    const others = all.filter((it) => it !== own);
    const problems = others.flatMap((it) => {
      const isSilent = own.silent.includes(it.subnet) && !relayOf(own, it, all);
      return apartText(own, it, all) ?? (isSilent ? `${it.hostname} does not respond` : []);
    });
    if (problems.length > 0) return { state: "LACKING", detail: problems.join("; ") };
    const paths = others.map((it) =>
      [it.hostname, relayOf(own, it, all)?.hostname].filter(Boolean).join(" through "),
    );
    return { state: "OK", detail: `${subnet}, with peers: ${paths.join(", ") || "none"}` };
  },
};
