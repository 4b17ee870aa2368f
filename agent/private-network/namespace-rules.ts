/**
 * What the agent writes for a member: the firewall of its own network namespace, which a reload of
 * the machine's firewall does not touch, and its hosts files.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { halvesOf } from "../../worker/protocol/link/peers.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../containerizer/host/programs.ts";
import { namespacePath } from "../containerizer/network/namespace-holder.ts";
import type { Member } from "../containerizer/network/projects.ts";
import { overwrite } from "../dns/container-files.ts";
import type { Project } from "./project.ts";

const TIMEOUT_MS = 30_000;
/** Many nginx configurations name the address of Docker's DNS server. */
const DOCKER_DNS = "127.0.0.11";
const HOSTS_MARK = "# Services of this project\n";

/** Neighbors on the bridge could otherwise connect to the link-local IPv6 address. */
const ISOLATE = `cd /proc/sys/net
[ ! -e ipv6/conf/eth0 ] || echo 1 >ipv6/conf/eth0/disable_ipv6
echo 1 >ipv4/conf/eth0/route_localnet
exec iptables-restore -w`;

/** Closes a new namespace, except for its open ports. The error is a clause. */
export function isolate(member: Member, range: string): Promise<Result<void, string>> {
  const { openPorts, dnsIp, ip } = member;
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
      ...openPorts.map(({ protocol, port }) => `-A INPUT -p ${protocol} --dport ${port} -j ACCEPT`),
      // A new member on another machine may not be known yet, and succeeds by sending again.
      `-A INPUT -s ${ip}/24 -p tcp --syn -j REJECT --reject-with tcp-reset`,
      `-A INPUT ! -s ${members} -p tcp --syn -j REJECT --reject-with tcp-reset`,
      // The sender filters too, so that an outdated peer does not admit an address's next holder.
      "-A OUTPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
      `-A OUTPUT -d ${ip}/24 -j ACCEPT`,
      "-A OUTPUT -j RIMROCK-TARGETS",
      `-A OUTPUT -d ${members} -j DROP`,
      // A stable address that was not translated has no instance.
      `-A OUTPUT -d ${services} -p tcp --syn -j REJECT --reject-with tcp-reset`,
      `-A OUTPUT -d ${services} -j DROP`,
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

/** The same for all members. Declaring a chain empties it, in one transaction with its rules. */
function rulesOf({ peers, backends }: Project): readonly string[] {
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
  return [
    ...["*filter", ":RIMROCK-PEERS -", ":RIMROCK-TARGETS -", ...admitting, "COMMIT"],
    ...["*nat", ":RIMROCK-SERVICES -", ...balancing, "COMMIT"],
  ];
}

/** `before`: what the member has now, if that is known. The error is a clause. */
export async function writeRules(
  member: Member,
  { before, now }: { readonly before: Project | undefined; readonly now: Project },
): Promise<Result<void, string>> {
  const rules = rulesOf(now);
  if (before && rulesOf(before).join() === rules.join()) return ok(undefined);
  const written = await runIn(member, ["iptables-restore", "-w", "--noflush"], rules);
  const kept = new Set([...now.backends.values()].flat());
  // A UDP client that keeps sending would stay with its instance. This fails if there is none.
  for (const ip of [...(before?.backends.values() ?? [])].flat())
    if (!kept.has(ip)) await runIn(member, ["conntrack", "-D", "-p", "udp", "--reply-src", ip], []);
  if (before === undefined)
    await runIn(member, ["conntrack", "-D", "-p", "udp", "-d", halvesOf(now.range).services], []);
  return written;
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

async function runIn(
  { holder }: Member,
  argv: readonly string[],
  lines: readonly string[],
): Promise<Result<void, string>> {
  const path = namespacePath(holder);
  if (path === undefined) return err("the process that held its network namespace is gone");
  const options = { env: BARE_ENVIRONMENT, input: `${lines.join("\n")}\n`, timeout: TIMEOUT_MS };
  const exit = await captureProgram("nsenter", [`--net=${path}`, "--", ...argv], options);
  if (exit.code === 0) return ok(undefined);
  const why = exit.stderr.split("\n")[0] || describeExit("nsenter", exit);
  return err(`cannot write its firewall rules: ${why}`);
}
