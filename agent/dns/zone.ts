/** What the names below `mesos` stand for (service-discovery.md#dns). */

import { isIPv4 } from "node:net";
import {
  type Address,
  dnsLabelOf,
  dnsNameOf,
  type InstanceHost,
} from "../../worker/protocol/services/endpoints.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import type { Service } from "../endpoints/copy.ts";
import type { Found } from "./directory.ts";

export const ZONE = "mesos";

export type Find = (label: string) => Promise<Found>;

export interface Records {
  readonly ips?: readonly string[];
  readonly targets?: readonly Target[];
}

interface Target extends Address {
  readonly name: string;
}

/** These have no records, but a resolver takes NXDOMAIN to cover all below (RFC 8020). */
const BRANCH = /^(?:ip\.|(?:(?:_tcp\.|_udp\.)?marathon\.)?(?:slave\.)?)mesos$/;
/** An SRV record needs a name as its target. This one spells the address. */
const ADDRESS = /^([\d-]+)\.ip\.mesos$/;
const PORTS = /^(?:_([\w-]+)\.)?_([a-z\d.-]+)\._(tcp|udp)\.marathon(?:\.slave)?\.mesos$/;
const HOSTS = /^([a-z\d.-]+)\.marathon(\.slave)?\.mesos$/;

/** `name` is in lower case. Undefined: it does not exist. */
export async function lookUp(
  name: string,
  find: Find,
): Promise<Result<Records | undefined, string>> {
  if (BRANCH.test(name)) return ok({});
  const ip = ADDRESS.exec(name)?.[1]?.replaceAll("-", ".");
  if (ip !== undefined) return ok(isIPv4(ip) ? { ips: [ip] } : undefined);
  const [, portName, service, protocol = ""] = PORTS.exec(name) ?? [];
  if (service !== undefined) {
    const found = await find(dnsLabelOf(service));
    return found.ok ? ok(found.value && targetsOf(found.value, { portName, protocol })) : found;
  }
  const [, path, ofAgents] = HOSTS.exec(name) ?? [];
  if (path === undefined) return ok(undefined);
  const hosts = await hostsOf(path, find);
  if (!hosts.ok) return hosts;
  const ips = hosts.value?.map((host) => (ofAgents ? host.agentIp : host.ip));
  return ok(ips && { ips: [...new Set(ips.filter(isIPv4))] });
}

/** A leading number always names a member, so that no other service can take a member's name. */
async function hostsOf(
  path: string,
  find: Find,
): Promise<Result<readonly InstanceHost[] | undefined, string>> {
  const [, number, service = path] = /^(\d+)\.(.+)$/.exec(path) ?? [];
  const found = await find(dnsLabelOf(service));
  if (!found.ok) return found;
  if (number === undefined) return ok(found.value?.instances);
  const host = found.value?.members.find(({ member }) => String(member) === number);
  return ok(host && [host]);
}

function targetsOf(
  { id, ports, instances }: Service,
  { portName, protocol }: { readonly portName: string | undefined; readonly protocol: string },
): Records | undefined {
  const isWanted = ports.map(
    ({ name, protocols }) =>
      protocols.includes(protocol) && (portName === undefined || name?.toLowerCase() === portName),
  );
  if (!isWanted.includes(true)) return undefined;
  const targets = instances.flatMap(({ member, ip, addresses }) =>
    addresses.flatMap((address, index) => {
      if (address === null || !isWanted[index] || !isIPv4(address.ip)) return [];
      const isMember = member !== undefined && address.ip === ip;
      const name = isMember
        ? `${member}.${dnsNameOf(id)}`
        : `${address.ip.replaceAll(".", "-")}.ip.${ZONE}`;
      return [{ ...address, name }];
    }),
  );
  return { targets };
}
