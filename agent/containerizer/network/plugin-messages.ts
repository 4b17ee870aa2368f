/**
 * What a plugin is given, and what its result says. Pure.
 *
 * Sources: the CNI specification, sections 3 and 5, and its CONVENTIONS.md; Mesos' `network/cni`.
 */
import { isIP, SocketAddress } from "node:net";
import { encodeJson } from "../../../worker/protocol/wire/json.ts";
import { type Json, listOf, number, objectOf, text } from "../docker/json.ts";
import type { PluginConfig, PluginList } from "./network-file.ts";
import type { NamedNetwork } from "./spec.ts";

/** The input of each plugin of the list, without `prevResult`. */
export function pluginInputs(list: PluginList, info: NamedNetwork): readonly PluginConfig[] {
  const ips = requestedAddresses(info);
  const labels = info.labels?.labels ?? [];
  const portMappings = (info.port_mappings ?? []).map((mapping) => ({
    hostPort: mapping.host_port,
    containerPort: mapping.container_port,
    protocol: (mapping.protocol ?? "tcp").toLowerCase(),
  }));
  const offered = Object.entries({ portMappings, ips }).filter(([, value]) => value.length > 0);
  const mesos = { network_info: JSON.parse(encodeJson("mesos.v1.NetworkInfo", info)) };
  // The standard plugins do not read Mesos' arguments.
  const standard = { ...(ips.length > 0 && { ips }), ...(labels.length > 0 && { labels }) };
  return list.plugins.map((plugin) => {
    const args = objectOf(plugin.args);
    const wanted = offered.filter(([name]) => objectOf(plugin.capabilities)[name]);
    const runtimeConfig = { ...objectOf(plugin.runtimeConfig), ...Object.fromEntries(wanted) };
    return {
      ...plugin,
      name: list.name,
      cniVersion: list.cniVersion,
      args: { ...args, cni: { ...objectOf(args.cni), ...standard }, "org.apache.mesos": mesos },
      ...(wanted.length > 0 && { runtimeConfig }),
    };
  });
}

/** Whether this input makes its plugin map a UDP port. */
export function mapsUdp({ runtimeConfig }: PluginConfig): boolean {
  return listOf(objectOf(runtimeConfig).portMappings).some((it) => objectOf(it).protocol === "udp");
}

export function requestedAddresses({ ip_addresses = [] }: NamedNetwork): readonly string[] {
  return ip_addresses.flatMap(({ ip_address }) => (ip_address ? canonical(ip_address) : []));
}

/** The container's addresses in a result of any version, IPv4 first. */
export function addressesIn(result: Json = {}): readonly string[] {
  const interfaces = listOf(result.interfaces).map(objectOf);
  const current = listOf(result.ips)
    .map(objectOf)
    .filter((ip) => {
      const owner = interfaces[number(ip.interface) ?? -1];
      return owner === undefined || Boolean(owner.sandbox);
    });
  const all = [
    objectOf(result.ip4).ip,
    objectOf(result.ip6).ip,
    ...current.map((ip) => ip.address),
  ];
  return all
    .map((cidr) => canonical(text(cidr)?.split("/")[0] ?? ""))
    .filter((address) => isIP(address) !== 0)
    .sort((one, other) => isIP(one) - isIP(other));
}

/** The next hop of the IPv4 default route in a result of any version. */
export function defaultGatewayIn(result: Json = {}): string | undefined {
  const old = objectOf(result.ip4);
  const routes = listOf(result.routes ?? old.routes).map(objectOf);
  const route = routes.find(({ dst }) => dst === "0.0.0.0/0");
  const gateways = [route, old, ...listOf(result.ips).map(objectOf)].map((it) =>
    text(it?.gw ?? it?.gateway),
  );
  return route && gateways.find((gateway) => isIP(gateway ?? "") === 4);
}

/** An IPv6 address has many spellings. */
function canonical(address: string): string {
  return isIP(address) === 6 ? new SocketAddress({ address, family: "ipv6" }).address : address;
}
