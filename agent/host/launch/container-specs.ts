/**
 * The specs of the containers of tasks and custom executors. A spec is kept while its container
 * lives, because checks, sessions and nested containers inherit from it.
 */

import { randomUUID } from "node:crypto";
import { dirname } from "node:path";
import { builtInOfPrincipal } from "../../../worker/api/built-ins.ts";
import type { Author } from "../../../worker/api/identity.ts";
import {
  type Confinement,
  confinementOf,
  UNPRIVILEGED_USER,
} from "../../../worker/protocol/tasks/isolation.ts";
import {
  BRIDGE_NETWORK,
  isOnPrivateNetwork,
  MEMBER_LABEL,
  MEMBER_NAME,
  PROJECT_LABEL,
  projectOf,
} from "../../../worker/protocol/tasks/networks.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { assert } from "../../../worker/std/assert.ts";
import {
  type ContainerId,
  type ContainerSpec,
  containerId as checkedContainerId,
} from "../../containerizer/containerizer.ts";
import type { Membership, NamedNetwork, NetworkSpec } from "../../containerizer/network/spec.ts";
import { launchOf } from "../../core/container-launch.ts";
import {
  allocationRole,
  commandEnvironment,
  containerCommand,
  containerSpec,
  type SpecFacts,
} from "../../core/container-spec.ts";
import type { Launch } from "../../core/effect.ts";
import { type ContainerOwner, containerOf, liveRunsOf } from "../../core/facts.ts";
import { hasImage } from "../../core/mesos-image.ts";
import { ipAddressOf, namedNetworks } from "../../core/networks.ts";
import { isSpare } from "../../core/spare.ts";
import type { AgentState } from "../../core/state.ts";
import { volumesOf, volumesOfTask } from "../../core/volumes.ts";
import { type SandboxPlace, sandboxPath, taskSandboxPath } from "../sandbox.ts";
import { volumeMounts } from "../volumes/volumes.ts";
import { sharedMounts } from "./shared-directories.ts";

interface ContainerSpecsOptions {
  readonly state: AgentState;
  readonly workDirectory: string;
  /** Advertised port. */
  readonly port: number;
  readonly taskDefaults: TaskDefaults;
}

export class ContainerSpecs {
  readonly #options: ContainerSpecsOptions;
  readonly #launched = new Map<ContainerId, ContainerSpec>();

  constructor(options: ContainerSpecsOptions) {
    this.#options = options;
  }

  /** Builds the spec for a launch, and keeps it until `forget`. */
  launch(launch: Launch): ContainerSpec {
    const spec = this.#make(launch);
    this.#launched.set(launch.containerId, spec);
    return spec;
  }

  /** Lets sessions inherit the variables that were added after `launch`. */
  shareVariables({ containerId, environment }: ContainerSpec): void {
    const kept = this.#launched.get(containerId);
    if (kept) this.#launched.set(containerId, { ...kept, environment });
  }

  /** Rebuilds the spec if an earlier agent process launched the container. */
  of(owner: ContainerOwner): ContainerSpec {
    const launched = this.#launched.get(owner.containerId);
    return launched ?? this.#make(launchOf(this.#options.state, owner));
  }

  forget(containerId: ContainerId): void {
    this.#launched.delete(containerId);
  }

  /** The spec for a check command, which runs inside the owner's container and environment. */
  inside(owner: ContainerOwner, command: mesos.CommandInfo): ContainerSpec {
    const id = checkedContainerId(randomUUID());
    assert(id.ok, "a uuid is a container id");
    const { environment, user: ownUser, sandboxDirectory, limits, confinement } = this.of(owner);
    const user = command.user || ownUser;
    return {
      containerId: id.value,
      inside: owner.containerId,
      command: containerCommand(command),
      environment: { ...environment, ...commandEnvironment(command) },
      ...(user === undefined ? {} : { user }),
      sandboxDirectory,
      limits,
      ...(confinement && { confinement }),
    };
  }

  #make(launch: Launch): ContainerSpec {
    const { state, port, taskDefaults } = this.#options;
    const { containerId, agentId, framework, task, executor } = launch;
    const { sharedDirectories } = taskDefaults;
    const confinement = confinementFor(launch);
    return containerSpec(framework, task, {
      containerId,
      agentId,
      port,
      ip: state.facts.ip,
      operatorEnvironment: taskDefaults.environment,
      executor: executor?.info,
      sandboxDirectory: this.sandboxPath(launch),
      user: userOf(launch, taskDefaults),
      traceparent: launch.traceparent,
      isSpare: isSpare(state, task, executor?.info),
      confinement: confinement && {
        ...confinement,
        ...(sharedDirectories?.length && { sharedDirectories }),
      },
      network: withMembership(withPreviousAddresses(this.#networkOf(launch), launch), launch),
      ...this.#shared(launch),
    });
  }

  /** A task in a group shares its executor's networks, unless it names its own. */
  #networkOf({ containerId, task, executor }: Launch): ContainerSpec["network"] {
    const networks = namedNetworks(task.container);
    if (networks.length > 0) return { id: containerId, networks };
    return executor && groupNetwork(this.#options.state, executor.containerId, executor.info);
  }

  /** The CNI networks that the launch joins. */
  networksOf(launch: Launch): readonly NamedNetwork[] {
    return this.#networkOf(launch)?.networks ?? [];
  }

  /** What a container has besides its sandbox: volumes, and in a group the executor's sandbox. */
  #shared(launch: Launch): Partial<SpecFacts> {
    const { workDirectory } = this.#options;
    const { own, group } = volumesFor(launch);
    const { executor } = launch;
    const mounts = volumeMounts(workDirectory, [...group, ...own]);
    const shared = sharedMounts(launch, this.#options.taskDefaults.sharedDirectories ?? []);
    const all = { ...mounts, volumes: [...(mounts.volumes ?? []), ...shared] };
    if (executor === undefined) return all;
    const sandboxDirectory = sandboxPath(workDirectory, placeOf(launch));
    return { ...all, group: { id: executor.containerId, sandboxDirectory } };
  }

  sandboxPath(launch: Launch): string {
    const outer = sandboxPath(this.#options.workDirectory, placeOf(launch));
    return launch.executor === undefined ? outer : taskSandboxPath(outer, launch.containerId);
  }
}

/**
 * Routers and DNS cannot learn a new address offline. If the network refuses the old one, the next
 * attempt has none to ask for. A task on the bridge is reached through its host ports.
 */
function withPreviousAddresses(
  spec: ContainerSpec["network"],
  { restart }: Launch,
): ContainerSpec["network"] {
  if (spec === undefined || restart === undefined) return spec;
  const networks = spec.networks.map((info) => {
    const had =
      info.name !== BRIDGE_NETWORK && restart.networks.find(({ name }) => name === info.name);
    return had ? { ...info, ip_addresses: had.addresses.map(ipAddressOf) } : info;
  });
  return { ...spec, networks };
}

const SERVICE_TASK = /^((.+)\.instance-[\da-f-]{36})\.[^.]+(\.\d+)$/;

/** Uses only what no user can choose: the framework's principal, and its task's ID and role. */
function withMembership(
  spec: ContainerSpec["network"],
  { framework, task, restart }: Launch,
): ContainerSpec["network"] {
  if (spec === undefined || !isOnPrivateNetwork(spec)) return spec;
  const [builtIn, role] = [
    builtInOfPrincipal(framework.principal),
    allocationRole(framework, task),
  ];
  if (builtIn === "jobs" || builtIn === "runs")
    return { ...spec, membership: guestOf(spec, task, { builtIn, role }) };
  const [, instance, path, incarnation] = SERVICE_TASK.exec(task.task_id.value) ?? [];
  if (path === undefined || builtIn !== "services") return spec;
  const service = `/${path.replaceAll("_", "/")}`;
  const [project, launch] = [projectOf({ id: service, role }), `${instance}${incarnation}`];
  const admission = { group: dirname(service), role, service };
  return {
    ...spec,
    membership: { project, service, role, launch, admission, isRestart: Boolean(restart) },
  };
}

/** Unless it names a group, a run is a project of its own, and so is a job's task. */
function guestOf(
  { networks }: NetworkSpec,
  { task_id: { value: launch }, labels, rimrock_terms: { author } = {} }: mesos.TaskInfo,
  { builtIn, role }: { readonly builtIn: string; readonly role: string },
): Membership | undefined {
  if (author === undefined) return undefined;
  const label = (key: string, all = networks[0]?.labels) =>
    all?.labels?.find((it) => it.key === key)?.value;
  const group = label(PROJECT_LABEL);
  const identity: Author = JSON.parse(author);
  return {
    ...{ launch, role, isRestart: false },
    project: `${builtIn}:${builtIn === "runs" ? label("run", labels) : launch}`,
    name: MEMBER_NAME.exec(label(MEMBER_LABEL)?.slice(0, 63) ?? "")?.[0],
    tenant: identity.kind === "framework" ? identity.value : undefined,
    admission: group === undefined ? undefined : { group, role, author },
  };
}

/** Undefined if the group is in no CNI network. */
export function groupNetwork(
  state: AgentState,
  id: ContainerId,
  { container }: mesos.ExecutorInfo,
): ContainerSpec["network"] {
  const networks = namedNetworks(container);
  if (networks.length === 0) return undefined;
  const peers = liveRunsOf(state, id).flatMap((run) =>
    namedNetworks(containerOf(state, run)).length === 0 ? run.containerId : [],
  );
  return { id, networks, peers };
}

/** The outermost sandbox: in a group that of its executor. */
export function placeOf(launch: Launch): SandboxPlace {
  const { containerId, agentId, framework, task, executor } = launch;
  return {
    agentId,
    frameworkId: framework.id?.value ?? "",
    executorId: executor?.info.executor_id.value ?? task.task_id.value,
    containerId: executor?.containerId ?? containerId,
  };
}

interface UserSource extends Pick<Launch, "framework"> {
  readonly task?: mesos.TaskInfo;
  readonly executor?: { readonly info: mesos.ExecutorInfo };
}

/** Undefined: the agent's own user. An empty name counts as unset, as in Mesos. */
export function userOf(
  { framework, task, executor }: UserSource,
  { switchUser }: Pick<TaskDefaults, "switchUser">,
): string | undefined {
  const named = task?.command?.user || executor?.info.command?.user;
  const inherited = (switchUser && framework.user) || undefined;
  // Many frameworks name root only because their scheduler runs as root.
  const isReplaced =
    (inherited ?? "root") === "root" &&
    confinementFor({ task, executor }) !== undefined &&
    !hasImage(task?.container);
  return named || (isReplaced ? UNPRIVILEGED_USER : inherited);
}

export function confinementFor({
  task,
  executor,
}: Omit<UserSource, "framework">): Confinement | undefined {
  return confinementOf(task) ?? confinementOf(executor?.info);
}

/** `group`: the volumes of the task's executor, if the task is in a group. */
export function volumesFor({ task, executor, volumesInUse = [] }: Launch) {
  const isInUse = (key: string): boolean => volumesInUse.includes(key);
  return {
    own: volumesOfTask(task, isInUse),
    group: volumesOf(executor?.info.resources, isInUse),
  };
}

/** The operator's settings for all tasks. */
export interface TaskDefaults {
  /** False: tasks run as the agent's own user, whatever their framework's user is. */
  readonly switchUser: boolean;
  /** Default variables for tasks and executors. */
  readonly environment: Readonly<Record<string, string>>;
  /** Absolute paths of a file system that all machines have. */
  readonly sharedDirectories?: readonly string[];
  /** The base directory for relative URIs, if any. */
  readonly frameworksHome: string | undefined;
  /** The Hadoop client fetches the schemes that the agent cannot. Undefined: it is on the PATH. */
  readonly hadoopHome: string | undefined;
  /** The agent's configuration, unit and program, which no task may fetch or mount. */
  readonly ownFiles?: readonly string[];
}
