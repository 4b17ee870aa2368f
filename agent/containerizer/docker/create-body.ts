/** Translates a container spec into the Engine's create and update requests. */
import { join } from "node:path";
import type { ContainerCommand, ContainerSpec, ResourceLimits } from "../containerizer.ts";
import { type AssignedDevices, gpuId, hasCdiGpus, needsLockedMemory } from "../devices/spec.ts";
import { type Json, listOf, objectOf } from "./json.ts";
import { resolverConfig } from "./resolver.ts";
import { DOCKER_SANDBOX, type DockerNetwork, type DockerSpec, type DockerVolume } from "./spec.ts";

/** As in Mesos. The name helps people, and prevents two containers with one id. */
export const NAME_PREFIX = "mesos-";
/** Holds our container id. */
export const CONTAINER_LABEL = "org.rimrock.container";
/** Identifies the work directory that owns the container. */
export const OWNER_LABEL = "org.rimrock.agent";

/** The Engine's minimums. */
const CPU_SHARES_MIN = 2;
const CPU_PERIOD_US = 100_000;
const CPU_QUOTA_MIN_US = 1_000;
const MEMORY_BYTES_MIN = 6 * 1_048_576;
/**
 * The Engine buffers this much output; if the agent is down for longer, the oldest is lost. Unlike
 * the JSON driver, "local" preserves arbitrary bytes.
 */
const LOG_CONFIG = { Type: "local", Config: { "max-size": "64m", "max-file": "5" } };

interface CreateFacts {
  readonly owner: string;
  /** The daemon reads CDI specs. */
  readonly hasCdi?: boolean;
  /** The mounts that hide the agent's files in the container's volumes. */
  readonly covers?: readonly Json[];
}

export function createBody(
  spec: ContainerSpec,
  docker: DockerSpec,
  { owner, hasCdi = false, covers = [] }: CreateFacts,
): Json {
  const { config, hostConfig, endpoint } = docker.overrides;
  const { network } = docker;
  return {
    ...argvOf(spec.command),
    Image: docker.image,
    ...(docker.hostname !== undefined && { Hostname: docker.hostname }),
    ...config,
    Env: [...environmentOf(spec), ...textsOf(config.Env)],
    ExposedPorts: { ...objectOf(config.ExposedPorts), ...exposed(docker) },
    Labels: {
      ...docker.labels,
      ...objectOf(config.Labels),
      [CONTAINER_LABEL]: spec.containerId,
      [OWNER_LABEL]: owner,
    },
    // The container must run without an attached client.
    AttachStdin: false,
    OpenStdin: false,
    Tty: false,
    HostConfig: {
      ...hostConfigOf(spec, docker, covers),
      ...(spec.confinement && strictConfig(hostConfig)),
      ...(spec.devices && deviceConfig(spec.devices, hostConfig, { hasCdi })),
    },
    ...(network.mode === "user" && {
      NetworkingConfig: { EndpointsConfig: { [network.name]: endpoint } },
    }),
  };
}

/** An integer that JSON represents exactly. */
const OUT_OF_REACH = 2 ** 53;

/** An update cannot remove a memory limit, so it sets an unreachable one instead. */
export function updateBody(limits: ResourceLimits): Json {
  const unbound = { CpuPeriod: CPU_PERIOD_US, CpuQuota: -1, PidsLimit: -1, MemoryReservation: 0 };
  const bounds = { ...unbound, ...boundsOf(limits) };
  return "Memory" in bounds
    ? bounds
    : { ...bounds, Memory: OUT_OF_REACH, MemorySwap: OUT_OF_REACH };
}

/** The limit fields of HostConfig. An absent field means unlimited. */
function boundsOf(limits: ResourceLimits): Json {
  const { cpusRequest, cpusLimit, memoryLimitBytes, memoryRequestBytes, pidsLimit } = limits;
  const memory = memoryLimitBytes && Math.max(memoryLimitBytes, MEMORY_BYTES_MIN);
  const quota = cpusLimit && Math.round((cpusLimit * CPU_PERIOD_US) / 1_000);
  const reservation = memoryRequestBytes && Math.max(memoryRequestBytes, MEMORY_BYTES_MIN);
  return {
    CpuShares: Math.max(Math.round((cpusRequest * 1_024) / 1_000), CPU_SHARES_MIN),
    ...(quota && { CpuPeriod: CPU_PERIOD_US, CpuQuota: Math.max(quota, CPU_QUOTA_MIN_US) }),
    // MemorySwap is memory plus swap, so this disables swap.
    ...(memory && { Memory: memory, MemorySwap: memory }),
    ...(reservation && { MemoryReservation: reservation }),
    ...(pidsLimit && { PidsLimit: pidsLimit }),
  };
}

/** Docker's defaults include raw sockets, which would sniff the host's network, and mknod. */
function strictConfig({ CapDrop }: Json): Json {
  return { CapDrop: [...textsOf(CapDrop), "NET_RAW", "MKNOD"], SecurityOpt: ["no-new-privileges"] };
}

function hostConfigOf(spec: ContainerSpec, docker: DockerSpec, covers: readonly Json[]): Json {
  const overrides: Json = docker.overrides.hostConfig;
  const binds = docker.volumes.map((volume) => bindOf(volume, spec.sandboxDirectory));
  const mounts = docker.volumes.flatMap((volume) => mountOf(volume, spec.sandboxDirectory));
  const log = objectOf(overrides.LogConfig);
  const resolver = resolverConfig(spec, docker);
  return {
    ...boundsOf(spec.limits),
    ...resolver.fields,
    ...overrides,
    ...(docker.cgroupParent && { CgroupParent: docker.cgroupParent }),
    NetworkMode: networkMode(docker.network),
    PortBindings: bindings(docker),
    Binds: [...binds.flatMap((bind) => bind ?? []), ...textsOf(overrides.Binds)],
    Mounts: [
      { Type: "bind", Source: spec.sandboxDirectory, Target: DOCKER_SANDBOX },
      ...mounts,
      ...ownMounts(spec),
      ...resolver.mounts,
      ...covers,
    ],
    // Our log options do not apply to a driver that the task chose.
    LogConfig: log.Type === undefined ? mergedLog(log) : { Config: {}, ...log },
    Privileged: docker.privileged,
    // Restarts are up to the framework, and we need the container until its end is reported.
    RestartPolicy: { Name: "no" },
    AutoRemove: false,
  };
}

function mergedLog(log: Json): Json {
  return { ...LOG_CONFIG, Config: { ...LOG_CONFIG.Config, ...objectOf(log.Config) } };
}

function argvOf(command: ContainerCommand): Json {
  if (command.shell) return { Entrypoint: ["/bin/sh"], Cmd: ["-c", command.value] };
  const argv = [...(command.value === "" ? [] : [command.value]), ...command.arguments];
  // Without Cmd, the image's default applies.
  return argv.length === 0 ? {} : { Cmd: argv };
}

function environmentOf({ environment, containerId }: ContainerSpec): readonly string[] {
  const all = {
    ...environment,
    MESOS_SANDBOX: DOCKER_SANDBOX,
    MESOS_CONTAINER_NAME: `${NAME_PREFIX}${containerId}`,
    RIMROCK_CONTAINER_ID: containerId,
  };
  return Object.entries(all).map(([name, value]) => `${name}=${value}`);
}

function networkMode(network: DockerNetwork): string {
  return network.mode === "user" ? network.name : network.mode;
}

function exposed({ portMappings }: DockerSpec): Json {
  return Object.fromEntries(
    portMappings.map(({ containerPort, protocol }) => [`${containerPort}/${protocol}`, {}]),
  );
}

function bindings({ portMappings }: DockerSpec): Json {
  const ports: Record<string, { HostPort: string }[]> = {};
  for (const { hostPort, containerPort, protocol } of portMappings) {
    const key = `${containerPort}/${protocol}`;
    ports[key] = [...(ports[key] ?? []), { HostPort: String(hostPort) }];
  }
  return ports;
}

/** Persistent volumes: at their host paths, for the sandbox's symlinks, or at a requested path. */
function ownMounts({ agentFolders = [], volumes = [] }: ContainerSpec): readonly Json[] {
  const mount = (source: string, target: string, readOnly: boolean): Json => ({
    Type: "bind",
    Source: source,
    Target: target,
    ReadOnly: readOnly,
  });
  return [
    ...agentFolders.map(({ path, readOnly }) => mount(path, path, readOnly)),
    ...volumes.map(({ source, containerPath, readOnly }) =>
      mount(source.path, containerPath, readOnly),
    ),
  ];
}

/** Names the GPUs: a count would give every container the same ones. */
function deviceConfig(
  devices: AssignedDevices,
  { Ulimits }: Json,
  { hasCdi }: { hasCdi: boolean },
): Json {
  const gpus = hasCdi && hasCdiGpus(devices) ? [] : devices.gpus.map(gpuId);
  const requests = [
    { Driver: "nvidia", DeviceIDs: gpus, Capabilities: [["gpu"]] },
    { Driver: "cdi", DeviceIDs: hasCdi ? devices.cdiNames : [] },
  ];
  const limits = listOf(Ulimits);
  const isRaised =
    needsLockedMemory(devices) && !limits.some((it) => objectOf(it).Name === "memlock");
  return {
    DeviceRequests: requests.filter(({ DeviceIDs }) => DeviceIDs.length > 0),
    ...(isRaised && { Ulimits: [...limits, { Name: "memlock", Soft: -1, Hard: -1 }] }),
  };
}

/** Like `docker run --volume`, this creates a missing host path. */
function bindOf(volume: DockerVolume, sandbox: string): string | undefined {
  const { source, containerPath, readOnly } = volume;
  if (source.type === "NAMED" || hasColon(volume, sandbox)) return undefined;
  const path = source.type === "HOST" ? source.path : join(sandbox, source.path);
  return `${path}:${containerPath}:${readOnly ? "ro" : "rw"}`;
}

/** A bind's text cannot hold such a path. The sandbox of a job has the run's time in its name. */
function hasColon({ source }: DockerVolume, sandbox: string): boolean {
  return source.type === "SANDBOX" && sandbox.includes(":");
}

function mountOf(volume: DockerVolume, sandbox: string): readonly Json[] {
  const { source, containerPath, readOnly } = volume;
  if (source.type === "SANDBOX" && hasColon(volume, sandbox)) {
    const Source = join(sandbox, source.path);
    return [{ Type: "bind", Source, Target: containerPath, ReadOnly: readOnly }];
  }
  if (source.type !== "NAMED") return [];
  const { name, driver, options } = source;
  const config = {
    DriverConfig: { ...(driver !== undefined && { Name: driver }), Options: options },
  };
  return [
    {
      Type: "volume",
      Source: name,
      Target: containerPath,
      ReadOnly: readOnly,
      VolumeOptions: config,
    },
  ];
}

function textsOf(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.map(String) : [];
}
