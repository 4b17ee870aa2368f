/**
 * Adds CNI networks to another containerizer: attaches a network namespace, and passes on a spec
 * that joins it. Other containers pass straight through.
 *
 * 1. A namespace is attached before its first member starts, and released after its last has ended.
 * 2. The last member's `wait` includes the first attempt to release it. So its host ports are free
 *    when its end is reported, and an agent that shuts down leaves nothing behind.
 * 3. A release is tried until it succeeds, by this agent process and by later ones.
 * 4. On a built-in bridge, a container that can forge packets starts only behind a guard.
 */

import { readdirSync, readlinkSync } from "node:fs";
import { isIPv4 } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isOnPrivateNetwork, PRIVATE_NETWORK } from "../../../worker/protocol/tasks/networks.ts";
import { segmentationOf } from "../../../worker/protocol/tasks/segments.ts";
import { defined } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, fileError, ignoreErrors } from "../../system/files.ts";
import { KeyedQueue } from "../../system/waiting.ts";
import type {
  CapabilityName,
  ContainerId,
  Containerizer,
  ContainerizerOptions,
  ContainerRecord,
  ContainerSpec,
  ContainerTermination,
  LaunchError,
  Launched,
  Recovery,
} from "../containerizer.ts";
import { ForwardingContainerizer } from "../forwarding.ts";
import type { WithResolvers } from "../resolvers.ts";
import { type AttachmentRecord, Attachments, failed, PLUGIN_TIMEOUT_MS } from "./attachments.ts";
import { guardPort, mayForgePackets, needsGuard, portsToGuard } from "./guard.ts";
import type { MachineView } from "./machine-view.ts";
import { withResolver, writeNameFiles } from "./name-files.ts";
import type { NetworkOptions } from "./options.ts";
import { addressesIn } from "./plugin-messages.ts";
import type { Member, Recovered, WithProjects } from "./projects.ts";
import type { NetworkAddresses, NetworkSpec, PreparedNetwork } from "./spec.ts";

/** In the runtime directory. */
const FOLDER = "networks";
/** How long a failed launch, or the agent's start, waits for a release. It goes on afterwards. */
const RELEASE_WAIT_MS = 5_000;
/** How long an agent whose containers have ended delays its exit for releases. */
const EXIT_WAIT_MS = 20_000;
const RETRY_FIRST_MS = 500;
const RETRY_MAX_MS = 60_000;

interface Namespace {
  readonly id: ContainerId;
  readonly members: Set<ContainerId>;
  readonly attached: Promise<Result<AttachmentRecord, LaunchError>>;
}

type Guarded = Pick<PreparedNetwork, "isGuarded">;

interface Launching {
  readonly abort: AbortController;
  readonly done: Promise<Result<Launched, LaunchError>>;
}

export interface NetworkedOptions
  extends Pick<ContainerizerOptions, "runtimeDirectory" | "log" | "allowedCapabilities">,
    WithProjects,
    WithResolvers {
  readonly networks: NetworkOptions;
}

export class NetworkedContainerizer extends ForwardingContainerizer implements Containerizer {
  readonly #inner: Containerizer;
  readonly #attachments: Attachments;
  readonly #log: (line: string) => void;
  readonly #resolvers: WithResolvers["resolvers"];
  readonly #projects: WithProjects["projects"];
  readonly #networks: NetworkOptions;
  readonly #allowed: readonly CapabilityName[];
  /** Those that have members. */
  readonly #namespaces = new Map<ContainerId, Namespace>();
  /** By member. */
  readonly #memberships = new Map<ContainerId, Namespace>();
  readonly #turns = new KeyedQueue<ContainerId>();
  readonly #launching = new Map<ContainerId, Launching>();
  readonly #ends = new Map<ContainerId, Promise<ContainerTermination>>();
  readonly #retries = new Map<ContainerId, NodeJS.Timeout>();
  /** What the last round of repairs has logged. */
  #problems = new Set<string>();

  constructor(inner: Containerizer, options: NetworkedOptions) {
    super();
    const { log = () => {} } = options;
    const directory = join(options.runtimeDirectory, FOLDER);
    this.#inner = inner;
    this.#attachments = new Attachments({ ...options.networks, directory, log });
    this.#log = log;
    this.#resolvers = options.resolvers;
    this.#projects = options.projects;
    this.#networks = options.networks;
    this.#allowed = options.allowedCapabilities ?? [];
  }

  async recover(known: readonly ContainerRecord[]): Promise<Recovery> {
    const recovery = await this.#inner.recover(known);
    const running = new Set(
      recovery.containers.flatMap((it) => (it.state === "RUNNING" ? it.containerId : [])),
    );
    const addresses = new Map<ContainerId, Addresses>();
    const unused: ContainerId[] = [];
    const joined: Recovered[] = [];
    for (const id of this.#attachments.list()) {
      // The release reports an unreadable record, and keeps it.
      const record = ignoreErrors(() => this.#attachments.read(id));
      const members = new Set(record?.members.filter((member) => running.has(member)));
      if (record === undefined || members.size === 0) {
        unused.push(id);
        continue;
      }
      if (record.member)
        joined.push({ member: record.member, guardedDevice: privateDevice(record) });
      const namespace = { id, members, attached: Promise.resolve(ok(record)) };
      this.#namespaces.set(id, namespace);
      for (const member of members) {
        this.#memberships.set(member, namespace);
        this.#follow(member);
        addresses.set(member, addressesOf(record));
      }
    }
    await this.#projects?.recover(joined);
    this.#attachments.removeLeftovers();
    const releases = unused.map((id) => this.#release(id));
    if (releases.length > 0) await atMost(RELEASE_WAIT_MS, Promise.all(releases));
    const containers = recovery.containers.map((container) => ({
      ...container,
      ...addresses.get(container.containerId),
    }));
    return { ...recovery, containers };
  }

  async launch(spec: ContainerSpec): Promise<Result<Launched, LaunchError>> {
    const { containerId: id, network, inside } = spec;
    const outer = inside === undefined ? undefined : this.#memberships.get(inside);
    if (outer !== undefined) {
      const record = await outer.attached;
      if (!record.ok) return record;
      const guarded = await this.#guard(record.value, spec);
      return guarded.ok ? await this.#inner.launch(withAddress(spec, record.value)) : guarded;
    }
    if (network === undefined) return await this.#inner.launch(spec);
    if (this.#launching.has(id) || this.#ends.has(id))
      return err({ code: "CONTAINER_EXISTS", containerId: id });
    const abort = new AbortController();
    const done = this.#launchIn(this.#join(id, network), { spec, network }, abort.signal);
    this.#launching.set(id, { abort, done });
    const launched = await done;
    this.#launching.delete(id);
    if (!launched.ok) await atMost(RELEASE_WAIT_MS, this.#leave(id));
    return launched;
  }

  protected delegate(): Containerizer {
    return this.#inner;
  }

  override async wait(id: ContainerId): Promise<ContainerTermination> {
    await this.#launching.get(id)?.done;
    return await (this.#ends.get(id) ?? this.#inner.wait(id));
  }

  override async hasEnded(id: ContainerId): Promise<boolean> {
    return !this.#launching.has(id) && (await this.#inner.hasEnded(id));
  }

  /** Plugins that are running finish first, but the command does not start. */
  override async destroy(id: ContainerId): Promise<void> {
    const launching = this.#launching.get(id);
    if (launching !== undefined) {
      launching.abort.abort();
      await Promise.all([launching.done, this.#inner.destroy(id)]);
    }
    await this.#inner.destroy(id);
  }

  async remove(id: ContainerId): Promise<void> {
    if (this.#launching.has(id)) await this.destroy(id);
    await this.#inner.remove(id);
    await (this.#ends.get(id) ?? this.#leave(id));
    this.#ends.delete(id);
  }

  close(): void {
    this.#inner.close?.();
  }

  /** Returns a clause for each container whose network stays broken. */
  async repair(machine: MachineView): Promise<ReadonlyMap<ContainerId, string>> {
    const broken = new Map<ContainerId, string>();
    const problems = new Set<string>();
    for (const { id, members, attached } of [...this.#namespaces.values()]) {
      // Plugins that are still running must not delay the other containers' repairs.
      if (![...members].some((member) => this.#ends.has(member))) continue;
      const record = await attached;
      const repair = async (): Promise<string | undefined> =>
        record.ok && members.size > 0
          ? await this.#attachments.repair(record.value, machine)
          : undefined;
      const why = await this.#turns
        .run(id, repair)
        .catch(
          (cause) => void problems.add(`cannot check the containers' networks: ${errnoOf(cause)}`),
        );
      if (why === undefined) continue;
      problems.add(`the network of container ${id} is broken: ${why}`);
      for (const member of members) broken.set(member, why);
    }
    for (const line of problems) if (!this.#problems.has(line)) this.#log(line);
    this.#problems = problems;
    return broken;
  }

  /** See `PortUnmapper`. */
  async unmapPort(id: ContainerId, hostPort: number): Promise<boolean> {
    const record = await this.#namespaces.get(id)?.attached;
    const unmap = async (): Promise<Result<unknown, string>> =>
      record?.ok && this.#namespaces.has(id)
        ? await this.#attachments.unmapPort(record.value, hostPort)
        : ok(undefined);
    const done = await this.#turns.run(id, unmap).catch((cause) => err(errnoOf(cause)));
    if (!done.ok) this.#log(`cannot take port ${hostPort} from container ${id}: ${done.error}`);
    return done.ok;
  }

  #join(member: ContainerId, network: NetworkSpec): Namespace {
    const { id, peers = [] } = network;
    const namespace = this.#namespaces.get(id) ?? {
      id,
      members: new Set(),
      attached: this.#turns.run(id, () => this.#attach(member, network)),
    };
    this.#namespaces.set(id, namespace);
    // A peer may have ended without the caller knowing yet.
    for (const each of [member, ...peers.filter((peer) => !this.#ends.has(peer))]) {
      namespace.members.add(each);
      this.#memberships.set(each, namespace);
    }
    return namespace;
  }

  async #attach(
    member: ContainerId,
    { id, networks, membership }: NetworkSpec,
  ): Promise<Result<AttachmentRecord, LaunchError>> {
    if (isOnPrivateNetwork({ networks }) && !(membership && this.#projects))
      return failed({ name: PRIVATE_NETWORK }, "it is only for services, jobs and runs");
    const addressing = membership && (await this.#projects?.addressing());
    if (addressing?.ok === false) return failed(networks[0], addressing.error);
    // An interrupted launch is repeated under the same id.
    const cleared = await this.#attachments.release(id);
    if (!cleared.ok)
      return failed(networks[0], `an earlier attempt is not undone: ${cleared.error}`);
    try {
      return await this.#attachments.attach({ id, members: [member] }, networks, addressing?.value);
    } catch (cause) {
      const folder = this.#attachments.folderOf(id);
      return failed(networks[0], `cannot use the files in ${folder}: ${errnoOf(cause)}`);
    }
  }

  async #launchIn(
    namespace: Namespace,
    { spec, network }: { readonly spec: ContainerSpec; readonly network: NetworkSpec },
    signal: AbortSignal,
  ): Promise<Result<Launched, LaunchError>> {
    const attached = await namespace.attached;
    if (!attached.ok) return attached;
    const record = attached.value;
    const id = spec.containerId;
    const folder = this.#attachments.folderOf(record.id);
    try {
      if (!record.members.includes(id)) await this.#recordMembers(namespace, record, id);
    } catch (cause) {
      return err(fileError("write to", folder, cause));
    }
    const resolving = await withResolver(spec, record, this.#resolvers);
    if (!resolving.ok) return resolving;
    const files = writeNameFiles(folder, resolving.value, record);
    if (!files.ok) return files;
    const joined = await this.#joinProject(record, resolving.value, signal);
    const guarded = joined.ok
      ? await this.#guard(record, spec)
      : failed({ name: PRIVATE_NETWORK }, joined.error);
    if (signal.aborted) return err({ code: "LAUNCH_CANCELLED" });
    if (!guarded.ok) return guarded;
    const prepared = { holder: record.holder, files: files.value, ...guarded.value };
    const joining = { ...withAddress(resolving.value, record), network: { ...network, prepared } };
    const launched = await this.#inner.launch(joining);
    if (!launched.ok) return launched;
    this.#follow(id);
    await this.#entered(id, launched.value.pid);
    return ok({ ...launched.value, ...addressesOf(record) });
  }

  async #joinProject(
    record: AttachmentRecord,
    { network, resolver, hostname }: ContainerSpec,
    signal: AbortSignal,
  ): Promise<Result<void, string>> {
    if (network?.membership === undefined) return ok(undefined);
    const { id, holder } = record;
    const folder = this.#attachments.folderOf(id);
    const ip = defined(addressesOf(record).ipAddresses[0], "the bridge assigns an address");
    const openPorts: Member["openPorts"] = (network.networks[0]?.port_mappings ?? []).map((it) => ({
      port: it.container_port,
      protocol: it.protocol === "udp" ? "udp" : "tcp",
    }));
    const dnsIp = resolver?.servers.find(isIPv4);
    const projects = defined(this.#projects, "#attach has checked it");
    const project = await projects.admit(network.membership);
    if (!project.ok) return project;
    const segmentation = segmentationOf(network.networks[0]);
    const member = {
      ...network.membership,
      ...segmentation,
      ...(segmentation && (hostname ?? id) === id && { host: id.toLowerCase() }),
      project: project.value,
      id,
      holder,
      folder,
      ip,
      openPorts,
      dnsIp,
    };
    record.member = member;
    const join = async (): Promise<Result<void, string>> => {
      await this.#attachments.save(record);
      return await projects.join(member, signal);
    };
    return await this.#turns
      .run(id, join)
      .catch((cause) => err(`cannot write to ${folder}: ${errnoOf(cause)}`));
  }

  async #guard(
    record: AttachmentRecord,
    spec: ContainerSpec,
  ): Promise<Result<Guarded, LaunchError>> {
    if (!mayForgePackets(spec, this.#allowed)) return ok({});
    return await this.#turns
      .run(record.id, () => this.#guardPorts(record, spec))
      .catch((cause) => err(fileError("write to", this.#attachments.folderOf(record.id), cause)));
  }

  /** Throws file system errors. */
  async #guardPorts(
    record: AttachmentRecord,
    spec: ContainerSpec,
  ): Promise<Result<Guarded, LaunchError>> {
    const ports = record.guardedPorts ?? portsToGuard(record, this.#networks);
    for (const port of record.guardedPorts ? [] : ports) {
      const guarded = await guardPort(port);
      if (guarded.ok) continue;
      const why = `this agent cannot isolate a container with NET_RAW or NET_ADMIN: ${guarded.error}`;
      if (needsGuard(spec, this.#allowed)) return failed({ name: port.network }, why);
      this.#log(`container ${spec.containerId} starts without NET_RAW, because ${why}`);
      return ok({});
    }
    // First, because the next agent must update a list of peers that this one has written.
    record.guardedPorts = ports;
    await this.#attachments.save(record);
    const device = privateDevice(record);
    const limited =
      device === undefined ? undefined : await this.#projects?.guard(record.id, device);
    if (limited?.ok === false) return failed({ name: PRIVATE_NETWORK }, limited.error);
    return ok(ports.length === record.networks.length ? { isGuarded: true } : {});
  }

  #recordMembers({ members }: Namespace, record: AttachmentRecord, id: ContainerId): Promise<void> {
    return this.#turns.run(record.id, () => {
      record.members = [...record.members.filter((each) => members.has(each)), id];
      return this.#attachments.save(record);
    });
  }

  /** Checks find the network through this process. Too early, they would find the host's. */
  async #entered(id: ContainerId, pid: number): Promise<void> {
    const own = readlinkSync("/proc/self/ns/net");
    while (ignoreErrors(() => readlinkSync(`/proc/${pid}/ns/net`)) === own) {
      if (await this.#inner.hasEnded(id)) return;
      await sleep(2);
    }
  }

  #follow(id: ContainerId): void {
    const ended = this.#inner.wait(id).then(async (termination) => {
      await atMost(PLUGIN_TIMEOUT_MS, this.#leave(id));
      return termination;
    });
    this.#ends.set(id, ended);
  }

  async #leave(member: ContainerId): Promise<void> {
    const namespace = this.#memberships.get(member);
    if (namespace === undefined) return;
    this.#memberships.delete(member);
    namespace.members.delete(member);
    if (namespace.members.size > 0) return;
    this.#namespaces.delete(namespace.id);
    await this.#turns.run(namespace.id, async () => this.#projects?.leave(namespace.id));
    await this.#release(namespace.id);
  }

  /** Resolves after one attempt. */
  async #release(id: ContainerId, retryMs = RETRY_FIRST_MS): Promise<void> {
    clearTimeout(this.#retries.get(id));
    this.#retries.delete(id);
    // A new launch under this id does the release itself.
    const released = await this.#turns.run(id, async () =>
      this.#namespaces.has(id) ? ok(undefined) : await this.#attachments.release(id),
    );
    if (released.ok) return;
    const when = `trying again in ${retryMs / 1_000} s`;
    this.#log(`cannot release the networks of container ${id}, ${when}: ${released.error}`);
    const retry = () => void this.#release(id, Math.min(2 * retryMs, RETRY_MAX_MS));
    this.#retries.set(id, setTimeout(retry, retryMs).unref());
  }
}

/** For an agent that ends its containers and exits: no later one may come to release them. */
export async function untilNetworksReleased(runtimeDirectory: string): Promise<void> {
  const deadlineMs = performance.now() + EXIT_WAIT_MS;
  const hasAny = () => ignoreErrors(() => readdirSync(join(runtimeDirectory, FOLDER)).length);
  while (hasAny() && performance.now() < deadlineMs) await sleep(20);
}

interface Addresses {
  readonly networks: readonly NetworkAddresses[];
  readonly ipAddresses: readonly string[];
}

function addressesOf(record: AttachmentRecord): Addresses {
  const networks = record.networks.map(({ name, result }) => ({
    name,
    addresses: addressesIn(result),
  }));
  return { networks, ipAddresses: networks.flatMap(({ addresses }) => addresses) };
}

function privateDevice({ guardedPorts }: AttachmentRecord): string | undefined {
  return guardedPorts?.find(({ network }) => network === PRIVATE_NETWORK)?.device;
}

function withAddress(spec: ContainerSpec, record: AttachmentRecord): ContainerSpec {
  const [address] = addressesOf(record).ipAddresses;
  if (address === undefined) return spec;
  return { ...spec, environment: { MESOS_CONTAINER_IP: address, ...spec.environment } };
}

async function atMost(limitMs: number, work: Promise<unknown>): Promise<void> {
  await Promise.race([work, sleep(limitMs, undefined, { ref: false })]);
}
