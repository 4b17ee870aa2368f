/**
 * Writes each container's resolver files, in `resolvers/<container id>/` of the work directory, and
 * keeps them in step with the machine's. They are mounted, so they are only ever changed in place.
 */

import * as fs from "node:fs";
import { join, normalize } from "node:path";
import { addressText } from "../../worker/protocol/services/endpoints.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import type {
  ContainerId,
  ContainerSpec,
  RecoveredContainer,
} from "../containerizer/containerizer.ts";
import type { ResolverFiles } from "../containerizer/resolver-files.ts";
import type { DnsSettings, Resolvers, RoutedNetwork } from "../containerizer/resolvers.ts";
import type { Log } from "../host/log.ts";
import { ignoreErrors, readIfReadable, tryFile } from "../system/files.ts";
import { deleteFlatDirectory } from "../system/quick-delete.ts";
import type { FileError } from "../system/types.ts";
import { DNS_PORT, isReachedFrom } from "./own-address.ts";
import { remount } from "./remount.ts";
import { HEADER, resolvConfText } from "./resolv-conf.ts";
import { searchDomainOf } from "./search-domain.ts";
import type { TaskServer } from "./task-server.ts";

const SERVER_VARIABLE = "RIMROCK_DNS_SERVER";
/** A network that cannot reach the server is probed again after this many rounds of repairs. */
const PROBE_ROUNDS = 4;
/** Likewise for a failed mount. Some containers have no mount point. */
const MOUNT_ROUNDS = 60;
const NOTES_FILE = "notes.json";

/** What the files are made from. Stored beside them, for the next agent process. */
interface Notes {
  readonly domain?: string;
  readonly groupId?: string;
  /** Absent: the host's network. */
  readonly network?: RoutedNetwork;
  /** It has no image, so the files cover the machine's own. */
  readonly seesHost?: boolean;
  /** Docker lets a container edit its file. */
  readonly isReadOnly?: boolean;
  /** The task's own, which replace the machine's. */
  readonly search?: readonly string[];
  readonly options?: readonly string[];
}

interface Container {
  readonly notes: Notes;
  /** The `identity` of the machine's files when it was prepared. */
  readonly identity?: string;
  pid?: number;
  isUnmounted?: boolean;
  /** Its resolv.conf, as last written. */
  text?: string;
}

interface Options {
  readonly server: TaskServer;
  /** Without symlinks. */
  readonly workDirectory: string;
  readonly log: Log;
}

export class ContainerFiles implements Resolvers {
  /** Whether containers other than Docker's have mount namespaces. */
  hasMounts = false;
  /** Called for a task that is likely to look up a service. */
  onNeed: (() => void) | undefined;
  readonly #options: Options;
  readonly #directory: string;
  readonly #containers = new Map<ContainerId, Container>();
  /** Whether each network reaches the server, by its name. */
  readonly #reach = new Map<string, boolean>();
  readonly #probing = new Set<string>();
  #remounts = Promise.resolve();
  #hasWatchdog = false;
  #firewall: string | undefined;
  #rounds = 0;

  constructor(options: Options) {
    this.#options = options;
    this.#directory = join(options.workDirectory, "resolvers");
    options.server.host.onChange = () => this.#refresh();
    options.server.gateway.onRestart = () => this.#refresh();
  }

  /** Whether a container needs the server's routed address. */
  get hasNetworks(): boolean {
    return [...this.#containers.values()].some(({ notes }) => notes.network !== undefined);
  }

  onHost(spec: ContainerSpec, dns?: DnsSettings): Result<ContainerSpec, FileError> {
    const { server } = this.#options;
    if (spec.inside !== undefined) {
      const { network } = this.#containers.get(spec.inside)?.notes ?? {};
      return ok(this.#withVariable(spec, network));
    }
    const canMount = this.hasMounts || spec.docker !== undefined;
    // The server could not tell the queries of a container with `dns` from those of other tasks.
    if (!canMount || server.address?.port !== DNS_PORT || hasOwnFile(spec) || dns)
      return ok(this.#withVariable(spec, undefined));
    return this.#attach(spec, undefined);
  }

  async inNetwork(
    spec: ContainerSpec,
    network: RoutedNetwork,
  ): Promise<Result<ContainerSpec, FileError>> {
    if (!hasOwnFile(spec) && (await this.#options.server.listenForNetworks())) {
      const attached = this.#attach(spec, network);
      await this.#sendNetworks();
      return attached;
    }
    this.release(spec.containerId);
    return ok({ ...this.#withVariable(spec, network), resolver: undefined });
  }

  started(id: ContainerId, pid: number): void {
    const container = this.#containers.get(id);
    if (container === undefined || pid === 0) return;
    container.pid = pid;
    if (container.identity !== this.#options.server.host.settings.identity) this.#remount(id);
    const { network } = container.notes;
    if (network && !this.#reach.get(network.name)) void this.#probe(network.name, pid);
  }

  async recover(containers: readonly RecoveredContainer[]): Promise<void> {
    const running = containers.flatMap((it) => (it.state === "RUNNING" ? it : []));
    for (const { containerId } of running) {
      const text = readIfReadable(join(this.#directory, containerId, NOTES_FILE));
      const notes: Notes | undefined = ignoreErrors(() => JSON.parse(text ?? ""));
      if (notes) this.#containers.set(containerId, { notes });
    }
    const kept = new Set<string>(running.map(({ containerId }) => containerId));
    for (const name of ignoreErrors(() => fs.readdirSync(this.#directory)) ?? [])
      if (!kept.has(name)) this.#delete(name);
    await this.#sendNetworks();
    if (this.hasNetworks) await this.#options.server.listenForNetworks();
    this.#refresh();
    for (const { containerId, pid } of running) this.started(containerId, pid);
  }

  release(id: ContainerId): void {
    const network = this.#containers.get(id)?.notes.network;
    if (!this.#containers.delete(id)) return;
    if (network) void this.#sendNetworks();
    this.#delete(id);
  }

  /** Restores files and mounts. `firewall`: changes when the machine's rules do. */
  repair(firewall: string): void {
    const hasChanged = firewall !== this.#firewall;
    const isRetryDue = ++this.#rounds % PROBE_ROUNDS === 0;
    this.#firewall = firewall;
    for (const [id, { notes, pid, isUnmounted, text = HEADER }] of this.#containers) {
      if (pid === undefined) continue;
      const { network, isReadOnly, seesHost } = notes;
      const path = join(this.#directory, id, "resolv.conf");
      // If it cannot be opened, it was deleted, and the container still has it mounted.
      ignoreErrors(() => {
        // In a file that the container may edit, only the work of a late watchdog is undone.
        const disabled = `${text.split("\n")[0]}\n#`;
        if (isReadOnly || seesHost ? startsWith(path, text) : !startsWith(path, disabled)) return;
        this.#write(id, notes);
        this.#options.log(`restored /etc/resolv.conf for container ${id}`);
      });
      if (!isUnmounted || this.#rounds % MOUNT_ROUNDS === 0) this.#remount(id);
      if (network && (hasChanged || (isRetryDue && this.#reach.get(network.name) === false)))
        void this.#probe(network.name, pid);
    }
  }

  /** The next agent process deletes what this cannot. */
  #delete(name: string): void {
    ignoreErrors(() => deleteFlatDirectory(join(this.#directory, name)));
  }

  #attach(spec: ContainerSpec, network: Notes["network"]): Result<ContainerSpec, FileError> {
    const { containerId, docker, image, group } = spec;
    const { DnsSearch, DnsOptions } = docker?.overrides.hostConfig ?? {};
    const notes: Notes = {
      domain: this.#domainOf(spec),
      groupId: group?.id,
      network,
      seesHost: docker === undefined && image === undefined,
      isReadOnly: docker === undefined && image?.overrides?.dockerDefaults === undefined,
      search: Array.isArray(DnsSearch) ? DnsSearch.map(String) : undefined,
      options: Array.isArray(DnsOptions) ? DnsOptions.map(String) : undefined,
    };
    const { identity } = this.#options.server.host.settings;
    this.#containers.set(containerId, { notes, identity });
    const directory = join(this.#directory, containerId);
    const written = tryFile("write", directory, () => {
      fs.mkdirSync(directory, { recursive: true, mode: 0o755 });
      fs.writeFileSync(join(directory, NOTES_FILE), JSON.stringify(notes), { mode: 0o600 });
      return this.#write(containerId, notes);
    });
    if (!written.ok) return written;
    return ok({ ...this.#withVariable(spec, network), resolver: written.value });
  }

  /** A tenant's short names must not lead to another tenant's services. */
  #domainOf({ environment, confinement, group, network }: ContainerSpec): string | undefined {
    const member = network?.membership;
    if (member?.service) return searchDomainOf(member.service, member.role);
    const { MARATHON_APP_ID: id, MESOS_ALLOCATION_ROLE: role = "*" } = environment;
    if (id !== undefined) return searchDomainOf(id, confinement && role, role);
    if (group === undefined) return undefined;
    return [...this.#containers.values()].find(({ notes }) => notes.groupId === group.id)?.notes
      .domain;
  }

  #ipFor(network: Notes["network"]): string | undefined {
    const { address, routedIp } = this.#options.server;
    if (network === undefined) return address?.ip;
    return this.#reach.get(network.name) === false ? undefined : routedIp;
  }

  /** Replaces the value that an earlier call has set, but not the task's own. */
  #withVariable(spec: ContainerSpec, network: Notes["network"]): ContainerSpec {
    const { address } = this.#options.server;
    const { [SERVER_VARIABLE]: given, ...rest } = spec.environment;
    if (address === undefined || (given ?? addressText(address)) !== addressText(address))
      return spec;
    if (hasNeighbors(spec)) this.onNeed?.();
    const ip = this.#ipFor(network);
    const own = ip !== undefined && { [SERVER_VARIABLE]: addressText({ ...address, ip }) };
    return { ...spec, environment: { ...rest, ...own } };
  }

  /** Throws if a file cannot be written. */
  #write(id: ContainerId, notes: Notes): ResolverFiles {
    const { address, host, gateway } = this.#options.server;
    const { settings } = host;
    const { network, domain } = notes;
    const ip = address?.port === DNS_PORT ? this.#ipFor(network) : undefined;
    const { servers: routed = settings.routedServers, search, options } = network?.dns ?? {};
    const own = {
      ...settings,
      servers: network ? routed : settings.servers,
      // The server searches the machine's domains for a task that has its own (task-answer.ts).
      search: notes.search ?? (ip && domain ? [domain] : (search ?? settings.search)),
      options: notes.options ?? options ?? settings.options,
    };
    const directory = join(this.#directory, id);
    const isReached = network === undefined || this.#reach.get(network.name) === true;
    const agent = { mark: gateway.mark, isOnly: domain !== undefined && isReached };
    const text = resolvConfText(own, ip === undefined ? undefined : { ...agent, ip });
    overwrite(join(directory, "resolv.conf"), text);
    const container = this.#containers.get(id);
    if (container) container.text = text;
    const names = this.#namesOf(notes);
    if (names.length > 1) overwrite(join(directory, "nsswitch.conf"), settings.nsswitch ?? "");
    this.#startWatchdog();
    const servers = [...(ip === undefined ? [] : [ip]), ...own.servers];
    return { directory, names, servers, search: own.search };
  }

  #namesOf({ seesHost }: Notes): readonly string[] {
    const hasSwitch = seesHost && this.#options.server.host.settings.nsswitch !== undefined;
    return hasSwitch ? ["resolv.conf", "nsswitch.conf"] : ["resolv.conf"];
  }

  #refresh(): void {
    for (const [id, { notes }] of this.#containers) {
      const path = join(this.#directory, id, "resolv.conf");
      // A Docker container may have written a file of its own.
      const written = tryFile(
        "write",
        path,
        () => startsWith(path, HEADER) && this.#write(id, notes),
      );
      if (!written.ok) this.#options.log(`cannot update ${path}: ${written.error.errno}`);
      this.#remount(id);
    }
  }

  /** One at a time, so that two changes in a row do not mount a file twice. */
  #remount(id: ContainerId): void {
    this.#remounts = this.#remounts.then(async () => {
      const { pid, notes } = this.#containers.get(id) ?? {};
      if (pid === undefined || !notes?.seesHost) return;
      const files = { directory: join(this.#directory, id), names: this.#namesOf(notes) };
      const mounted = await remount(pid, files);
      const container = this.#containers.get(id);
      const isNews = container !== undefined && !container.isUnmounted;
      if (container) container.isUnmounted = !mounted.ok;
      if (!mounted.ok && isNews)
        this.#options.log(
          `service names do not resolve in container ${id}, because the machine replaced /etc/resolv.conf: ${mounted.error}`,
        );
    });
  }

  /** Behind a firewall that drops its queries, a container would wait 5 s for every name. */
  async #probe(name: string, pid: number): Promise<void> {
    const { server, log } = this.#options;
    const { routedIp } = server;
    if (routedIp === undefined || this.#probing.has(name)) return;
    this.#probing.add(name);
    const isReached = await isReachedFrom(pid, routedIp);
    this.#probing.delete(name);
    const wasReached = this.#reach.get(name);
    if (isReached === undefined) return;
    this.#reach.set(name, isReached);
    if (isReached === wasReached) return;
    this.#refresh();
    if (isReached && wasReached === undefined) return;
    log(
      isReached
        ? `service names resolve again in the network ${name}`
        : `service names do not resolve in the network ${name}, which cannot reach ${routedIp}; ` +
            "give it a default route, and allow UDP and TCP port 53 in this machine's firewall",
    );
  }

  #sendNetworks(): Promise<void> {
    const networks = [...this.#containers.values()].flatMap(({ notes }) => notes.network ?? []);
    return this.#options.server.gateway.configure({ networks });
  }

  /** Starts it after the launch that first needs it. */
  #startWatchdog(): void {
    if (this.#hasWatchdog) return;
    this.#hasWatchdog = true;
    const { gateway } = this.#options.server;
    setImmediate(() => void gateway.configure({ resolverDirectory: this.#directory }));
  }
}

/** Services that are not ready yet have no variables, so any group but the root counts too. */
function hasNeighbors({ environment }: ContainerSpec): boolean {
  const isInGroup = (environment.MARATHON_APP_ID ?? "").lastIndexOf("/") > 0;
  return isInGroup || Object.keys(environment).some((it) => /^RIMROCK_SERVICE_.+_HOST$/.test(it));
}

/** Whether the task provides /etc/resolv.conf or its servers itself. */
function hasOwnFile({ volumes = [], docker }: ContainerSpec): boolean {
  const { Dns, Binds, Tmpfs } = docker?.overrides.hostConfig ?? {};
  const paths = [
    ...[...volumes, ...(docker?.volumes ?? [])].map(({ containerPath }) => containerPath),
    ...(Array.isArray(Binds) ? Binds.map((bind) => String(bind).split(":")[1] ?? "") : []),
    ...Object.keys(Tmpfs ?? {}),
  ];
  const isResolver = (path: string): boolean => /^\/etc(\/resolv\.conf)?\/?$/.test(normalize(path));
  return Dns !== undefined || paths.some(isResolver);
}

/** Reads only the beginning, because a container can make its file as large as it likes. */
function startsWith(path: string, text: string): boolean {
  const file = fs.openSync(path, "r");
  try {
    const head = Buffer.alloc(Buffer.byteLength(text));
    fs.readSync(file, head);
    return head.toString() === text;
  } finally {
    fs.closeSync(file);
  }
}

/** Never leaves the file empty, which would fail a lookup at that moment. */
export function overwrite(path: string, text: string): void {
  const file = fs.openSync(path, fs.constants.O_WRONLY | fs.constants.O_CREAT);
  try {
    // Overrides the agent's umask.
    fs.fchmodSync(file, 0o644);
    fs.writeFileSync(file, text);
    fs.ftruncateSync(file, Buffer.byteLength(text));
  } finally {
    fs.closeSync(file);
  }
}
