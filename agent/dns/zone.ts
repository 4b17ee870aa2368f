/** What the names below `mesos` stand for (guides/networking.md#dns). */

import { isIPv4 } from "node:net";
import {
  dnsLabelOf,
  dnsNameOf,
  type InstanceHost,
} from "../../worker/protocol/services/endpoints.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import type { Service } from "../endpoints/copy.ts";
import type { Found } from "./directory.ts";
import type { Leader } from "./leader.ts";
import { readShortName } from "./search-domain.ts";

export const ZONE = "mesos";

export const NAME_SERVER = `ns1.${ZONE}`;

export type Prefer = (service: Pick<Service, "id" | "role">) => boolean;

/** Finds the oldest service with the label, or if it can, the oldest that `prefer` accepts. */
export type Find = ((label: string, prefer?: Prefer) => Promise<Found>) & {
  readonly leader?: Leader;
  /** The address that the query was sent to. */
  readonly serverIp?: string;
};

export interface Records {
  readonly ips?: readonly string[];
  readonly targets?: readonly Target[];
  readonly text?: string;
  /** The full name for a short one. */
  readonly alias?: string;
}

interface Target {
  readonly name: string;
  readonly port: number;
  /** Absent for a name outside the zone. */
  readonly ip?: string;
}

/** These have no records, but a resolver takes NXDOMAIN to cover all below (RFC 8020). */
const BRANCH = /^(?:ip\.|_tcp\.|_udp\.|(?:(?:_tcp\.|_udp\.)?marathon\.)?(?:slave\.)?)mesos$/;
/** An SRV record needs a name as its target. This one spells the address. */
const ADDRESS = /^([\d-]+)\.ip\.mesos$/;
const PORTS = /^(?:_([\w-]+)\.)?_([a-z\d.-]+)\._(tcp|udp)\.marathon(?:\.slave)?\.mesos$/;
/** A leading number always names a member, so that no other service can take a member's name. */
const HOSTS = /^(?:(\d+)\.)?([a-z\d.-]+)\.marathon(\.slave)?\.mesos$/;
const LEADER = /^(?:leader|master0?|(_(?:leader|master)\._(?:tcp|udp)))\.mesos$/;

/** Mesos-DNS has other records than the agent for these names, such as `slave.mesos`. */
export function isSharedName(name: string): boolean {
  return BRANCH.test(name) || LEADER.test(name) || name === NAME_SERVER;
}

/** `name` is in lower case. Undefined: it does not exist. */
export async function lookUp(
  name: string,
  find: Find,
): Promise<Result<Records | undefined, string>> {
  if (BRANCH.test(name)) return ok({});
  const ip = ADDRESS.exec(name)?.[1]?.replaceAll("-", ".");
  if (ip !== undefined) return ok(isIPv4(ip) ? { ips: [ip] } : undefined);
  const leader = LEADER.exec(name);
  if (leader && find.leader) return await leaderRecords(find.leader, { isSrv: !!leader[1] });
  if (name === NAME_SERVER && find.serverIp) return ok({ ips: [find.serverIp] });
  const found = await serviceOf(name, find);
  if (!found.ok || found.value === undefined) return found.ok ? ok(undefined) : found;
  const service = found.value;
  const [, portName, , protocol] = PORTS.exec(name) ?? [];
  if (protocol !== undefined) return ok(targetsOf(service, { portName, protocol }));
  const short = readShortName(name);
  const [, member = short?.member, , ofAgents] = HOSTS.exec(name) ?? [];
  const records = ipsOf(hostsOf(service, member), ofAgents ? "agentIp" : "ip");
  if (short === undefined || records === undefined) return ok(records);
  const oldest = await find(short.label);
  const alias = `${member === undefined ? "" : `${member}.`}${dnsNameOf(service.id)}`;
  return ok(oldest.ok && oldest.value?.id === service.id ? { ...records, alias } : records);
}

/** The service that a name belongs to, even if it lacks that member or port. */
export async function serviceOf(name: string, find: Find): Promise<Found> {
  const short = readShortName(name);
  if (short !== undefined) {
    const found = await find(short.label, short.matches);
    return found.ok && found.value && !short.matches(found.value) ? ok(undefined) : found;
  }
  const path = (PORTS.exec(name) ?? HOSTS.exec(name))?.[2];
  return path === undefined ? ok(undefined) : await find(dnsLabelOf(path));
}

type Hosts = readonly InstanceHost[] | undefined;

function hostsOf(service: Service, number: string | undefined): Hosts {
  if (number === undefined) return service.instances;
  const host = service.members.find(({ member }) => String(member) === number);
  return host && [host];
}

function ipsOf(hosts: Hosts, field: "ip" | "agentIp"): Records | undefined {
  return hosts && { ips: [...new Set(hosts.map((host) => host[field]).filter(isIPv4))] };
}

/** The SRV record has the URL's own host name, which TLS and a shared front end need. */
async function leaderRecords(
  { url, ips }: Leader,
  { isSrv }: { readonly isSrv: boolean },
): Promise<Result<Records, string>> {
  if (!isSrv) {
    const found = await ips();
    return found.ok ? ok({ ips: found.value, text: url.href.replace(/\/$/, "") }) : found;
  }
  const { hostname, protocol } = url;
  const port = Number(url.port) || (protocol === "https:" ? 443 : 80);
  if (isIPv4(hostname)) return ok({ targets: [{ name: `leader.${ZONE}`, port, ip: hostname }] });
  return ok({ targets: hostname.startsWith("[") ? [] : [{ name: hostname, port }] });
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
