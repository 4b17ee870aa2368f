/**
 * Derives a Docker container from a task. The rules and their order follow Mesos' Docker
 * containerizer (`src/docker/docker.cpp`, RunOptions).
 */

import { readParameters } from "../../worker/protocol/docker/parameters.ts";
import { secretVariables } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { ContainerCommand } from "../containerizer/containerizer.ts";
import {
  DOCKER_SANDBOX,
  type DockerNetwork,
  type DockerPortMapping,
  type DockerSpec,
  type DockerVolume,
  SECRETS_LABEL,
} from "../containerizer/docker/spec.ts";
import { amountOf } from "./amount.ts";
import { plainVolumes } from "./secret-volumes.ts";

/** The parts of a container's spec that are Docker's own. */
interface DockerPart {
  readonly command: ContainerCommand;
  readonly docker: DockerSpec;
}

/** The timeout of `docker stop`, if the task sets one. */
export function stopTimeoutMs(container: mesos.ContainerInfo | undefined): number | undefined {
  const parameters = container?.docker?.parameters ?? [];
  const value = parameters.find(({ key }) => key === "stop-timeout")?.value ?? "";
  return /^\d{1,9}$/.test(value) ? Number(value) * 1_000 : undefined;
}

/** The parts of a task, or of a custom executor, that its container is made of. */
export type DockerSource = Pick<mesos.TaskInfo, "container" | "command" | "resources">;

/** Adapts the environment to a container whose image has its own defaults. */
export function dockerEnvironment(
  environment: Readonly<Record<string, string>>,
  { command }: DockerSource,
): Readonly<Record<string, string>> {
  const isNamed = command?.environment?.variables?.some(({ name }) => name === "PATH") === true;
  if (isNamed) return environment;
  const { PATH: _, ...rest } = environment;
  return rest;
}

/**
 * With a shell the image's entrypoint gives way to `/bin/sh -c`; without one it gets the value, if
 * there is one, and the arguments.
 */
export function dockerCommand(command: mesos.CommandInfo | undefined): ContainerCommand {
  const value = command?.value ?? "";
  // `shell` defaults to true in Mesos, but a command without a value runs the image's own.
  if (command?.shell !== false && value !== "") return { shell: true, value };
  return { shell: false, value, arguments: command?.arguments ?? [] };
}

/** The error is a clause that says what the task has to change. */
export function dockerPart(task: DockerSource): Result<DockerPart, string> {
  const { container } = task;
  const docker = container?.docker;
  if (container?.type !== "DOCKER" || docker === undefined) {
    return err("a container of type DOCKER needs `docker`, the field that names its image");
  }
  const login = container.mesos?.image?.docker;
  const absent = unsupported(container) ?? (login && credentialsObstacle(login));
  if (absent !== undefined) return err(absent);
  const network = networkOf(container);
  if (!network.ok) return network;
  const { hostname } = container;
  if (hostname !== undefined && network.value.mode === "host") {
    return err("a container on network HOST uses the host's hostname; remove `hostname`");
  }
  const portMappings = portMappingsOf(task, network.value);
  if (!portMappings.ok) return portMappings;
  const volumes = volumesOf(container);
  if (!volumes.ok) return volumes;
  const gpus = amountOf(task.resources, "gpus");
  if (!Number.isInteger(gpus)) return err("`gpus` must be an integer for a Docker container");
  const read = readParameters(docker.parameters ?? []);
  if (!read.ok) return read;
  const isAddressed = Object.keys(read.value.overrides.endpoint).length > 0;
  if (isAddressed && network.value.mode !== "user") {
    return err(
      "the Docker parameters 'ip', 'ip6' and 'network-alias' need the network USER (a user-defined Docker network)",
    );
  }
  const privileged = docker.privileged === true;
  const secretNames = secretVariables({ command: task.command }).map(({ name }) => name);
  const spec: DockerSpec = {
    image: docker.image,
    ...(login && { credentials: credentialsOf(login) }),
    forcePull: docker.force_pull_image === true,
    network: network.value,
    ...(hostname !== undefined && { hostname }),
    portMappings: portMappings.value,
    volumes: volumes.value,
    gpus,
    privileged,
    privileges: [...(privileged ? ["`privileged`"] : []), ...read.value.privileges],
    labels: secretNames.length === 0 ? {} : { [SECRETS_LABEL]: JSON.stringify(secretNames) },
    overrides: read.value.overrides,
  };
  return ok({ command: dockerCommand(task.command), docker: spec });
}

/** The registry credentials. Undefined: there are none, or they are still a reference. */
export function credentialsOf({ config }: mesos.ImageDocker): string | undefined {
  const data = config?.value?.data;
  // `trim` also removes a byte order mark.
  return data && decodeUtf8(data)?.trim();
}

export function credentialsObstacle(image: mesos.ImageDocker): string | undefined {
  const { config } = image;
  if (!config || config.reference || credentialsOf(image) !== undefined) return undefined;
  return "the image's `docker.config` must be a string of type VALUE or a secret reference";
}

/** Refuses the features that only containers of type MESOS support. */
function unsupported(container: mesos.ContainerInfo): string | undefined {
  const none = "a Docker container does not support";
  // DockerInfo has no field for registry credentials, so `mesos` may carry those of the same image.
  const login = container.mesos?.image?.docker;
  if (container.mesos && !(login?.config && login.name === container.docker?.image)) {
    return `${none} \`mesos\`; remove it, or specify the same image there together with its \`config\``;
  }
  if (container.linux_info !== undefined) {
    return `${none} \`linux_info\`; use Docker parameters like 'cap-drop'`;
  }
  if (container.rlimit_info !== undefined) {
    return `${none} \`rlimit_info\`; use the Docker parameter 'ulimit'`;
  }
  if (container.tty_info !== undefined) {
    return "a Docker task cannot have a terminal; remove `tty_info`";
  }
  return undefined;
}

function networkOf(container: mesos.ContainerInfo): Result<DockerNetwork, string> {
  const infos = container.network_infos ?? [];
  if (infos.length > 1)
    return err("a Docker container can join only one network; list one in `network_infos`");
  const mode = container.docker?.network ?? "HOST";
  switch (mode) {
    case "HOST":
      return ok({ mode: "host" });
    case "BRIDGE":
      return ok({ mode: "bridge" });
    case "NONE":
      return ok({ mode: "none" });
    case "USER": {
      const name = infos[0]?.name;
      if (name !== undefined && /^[A-Za-z0-9][A-Za-z0-9_.-]*$/.test(name)) {
        return ok({ mode: "user", name });
      }
      return err("the network USER needs the Docker network's `name` in `network_infos`");
    }
    default:
      return err(`unknown Docker network mode ${String(mode)}`);
  }
}

const PORT_MAX = 65_535;

function portMappingsOf(
  task: DockerSource,
  network: DockerNetwork,
): Result<readonly DockerPortMapping[], string> {
  const mappings = task.container?.docker?.port_mappings ?? [];
  if (mappings.length === 0) return ok([]);
  if (network.mode === "host" || network.mode === "none") {
    return err("`port_mappings` need the network BRIDGE or USER (a user-defined Docker network)");
  }
  return checkedMappings(mappings, task.resources);
}

export function hasPort(resources: readonly mesos.Resource[], port: number): boolean {
  return resources.some(
    ({ name, ranges }) =>
      name === "ports" && ranges?.range?.some(({ begin, end }) => begin <= port && port <= end),
  );
}

/** For Docker and for CNI networks. */
export function checkedMappings(
  mappings: readonly mesos.NetworkInfoPortMapping[],
  resources: readonly mesos.Resource[] = [],
): Result<readonly DockerPortMapping[], string> {
  const read: DockerPortMapping[] = [];
  for (const { host_port: hostPort, container_port: containerPort, protocol } of mappings) {
    if (!hasPort(resources, hostPort))
      return err(
        `the host port ${hostPort} is not among the task's \`ports\`; add it to the task's resources`,
      );
    if (containerPort < 1 || containerPort > PORT_MAX) {
      return err(`the container port ${containerPort} is not between 1 and ${PORT_MAX}`);
    }
    const named = (protocol ?? "tcp").toLowerCase();
    if (!["tcp", "udp", "sctp"].includes(named)) {
      return err(`the protocol '${protocol}' of a port must be tcp, udp or sctp`);
    }
    read.push({ hostPort, containerPort, protocol: named });
  }
  return ok(read);
}

function volumesOf(container: mesos.ContainerInfo): Result<readonly DockerVolume[], string> {
  const volumes: DockerVolume[] = [];
  const driver = container.docker?.volume_driver;
  for (const volume of plainVolumes(container)) {
    const path = volume.container_path;
    const source = sourceOf(volume, driver);
    if (!source.ok) return source;
    const bad = [path, pathOf(source.value)].find((each) => each !== undefined && !isPath(each));
    if (bad !== undefined) {
      return err(`the volume path '${bad}' must not be empty or contain ':', NUL or '..'`);
    }
    const containerPath = path.startsWith("/") ? path : `${DOCKER_SANDBOX}/${path}`;
    volumes.push({ source: source.value, containerPath, readOnly: volume.mode === "RO" });
  }
  return ok(volumes);
}

function sourceOf(
  { host_path: hostPath, source, image }: mesos.Volume,
  volumeDriver: string | undefined,
): Result<DockerVolume["source"], string> {
  if (image !== undefined)
    return err("image volumes are not supported; remove `image` from the volume");
  if (hostPath !== undefined) {
    // With a driver it is the volume's name.
    if (volumeDriver !== undefined && volumeDriver !== "") {
      return ok({ type: "NAMED", name: hostPath, driver: volumeDriver, options: {} });
    }
    const type = hostPath.startsWith("/") ? "HOST" : "SANDBOX";
    return ok({ type, path: hostPath });
  }
  if (source?.type === "HOST_PATH" && source.host_path !== undefined) {
    if (source.host_path.path.startsWith("/"))
      return ok({ type: "HOST", path: source.host_path.path });
    return err("a volume's `source.host_path` must be absolute");
  }
  if (source?.type === "SANDBOX_PATH" && source.sandbox_path !== undefined) {
    if (source.sandbox_path.type !== "PARENT") {
      return ok({ type: "SANDBOX", path: source.sandbox_path.path });
    }
    return err("a Docker task has no parent sandbox; set the volume's `sandbox_path.type` to SELF");
  }
  const named = source?.type === "DOCKER_VOLUME" ? source.docker_volume : undefined;
  if (named === undefined) {
    return err("a Docker container's volume must have a `host_path` or a `docker_volume`");
  }
  const options = Object.fromEntries(
    (named.driver_options?.parameter ?? []).map(({ key, value }) => [key, value]),
  );
  const driver = named.driver !== undefined && { driver: named.driver };
  return ok({ type: "NAMED", name: named.name, ...driver, options });
}

function pathOf(source: DockerVolume["source"]): string | undefined {
  return source.type === "NAMED" ? undefined : source.path;
}

/** The Engine takes volumes as `host:container:mode`. */
function isPath(path: string): boolean {
  return path !== "" && !/[:\0]/.test(path) && !path.split("/").includes("..");
}
