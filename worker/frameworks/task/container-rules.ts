/** Rules for a container and its volumes: Marathon's, and what the agents cannot do. */

import { readParameters } from "../../protocol/docker/parameters.ts";
import { ARCHIVE_FOLDER, isProjectArchive } from "../../protocol/files/project-files.ts";
import { isPartial } from "../../protocol/services/run-spec.ts";
import type {
  Constraint,
  Container,
  Docker,
  ExternalDisk,
  LinuxInfo,
  PersistentDisk,
  PortMapping,
  Secrets,
  TaskFields,
  Volume,
} from "../../protocol/services/task-fields.ts";
import { constraintProblems } from "./constraints.ts";
import { dockerNetwork, passedParameters, unsupportedParameter } from "./docker-parameters.ts";
import { networkNamesProblem } from "./networks.ts";
import { ownRuntimeProblems, sysctlProblems, usesOwnRuntime } from "./own-runtime.ts";
import { below, eachBelow, hasDuplicates, isExactlyOne, type Problems } from "./refusal.ts";

export function* containerProblems(container: Container, task: TaskFields): Problems {
  const { type, docker, volumes, portMappings = [], linuxInfo } = container;
  if (docker !== undefined) yield* below("/docker", dockerProblems(docker, task));
  else if (type === "DOCKER")
    yield ["/docker", "not defined; specify an image, or set the container's type to MESOS"];
  if (linuxInfo !== undefined && type === "DOCKER") {
    yield ["/linuxInfo", "is only supported in a container of type MESOS"];
  }
  yield* linuxProblems(linuxInfo);
  yield* below("/portMappings", mappingProblems(portMappings, task));
  yield* eachBelow("/volumes", volumes, (volume) => volumeProblems(volume, task));
  if (hasDuplicates(volumes.map(({ external }) => external?.name))) {
    yield ["/volumes", "Volume names must be unique"];
  }
  yield* below("/volumes", mountPointProblems(volumes.map(({ containerPath }) => containerPath)));
}

function* dockerProblems(docker: Docker, task: TaskFields): Problems {
  const { container, secrets } = task;
  yield* pullConfigProblems(docker, secrets);
  if (container?.type === "MESOS") {
    if (docker.parameters.length > 0) yield ["/parameters", "must be empty"];
    if (docker.privileged) yield ["/privileged", "is only supported in a container of type DOCKER"];
    return;
  }
  yield* sysctlProblems(docker, task);
  const read = readParameters(passedParameters(docker));
  const unsupported = unsupportedParameter(docker);
  if (unsupported !== undefined) {
    yield ["/parameters", unsupported];
  } else if (!read.ok) {
    yield ["/parameters", read.error];
  } else if (usesOwnRuntime(task)) {
    yield* ownRuntimeProblems(docker, task);
  } else if (Object.keys(read.value.overrides.endpoint).length > 0 && !dockerNetwork(task).name) {
    yield ["/parameters", "'ip', 'ip6' and 'network-alias' need a container network"];
  }
}

export function* pullConfigProblems(
  { pullConfig }: Pick<Docker, "pullConfig">,
  secrets: Secrets,
): Problems {
  if (pullConfig !== undefined && !Object.hasOwn(secrets, pullConfig.secret)) {
    yield ["/pullConfig", "pullConfig.secret must refer to an existing secret"];
  }
}

export function* linuxProblems({ seccomp, ipcInfo }: LinuxInfo = {}): Problems {
  if (seccomp !== undefined && seccomp.unconfined === (seccomp.profileName !== undefined)) {
    yield ["/linuxInfo/seccomp", "must either have a profileName or be unconfined"];
  }
  if (ipcInfo?.shmSize !== undefined && ipcInfo.mode !== "PRIVATE") {
    yield ["/linuxInfo/ipcInfo", "shmSize requires the IPC mode PRIVATE"];
  }
}

function* mappingProblems(mappings: readonly PortMapping[], { networks }: TaskFields): Problems {
  if (hasDuplicates(mappings.map(({ name }) => name))) yield ["", "Port names must be unique."];
  if (hasDuplicates(mappings.map(({ hostPort }) => hostPort))) {
    yield ["", "Host ports must be unique; for both protocols on one port, write 'udp,tcp'."];
  }
  for (const [index, mapping] of mappings.entries()) {
    const problem = networkNamesProblem(mapping, networks);
    if (problem !== undefined) yield [`(${index})/networkNames`, problem];
  }
}

export function leadsOut(path: string): boolean {
  return path.split("/").includes("..");
}

/** The places at which the volumes of one container appear. */
export function* mountPointProblems(paths: readonly string[]): Problems {
  const taken = new Set(["", "/", "stdout", "stderr"]);
  for (const [index, path] of paths.entries()) {
    const names = path.split("/").filter((name) => name !== "" && name !== ".");
    const normal = (path.startsWith("/") ? "/" : "") + names.join("/");
    if (leadsOut(path)) yield [`(${index})`, `the path '${path}' must not contain '..'`];
    if (taken.has(normal)) yield [`(${index})`, `the path '${path}' is already in use`];
    taken.add(normal);
  }
}

function* volumeProblems(volume: Volume, { container, secrets }: TaskFields): Problems {
  const { containerPath, mode, hostPath, persistent, external, secret } = volume;
  if (!isExactlyOne(hostPath, persistent, external, secret, volume.shared)) {
    yield ["", "must have exactly one of hostPath, persistent, shared, external and secret"];
  }
  if (mode === undefined && secret === undefined) yield ["/mode", "is required: RO or RW"];
  if (hostPath !== undefined && leadsOut(hostPath)) yield ["/hostPath", "must not contain '..'"];
  if (container?.type === "DOCKER" && [containerPath, hostPath].join().includes(":")) {
    yield ["", "Docker cannot mount a path that contains ':'"];
  }
  yield* secretVolumeProblems(secret, secrets);
  yield* below("/shared", partProblems(volume, container));
  if (external !== undefined) yield* below("/external", externalProblems(external, container));
  if (persistent === undefined) return;
  if (containerPath.includes("/")) yield ["/containerPath", 'value must not contain "/"'];
  else if (!/^(?!\.\.?$)[\w.-]{1,63}$/.test(containerPath)) {
    yield [
      "/containerPath",
      "must be a directory name of up to 63 letters, digits, '_', '.' and '-'",
    ];
  }
  if (mode === "RO") yield ["/mode", "does not equal RW"];
  yield* below("/persistent", persistentProblems(persistent));
}

function* partProblems(volume: Volume, container: Container | undefined): Problems {
  const { subPath, archive } = volume.shared ?? {};
  if (isPartial(volume) && !(container?.docker && volume.containerPath.startsWith("/")))
    yield ["", "subPath and noCopy need an image and an absolute containerPath"];
  if (subPath !== undefined && (leadsOut(subPath) || /^\/|^[./]*$/.test(subPath)))
    yield ["/subPath", "must be a relative path inside the volume, like data/db"];
  if (archive !== undefined && (subPath === undefined || !isProjectArchive(archive)))
    yield ["/archive", `needs a subPath, and must be in the sandbox's folder ${ARCHIVE_FOLDER}`];
}

export function* secretVolumeProblems(secret: string | undefined, secrets: Secrets): Problems {
  if (secret !== undefined && !Object.hasOwn(secrets, secret)) {
    yield ["", "volume.secret must refer to an existing secret"];
  }
}

export function* persistentProblems({
  type,
  size,
  maxSize,
  constraints,
}: PersistentDisk): Problems {
  if (maxSize !== undefined && type !== "mount") yield ["", "Only mount volumes can have maxSize"];
  if (maxSize !== undefined && maxSize <= size) yield ["", "Max size must be larger than size"];
  if (type === "root" && constraints.length > 0) {
    yield ["", "Constraints on root volumes are not supported"];
  }
  yield* eachBelow("/constraints", constraints, diskConstraintProblems);
}

function diskConstraintProblems(constraint: Constraint): Problems {
  const [field, operator] = constraint;
  if (field !== "path") return [["", `Unsupported constraint ${constraint.join()}`]];
  if (operator === "LIKE" || operator === "UNLIKE") return constraintProblems(constraint);
  return [["", "Operator must be one of LIKE, UNLIKE"]];
}

export const DRIVER_OPTION = "dvdi/driver";

function* externalProblems(
  { options, size }: ExternalDisk,
  container: Container | undefined,
): Problems {
  if (container?.type !== "DOCKER") {
    yield ["", "external volumes are not supported in MESOS containers; use the type DOCKER"];
    return;
  }
  if (!options[DRIVER_OPTION]) yield ["/options", `must contain ${DRIVER_OPTION}`];
  if (Object.keys(options).length > 1) yield ["/options", `must only contain ${DRIVER_OPTION}`];
  if (size !== undefined) yield ["/size", "must be undefined for Docker containers"];
}
