/** What member 0 reports to MPI about the gang: host files and variables. */
import { isIPv4 } from "node:net";
import type { NetworkInterfaceInfo } from "node:os";
import { join } from "node:path";
import type { LauncherMember } from "../../worker/protocol/agents/launcher.ts";
import { MEMBER_NAME } from "../../worker/protocol/tasks/networks.ts";

export type Interfaces = NodeJS.Dict<readonly Pick<NetworkInterfaceInfo, "address">[]>;

/** A name that works for every member, and that no resolver needs to know. */
export function aliasOf(index: number): string {
  return `member-${index}`;
}

/**
 * A member's host is its address, if that identifies it. MPI would merge members with one address,
 * and start those of its own machine inside member 0, so these get their alias.
 */
export function hostsOf(members: readonly LauncherMember[], own: Interfaces): readonly string[] {
  const seen = new Set<string>();
  return members.map(({ address }, index) => {
    const isLocal = interfaceOf(address, own) !== undefined;
    const isShared = index > 0 && (seen.has(address) || isLocal);
    seen.add(address);
    // A colon separates host and slots in Hydra's file.
    return isShared || !isIPv4(address) ? aliasOf(index) : address;
  });
}

/** The hostnames of the members' agents, if they identify them, and otherwise their hosts. */
export function namesOf(members: readonly LauncherMember[], own: Interfaces): readonly string[] {
  const names = members.map(({ hostname = "" }) => hostname);
  const isUsable = names.every((name) => /^\w[\w.-]*$/.test(name));
  if (isUsable && new Set(names).size === names.length) return names;
  // A fleet that is tried on one computer has one address. Unlike an alias, every loopback address
  // leads there too.
  const isOneComputer = members.every(
    ({ address, hostname }) => hostname === address && interfaceOf(address, own) !== undefined,
  );
  return hostsOf(members, own).map((host, at) =>
    isOneComputer && at > 0 ? `127.1.${at >> 8}.${at & 255}` : host,
  );
}

function interfaceOf(address: string, own: Interfaces): string | undefined {
  const wanted = address.startsWith("127.") ? "127.0.0.1" : address;
  return Object.keys(own).find((name) => own[name]?.some((it) => it.address === wanted));
}

/** The contents of the host files, by name. */
export function hostFiles(
  members: readonly LauncherMember[],
  own: Interfaces,
): Readonly<Record<string, string>> {
  const hosts = hostsOf(members, own);
  const file = (line: (host: string, slots: number) => string): string =>
    members.map(({ slots }, index) => line(hosts[index] ?? "", slots)).join("");
  return {
    names: `${namesOf(members, own).join()}\n`,
    machinefile: file((host, slots) => `${host}:${slots}\n`),
    nodefile: file((host, slots) => `${host}\n`.repeat(slots)),
    // Comes last, because a Slurm job's session waits for it.
    hostfile: file((host, slots) => `${host} slots=${slots}\n`),
  };
}

/** `folder` has the host files and `rsh`. */
export function mpiVariables(
  members: readonly LauncherMember[],
  { folder, own }: { readonly folder: string; readonly own: Interfaces },
): Readonly<Record<string, string>> {
  const rsh = join(folder, "rsh");
  const first = members[0]?.address ?? "";
  const device = MEMBER_NAME.test(first) ? "eth0" : interfaceOf(first, own);
  const subnet = device && subnetOf(members);
  return {
    RIMROCK_RSH: rsh,
    RIMROCK_HOSTFILE: join(folder, "hostfile"),
    PBS_NODEFILE: join(folder, "nodefile"),
    // Open MPI writes its remote commands for this shell, if the user has none.
    SHELL: "/bin/sh",
    HYDRA_HOST_FILE: join(folder, "machinefile"),
    HYDRA_LAUNCHER: "rsh",
    HYDRA_LAUNCHER_EXEC: rsh,
    // Otherwise its daemons look up this machine's hostname.
    ...(device && { HYDRA_IFACE: device }),
    OMPI_MCA_orte_default_hostfile: join(folder, "hostfile"),
    OMPI_MCA_plm: "^slurm",
    OMPI_MCA_plm_rsh_agent: rsh,
    // Only member 0 knows the others, and each connection lasts as long as its daemon.
    OMPI_MCA_plm_rsh_no_tree_spawn: "1",
    OMPI_MCA_orte_leave_session_attached: "1",
    OMPI_MCA_plm_rsh_num_concurrent: String(members.length),
    OMPI_MCA_if_base_do_not_resolve: "1",
    // Every gang on a machine would bind its ranks to the same first cores.
    OMPI_MCA_hwloc_base_binding_policy: "none",
    OMPI_ALLOW_RUN_AS_ROOT: "1",
    OMPI_ALLOW_RUN_AS_ROOT_CONFIRM: "1",
    OMPI_MCA_orte_keep_fqdn_hostnames: "1",
    // Open MPI tries every interface, and hangs on one like docker0 that leads nowhere.
    ...(subnet && { OMPI_MCA_oob_tcp_if_include: subnet, OMPI_MCA_btl_tcp_if_include: subnet }),
    // The same for Open MPI 5.
    PRTE_MCA_prte_default_hostfile: join(folder, "hostfile"),
    PRTE_MCA_plm: "ssh",
    PRTE_MCA_plm_ssh_agent: rsh,
    PRTE_MCA_plm_ssh_no_tree_spawn: "1",
    PRTE_MCA_prte_leave_session_attached: "1",
    PRTE_MCA_plm_ssh_num_concurrent: String(members.length),
    PRTE_MCA_hwloc_default_binding_policy: "none",
    PRTE_MCA_prte_keep_fqdn_hostnames: "1",
    // It refuses the loopback interface.
    ...(subnet && !subnet.startsWith("127.") && { PRTE_MCA_oob_tcp_if_include: subnet }),
  };
}

/** The smallest network from /24 to /8 that has all members. */
function subnetOf(members: readonly LauncherMember[]): string | undefined {
  if (!members.every(({ address }) => isIPv4(address))) return undefined;
  const [first = 0, ...rest] = members.map(({ address }) =>
    address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0),
  );
  const bits = Math.min(24, ...rest.map((other) => Math.clz32(first ^ other)));
  const network = first & (-1 << (32 - bits));
  const text = [24, 16, 8, 0].map((shift) => (network >>> shift) & 255).join(".");
  return bits < 8 ? undefined : `${text}/${bits}`;
}
