/** The machine's own resolver settings, which the agent reads and follows but never writes. */

import { type FSWatcher, statSync, watch, watchFile } from "node:fs";
import { isIP, isIPv4 } from "node:net";
import { hostname } from "node:os";
import { dirname } from "node:path";
import { realPath } from "../containerizer/cgroups/space/volumes.ts";
import { ignoreErrors, readIfReadable } from "../system/files.ts";

export const RESOLV_CONF = "/etc/resolv.conf";
const NSSWITCH_CONF = "/etc/nsswitch.conf";
/** Lists the servers behind systemd-resolved's stub. */
const BEHIND_STUB = "/run/systemd/resolve/resolv.conf";
/** The C libraries ignore further servers. */
const SERVERS_MAX = 3;
/** For the changes that inotify misses, such as a link's target that does not exist yet. */
const POLL_MS = 2_000;

export interface ResolvConf {
  readonly servers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
  /** Such as `sortlist`. */
  readonly otherLines: readonly string[];
}

export interface HostSettings extends ResolvConf {
  /** The servers that a container reaches from a network of its own. */
  readonly routedServers: readonly string[];
  /** Replaces nsswitch.conf, if that keeps the C library from reading resolv.conf. */
  readonly nsswitch: string | undefined;
  /** Changes whenever one of the files is replaced, even by an equal one. */
  readonly identity: string;
}

/** Applies the defaults of resolv.conf(5): the local server, and the domain of the host's name. */
export function parseResolvConf(text: string, host: string): ResolvConf {
  const servers: string[] = [];
  const options: string[] = [];
  const otherLines: string[] = [];
  let search = host.includes(".") ? [host.slice(host.indexOf(".") + 1)] : [];
  for (const line of text.split("\n")) {
    const [key = "", ...words] = line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/);
    if (key === "nameserver") servers.push(...words.slice(0, 1).filter(isIP));
    else if (key === "search" || key === "domain") search = words.filter((word) => word !== ".");
    else if (key === "options") options.push(...words);
    else if (key !== "") otherLines.push([key, ...words].join(" "));
  }
  const listed = servers.length > 0 ? servers.slice(0, SERVERS_MAX) : ["127.0.0.1"];
  return { servers: listed, search, options, otherLines };
}

/** systemd's `resolve` module asks its daemon, whose answer is usually final. */
export function nsswitchWithDns(text: string): string | undefined {
  const changed = text.replace(/^(hosts:(?:(?!\bdns\b)[^#\n])*?)\bresolve\b/m, "$1dns resolve");
  return changed === text ? undefined : changed;
}

function readSettings(ownIps: readonly string[]): HostSettings {
  const read = (path: string): ResolvConf =>
    parseResolvConf(readIfReadable(path) ?? "", hostname());
  const own = read(RESOLV_CONF);
  const servers = own.servers.filter((ip) => !ownIps.includes(ip));
  const isRouted = (ip: string): boolean => isIPv4(ip) && !ip.startsWith("127.");
  const routed = servers.some(isRouted) ? servers : read(BEHIND_STUB).servers;
  const identities = [RESOLV_CONF, NSSWITCH_CONF].map((path) =>
    ignoreErrors(() => `${statSync(path).ino} ${statSync(path).ctimeMs}`),
  );
  return {
    ...own,
    servers,
    routedServers: routed.filter(isRouted),
    nsswitch: nsswitchWithDns(readIfReadable(NSSWITCH_CONF) ?? ""),
    identity: identities.join(),
  };
}

/** Reads and watches nothing until it is first asked. */
export class HostResolver {
  onChange: (() => void) | undefined;
  /** The agent's own servers, which it must not forward to. */
  readonly #ownIps: () => readonly string[];
  #settings: HostSettings | undefined;
  #watchers: FSWatcher[] = [];

  constructor(ownIps: () => readonly string[]) {
    this.#ownIps = ownIps;
  }

  get settings(): HostSettings {
    if (this.#settings !== undefined) return this.#settings;
    watchFile(RESOLV_CONF, { interval: POLL_MS, persistent: false }, this.#look);
    this.#watch();
    this.#settings = readSettings(this.#ownIps());
    return this.#settings;
  }

  readonly #look = (): void => {
    this.#watch();
    const settings = readSettings(this.#ownIps());
    if (JSON.stringify(settings) === JSON.stringify(this.#settings)) return;
    this.#settings = settings;
    this.onChange?.();
  };

  /** A directory reports renames, and only the file itself reports writes through a bind mount. */
  #watch(): void {
    const real = realPath(RESOLV_CONF);
    const onEvent = (_: string, name: string | null): void => {
      if (/resolv|nsswitch/.test(name ?? "") || real.endsWith(`/${name}`)) this.#look();
    };
    const old = this.#watchers;
    this.#watchers = [...new Set([dirname(RESOLV_CONF), dirname(real), real])].flatMap(
      (path) =>
        ignoreErrors(() => watch(path, { persistent: false }, onEvent).on("error", () => {})) ?? [],
    );
    for (const watcher of old) watcher.close();
  }
}
