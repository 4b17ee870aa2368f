/** Builds the parts of an agent from its configuration. Errors are sentences for the operator. */

import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { routerAttributes } from "../worker/protocol/agents/router.ts";
import { usesSpareCpus } from "../worker/protocol/agents/spare.ts";
import { DOCKER_CAPABILITIES } from "../worker/protocol/docker/docker-defaults.ts";
import type { AgentLimits } from "../worker/protocol/rimrock/checks.ts";
import { DEFAULT_CAPABILITIES, UNPRIVILEGED_USER } from "../worker/protocol/tasks/isolation.ts";
import { PRIVATE_NETWORK, TUNNEL_PORT } from "../worker/protocol/tasks/networks.ts";
import type * as mesos from "../worker/protocol/v1/mesos.ts";
import { quantitiesOf, quantityOf } from "../worker/resources/quantities.ts";
import { renderResources } from "../worker/resources/render.ts";
import { ok, type Result } from "../worker/std/result.ts";
import { hostsOf, readToken } from "./api/access.ts";
import type { Counters } from "./api/counters.ts";
import { takePort } from "./api/port.ts";
import { reportIsolation } from "./containerizer/cgroups/space/host-facts.ts";
import { CGROUP_ROOT_FILE, delegatedRoot } from "./containerizer/cgroups/systemd-scope.ts";
import { type ComposingContainerizer, composeContainerizers } from "./containerizer/composing.ts";
import type { ContainerizerOptions } from "./containerizer/containerizer.ts";
import { machineFacts } from "./containerizer/images/machine.ts";
import { platformsOf } from "./containerizer/images/platforms.ts";
import { type Isolator, STRICT_ISOLATORS } from "./containerizer/isolators.ts";
import { DEFAULT_PRIVATE_RANGE, rangeConflict } from "./containerizer/network/default-bridge.ts";
import {
  afterFirewallTrial,
  readNetworks,
  reportedNetworks,
} from "./containerizer/network/networks.ts";
import { findSpareParent } from "./containerizer/spare-support.ts";
import { accountToBecome } from "./containerizer/supervisor/users.ts";
import { hasPort } from "./core/docker-spec.ts";
import { liveRunsOf, taskInfo } from "./core/facts.ts";
import { agentCapabilities } from "./core/registration.ts";
import { imagesToRestart } from "./core/restarts.ts";
import type { AgentFacts, AgentState } from "./core/state.ts";
import type { AgentDevices } from "./devices.ts";
import type { AgentDns } from "./dns/dns.ts";
import type { EndpointCopy } from "./endpoints/copy.ts";
import type { Gateway } from "./gateway/gateway.ts";
import { Publisher } from "./gateway/publisher.ts";
import type { Router } from "./gateway/router.ts";
import { AttachedTasks } from "./host/containers/attached-tasks.ts";
import { ClientContainerRecords } from "./host/containers/client-container.ts";
import { ClientContainers } from "./host/containers/client-containers.ts";
import { TerminalInputs } from "./host/containers/input.ts";
import { ExecutorTokens, readExecutorKey } from "./host/executors/executor-tokens.ts";
import { FetchCache } from "./host/fetcher/cache.ts";
import { ContainerSpecs } from "./host/launch/container-specs.ts";
import { withNodeInPath } from "./host/launch/task-path.ts";
import type { ClockWatch } from "./host/link/clock-watch.ts";
import { keyFile } from "./host/link/machine-key.ts";
import { createPoster } from "./host/link/poster.ts";
import { TokenPoster } from "./host/link/token-poster.ts";
import type { Log } from "./host/log.ts";
import { isOnTrial } from "./host/on-trial.ts";
import { putSigned } from "./host/output/put.ts";
import { OutputUploader, type UploaderOptions } from "./host/output/uploader.ts";
import { SecretFiles } from "./host/secrets/secret-files.ts";
import type { SteadyClock } from "./host/steady-clock.ts";
import type { WorkDirectory } from "./host/stored/work-directory.ts";
import { ImageCollector, SandboxCollector } from "./host/upkeep/sandbox-collector.ts";
import { Upkeep } from "./host/upkeep/upkeep.ts";
import type { Outward } from "./http-client/outward.ts";
import { findDocker } from "./machine-resources/docker.ts";
import { readMachine, withDiscovered } from "./machine-resources/machine.ts";
import { type Config, UNIT } from "./options/config.ts";
import { describeChoice } from "./options/containers.ts";
import { OwnPeer } from "./private-network/own-peer.ts";
import type { PrivateNetwork } from "./private-network/private-network.ts";
import { whyNoWireGuard } from "./private-network/wireguard.ts";
import { ignoreErrors, readIfReadable, tryFile } from "./system/files.ts";
import { writeWholeFile } from "./system/whole-file.ts";
import { isLocal } from "./task-checks/checker.ts";

/** The Mesos version whose agent this one behaves like. */
export const MESOS_VERSION = "1.12.0";

/** The default of `--image-gc-config`. */
const IMAGE_COLLECTION = { headroom: 0.2, everyMs: 300_000, excluded: [] };

/** What the parts have in common. */
export interface Setup {
  readonly config: Config;
  readonly work: WorkDirectory;
  readonly devices: AgentDevices;
  readonly outward: Outward;
  readonly clockWatch: ClockWatch;
  readonly counters: Counters;
  readonly endpoints: EndpointCopy;
  readonly gateway: Gateway;
  readonly dns: AgentDns;
  readonly projects: PrivateNetwork;
  readonly peer: OwnPeer;
  readonly log: Log;
  readonly router?: Router;
}

/** Adds the Docker containerizer if the agent looks for a daemon, and finds one. */
export async function withFoundDocker(config: Config, log: Log): Promise<Config> {
  const isFound = config.looksForDocker && (await findDocker(config.docker, log));
  return isFound ? { ...config, containerizers: ["mesos", "docker"] } : config;
}

function containerizerOptions({
  config,
  work,
  devices,
  log,
  counters,
}: Setup): ContainerizerOptions {
  const machine = readMachine(config.workDirectory);
  const resources = withDiscovered(config.resources, machine, config.defaultRole);
  return {
    runtimeDirectory: work.runtimeDirectory,
    cgroupRoot: "rimrock",
    offeredCpus: quantityOf(quantitiesOf(resources), "cpus"),
    hiddenDirectory: work.path,
    ownFiles: config.tasks.ownFiles,
    isolation: config.isolation.isolation,
    allowedCapabilities: config.isolation.allowedCapabilities,
    seccomp: config.isolation.seccomp,
    users: config.isolation.users,
    disk: config.isolation.disk,
    hasGpus: devices.mayHaveGpus,
    networks: config.networks,
    docker: config.docker,
    imagePulled: (by, tookMs) => counters.imagePulls[by].add(tookMs, Date.now()),
    log,
  };
}

/** Moves new containers into a subtree that systemd delegates, where there is one. */
async function withDelegation(
  { config, work, log }: Setup,
  options: ContainerizerOptions,
): Promise<ContainerizerOptions> {
  if (config.containerizer !== "cgroups" || !config.containerizers.includes("mesos"))
    return options;
  const file = join(work.path, CGROUP_ROOT_FILE);
  const last = readIfReadable(file);
  // A failed trial would return to a release that does not look for containers in the scope.
  if (last === undefined && isOnTrial()) return options;
  const root = await delegatedRoot({ unit: "rimrock-tasks.scope", cpus: options.offeredCpus, log });
  if (!root.ok) log(`new tasks will belong to no unit, because ${root.error}`);
  const cgroupRoot = (root.ok && root.value) || options.cgroupRoot;
  const known = [options.cgroupRoot, ...(last ? [last] : [])];
  if (!known.includes(cgroupRoot)) {
    const written = tryFile("write", file, () => writeWholeFile(file, cgroupRoot));
    if (!written.ok) log(`cannot write ${file}: ${written.error.errno}`);
  }
  return { ...options, cgroupRoot, formerCgroupRoots: known.filter((it) => it !== cgroupRoot) };
}

export async function makeContainerizer(
  setup: Setup,
): Promise<Result<ComposingContainerizer, string>> {
  const { config, work, outward } = setup;
  // Tasks cannot write to the unit's drop-in directory, but could create it if it were missing.
  if (existsSync(UNIT)) ignoreErrors(() => mkdirSync(`${UNIT}.d`));
  const images = {
    storeDirectory: imageStore(setup),
    owner: realpathSync(work.path),
    source: config.images.source,
    runtimeChoice: config.images.runtimeChoice,
    outward,
    dockerConfig: config.docker.config,
    stallMs: config.docker.pullStallMs,
  };
  return composeContainerizers(
    { ...config, capsCpus: config.isolation.capsCpus },
    {
      ...(await withDelegation(setup, containerizerOptions(setup))),
      resolvers: setup.dns.resolvers,
      projects: setup.projects,
      spare: await findSpareParent(config, setup.log),
      devices: setup.devices.pool,
    },
    config.images.isEnabled ? images : undefined,
  );
}

function imageStore({ config, work }: Setup): string {
  return config.images.storeDirectory ?? join(work.path, "images");
}

export function workingIsolators(setup: Setup): readonly Isolator[] {
  if (setup.config.containerizer !== "cgroups") return [];
  return reportIsolation(containerizerOptions(setup))?.works ?? [];
}

/** Opens the API's port. `endpoint` is where executors reach it. */
export async function openApi({ config, work, log }: Setup) {
  const key = readExecutorKey(work.metaDirectory);
  if (!key.ok) return key;
  const token = config.insecureLocal ? ok(undefined) : readToken(work.path);
  if (!token.ok) return token;
  const listener = await takePort(config, work.metaDirectory, log);
  if (!listener.ok) return listener;
  const { port } = listener.value;
  const { hostname, ip, listen } = config;
  return ok({
    listener: listener.value,
    access: { hosts: hostsOf(port, [hostname, ip, listen]), token: token.value },
    tokens: new ExecutorTokens(key.value),
    endpoint: `${listen === "0.0.0.0" ? ip : listen}:${port}`,
  });
}

export function makePoster(
  { config, work, outward, clockWatch, log }: Setup,
  state: AgentState,
): Result<TokenPoster, string> {
  const keys = keyFile(work.path);
  const stored = keys.read();
  if (!stored.ok) return stored;
  const poster = new TokenPoster({
    ...config,
    poster: createPoster(config.master, outward, config.headers, clockWatch),
    keys,
    agentId: () => state.agent.get("agent")?.id,
    monotonicMs: () => performance.now(),
    log,
  });
  return ok(poster);
}

/** A clause, if this agent cannot confine tenants. */
function whyNotStrict({ config }: Setup, isolators: readonly Isolator[]): string | undefined {
  if (process.geteuid?.() !== 0) return "the agent does not run as root";
  if (config.executors.isTokenOptional)
    return "the agent API accepts local requests without a token";
  if (!accountToBecome(UNPRIVILEGED_USER).ok)
    return `the user '${UNPRIVILEGED_USER}' does not exist`;
  if (!config.containerizers.includes("mesos")) return undefined;
  if (config.containerizer !== "cgroups") return "the agent needs --containerizer cgroups";
  const missing = STRICT_ISOLATORS.find((name) => !isolators.includes(name));
  return missing && `the agent needs ${missing} in --isolation`;
}

/** Without what comes and goes: the router and the detected devices. */
export function configuredInfo(config: Config, port: number): mesos.AgentInfo {
  const { hostname, attributes, domain, defaultRole } = config;
  const all = withDiscovered(config.resources, readMachine(config.workDirectory), defaultRole);
  const resources = renderResources(all, { refinedReservations: true });
  return { hostname, port, resources, attributes, domain };
}

/** What the agent has found to work on this machine. */
export interface Found {
  readonly isolators: readonly Isolator[];
  readonly containerizer: Pick<ComposingContainerizer, "imageSupport" | "runsOnSpareCpus">;
}

export function agentFacts(
  setup: Setup,
  found: Found & { readonly port: number },
  clock: SteadyClock,
): AgentFacts {
  const { port, isolators } = found;
  const { config, log } = setup;
  const unable = whyNotStrict(setup, isolators);
  if (unable !== undefined)
    log(
      `if the cluster uses strict isolation, tenants' tasks will not run on this agent: ${unable}`,
    );
  const info = configuredInfo(config, port);
  const attributes = [
    ...config.attributes,
    ...(setup.router ? routerAttributes(setup.router.info) : []),
  ];
  return {
    agentInfo: setup.devices.describe({ ...info, attributes }),
    ip: config.ip,
    version: MESOS_VERSION,
    capabilities: agentCapabilities,
    limits: limitsOf(setup, found),
    platform: `linux/${platformsOf(machineFacts())[0]?.architecture}`,
    enforcesStrictIsolation: unable === undefined,
    keepsSecrets: config.keepsSecrets,
    offersSpareCpus: found.containerizer.runsOnSpareCpus && !usesSpareCpus(info.resources),
    sessionId: randomUUID(),
    executorTimes: config.executors.times,
    hasMachineRestarted: clock.isFirstSinceBoot,
  };
}

/** Frameworks place tasks by these. */
export function limitsOf(
  { config, endpoints, log }: Setup,
  { isolators, containerizer }: Found,
): AgentLimits {
  const [mesos, docker] = [
    config.containerizers.includes("mesos"),
    config.containerizers.includes("docker"),
  ];
  const cgroups = mesos && config.containerizer === "cgroups";
  const networks = cgroups ? afterFirewallTrial(readNetworks(config.networks)) : undefined;
  for (const sentence of networks?.skipped ?? []) log(sentence);
  const tunnels = endpoints.tunnelRange !== undefined;
  const reported =
    networks &&
    reportedNetworks(networks).map((it) =>
      it.name === PRIVATE_NETWORK && !it.problem ? { ...it, tunnels } : it,
    );
  // An image's files would belong to nobody in a user namespace.
  const support = config.isolation.users === undefined ? containerizer.imageSupport : undefined;
  const images = support !== undefined && support.problem === undefined;
  const runtime = images && support.runtime.ok;
  const { allowPrivileged } = config.docker;
  const { allowedCapabilities = runtime ? DOCKER_CAPABILITIES : DEFAULT_CAPABILITIES } =
    config.isolation;
  const limitsCapabilities = images && !(runtime && allowPrivileged);
  return {
    lacks_mesos: !mesos,
    lacks_cgroups: !cgroups,
    lacks_images: !images,
    lacks_oci_runtime: !runtime,
    lacks_ipc_namespaces: runtime && !isolators.includes("namespaces/ipc"),
    ...(limitsCapabilities && { allowed_capabilities: allowedCapabilities.join() }),
    lacks_docker: !docker,
    lacks_privileged: !(docker || runtime) || !allowPrivileged,
    lacks_relative_uris: config.tasks.frameworksHome === undefined,
    ...(reported && { networks: reported }),
  };
}

/** The parts that launch containers, for tasks and for clients of the API. */
export function launchParts(
  { config, work, outward }: Setup,
  agent: { state: AgentState; containerizer: ComposingContainerizer; port: number },
) {
  const { path: workDirectory, metaDirectory } = work;
  const users = config.containerizer === "cgroups" ? config.isolation.users : undefined;
  const taskDefaults = withNodeInPath(config.tasks, process.execPath);
  const common = { ...agent, workDirectory, users, outward, taskDefaults };
  const parts = {
    ...common,
    specs: new ContainerSpecs(common),
    fetchCache: new FetchCache(join(workDirectory, "fetch"), config.fetchCacheBytes),
    secretFiles: new SecretFiles(workDirectory),
    inputs: new TerminalInputs(join(metaDirectory, "inputs")),
    attached: new AttachedTasks(common.containerizer),
  };
  const containers = new ClientContainers({
    ...parts,
    workDirectory: realpathSync(workDirectory),
    records: new ClientContainerRecords(join(metaDirectory, "containers")),
  });
  return { ...parts, containers };
}

/** Call it before the endpoints are restored. */
export function makePeer({
  config,
  work,
  endpoints,
  log,
}: Pick<Setup, "config" | "work" | "endpoints" | "log">): OwnPeer {
  const { privateRange: range = DEFAULT_PRIVATE_RANGE, privateEndpoint } = config.networks;
  const lack = whyNoWireGuard() ?? rangeConflict(config.networks);
  if (!lack) endpoints.tunnelRange = range;
  endpoints.isLocal = (agentIp) => agentIp === config.ip || isLocal(agentIp);
  const { ip, port } = privateEndpoint ?? { ip: config.ip, port: TUNNEL_PORT };
  const isRouter = config.router !== undefined;
  return new OwnPeer({
    ...{ lack, endpoints, log },
    facts: { hostname: config.hostname, range, endpoint: `${ip}:${port}`, isRouter },
    volunteers: isRouter || privateEndpoint !== undefined,
    linkMtu: config.networks.bridgeMtu,
    folder: work.metaDirectory,
  });
}

/** Call it after recovery, or it would close the ports of the services that run here. */
export function startPublisher(setup: Setup, state: AgentState): Publisher {
  const { config, work, endpoints, projects, peer, router } = setup;
  const tunnelPort = config.networks.privateEndpoint?.port ?? TUNNEL_PORT;
  const publisher = new Publisher({
    ...setup,
    ownPorts: [`${tunnelPort}/udp`, `${tunnelPort}/tcp`],
    services: () =>
      (router || peer.pushed || projects.members.length > 0 ? endpoints.list() : [])?.filter(
        (it) => it.private && (router || projects.hosts(it.id)),
      ),
    isMapped: (port) =>
      [...state.run.values()].some(
        (run) =>
          run.stage.state === "RUNNING" && hasPort(taskInfo(state, run).resources ?? [], port),
      ),
    ip: config.ip,
    master: config.master,
    file: join(work.metaDirectory, "busy-ports"),
    monotonicMs: () => performance.now(),
  });
  projects.onChange = () => void publisher.update();
  projects.onChange();
  projects.isReady = (id) =>
    [state.run.get(id) ?? liveRunsOf(state, id)]
      .flat()
      .every(
        ({ stage, checkResults: { ready = true, health_checks = [] } = {} }) =>
          stage.state === "RUNNING" && ready && health_checks.every(({ healthy }) => healthy),
      );
  // A router without the cgroups containerizer has recovered no members.
  peer.members ??= [];
  void peer.update();
  return publisher;
}

export function makeUploader(
  { work, outward, log }: Setup,
  parts: Pick<UploaderOptions, "state" | "transport" | "tailBytes" | "logsSettled">,
): OutputUploader {
  return new OutputUploader({
    ...parts,
    workDirectory: work.path,
    directory: join(work.metaDirectory, "uploads"),
    put: (upload, data) => putSigned(outward, upload, data),
    log,
  });
}

export function makeUpkeep(
  setup: Setup,
  { state, containerizer }: { state: AgentState; containerizer: ComposingContainerizer },
  clock: SteadyClock,
  uploader: OutputUploader,
): Upkeep {
  const { config, work, log } = setup;
  const common = { ...config.collection, workDirectory: work.path, state, log };
  const nowMs = (): number => clock.nowMs();
  const collector = new SandboxCollector({
    ...common,
    metaDirectory: work.metaDirectory,
    nowMs,
    isHeld: (id, disk) => uploader.holds(id, disk),
  });
  const { isEnabled, collection = IMAGE_COLLECTION } = config.images;
  // Images must be gone by the time that all sandboxes are deleted.
  const headroom = Math.max(collection.headroom, config.collection.headroom);
  const rule = { config: { ...collection, headroom }, log };
  const kept = (excluded: readonly string[]) => [...excluded, ...imagesToRestart(state)];
  const images: ImageCollector[] = [];
  const docker = containerizer.docker?.pulledImages;
  if (isEnabled && config.containerizer === "cgroups") {
    const prune = (excluded: readonly string[]) => containerizer.pruneImages(kept(excluded));
    images.push(new ImageCollector({ ...rule, directory: imageStore(setup), prune }));
  }
  if (docker) {
    const prune = (excluded: readonly string[]) => docker.prune(kept(excluded));
    images.push(new ImageCollector({ ...rule, directory: () => docker.directory(), prune }));
  }
  const onDiskPressure = (percent: number | undefined) => setup.devices.setDiskPressure(percent);
  return new Upkeep({ ...common, collector, rotation: config.rotation, images, onDiskPressure });
}

/** Like "containerizer cgroups, as the agent runs as root; API at http://127.0.0.1:5051". */
export function describeAgent(config: Config, port: number): string {
  return `containerizer ${containerizersOf(config)}; API at http://${config.listen}:${port}`;
}

/** Like "docker and cgroups, as the agent runs as root". */
function containerizersOf({ containerizers, containerizer, containerizerReason }: Config): string {
  const mesos = describeChoice({ kind: containerizer, reason: containerizerReason });
  if (!containerizers.includes("docker")) return mesos;
  return containerizers.includes("mesos") ? `docker and ${mesos}` : "docker";
}
