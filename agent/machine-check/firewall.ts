/**
 * Checks that the machine's firewall admits what tasks need. A rule for some sources counts as
 * open, because the agent does not know the addresses of the other machines.
 */

import { existsSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { TUNNEL_PORT } from "../../worker/protocol/tasks/networks.ts";
import { bridgeDevice, TUNNEL_DEVICE } from "../containerizer/network/default-bridge.ts";
import { readMachine, withDiscovered } from "../machine-resources/machine.ts";
import type { Config } from "../options/config.ts";
import { whyNoWireGuard } from "../private-network/wireguard.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../system/programs.ts";
import type { Check, Finding } from "./machine.ts";
import { privateSubnetIn } from "./private-network.ts";

interface Need {
  readonly use: string;
  readonly protocol: "tcp" | "udp";
  readonly range: readonly [number, number];
  /** Set if containers connect from this bridge, and not other machines. */
  readonly bridge?: string;
}

/** What one rule admits. An absent field matches everything. */
interface Opening {
  /** Like "80,443", "31000:32000" or "31000-32000". */
  readonly ports?: string;
  readonly protocol?: string;
  readonly device?: string;
}

interface Firewall {
  readonly name: string;
  readonly openings: readonly Opening[];
  /**
   * Set if it also filters what is forwarded, so that it must accept everything from our devices.
   * Returns the command for that, unless it does already.
   */
  readonly trust?: (device: string) => string | undefined;
  command(need: Need): string;
}

/** Returns a program's output, which is empty if the program is missing or fails. */
export type Query = (file: string, ...argv: string[]) => Promise<string>;

const queryMachine: Query = async (file, ...argv) => {
  // firewall-cmd needs many seconds to list its zones on a slow or busy machine.
  const exit = await captureProgram(file, argv, { env: BARE_ENVIRONMENT, timeout: 60_000 });
  // A status means that this firewall is not running, or that the kernel lacks it.
  if (exit.signal) throw new Error(describeExit(file, exit));
  return exit.code === 0 ? exit.stdout : "";
};

export const firewallCheck: Check = {
  title: "firewall",
  run: ({ config }) =>
    process.geteuid?.() === 0
      ? checkFirewall(config, queryMachine, { hasWireGuard: whyNoWireGuard() === undefined })
      : { state: "LACKING", detail: "not checked: only root can read the rules" },
};

/** Stands for the private network's bridge, whose name is unknown until the agent has joined. */
const ANY_PRIVATE_BRIDGE = "rr-+";

/** Redirected packets are forwarded, so no input rule sees them. */
function unfiltered(device: string): string {
  return (
    "its input rules do not cover containers' host ports or Compose services' published ports, which are open to every address " +
    "(to admit only SUBNET until the next reboot: iptables -N CNI-ADMIN; " +
    `iptables -I CNI-ADMIN -i ${device || "DEVICE"} ! -s SUBNET -m conntrack --ctstate DNAT -j DROP)`
  );
}

export async function checkFirewall(
  config: Config,
  query: Query,
  { hasWireGuard = false } = {},
): Promise<Finding> {
  const [own = ""] =
    Object.entries(networkInterfaces()).find(([, addresses]) =>
      addresses?.some(({ address }) => address === config.ip),
    ) ?? [];
  const firewall =
    (await ufw(query)) ??
    (await firewalld(query, own)) ??
    (await iptables(query)) ??
    (await nftables(query));
  if (firewall === undefined)
    return { state: "OK", detail: "none on this machine rejects connections by default" };
  const { name, openings, command, trust } = firewall;
  // Before the agent has joined too, because a second machine needs the tunnel at once.
  const volunteers = (config.router ?? config.networks.privateEndpoint) !== undefined;
  const tunnels = hasWireGuard && (config.containerizer === "cgroups" || volunteers);
  const devices = [...(tunnels ? [TUNNEL_DEVICE] : []), ...bridgesOf(config)];
  const untrusted = devices.filter((device) => trust?.(device));
  const closed = needsOf(config, { tunnels })
    .filter((need) => !(need.bridge && trust))
    .filter((need) => !isOpen(need, need.bridge ?? own, openings));
  if (closed.length === 0 && untrusted.length === 0)
    return {
      state: "OK",
      detail: `${name} admits TCP to the task ports, at least from some addresses; ${unfiltered(own)}`,
    };
  const list = closed.map((need) => `${portsOf(need, "-")}/${need.protocol} (${need.use})`);
  const risk = "without it, reloading firewalld would cut off running containers";
  if (untrusted.length > 0) list.push(`traffic from ${untrusted.join(" and ")} (${risk})`);
  const saving = name.endsWith("tables")
    ? "new rules last only until a reboot unless you save them; "
    : "";
  const commands = [...closed.map(command), ...untrusted.map((it) => trust?.(it))].join(" && ");
  return {
    state: "LACKING",
    detail: `${name} has no rule that admits ${list.join(", ")}; ${unfiltered(own)}`,
    advice: `tasks that serve UDP need the same rule for udp; ${saving}with your machines' network as SUBNET, run: ${commands}`,
  };
}

function needsOf(config: Config, { tunnels }: { readonly tunnels: boolean }): readonly Need[] {
  const machine = readMachine(config.workDirectory);
  const needs = withDiscovered(config.resources, machine, config.defaultRole)
    .flatMap((it) => (it.name === "ports" && it.kind === "RANGES" ? it.ranges : []))
    .map((range): Need => ({ use: "task ports", protocol: "tcp", range }));
  for (const [use, protocol, address] of [
    ["--router", "tcp", config.router],
    ["--dns", "udp", config.dns],
    ["--dns", "tcp", config.dns],
  ] as const) {
    if (address?.port && !address.ip.startsWith("127."))
      needs.push({ use, protocol, range: [address.port, address.port] });
  }
  const port = config.networks.privateEndpoint?.port ?? TUNNEL_PORT;
  if (tunnels) needs.push({ use: "WireGuard", protocol: "udp", range: [port, port] });
  const bridges = [
    ...bridgesOf(config),
    ...(existsSync("/sys/class/net/docker0") ? ["docker0"] : []),
  ];
  for (const bridge of config.servesTaskDns ? bridges : []) {
    for (const protocol of ["udp", "tcp"] as const)
      needs.push({ use: `service names on ${bridge}`, protocol, range: [53, 53], bridge });
  }
  return needs;
}

function bridgesOf({ containerizer, networks, workDirectory }: Config): readonly string[] {
  if (containerizer !== "cgroups") return [];
  const subnet = privateSubnetIn(workDirectory);
  return [bridgeDevice(networks.bridgeSubnet), subnet ? bridgeDevice(subnet) : ANY_PRIVATE_BRIDGE];
}

/** `name` may end in a wildcard, which is * for nftables and + for the others. */
function namesDevice(name: string, device: string): boolean {
  return /[+*]$/.test(name) ? device.startsWith(name.slice(0, -1)) : name === device;
}

function isOpen(need: Need, device: string, openings: readonly Opening[]): boolean {
  const ranges = openings
    .filter((it) => (it.protocol ?? need.protocol) === need.protocol)
    .filter((it) => namesDevice(it.device ?? device, device))
    // A rule that trusts the other machines' network does not cover a bridge.
    .filter((it) => need.bridge === undefined || (it.ports ?? it.device) !== undefined)
    .flatMap(({ ports = "0-65535" }) => ports.split(","))
    .map((text) => text.split(/[-:]/).map(Number));
  for (let port = need.range[0]; port <= need.range[1]; port++) {
    if (!ranges.some(([first = 0, last = first]) => first <= port && port <= last)) return false;
  }
  return true;
}

function portsOf({ range }: Need, separator: string): string {
  return [...new Set(range)].join(separator);
}

/** One opening for each match, from the named groups of the joined patterns. */
function openingsIn(text: string, ...parts: readonly RegExp[]): Opening[] {
  const pattern = new RegExp(parts.map(({ source }) => source).join(""), "gm");
  return [...text.matchAll(pattern)].map(({ groups }) => ({ ...groups }));
}

async function ufw(query: Query): Promise<Firewall | undefined> {
  const status = await query("ufw", "status", "verbose");
  if (!/^Default: (?:deny|reject) \(incoming\)/m.test(status)) return undefined;
  // Like "53/udp on rimrock0   ALLOW IN   Anywhere" or "80/tcp (Nginx HTTP)   ALLOW IN   ...".
  const rule =
    /^(?:\d+\.\S+ )?(?:Anywhere|(?<ports>[\d,:]+))(?:\/(?<protocol>\w+))?(?: \((?!v6)[^()]*\))?(?: on (?<device>\S+))? +(?:ALLOW|LIMIT) IN/gm;
  return {
    name: "ufw",
    openings: openingsIn(status, rule),
    command: (need) =>
      `ufw allow ${need.bridge ? `in on ${need.bridge}` : "from SUBNET"} to any port ${portsOf(need, ":")} proto ${need.protocol}`,
  };
}

async function firewalld(query: Query, device: string): Promise<Firewall | undefined> {
  const fallback = (await query("firewall-cmd", "--get-default-zone")).trim();
  if (fallback === "") return undefined;
  const zone =
    (await query("firewall-cmd", `--get-zone-of-interface=${device}`)).trim() || fallback;
  const openings: Opening[] = [];
  const zones = (await query("firewall-cmd", "--list-all-zones")).split(/^(?=\S)/m);
  const trusted = zones
    .filter((text) => text.includes("target: ACCEPT"))
    .flatMap((text) => /^ +interfaces: (.*)/m.exec(text)?.[1]?.split(" ") ?? []);
  // A reload would interrupt the running containers.
  const change = (option: string): string =>
    `firewall-cmd ${option} && firewall-cmd --permanent ${option}`;
  for (const text of zones) {
    // CNI's plugin adds each container as a single source to the trusted zone.
    if (text.split(/\s/)[0] !== zone && !/^ +sources:.* (?!\S+\/32\b)\S/m.test(text)) continue;
    if (/target: ACCEPT|source address="\S+" accept/.test(text)) openings.push({});
    if (/^ +services:.* http(?!\S)/m.test(text)) openings.push({ ports: "80" });
    if (/^ +services:.* dns(?!\S)/m.test(text)) openings.push({ ports: "53" });
    const lines = text.match(/^ +ports:.*|^\s+rule .* accept$/gm)?.join() ?? "";
    openings.push(...openingsIn(lines, /(?<ports>[\d-]+)(?:\/|" protocol=")(?<protocol>tcp|udp)/g));
  }
  return {
    name: "firewalld",
    openings,
    // CNI's plugin trusts each container, but only until the next reload. Docker has its own zone.
    trust: (device) =>
      trusted.some((name) => namesDevice(name, device))
        ? undefined
        : change(`--zone=trusted --change-interface=${device}`),
    command: (need) =>
      change(
        `--zone=${zone} --add-rich-rule='rule family=ipv4 source address=SUBNET ` +
          `port port=${portsOf(need, "-")} protocol=${need.protocol} accept'`,
      ),
  };
}

async function iptables(query: Query): Promise<Firewall | undefined> {
  const rules = await query("iptables", "-w", "-S");
  if (!/^-P INPUT DROP|^-A INPUT -j (?:DROP|REJECT)/m.test(rules)) return undefined;
  const plain = rules.replace(
    / -m comment --comment (?:".*"|\S+)| -m \w+ --\w*state \S*NEW\S*/g,
    "",
  );
  const rule = [
    /^-A (?!OUTPUT|FORWARD|DOCKER|CNI)\S+(?: -[sd] (?!127\.)\S+)*(?: -i (?<device>\S+))?/,
    /(?: -p (?<protocol>\w+))?(?: -m \w+ --dports? (?<ports>\S+))? -j ACCEPT/,
  ];
  return {
    name: "iptables",
    openings: openingsIn(plain, ...rule),
    command: (need) =>
      `iptables -I INPUT ${need.bridge ? `-i ${need.bridge}` : "-s SUBNET"} -p ${need.protocol} --dport ${portsOf(need, ":")} -j ACCEPT`,
  };
}

async function nftables(query: Query): Promise<Firewall | undefined> {
  const rules = await query("nft", "--stateless", "list", "ruleset");
  const plain = rules.replace(/counter |ct state new /g, "");
  const rule = [
    /^\t\t(?:iif(?:name)? "(?<device>\S+)" )?(?:ip saddr (?!127\.)(?:\{.*?\}|\S+) )?/,
    /(?:(?<protocol>tcp|udp) dport \{?(?<ports>[\d, -]+)\}? )?accept/,
  ];
  for (const [, table, body = ""] of plain.matchAll(/^table ((?:ip|inet) \S+) \{(.*?)^\}/gms)) {
    const chains = body.split("\tchain ").filter((it) => !/ hook (?!input)/.test(it));
    const input = chains.find((it) => /hook input.*(?:policy drop|\t(?:drop|reject))/s.test(it));
    if (input === undefined) continue;
    return {
      name: "nftables",
      openings: openingsIn(chains.join(""), ...rule),
      command: (need) =>
        `nft insert rule ${table} ${input.split(" ")[0]} ` +
        `${need.bridge ? `iifname '"${need.bridge.replace("+", "*")}"'` : "ip saddr SUBNET"} ${need.protocol} dport ${portsOf(need, "-")} accept`,
    };
  }
  return undefined;
}
