/** The machine's WireGuard device, and the firewall rules that let members' traffic pass. */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { halvesOf, type Peer } from "../../worker/protocol/link/peers.ts";
import { addressIn } from "../../worker/std/subnets.ts";
import { TUNNEL_DEVICE as DEVICE } from "../containerizer/network/default-bridge.ts";
import { MachineView } from "../containerizer/network/machine-view.ts";
import { machineMtu } from "../containerizer/network/mtu.ts";
import { findProgram } from "../containerizer/supervisor/host-tools.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../system/programs.ts";

const HEADER_BYTES = 80;
/** Keeps a NAT's mapping open, and renews the handshake of an idle link. */
const KEEPALIVE_SECONDS = "25";
/** A TCP port that is closed on each machine's address in the tunnel. */
export const PROBE_PORT = 51_837;
const OPTIONS = { env: BARE_ENVIRONMENT, timeout: 30_000 };

export interface Link {
  readonly endpoint: string;
  /** Sorted, and joined by commas. */
  readonly subnets: string;
  /** On the wall clock. 0: there was none. */
  readonly handshakeMs?: number;
}

/** A clause, if this machine cannot have a tunnel. */
export function whyNoWireGuard(): string | undefined {
  if (process.geteuid?.() !== 0) return "the agent does not run as root";
  const packages = { wg: "wireguard-tools", ip: "iproute2", iptables: "iptables" };
  for (const [program, name] of Object.entries(packages))
    if (!findProgram(program)) return `the program ${program} is missing; install ${name}`;
  const isPresent =
    existsSync("/sys/module/wireguard") ||
    (findProgram("wireguard-go") && existsSync("/dev/net/tun")) ||
    spawnSync("modprobe", ["--dry-run", "wireguard"], OPTIONS).status === 0;
  return isPresent ? undefined : "the kernel has no WireGuard; install wireguard-go";
}

/** Other machines may lack this one's jumbo frames. */
export async function tunnelMtu(linkMtu: number | undefined): Promise<number> {
  return (
    (linkMtu ?? Math.min((await machineMtu(new MachineView())) ?? 1_500, 1_500)) - HEADER_BYTES
  );
}

/** Returns its output. Like all functions below, it throws an error whose message is a clause. */
export async function run(file: string, argv: readonly string[], input = ""): Promise<string> {
  // wireguard-go leaves a daemon, which must not get the signals for the agent's process group.
  const exit = await captureProgram(file, argv, { ...OPTIONS, input, cwd: "/", detached: true });
  if (exit.code === 0) return exit.stdout.trim();
  throw new Error(
    `${file} failed: ${exit.stderr.trim().split("\n").at(-1) || describeExit(file, exit)}`,
  );
}

/** Members see each other's own addresses, and do their own filtering. */
export async function ensureRules(range: string, machine: MachineView): Promise<void> {
  const { members } = halvesOf(range);
  const present = await machine.rules("iptables");
  if (!present.ok) throw new Error(present.error);
  const within = `-s ${members} -d ${members}`;
  for (const [table, rule] of [
    // Masqueraded, a member or a task on another bridge would pass for the machine.
    ["nat", `POSTROUTING -d ${members} -m conntrack ! --ctstate DNAT -j ACCEPT`],
    // Only the tunnel and the bridges, whose names begin with r, carry members' addresses.
    ["mangle", `FORWARD ${within} ! -i r+ -j DROP`],
    ["filter", `FORWARD ${within} -i ${DEVICE} -j ACCEPT`],
    ["filter", `INPUT -i ${DEVICE} -p tcp -m tcp --dport ${PROBE_PORT} -j ACCEPT`],
  ] as const) {
    if (!present.value.has(`${table} -A ${rule}`))
      await run("iptables", ["-w", "-t", table, "-I", ...rule.split(" ")]);
  }
}

/** Without the device, packets must not follow the default route in plain text. */
export async function ensureBlackhole(range: string): Promise<void> {
  await run("ip", blackholeArguments(range));
}

/** For just before the gateway learns members' addresses. The next update reports a failure. */
export function ensureBlackholeNow(range: string): void {
  spawnSync("ip", blackholeArguments(range), OPTIONS);
}

function blackholeArguments(range: string): readonly string[] {
  return ["route", "replace", "blackhole", halvesOf(range).members, "metric", "9999"];
}

/** Creates or repairs the device, without disturbing one that works. Returns its links by key. */
export async function ensureDevice(
  own: Pick<Peer, "range" | "subnet" | "endpoint" | "publicKey">,
  { keyFile, mtu }: { readonly keyFile: string; readonly mtu: number },
): Promise<ReadonlyMap<string, Link>> {
  const { members } = halvesOf(own.range);
  const [ip, port = ""] = [addressIn(own.subnet, 1), own.endpoint.split(":")[1]];
  const dump = await run("wg", ["show", DEVICE, "dump"]).catch(async () => {
    await run("ip", ["link", "add", DEVICE, "type", "wireguard"]).catch(() =>
      run("wireguard-go", [DEVICE]),
    );
    return "";
  });
  const [device = [], ...links] = dump.split("\n").map((line) => line.split("\t"));
  // A pipe works even where a security profile limits the files that wg may read.
  const setKey = `cat "$0" | wg set ${DEVICE} private-key /dev/stdin listen-port ${port}`;
  if (device[1] !== own.publicKey || device[2] !== port) await run("sh", ["-c", setKey, keyFile]);
  const script = `ip route show ${members} dev ${DEVICE} | grep -qwF ${ip} && exit
    ip address flush dev ${DEVICE}; ip address add ${ip}/32 dev ${DEVICE}
    ip link set ${DEVICE} mtu ${mtu} up; ip route replace ${members} dev ${DEVICE} src ${ip}`;
  await run("sh", ["-ec", `echo 1 >/proc/sys/net/ipv4/conf/${DEVICE}/forwarding\n${script}`]);
  return new Map(
    links.map(([key = "", , endpoint = "", allowed = "", seconds]) => {
      const subnets = allowed.replace("(none)", "").split(",").sort().join();
      return [key, { endpoint, subnets, handshakeMs: Number(seconds) * 1_000 }];
    }),
  );
}

export async function changeLinks(
  before: ReadonlyMap<string, Link>,
  wanted: ReadonlyMap<string, Link>,
): Promise<void> {
  const argv = [...before.keys()].flatMap((key) =>
    wanted.has(key) ? [] : ["peer", key, "remove"],
  );
  for (const [key, { endpoint, subnets }] of wanted) {
    if (before.get(key)?.endpoint === endpoint && before.get(key)?.subnets === subnets) continue;
    argv.push("peer", key, "endpoint", endpoint, "allowed-ips", subnets);
    argv.push("persistent-keepalive", KEEPALIVE_SECONDS);
  }
  if (argv.length > 0) await run("wg", ["set", DEVICE, ...argv]);
}

/** wireguard-go exits when its device is gone. Other agents here restore the route at a repair. */
export async function tearDown(
  range: string,
  { ownsDevice }: { readonly ownsDevice: boolean },
): Promise<void> {
  const device = ownsDevice ? `link del ${DEVICE}\n` : "";
  const commands = `${device}route flush type blackhole exact ${halvesOf(range).members}\n`;
  await run("ip", ["-force", "-batch", "-"], commands);
}
