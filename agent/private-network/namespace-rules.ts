/**
 * What the agent writes for a member: the firewall of its own network namespace, which a reload of
 * the machine's firewall does not touch, and its hosts files.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { halvesOf } from "../../worker/protocol/link/peers.ts";
import type { OpenPort } from "../../worker/protocol/tasks/segments.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { addressIn, rangeOf } from "../../worker/std/subnets.ts";
import { namespacePath } from "../containerizer/network/namespace-holder.ts";
import type { Member } from "../containerizer/network/projects.ts";
import { overwrite } from "../dns/container-files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../system/programs.ts";
import type { Project } from "./project.ts";

const TIMEOUT_MS = 30_000;
/** The kernel limits the length of a filter. */
const SOCKETS_PER_FILTER = 200;
/** Many nginx configurations name the address of Docker's DNS server. */
const DOCKER_DNS = "127.0.0.11";
const HOSTS_MARK = "# Services of this project\n";

/** Neighbors on the bridge could otherwise connect to the link-local IPv6 address. */
const ISOLATE = `cd /proc/sys/net
[ ! -e ipv6/conf/eth0 ] || echo 1 >ipv6/conf/eth0/disable_ipv6
echo 1 >ipv4/conf/eth0/route_localnet
exec iptables-restore -w`;

/** Closes a new namespace, except for its open ports. The error is a clause. */
export function isolate(member: Member, range: string): Promise<Result<unknown, string>> {
  const { dnsIp, ip } = member;
  const { members, services } = halvesOf(range);
  return runIn(
    member,
    ["sh", "-ec", ISOLATE],
    [
      "*filter",
      ":INPUT DROP",
      ":RIMROCK-PEERS -",
      ":RIMROCK-TARGETS -",
      "-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
      "-A INPUT -i lo -j ACCEPT",
      "-A INPUT -d 127.0.0.0/8 -j DROP",
      "-A INPUT -j RIMROCK-PEERS",
      ...portRules(member, members),
      // A new member on another machine may not be known yet, and succeeds by sending again.
      `-A INPUT -s ${ip}/24 -p tcp --syn -j REJECT --reject-with tcp-reset`,
      `-A INPUT ! -s ${members} -p tcp --syn -j REJECT --reject-with tcp-reset`,
      // The sender filters too, so that an outdated peer does not admit an address's next holder.
      "-A OUTPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
      "-A OUTPUT -j RIMROCK-TARGETS",
      // Neighbors filter for themselves, except on open ports. The machine is one of them.
      `-A OUTPUT -d ${ip}/24 -j ${member.isInternal ? "REJECT" : "ACCEPT"}`,
      `-A OUTPUT -d ${members} -j DROP`,
      // A stable address that was not translated has no instance.
      `-A OUTPUT -d ${services} -p tcp --syn -j REJECT --reject-with tcp-reset`,
      `-A OUTPUT -d ${services} -j DROP`,
      ...(member.isInternal ? internalRules(member) : []),
      "COMMIT",
      "*nat",
      ":RIMROCK-SERVICES -",
      "-A OUTPUT -j RIMROCK-SERVICES",
      ...(dnsIp ? ["udp", "tcp"] : []).map(
        (protocol) => `-A OUTPUT -d ${DOCKER_DNS} -p ${protocol} --dport 53 -j DNAT --to ${dnsIp}`,
      ),
      "-A POSTROUTING -s 127.0.0.0/8 -o eth0 -j MASQUERADE",
      "COMMIT",
    ],
  );
}

/** In segments, other members use a port only as their machine's clients do: masqueraded. */
function portRules({ openPorts, ports, ip }: Member, members: string): readonly string[] {
  if (ports === undefined) return openPorts.map((it) => `-A INPUT ${accept(it)}`);
  return [
    ...ports.map((it) => `-A INPUT -s ${addressIn(`${ip}/24`, 1)} ${accept(it)}`),
    ...openPorts.map((it) => `-A INPUT ! -s ${members} ${accept(it)}`),
  ];
}

function accept({ protocol, port }: OpenPort): string {
  return `-p ${protocol} --dport ${port} -j ACCEPT`;
}

function internalRules({ dnsIp }: Member): readonly string[] {
  const protocols = dnsIp ? (["udp", "tcp"] as const) : [];
  return [
    "-A OUTPUT -d 127.0.0.0/8 -j ACCEPT",
    ...protocols.map((protocol) => `-A OUTPUT -d ${dnsIp} ${accept({ protocol, port: 53 })}`),
    "-A OUTPUT -j REJECT --reject-with icmp-net-unreachable",
  ];
}

/** Declaring a chain empties it, in one transaction with its rules. */
function rulesOf({ peers, backends, publicPorts, sharedPorts, range }: Project): readonly string[] {
  const balancing = [...backends].flatMap(([address, ips]) =>
    ips.map((ip, index) => {
      const left = ips.length - index;
      const share = left > 1 ? ` -m statistic --mode random --probability ${1 / left}` : "";
      return `-A RIMROCK-SERVICES -d ${address}${share} -j DNAT --to ${ip}`;
    }),
  );
  const admitting = peers.flatMap((ip) => [
    `-A RIMROCK-PEERS -s ${ip} -j ACCEPT`,
    `-A RIMROCK-TARGETS -d ${ip} -j ACCEPT`,
  ]);
  const { members } = halvesOf(range);
  const { first, last } = rangeOf(members);
  // Matches the first address of each agent's /24.
  const machines = `${addressIn(members, 1)}/${addressIn("0.0.0.0/0", 2 ** 32 - (last - first) + 254)}`;
  admitting.push(...sharedPorts.map((it) => `-A RIMROCK-PEERS -s ${machines} ${accept(it)}`));
  admitting.push(...publicPorts.map((it) => `-A RIMROCK-PEERS ! -s ${members} ${accept(it)}`));
  return [
    ...["*filter", ":RIMROCK-PEERS -", ":RIMROCK-TARGETS -", ...admitting, "COMMIT"],
    ...["*nat", ":RIMROCK-SERVICES -", ...balancing, "COMMIT"],
  ];
}

interface Change {
  /** What the member has so far, if that is known. */
  readonly before: Project | undefined;
  readonly now: Project;
}

/** The error is a clause. */
export async function writeRules(
  member: Member,
  { before, now }: Change,
): Promise<Result<unknown, string>> {
  const rules = rulesOf(now);
  const isSame = before && rulesOf(before).join() === rules.join();
  const written = isSame
    ? ok(undefined)
    : await runIn(member, ["iptables-restore", "-w", "--noflush"], rules);
  await forgetFlows(member, { before, now });
  return written;
}

/** The kernel keeps a flow with its first instance. `conntrack` fails if there is no such flow. */
async function forgetFlows(member: Member, { before, now }: Change): Promise<void> {
  const forget = (...filter: string[]) => runIn(member, ["conntrack", "-D", ...filter], []);
  const stable = halvesOf(now.range).services;
  const hasLeft = (ip: string, address: string) => !now.backends.get(address)?.includes(ip);
  for (const [ip, state] of now.abandoned) {
    if (before?.abandoned.get(ip) === state) continue;
    const only = state === "SUSPECT" ? ["--state", "SYN_SENT"] : [];
    const filter = ["-p", "tcp", ...only, "--reply-src", ip];
    const all = await listFlows(member, [...filter, "-d", stable]);
    const flows = all.filter(({ address }) => hasLeft(ip, address));
    if (state === "DEAD") await abortConnections(member, flows);
    // A repeated SYN then goes to another instance, which resets any other connection.
    for (const address of new Set(flows.map((it) => it.address)))
      await forget(...filter, "-d", address);
  }
  // A UDP client that keeps sending would stay with its instance.
  for (const [address, ips] of before?.backends ?? [])
    for (const ip of ips.filter((it) => hasLeft(it, address)))
      await forget("-p", "udp", "-d", address, "--reply-src", ip);
  if (before === undefined) await forget("-p", "udp", "-d", stable);
}

/** As its client sees it. */
interface Flow {
  readonly address: string;
  readonly clientPort: string;
}

async function listFlows(member: Member, filter: readonly string[]): Promise<readonly Flow[]> {
  const listed = await runIn(member, ["conntrack", "-L", ...filter], []);
  const matches = listed.ok ? [...listed.value.matchAll(/^tcp .*? dst=(\S+) sport=(\d+)/gm)] : [];
  return matches.map(([, address = "", clientPort = ""]) => ({ address, clientPort }));
}

/**
 * A client that waits for a response sends nothing, so no reset would ever reach it. This needs a
 * kernel with `CONFIG_INET_DIAG_DESTROY`.
 */
async function abortConnections(member: Member, flows: readonly Flow[]): Promise<void> {
  const sockets = flows.map((it) => `( dst ${it.address} and sport = :${it.clientPort} )`);
  for (let at = 0; at < sockets.length; at += SOCKETS_PER_FILTER) {
    const filter = sockets.slice(at, at + SOCKETS_PER_FILTER).join(" or ");
    await runIn(member, ["ss", "--kill", "--tcp", "--numeric", filter], []);
  }
}

/** Makes names work even where the machine's firewall blocks DNS. Throws file system errors. */
export function writeHosts({ folder }: Member, { names }: Project): void {
  const lines = [...names].map(([name, address]) => `${address} ${name}\n`).join("");
  for (const file of readdirSync(folder).filter((name) => name.endsWith(".hosts"))) {
    const before = readFileSync(join(folder, file), "utf8");
    const text = before.split(HOSTS_MARK)[0] + HOSTS_MARK + lines;
    if (text !== before) overwrite(join(folder, file), text);
  }
}

/** Returns the program's output. */
async function runIn(
  { holder }: Member,
  argv: readonly string[],
  lines: readonly string[],
): Promise<Result<string, string>> {
  const path = namespacePath(holder);
  if (path === undefined) return err("the process that held its network namespace is gone");
  const options = { env: BARE_ENVIRONMENT, input: `${lines.join("\n")}\n`, timeout: TIMEOUT_MS };
  const exit = await captureProgram("nsenter", [`--net=${path}`, "--", ...argv], options);
  if (exit.code === 0) return ok(exit.stdout);
  const why = exit.stderr.split("\n")[0] || describeExit("nsenter", exit);
  return err(`cannot write its firewall rules: ${why}`);
}
