/** Derives command, environment and limits from a task (semantics.md#commands). */
import type { Confinement } from "../../worker/protocol/tasks/isolation.ts";
import { traceEnvironment } from "../../worker/protocol/trace.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { assert } from "../../worker/std/assert.ts";
import type {
  ContainerCommand,
  ContainerGroup,
  ContainerId,
  ContainerSpec,
  ResourceLimits,
  VolumeMount,
} from "../containerizer/containerizer.ts";
import { amountOf, amountWithoutVolumes } from "./amount.ts";
import { dockerEnvironment, dockerPart } from "./docker-spec.ts";
import { mesosContainerParts, terminalSize } from "./mesos-container.ts";
import { hasImage, imageOf, imageParts } from "./mesos-image.ts";

/** The facts about agent and sandbox that a container's spec needs. */
export interface SpecFacts {
  readonly containerId: ContainerId;
  readonly agentId: string;
  readonly ip: string;
  /** Advertised port of the agent. */
  readonly port: number;
  /** Absolute path of the run's sandbox. */
  readonly sandboxDirectory: string;
  /** Set for a task in a group. */
  readonly executor?: mesos.ExecutorInfo;
  /** The operator's default variables. */
  readonly operatorEnvironment?: Readonly<Record<string, string>>;
  /** The default account. Undefined: the agent's own. */
  readonly user: string | undefined;
  /** What the task shares with the rest of its group. */
  readonly group?: ContainerGroup;
  readonly network?: ContainerSpec["network"];
  /** The folders of its persistent volumes, each visible at its host path. */
  readonly agentFolders?: ContainerSpec["agentFolders"];
  /** Persistent volumes that appear elsewhere. */
  readonly volumes?: readonly VolumeMount[];
  readonly traceparent?: string;
  readonly confinement?: Confinement;
  readonly isSpare?: boolean;
}

/** The PATH of a container that sets none. */
export const DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** What the containerizer's smallest hard cap allows, and Mesos' smallest cpu share: 0.01. */
const CPUS_MIN = 10;
const BYTES_PER_MEGABYTE = 1024 * 1024;
/** No program can use less. Mesos also gives at least 32 MB. */
const MEMORY_BYTES_MIN = 32 * BYTES_PER_MEGABYTE;

/** A running agent enforces a time limit first, and reports TASK_KILLING. */
export const WATCHDOG_DELAY_MS = 5_000;

/** From SIGTERM to SIGKILL at the time limit. Mesos gives none. */
export function limitGraceMs({ rimrock_terms }: mesos.TaskInfo): number {
  return (rimrock_terms?.limit_grace_seconds ?? 0) * 1_000;
}

/** `task` passed `launchObstacle`. */
export function containerSpec(
  framework: mesos.FrameworkInfo,
  task: mesos.TaskInfo,
  facts: SpecFacts,
): ContainerSpec {
  // An empty name is the agent's own account, as in Mesos.
  const user = task.command?.user || facts.user || undefined;
  const environment = taskEnvironment(framework, task, facts);
  const partsOf = task.container?.type === "DOCKER" ? dockerParts : mesosParts;
  const limit = task.max_completion_time;
  return {
    containerId: facts.containerId,
    command: containerCommand(task.command ?? {}),
    environment,
    ...(user === undefined ? {} : { user }),
    sandboxDirectory: facts.sandboxDirectory,
    limits: resourceLimits(task),
    ...(limit && {
      killAfterMs: Number(limit.nanoseconds) / 1e6 + limitGraceMs(task) + WATCHDOG_DELAY_MS,
    }),
    ...(facts.confinement && { confinement: facts.confinement }),
    ...(facts.isSpare && { isSpare: true }),
    ...deviceCounts(task),
    ...partsOf(task, environment, facts),
  };
}

/** The resource of a device has the name of its CDI kind, like "example.com/fuse". */
function deviceCounts({ resources = [] }: mesos.TaskInfo): Pick<ContainerSpec, "deviceCounts"> {
  const counts = resources
    .filter(({ name }) => name.includes("/"))
    .map(({ name }) => [name, Math.ceil(amountOf(resources, name))] as const);
  return counts.length === 0 ? {} : { deviceCounts: Object.fromEntries(counts) };
}

function dockerParts(
  task: mesos.TaskInfo,
  environment: ContainerSpec["environment"],
  facts: SpecFacts,
): Partial<ContainerSpec> {
  const { agentFolders = [], volumes = [] } = facts;
  const part = dockerPart(task);
  assert(part.ok, "the task passed `launchObstacle`");
  return {
    ...part.value,
    environment: dockerEnvironment(environment, task),
    agentFolders,
    volumes,
  };
}

/** The parts that only a container of type MESOS has. */
function mesosParts(
  task: mesos.TaskInfo,
  environment: ContainerSpec["environment"],
  facts: SpecFacts,
): Partial<ContainerSpec> {
  const { group, network, agentFolders = [] } = facts;
  const parts = mesosContainerParts(task.container);
  const volumes = [...(facts.volumes ?? []), ...(parts.volumes ?? [])];
  const gpus = Math.ceil(amountOf(task.resources, "gpus"));
  const terminal = task.container?.tty_info && terminalSize(task.container.tty_info);
  return {
    ...(network !== undefined && { network, hostname: network.id }),
    ...(facts.executor?.container?.hostname !== undefined && {
      // A group shares one hostname, unless a task sets its own.
      hostname: facts.executor.container.hostname,
    }),
    ...parts,
    ...(terminal?.ok && { terminal: terminal.value }),
    ...(group !== undefined && { group }),
    ...(agentFolders.length > 0 && { agentFolders }),
    ...(volumes.length > 0 && { volumes }),
    ...(gpus > 0 && { gpus }),
    ...imageParts(task, environment),
  };
}

/**
 * Later entries win: the operator's, the agent's, then `CommandInfo.environment`. The agent's own
 * environment is not inherited.
 */
function taskEnvironment(
  framework: mesos.FrameworkInfo,
  task: mesos.TaskInfo,
  facts: SpecFacts,
): Readonly<Record<string, string>> {
  const endpoint = `${facts.ip}:${facts.port}`;
  const environment: Record<string, string> = {
    PATH: DEFAULT_PATH,
    // Its user's own home directory is read-only.
    ...(facts.confinement && !hasImage(task.container) && { HOME: facts.sandboxDirectory }),
    ...facts.operatorEnvironment,
    ...traceEnvironment(facts),
    MESOS_FRAMEWORK_ID: framework.id?.value ?? "",
    MESOS_EXECUTOR_ID: facts.executor?.executor_id.value ?? task.task_id.value,
    MESOS_SLAVE_ID: facts.agentId,
    MESOS_SLAVE_PID: `slave(1)@${endpoint}`,
    MESOS_AGENT_ENDPOINT: endpoint,
    MESOS_DIRECTORY: facts.sandboxDirectory,
    MESOS_SANDBOX: facts.sandboxDirectory,
    MESOS_CHECKPOINT: framework.checkpoint === true ? "1" : "0",
    MESOS_HTTP_COMMAND_EXECUTOR: "0",
    MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD: "5secs",
    MESOS_ALLOCATION_ROLE: allocationRole(framework, task),
  };
  if (framework.checkpoint === true) {
    environment.MESOS_RECOVERY_TIMEOUT = "15mins";
    environment.MESOS_SUBSCRIPTION_BACKOFF_MAX = "2secs";
  }
  // Programs built on Mesos' library would bind to the machine's address.
  if (facts.network !== undefined) environment.LIBPROCESS_IP = "0.0.0.0";
  // Mesos' default executor passes this address to its tasks. With a network, it is known later.
  else if (facts.executor !== undefined) environment.MESOS_CONTAINER_IP = facts.ip;
  return { ...environment, ...commandEnvironment(task.command) };
}

/**
 * `limits` of the task bound what it may use beyond its resources; without them memory is a hard
 * cap, cpu a share.
 */
export function resourceLimits(task: mesos.TaskInfo): ResourceLimits {
  const cpus = Math.round(1000 * amountOf(task.resources, "cpus"));
  const cpusLimit = task.limits?.cpus?.value;
  const request = amountOf(task.resources, "mem");
  const limit = task.limits?.mem?.value ?? request;
  const disk = amountWithoutVolumes(task, "disk");
  const pidsLimit = imageOf(task.container)?.overrides?.pidsLimit;
  return {
    cpusRequest: Math.max(cpus, CPUS_MIN),
    ...(isBound(cpusLimit) && { cpusLimit: Math.max(Math.round(1000 * cpusLimit), CPUS_MIN) }),
    ...(cpusLimit === Number.POSITIVE_INFINITY && { isCpusUncapped: true }),
    ...(isBound(limit) ? { memoryLimitBytes: Math.max(bytes(limit), MEMORY_BYTES_MIN) } : {}),
    ...(isBound(request) && limit > request && { memoryRequestBytes: bytes(request) }),
    ...(isBound(disk) && { diskLimitBytes: bytes(disk) }),
    ...(pidsLimit && { pidsLimit }),
  };
}

function bytes(megabytes: number): number {
  return Math.ceil(megabytes * BYTES_PER_MEGABYTE);
}

export function containerCommand(command: mesos.CommandInfo): ContainerCommand {
  const value = command.value ?? "";
  if (command.shell !== false) return { shell: true, value };
  return { shell: false, value, arguments: command.arguments ?? [value] };
}

export function allocationRole(framework: mesos.FrameworkInfo, task: mesos.TaskInfo): string {
  for (const { allocation_info } of task.resources ?? []) {
    if (allocation_info?.role !== undefined) return allocation_info.role;
  }
  return framework.roles?.[0] ?? framework.role ?? "*";
}

/** 0 and infinity mean no bound. */
function isBound(value: number | undefined): value is number {
  return value !== undefined && value > 0 && Number.isFinite(value);
}

/**
 * A CommandInfo's variables, including secrets; the last duplicate wins. A reference that
 * has not been resolved is left out.
 */
export function commandEnvironment(
  command: mesos.CommandInfo | undefined,
): Readonly<Record<string, string>> {
  const variables = command?.environment?.variables ?? [];
  return Object.fromEntries(
    variables.flatMap((variable) =>
      variable.secret?.reference
        ? []
        : [[variable.name, variable.value ?? secretText(variable) ?? ""]],
    ),
  );
}

/** Undefined: the secret is a reference, or its value is not text. */
export function secretText({ secret }: mesos.EnvironmentVariable): string | undefined {
  const data = secret?.value?.data;
  return data === undefined ? undefined : decodeUtf8(data);
}
