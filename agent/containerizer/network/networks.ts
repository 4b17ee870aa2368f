/**
 * The CNI networks of this machine, by name, and what each one lacks. It only reads: the plugins
 * create bridges and rules when the first container joins.
 */

import { constants, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { AgentNetwork } from "../../../worker/protocol/rimrock/checks.ts";
import { BRIDGE_NETWORK, PRIVATE_NETWORK } from "../../../worker/protocol/tasks/networks.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { canAccess, ignoreErrors, tryFile } from "../../system/files.ts";
import { SYSTEM_PATH } from "../../system/programs.ts";
import {
  DEFAULT_PRIVATE_RANGE,
  defaultBridge,
  rangeConflict,
  subnetConflict,
} from "./default-bridge.ts";
import { whyNoFirewallRules } from "./firewall-trial.ts";
import {
  addressPluginOf,
  mapsPorts,
  networkNameIn,
  type PluginList,
  readPluginList,
} from "./network-file.ts";
import type { NetworkOptions } from "./options.ts";

export interface Networks {
  /** Always has the bridge network. An error is a clause: what is wrong, and how to fix it. */
  readonly byName: ReadonlyMap<string, Result<PluginList, string>>;
  /** One sentence for each file that defines no network. */
  readonly skipped: readonly string[];
}

/** Not /etc/cni/net.d: tasks must not join the networks of Kubernetes or Podman by default. */
export const DEFAULT_CONFIG_DIRECTORY = "/etc/rimrock/cni";

/** Mesos reads every file. Other extensions are left out, as they are usually backups. */
const CONFIG_FILE = /^[^.]+$|\.(conf|conflist|json|cni)$/i;

/** The plugins in the package containernetworking-plugins. */
const STANDARD_PLUGINS = new Set(
  `bandwidth bridge dhcp firewall host-device host-local ipvlan loopback macvlan portmap ptp sbr
  static tuning vlan vrf`.split(/\s+/),
);

/** Reads the files again on every call, so that a launch sees an edit, as in Mesos. */
export function readNetworks(options: NetworkOptions): Networks {
  const { byName, skipped } = readFiles(options);
  if (!byName.has(BRIDGE_NETWORK)) {
    const conflict = subnetConflict(options.bridgeSubnet);
    byName.set(
      BRIDGE_NETWORK,
      conflict ? err(conflict) : ok(defaultBridge(options.bridgeSubnet, options.bridgeMtu)),
    );
  }
  const clash = rangeConflict(options);
  const { privateSubnet = DEFAULT_PRIVATE_RANGE } = options;
  const own = { ...defaultBridge(privateSubnet, options.bridgeMtu), name: PRIVATE_NETWORK };
  if (byName.has(own.name)) skipped.push(`Skipped the file for ${own.name}, which is built in`);
  byName.set(own.name, clash ? err(clash) : ok(own));
  for (const [name, list] of byName) {
    const missing = list.ok ? missingProgram(list.value, options) : undefined;
    if (missing !== undefined) byName.set(name, err(missing));
  }
  return { byName, skipped };
}

/** A network that needs iptables stays usable only if the kernel accepts trial rules. */
export function afterFirewallTrial({ byName, skipped }: Networks): Networks {
  const names = [...byName].flatMap(([name, it]) => (it.ok && usesIptables(it.value) ? name : []));
  const why = names.length === 0 ? undefined : whyNoFirewallRules();
  if (why === undefined) return { byName, skipped };
  const failed = names.map((name) => [name, err(why)] as const);
  return { byName: new Map([...byName, ...failed]), skipped };
}

/** The network for a launch. The error is a sentence for the task's status. */
export function findNetwork(options: NetworkOptions, name: string): Result<PluginList, string> {
  const { byName, skipped } = readNetworks(options);
  const found = byName.get(name);
  if (found?.ok) return found;
  if (found) return err(`The network '${name}' is unusable on this agent: ${found.error}`);
  const known = `this agent has ${[...byName.keys()].join(", ")}`;
  const unknown = `The network '${name}' is not defined in ${options.configDirectory}; ${known}`;
  return err([unknown, ...skipped].join(". "));
}

/** What the agent reports to the master. Built-in networks come first, as it cuts a long list. */
export function reportedNetworks({ byName }: Networks): readonly AgentNetwork[] {
  const rank = (name: string): number => [PRIVATE_NETWORK, BRIDGE_NETWORK].indexOf(name);
  return [...byName]
    .sort(([a], [b]) => rank(b) - rank(a))
    .map(([name, list]) =>
      list.ok ? { name, maps_ports: mapsPorts(list.value) } : { name, problem: list.error },
    );
}

/** The path of a plugin's program. */
export function findPlugin(directories: readonly string[], type: string): string | undefined {
  const paths = directories.map((directory) => join(directory, type));
  return paths.find((path) => canAccess(path, constants.X_OK) && isFile(path));
}

function readFiles({ configDirectory, readJson }: NetworkOptions) {
  const byName = new Map<string, Result<PluginList, string>>();
  const skipped: string[] = [];
  const listed = tryFile("read", configDirectory, () => readdirSync(configDirectory).sort());
  if (!listed.ok && listed.error.errno !== "ENOENT") {
    skipped.push(`Cannot read ${configDirectory} (${listed.error.errno})`);
  }
  const pathByName = new Map<string, string>();
  for (const file of listed.ok ? listed.value : []) {
    const path = join(configDirectory, file);
    if (file.startsWith(".") || ignoreErrors(() => statSync(path).isFile()) === false) continue;
    const json = CONFIG_FILE.test(file)
      ? readJson(path)
      : err("its name does not end in .conf or .conflist");
    const list = json.ok ? readPluginList(json.value) : json;
    const name = json.ok ? networkNameIn(json.value) : undefined;
    if (name === undefined) {
      if (!list.ok) skipped.push(`Skipped ${path}: ${list.error}`);
      continue;
    }
    const other = pathByName.get(name);
    pathByName.set(name, path);
    if (other !== undefined) byName.set(name, err(`both ${other} and ${path} define it`));
    else byName.set(name, list.ok ? list : err(`${path}: ${list.error}`));
  }
  return { byName, skipped };
}

/** A clause that names what is missing, and the package that has it. */
function missingProgram({ plugins }: PluginList, options: NetworkOptions): string | undefined {
  const { pluginDirectories, programPath = SYSTEM_PATH } = options;
  const types = new Set(plugins.flatMap((one) => [one.type, addressPluginOf(one) ?? one.type]));
  const missing = [...types].filter((type) => findPlugin(pluginDirectories, type) === undefined);
  const lacksIptables =
    usesIptables({ plugins }) && !findPlugin(programPath.split(":"), "iptables");
  if (missing.length === 0) {
    // The agent needs it for the loopback interface.
    if (!findPlugin(SYSTEM_PATH.split(":"), "ip"))
      return "the program ip is missing; install iproute2";
    return lacksIptables ? "the program iptables is missing; install iptables" : undefined;
  }
  const subject =
    missing.length === 1 ? `plugin ${missing[0]} is` : `plugins ${missing.join(", ")} are`;
  const install = missing.every((type) => STANDARD_PLUGINS.has(type))
    ? `install containernetworking-plugins${lacksIptables ? " and iptables" : ""}`
    : "install the missing programs there";
  const where = pluginDirectories.join(":");
  return `the CNI ${subject} not in ${where}; ${install}, or set --network-cni-plugins-dir`;
}

function usesIptables({ plugins }: Pick<PluginList, "plugins">): boolean {
  return plugins.some(
    ({ type, ipMasq, backend, ipMasqBackend }) =>
      (type === "portmap" && backend !== "nftables") ||
      (type === "firewall" && backend !== "firewalld") ||
      (ipMasq === true && ipMasqBackend !== "nftables"),
  );
}

function isFile(path: string): boolean {
  return ignoreErrors(() => statSync(path).isFile()) === true;
}
