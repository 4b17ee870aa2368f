/**
 * What a task needs of an agent besides resources. Agents report what they lack, so an agent of an
 * earlier release, which reports nothing, is assumed to run every kind of container.
 * There are two exceptions: an agent lists its networks, and must say that it has an OCI runtime.
 */

import { runtimeNeedOf } from "../docker/docker-defaults.ts";
import { dockerDefaultsOf } from "../docker/image-overrides.ts";
import { readParameters } from "../docker/parameters.ts";
import { storedDigestOf } from "../files/blobs.ts";
import type { AgentLimits, AgentNetwork } from "../rimrock/checks.ts";
import {
  BRIDGE_NETWORK,
  isNetworkAbility,
  NEEDS_CGROUPS,
  type NetworkAbility,
  networkAbilities,
  networkLack,
} from "../tasks/networks.ts";
import type * as mesos from "../v1/mesos.ts";

/** Each is a field `lacks_…` of `AgentLimits`. */
export const AGENT_FEATURES = [
  "secrets",
  "several_checks",
  "shared_volumes",
  "mesos",
  "cgroups",
  "images",
  "docker",
  "privileged",
  "relative_uris",
  "strict_isolation",
  "blobs",
  "launcher",
  "signals",
  "oci_runtime",
  "ipc_namespaces",
  "projects",
  "seeding",
  "volumes",
] as const;

export type AgentFeature = (typeof AGENT_FEATURES)[number];

/** For a list of what an agent lacks. */
export const FEATURE_NAMES: { readonly [F in AgentFeature]: string } = {
  secrets: "secrets",
  several_checks: "several checks",
  shared_volumes: "shared volumes",
  mesos: "tasks outside Docker",
  cgroups: "cgroups",
  images: "images without Docker",
  docker: "Docker",
  privileged: "privileged containers",
  relative_uris: "relative URIs",
  blobs: "built images and large files",
  strict_isolation: "strict isolation",
  launcher: "gangs with a launcher",
  signals: "signals",
  oci_runtime: "an OCI runtime (crun)",
  ipc_namespaces: "IPC namespaces",
  projects: "project folders and separate networks",
  seeding: "seeding project folders only once",
  volumes: "persistent volumes",
};

/**
 * `any_image` is met by `docker` as well as by `images`. So is `bridged_image`, if an agent without
 * Docker has the bridge network. `any_runtime` is met by `docker` as well as by `oci_runtime`.
 */
export type Ability =
  AgentFeature | "any_image" | "bridged_image" | "any_runtime" | NetworkAbility | CapabilityAbility;

/** The agent grants this Linux capability to a container with Docker's defaults. */
type CapabilityAbility = `capability:${string}`;

export const INSTALL_RUNTIME =
  "run 'apt-get install crun' (on Ubuntu 22.04: runc) and 'rimrock-agent check', and restart or upgrade the agent";

/** Each completes "3 agents are …" as well as "Agent node1 is …". */
const PHRASES: { readonly [A in AgentFeature | "any_image" | "any_runtime"]: string } = {
  secrets: "too old to support secrets (see rimrock agent upgrade)",
  several_checks: "too old to support these health checks (see rimrock agent upgrade)",
  shared_volumes: "too old to mount shared volumes (see rimrock agent upgrade)",
  mesos:
    "limited to Docker containers (use a Docker image, or add mesos to the agent's --containerizers)",
  cgroups: `unable to mount volumes or isolate tasks (needs ${NEEDS_CGROUPS})`,
  images: `unable to run images without Docker (needs ${NEEDS_CGROUPS}; see rimrock-agent check)`,
  docker:
    "unable to run Docker containers (install Docker, or add `container: {type: MESOS}` to run the image without Docker)",
  any_image: `unable to run container images (needs Docker, or ${NEEDS_CGROUPS}; see rimrock-agent check)`,
  privileged: "not allowed to run privileged containers (needs --docker-allow-privileged)",
  relative_uris:
    "unable to fetch a relative path (use a full URL, or start rimrock-agent with --frameworks-home BASE_DIR)",
  blobs: "too old to download built images and large files (see rimrock agent upgrade)",
  strict_isolation: "unable to enforce strict isolation (see rimrock isolation show)",
  launcher: "too old to run a gang with a launcher (see rimrock agent upgrade)",
  signals: "too old to send signals to tasks (see rimrock agent upgrade)",
  oci_runtime: `without an OCI runtime, which privileged mode, devices, sysctls and added groups need (${INSTALL_RUNTIME})`,
  any_runtime: `without Docker or an OCI runtime (with --containerizer cgroups, ${INSTALL_RUNTIME}; for a local cluster, use 'rimrock start --docker')`,
  ipc_namespaces: "unable to set IPC sysctls (add namespaces/ipc to --isolation)",
  projects:
    "too old to mount project folders and image volumes, or to separate networks (see rimrock agent upgrade)",
  seeding: "too old to seed project folders only once (see rimrock agent upgrade)",
  volumes:
    "temporary, and would lose a volume when stopped (use a fixed machine, or a fleet with 'machines')",
};

const ABSOLUTE_URI = /^(?:\/|data:|[a-z][a-z0-9+.-]*:\/\/)/i;

/** Describes an agent by the first of the abilities that it lacks. Undefined if it has all. */
export function lackOf(
  limits: AgentLimits | undefined,
  abilities: readonly Ability[] = [],
): string | undefined {
  for (const ability of abilities) {
    const lack = lackOfOne(limits, ability);
    if (lack !== undefined) return lack;
  }
  return undefined;
}

function lackOfOne(limits: AgentLimits | undefined, ability: Ability): string | undefined {
  if (isNetworkAbility(ability)) return networkLack(limits, ability);
  if (isCapabilityAbility(ability)) return capabilityLack(limits, ability);
  if (ability === "any_runtime")
    return limits?.lacks_docker && !hasRuntime(limits) ? PHRASES.any_runtime : undefined;
  if (ability !== "any_image" && ability !== "bridged_image") {
    return limits?.[`lacks_${ability}`] ? PHRASES[ability] : undefined;
  }
  if (!limits?.lacks_docker) return undefined;
  if (limits.lacks_images) return PHRASES.any_image;
  if (ability === "any_image") return undefined;
  return limits.networks?.length
    ? networkLack(limits, `mapped_ports:${BRIDGE_NETWORK}`)
    : PHRASES.docker;
}

/** `limits` come from the master, which fills in what an agent of an earlier release omits. */
export function hasRuntime(limits: AgentLimits | undefined): boolean {
  return !limits?.lacks_images && !limits?.lacks_oci_runtime;
}

function isCapabilityAbility(ability: Ability): ability is CapabilityAbility {
  return ability.startsWith("capability:");
}

/** An agent reports no list if it grants all, or is of an earlier release. */
function capabilityLack(
  limits: AgentLimits | undefined,
  ability: CapabilityAbility,
): string | undefined {
  const [, name = ""] = ability.split(":");
  if (limits?.allowed_capabilities?.split(",").includes(name) ?? true) return undefined;
  const other = hasRuntime(limits) ? ", or use --docker-allow-privileged" : "";
  return `not allowed to grant the capability ${name} (add it to --allowed-capabilities${other})`;
}

export function lackedFeatures(limits: AgentLimits | undefined): readonly AgentFeature[] {
  return AGENT_FEATURES.filter((feature) => limits?.[`lacks_${feature}`]);
}

export function limitsLacking(
  features: readonly AgentFeature[],
  networks?: readonly AgentNetwork[],
  allowedCapabilities?: string,
): AgentLimits {
  return {
    ...Object.fromEntries(features.map((feature) => [`lacks_${feature}`, true])),
    ...(networks && { networks }),
    ...(allowedCapabilities !== undefined && { allowed_capabilities: allowedCapabilities }),
  };
}

export function uriAbilities(uris: readonly { readonly uri: string }[]): readonly Ability[] {
  const stored = blobAbilities(uris.map(({ uri }) => uri));
  return uris.every(({ uri }) => ABSOLUTE_URI.test(uri)) ? stored : ["relative_uris", ...stored];
}

function blobAbilities(names: readonly (string | undefined)[]): readonly Ability[] {
  return names.some(storedDigestOf) ? ["blobs"] : [];
}

/** Always has `mesos`, `docker` or a kind of image. An executor of type DOCKER needs Docker. */
export function containerAbilities(
  container: mesos.ContainerInfo | undefined,
  { isExecutor } = { isExecutor: false },
): readonly Ability[] {
  if (container?.type === "DOCKER") {
    if (!isExecutor && !needsDocker(container)) {
      return container.docker?.network === "BRIDGE" ? ["bridged_image"] : ["any_image"];
    }
    const read = readParameters(container.docker?.parameters ?? []);
    const isPrivileged =
      container.docker?.privileged === true || (read.ok && read.value.privileges.length > 0);
    return isPrivileged ? ["docker", "privileged"] : ["docker"];
  }
  const networks = networkAbilities(container);
  const image = container?.mesos?.image;
  if (image) {
    const stored = blobAbilities([image.docker?.name]);
    return ["mesos", "images", ...stored, ...networks, ...defaultsAbilities(container)];
  }
  const { seccomp, ipc_mode } = container?.linux_info ?? {};
  const isIsolated =
    seccomp?.profile_name !== undefined ||
    ipc_mode === "PRIVATE" ||
    container?.volumes?.some(needsMount);
  return isIsolated ? ["mesos", "cgroups", ...networks] : ["mesos", ...networks];
}

/** Docker's defaults alone need nothing: an agent without a runtime runs the image without them. */
function defaultsAbilities(container: mesos.ContainerInfo): readonly Ability[] {
  const asked = dockerDefaultsOf(container);
  if (asked === undefined) return [];
  const abilities: Ability[] = runtimeNeedOf(asked) ? ["oci_runtime"] : [];
  if (asked.isPrivileged || asked.devices.length > 0) abilities.push("privileged");
  if (asked.sysctls.some(({ name }) => !name.startsWith("net."))) abilities.push("ipc_namespaces");
  const capabilities = container.linux_info?.bounding_capabilities?.capabilities ?? [];
  return [...abilities, ...capabilities.map((name) => `capability:${name}` as const)];
}

/** Whether a container of type DOCKER uses anything that one of type MESOS would not get. */
export function needsDocker({
  docker,
  volumes = [],
  network_infos = [],
  hostname,
}: mesos.ContainerInfo): boolean {
  if (docker === undefined) return true;
  const { network = "HOST", port_mappings = [], parameters = [] } = docker;
  return (
    (network !== "BRIDGE" && (network !== "HOST" || port_mappings.length > 0)) ||
    network_infos.some(({ name }) => name !== undefined) ||
    hostname !== undefined ||
    docker.privileged === true ||
    Boolean(docker.volume_driver) ||
    volumes.some(({ source }) => source?.type === "DOCKER_VOLUME") ||
    // Marathon and the built-in frameworks add this label to every container.
    parameters.some(({ key, value }) => key !== "label" || !value.startsWith("MESOS_TASK_ID="))
  );
}

/** Without mounts, a secret or a group's writable folder becomes a link in the sandbox. */
function needsMount({ container_path, mode, source }: mesos.Volume): boolean {
  if (container_path.startsWith("/")) return true;
  return source?.type !== "SECRET" && (source?.sandbox_path?.type !== "PARENT" || mode === "RO");
}
