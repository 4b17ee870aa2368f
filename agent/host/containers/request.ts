/** Validates a client's launch request. Unsupported fields are refused by name. */
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerCommand, TerminalSize } from "../../containerizer/containerizer.ts";
import { commandEnvironment, containerCommand, secretText } from "../../core/container-spec.ts";
import type { DockerSource } from "../../core/docker-spec.ts";
import {
  type ContainerPlace,
  type MesosContainerParts,
  mesosContainerObstacle,
  mesosContainerParts,
  terminalSize,
} from "../../core/mesos-container.ts";
import { imageObstacle } from "../../core/mesos-image.ts";

export interface ContainerRequest {
  readonly command: ContainerCommand;
  /** Added to the inherited variables. */
  readonly environment: Readonly<Record<string, string>>;
  readonly uris: readonly mesos.CommandInfoURI[];
  readonly user: string | undefined;
  readonly terminal: TerminalSize | undefined;
  readonly parts: MesosContainerParts;
  /** The client's original fields, if it asked for an image. */
  readonly imaged: DockerSource | undefined;
  readonly resources: readonly mesos.Resource[];
  readonly limits: Readonly<Record<string, mesos.ValueScalar>> | undefined;
  /** A nested container asks for its own resources instead of sharing its parent's. */
  readonly ownsLimits: boolean;
}

/** The error is a clause. */
export function readRequest(
  call: {
    readonly command?: mesos.CommandInfo;
    readonly container?: mesos.ContainerInfo;
    readonly resources?: readonly mesos.Resource[];
    readonly limits?: Readonly<Record<string, mesos.ValueScalar>>;
  },
  place: ContainerPlace,
): Result<ContainerRequest, string> {
  const { command, container, resources = [], limits } = call;
  const hasImage = container?.mesos?.image !== undefined;
  if (command?.value === undefined && !hasImage) {
    return err("'command.value' is missing; set it to the command to run");
  }
  const obstacle = commandObstacle(command) ?? (container && containerObstacle(container, place));
  if (obstacle !== undefined) return err(obstacle);
  const terminal = container?.tty_info && terminalSize(container.tty_info);
  if (terminal !== undefined && !terminal.ok) return terminal;
  return ok({
    command: containerCommand(command ?? {}),
    environment: commandEnvironment(command),
    uris: command?.uris ?? [],
    user: command?.user || undefined,
    terminal: terminal?.value,
    parts: mesosContainerParts(container),
    imaged: hasImage ? { container, command, resources } : undefined,
    resources,
    limits,
    ownsLimits: container?.linux_info?.share_cgroups === false,
  });
}

function commandObstacle(command: mesos.CommandInfo | undefined): string | undefined {
  const secret = command?.environment?.variables?.find(
    (variable) => variable.type === "SECRET" && secretText(variable) === undefined,
  );
  if (secret === undefined) return undefined;
  return `the secret for variable '${secret.name}' must be a string of type VALUE; only tasks and executors can use secret references`;
}

function containerObstacle(
  container: mesos.ContainerInfo,
  place: ContainerPlace,
): string | undefined {
  const { type, mesos: own, docker, network_infos = [] } = container;
  if (type !== "MESOS") {
    return `'container.type' is ${type}; containers launched through the agent API must have type MESOS`;
  }
  if (docker !== undefined) return "'container.docker' applies only to type DOCKER; remove it";
  if (own?.image?.docker?.config?.reference !== undefined) {
    return "the image's `docker.config` must be of type VALUE; only tasks and executors can use secret references";
  }
  const image = own?.image && imageObstacle(own.image);
  if (image !== undefined) return image;
  if (network_infos.length > 0) {
    return "containers launched through the agent API use their parent's network or the host's; remove 'container.network_infos'";
  }
  return mesosContainerObstacle(container, place);
}

/** The API fields that a container cannot set if it joins its parent's namespaces. */
const SHARED: { readonly [P in keyof MesosContainerParts]: string } = {
  hostname: "container.hostname",
  volumes: "container.volumes",
  sharedMemory: "container.linux_info.ipc_mode",
  sharesProcesses: "container.linux_info.share_pid_namespace",
};

/** Why the request cannot run in its parent's namespaces, if so. */
export function nestingObstacle(request: ContainerRequest): string | undefined {
  const shares = "a nested container shares its parent's limits, mounts and namespaces";
  const { parts, imaged, resources, limits, ownsLimits } = request;
  if (imaged !== undefined) return `${shares}, and its file system; remove 'container.mesos.image'`;
  const own = Object.entries(SHARED).find(([part]) => Object.hasOwn(parts, part));
  if (own !== undefined) return `${shares}; remove '${own[1]}'`;
  if (resources.length > 0) return `${shares}; remove 'resources'`;
  if (limits !== undefined && Object.keys(limits).length > 0) {
    return `${shares}; remove 'limits'`;
  }
  if (ownsLimits) return `${shares}; remove 'container.linux_info.share_cgroups'`;
  return undefined;
}
