/**
 * The machine's MTU. A container with a larger one depends on ICMP to find the path's, and where
 * that is dropped, small requests work while TLS handshakes and downloads hang.
 */

import { listOf, number, objectOf } from "../docker/json.ts";
import type { MachineView } from "./machine-view.ts";
import type { PluginList } from "./network-file.ts";

const ETHERNET_MTU = 1_500;
const VETH_MTU_MAX = 65_535;

/** Of the default route. Without one, the smallest of the interfaces that are up. */
export async function machineMtu(machine: MachineView): Promise<number | undefined> {
  const [route, links] = await Promise.all([machine.defaultRoute(), machine.links()]);
  const used = (links.ok ? links.value : []).filter(({ ifname, operstate }) =>
    route.ok ? ifname === route.value.dev : operstate === "UP",
  );
  const metrics = route.ok ? listOf(route.value.metrics).map(objectOf) : [];
  const mtus = [...used, ...metrics].flatMap(({ mtu }) => number(mtu) ?? []);
  return mtus.length > 0 ? Math.min(...mtus, VETH_MTU_MAX) : undefined;
}

/** /sys may show the devices of another network namespace. */
export async function deviceMtu(machine: MachineView, device: string): Promise<number | undefined> {
  const links = await machine.links();
  return links.ok ? number(links.value.find(({ ifname }) => ifname === device)?.mtu) : undefined;
}

/** Undefined if its plugins take the MTU from the machine, as macvlan does, or are unknown. */
export function networkMtu({ plugins }: PluginList): number | undefined {
  const stated = plugins.map(({ mtu }) => number(mtu)).findLast(Boolean);
  const isVeth = plugins.some(({ type }) => type === "bridge" || type === "ptp");
  return stated ?? (isVeth ? ETHERNET_MTU : undefined);
}

/** Gives the default bridge the machine's MTU, unless an option has set one. */
export async function withMachineMtu(list: PluginList, machine: MachineView): Promise<PluginList> {
  const mtu = list.followsMachineMtu ? await machineMtu(machine) : undefined;
  if (mtu === undefined) return list;
  return {
    ...list,
    plugins: list.plugins.map((it) => (it.type === "bridge" ? { ...it, mtu } : it)),
  };
}
