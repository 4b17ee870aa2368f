/**
 * Turns the JSON of a CNI configuration file into a list of plugins. Pure.
 *
 * Sources: the CNI specification, section 1; Mesos' docs/cni.md for its port mapper.
 */

import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";

/** One plugin's settings as written. A caller adds the list's `name` and `cniVersion`. */
export interface PluginConfig {
  readonly type: string;
  readonly [setting: string]: unknown;
}

/** What a `.conflist` file holds. ADD calls the plugins in order, and DEL in reverse. */
export interface PluginList {
  readonly name: string;
  readonly cniVersion: string;
  readonly plugins: readonly PluginConfig[];
  /** Set only for the default bridge. */
  readonly followsMachineMtu?: boolean;
}

export const PORTMAP: PluginConfig = { type: "portmap", capabilities: { portMappings: true } };

/** For files without a version, as Mesos' usually are. Plugins have supported it since 2017. */
const DEFAULT_VERSION = "0.3.1";
/** Version 1.1 adds GC and STATUS, which the agent does not call. */
const VERSIONS = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0"];
const MESOS_PORT_MAPPER = "mesos-cni-port-mapper";
/** The specification's rule for network names. It also keeps a plugin's type from being a path. */
const NAME = /^[A-Za-z0-9][\w.-]{0,254}$/;

/** The network that a file defines, even if the rest of the file is wrong. */
export function networkNameIn(json: unknown): string | undefined {
  const name = isObject(json) ? json.name : undefined;
  return typeof name === "string" && NAME.test(name) ? name : undefined;
}

/** Takes a single plugin or a list, whatever the file's extension. The error is a clause. */
export function readPluginList(json: unknown): Result<PluginList, string> {
  if (!isObject(json)) return err('expected a JSON object like {"name": "…", "plugins": […]}');
  const name = networkNameIn(json);
  if (name === undefined) return err("'name' must consist of letters, digits, '_', '.' and '-'");
  const { cniVersions = [], plugins: written = [json] } = json;
  if (!Array.isArray(cniVersions)) return err(`'cniVersions' must be a list like ["1.0.0"]`);
  const offered: unknown[] = [json.cniVersion, ...cniVersions].filter((it) => it !== undefined);
  const cniVersion =
    VERSIONS.findLast((it) => offered.includes(it)) ?? offered[0] ?? DEFAULT_VERSION;
  if (typeof cniVersion !== "string" || !/^\d+\.\d+\.\d+$/.test(cniVersion)) {
    return err(`'cniVersion' must be a string like "1.0.0"`);
  }
  if (!Array.isArray(written) || written.length === 0) {
    return err("'plugins' must be a list of at least one plugin");
  }
  const plugins: PluginConfig[] = [];
  for (const entry of written) {
    const read = readPlugin(entry);
    const expanded = read.ok ? withoutPortMapper(read.value) : read;
    if (!expanded.ok) return expanded;
    plugins.push(...expanded.value);
  }
  // Before 0.3.0, a plugin could not pass its result on to portmap.
  const isTooOld = plugins.length > written.length && /^0\.[12]\./.test(cniVersion);
  return ok({ name, cniVersion: isTooOld ? DEFAULT_VERSION : cniVersion, plugins });
}

/** Whether a plugin of the list forwards host ports to the container. */
export function mapsPorts({ plugins }: PluginList): boolean {
  return plugins.some(({ capabilities }) => isObject(capabilities) && capabilities.portMappings);
}

/** The plugin that assigns addresses for this one, if it names any. */
export function addressPluginOf({ ipam }: PluginConfig): string | undefined {
  return isObject(ipam) && typeof ipam.type === "string" && ipam.type ? ipam.type : undefined;
}

function readPlugin(json: unknown): Result<PluginConfig, string> {
  const { name: _name, cniVersion: _version, type, ...settings } = isObject(json) ? json : {};
  if (typeof type !== "string" || !NAME.test(type)) {
    return err(`each plugin needs a 'type' that names its program, like "bridge"`);
  }
  const plugin = { type, ...settings };
  if (NAME.test(addressPluginOf(plugin) ?? type)) return ok(plugin);
  return err(`'ipam.type' must name a program, like "host-local"`);
}

/** Mesos' port mapper wraps a plugin. The standard equivalent is that plugin, then portmap. */
function withoutPortMapper(plugin: PluginConfig): Result<readonly PluginConfig[], string> {
  if (plugin.type !== MESOS_PORT_MAPPER) return ok([plugin]);
  const delegate = readPlugin(plugin.delegate);
  if (!delegate.ok) return err(`in the 'delegate' of ${MESOS_PORT_MAPPER}, ${delegate.error}`);
  const { excludeDevices = [] } = plugin;
  if (!Array.isArray(excludeDevices) || excludeDevices.some((name) => typeof name !== "string")) {
    return err("'excludeDevices' must be a list of interface names");
  }
  // Mesos' mapper cannot serve the network's own bridge, so files exclude it. portmap can.
  const [device, ...more] = excludeDevices.filter((name) => name !== delegate.value.bridge);
  if (more.length > 0) {
    return err("'excludeDevices' can name only one interface besides the network's bridge");
  }
  const condition = ["!", "-i", device];
  const conditions = device ? { conditionsV4: condition, conditionsV6: condition } : {};
  return ok([delegate.value, { ...PORTMAP, ...conditions }]);
}
