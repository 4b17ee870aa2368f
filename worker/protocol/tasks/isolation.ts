/**
 * Strict isolation: what a tenant's container may ask for, and the label by which the master tells
 * an agent to confine it (security.md#isolating-tenants). These rules need no machine, so plans and
 * launches share them. The agent also checks what only it can know, such as symlinks and user ids.
 */

import type { DockerDefaults } from "../docker/docker-defaults.ts";
import { imageOverrides } from "../docker/image-overrides.ts";
import { readParameters } from "../docker/parameters.ts";
import { checkCommandsOf } from "../task-checks.ts";
import type * as mesos from "../v1/mesos.ts";
import { DEFAULT_CAPABILITIES } from "./linux-capabilities.ts";
import { BRIDGE_NETWORK, PRIVATE_NETWORK } from "./networks.ts";

export { capabilityNames, DEFAULT_CAPABILITIES } from "./linux-capabilities.ts";

export const ISOLATION_MODES = ["strict", "trusted"] as const;
export type IsolationMode = (typeof ISOLATION_MODES)[number];

/** What strict isolation leaves to a container. */
export interface Confinement {
  /** The allow list: absolute paths, each with `:ro` behind it if it is read-only. */
  readonly hostPaths: readonly string[];
  /** Its role may write to the agent's `--shared-dirs`. */
  readonly isSharing?: true;
  /** The agent adds its `--shared-dirs`, which the allow list cannot open. */
  readonly sharedDirectories?: readonly string[];
}

/** Runs a confined container that has neither an image nor a user. */
export const UNPRIVILEGED_USER = "nobody";

/** With these limits raised, a process can take a CPU from every other. */
export const PRIORITY_LIMITS: readonly string[] = ["rtprio", "nice"];

// A label travels with the task through every release of relay and agent, and is in the agent's
// checkpoint. Setting it oneself only takes rights away, because the master replaces a tenant's.

const LABEL = "rimrock.strict_isolation";
/** An entry of the label. Agents without `--shared-dirs` skip it, because it is not a path. */
const SHARING = "shared-dirs";

type Labelled = Pick<mesos.TaskInfo, "labels">;

/** Undefined removes the label. */
export function withConfinement<T extends Labelled>(info: T, to: Confinement | undefined): T {
  const labels = (info.labels?.labels ?? []).filter(({ key }) => key !== LABEL);
  const entries = to && [...to.hostPaths, ...(to.isSharing ? [SHARING] : [])];
  if (entries !== undefined) labels.push({ key: LABEL, value: entries.join(",") });
  return { ...info, labels: labels.length === 0 ? undefined : { labels } };
}

export function confinementOf(info: Labelled | undefined): Confinement | undefined {
  const label = info?.labels?.labels?.find(({ key }) => key === LABEL);
  if (label === undefined) return undefined;
  const entries = (label.value ?? "").split(",");
  const hostPaths = entries.filter((it) => it.startsWith("/"));
  return entries.includes(SHARING) ? { hostPaths, isSharing: true } : { hostPaths };
}

export interface AllowedPath {
  readonly path: string;
  readonly isReadOnly: boolean;
}

export function allowedPaths({ hostPaths }: Confinement): readonly AllowedPath[] {
  return hostPaths.map((text) => ({
    path: text.replace(/:ro$/, ""),
    isReadOnly: text.endsWith(":ro"),
  }));
}

/** Every confined task carries the list. */
const HOST_PATHS_MAX = 64;
const HOST_PATHS_LENGTH_MAX = 4_096;

/** A sentence, if this is not a valid allow list. */
export function allowListProblem(hostPaths: readonly string[]): string | undefined {
  const { length } = hostPaths.join();
  if (hostPaths.length > HOST_PATHS_MAX || length > HOST_PATHS_LENGTH_MAX) {
    return (
      `The allow list has ${hostPaths.length} paths and ${length} characters; the limits are ` +
      `${HOST_PATHS_MAX} and ${HOST_PATHS_LENGTH_MAX}. Allow a parent directory instead.`
    );
  }
  const allowed = allowedPaths({ hostPaths });
  for (const entry of allowed) {
    const { path } = entry;
    if (path !== normalPath(path) || path === "/" || /[:,\p{Cc}]/u.test(path)) {
      return `The host path '${path}' is not valid. Write an absolute path below /, without '..', ',' or a final '/', like /srv/data or /srv/models:ro.`;
    }
    // Tasks could replace the inner path with a symlink to anywhere.
    const outer = allowed.find(
      (it) => it !== entry && (it.isReadOnly ? it.path === path : isBelow(path, it.path)),
    );
    if (outer) return `The host path '${path}' is already covered by '${outer.path}'. Remove one.`;
  }
  return undefined;
}

/** The parts of a task or a custom executor that the rules concern. */
export type Confinable = Pick<
  mesos.TaskInfo,
  "command" | "container" | "check" | "health_check" | "rimrock"
>;

/** A sentence, if strict isolation does not allow the container. */
export function strictRefusal(
  confinement: Confinement,
  task: Confinable,
  { isInGroup }: { readonly isInGroup: boolean },
): string | undefined {
  const { command, container } = task;
  const hasImage = container?.type === "DOCKER" || container?.mesos?.image !== undefined;
  const isRoot = [command, ...checkCommandsOf(task)].some((it) => it?.user === "root");
  const problem =
    (isRoot && !hasImage ? ROOT_PROBLEM : undefined) ??
    linuxProblem(container, { hasImage, isInGroup }) ??
    (container?.type === "DOCKER"
      ? dockerProblem(confinement, container)
      : (networkProblem(container) ?? defaultsProblem(container))) ??
    container?.volumes
      ?.map((volume) => volumeProblem(confinement, volume, container))
      .find((found) => found !== undefined) ??
    (container?.type === "MESOS" ? targetsProblem(confinement, container) : undefined);
  return problem && `${forbidden(problem)}.`;
}

/** A named network may lead into a segment that the agent's own network does not reach. */
export function networkProblem(container: mesos.ContainerInfo | undefined): string | undefined {
  const named = container?.network_infos?.find(
    ({ name = BRIDGE_NETWORK }) => name !== BRIDGE_NETWORK && name !== PRIVATE_NETWORK,
  );
  return named && `the network '${named.name}'; use bridge mode or the host's network`;
}

/** `problem`: what is forbidden, then advice. */
export function forbidden(problem: string): string {
  return `Strict isolation does not allow ${problem}`;
}

export const ROOT_PROBLEM =
  "running as root without an image; set another user, omit the user to run as " +
  `'${UNPRIVILEGED_USER}', or use an image`;

const OR_TRUST = "or ask an operator to apply it or to run 'rimrock isolation set trusted'";

/** Others, such as forwarding and source checks, are part of what keeps projects apart. */
const HARMLESS_NETWORK_SYSCTL = new RegExp(
  "^net\\.(?:core\\.somaxconn=|ipv6\\.conf\\.[\\w-]+\\.disable_ipv6=1$|" +
    "ipv4\\.(?:tcp_\\w+|ip_local_port_range|ip_unprivileged_port_start|ping_group_range)=)",
);

function defaultsProblem(container: mesos.ContainerInfo | undefined): string | undefined {
  const read = imageOverrides(container?.docker?.parameters);
  if (!read.ok) return `invalid parameters: ${read.error}`;
  const asked = read.value?.dockerDefaults && forbiddenDefault(read.value.dockerDefaults);
  return asked && `${asked}; remove that setting, ${OR_TRUST}`;
}

/** The first of these settings that a tenant may not have, such as "the device /dev/fuse". */
export function forbiddenDefault(asked: DockerDefaults): string | undefined {
  if (asked.isPrivileged) return "a privileged container";
  if (asked.devices[0]) return `the device ${asked.devices[0].hostPath}`;
  const sysctl = asked.sysctls
    .map(({ name, value }) => `${name}=${value}`)
    .find((it) => it.startsWith("net.") && !HARMLESS_NETWORK_SYSCTL.test(it));
  return sysctl && `the sysctl ${sysctl}`;
}

function linuxProblem(
  container: mesos.ContainerInfo | undefined,
  { hasImage, isInGroup }: { readonly hasImage: boolean; readonly isInGroup: boolean },
): string | undefined {
  const info = container?.linux_info ?? {};
  const harmless: readonly string[] = DEFAULT_CAPABILITIES;
  const effective = (info.effective_capabilities ?? info.capability_info)?.capabilities ?? [];
  const capability = [...effective, ...(info.bounding_capabilities?.capabilities ?? [])].find(
    (name) => !harmless.includes(name) || (!hasImage && effective.includes(name)),
  );
  const limit = container?.rlimit_info?.rlimits?.find(({ type = "" }) =>
    PRIORITY_LIMITS.includes(type.replace("RLMT_", "").toLowerCase()),
  );
  if (capability) return `the capability ${capability}; remove that setting, ${OR_TRUST}`;
  const asked = [
    limit && `setting the ulimit ${limit.type}`,
    info.seccomp?.unconfined && "an unconfined seccomp profile",
    info.share_pid_namespace && !isInGroup && "the host's PID namespace",
    info.ipc_mode === "SHARE_PARENT" && !isInGroup && "the host's IPC namespace",
  ].find(Boolean);
  return asked ? `${asked}; remove that setting` : undefined;
}

/** They make the daemon, which is root, run a program or open a socket of the task's choice. */
const DAEMON_PARAMETERS = ["runtime", "log-driver", "volume-driver"];

function dockerProblem(
  confinement: Confinement,
  { docker }: mesos.ContainerInfo,
): string | undefined {
  if (docker?.privileged) return `a privileged container; remove 'privileged', ${OR_TRUST}`;
  if (docker?.volume_driver) return NAMED_VOLUME_PROBLEM;
  for (const parameter of docker?.parameters ?? []) {
    const { key, value } = parameter;
    const read = readParameters([parameter]);
    const isRefused =
      (read.ok && read.value.privileges.length > 0) ||
      DAEMON_PARAMETERS.includes(key) ||
      (key === "ulimit" && PRIORITY_LIMITS.includes(value.split("=")[0] ?? ""));
    if (isRefused) return `the Docker parameter '${key}=${value}'; remove it, ${OR_TRUST}`;
    const bind = key === "volume" ? parseBind(value) : undefined;
    if (bind === undefined) continue;
    const problem = bind.source.startsWith("/")
      ? hostPathProblem(confinement, { path: bind.source, readOnly: bind.readOnly, isDocker: true })
      : NAMED_VOLUME_PROBLEM;
    if (problem !== undefined) return problem;
    if (/shared|slave|z/i.test(bind.options))
      return `the options of the Docker volume '${value}'; use only ro or rw`;
  }
  return undefined;
}

export interface DockerBind {
  readonly source: string;
  readonly target: string;
  readonly options: string;
  readonly readOnly: boolean;
}

/** `SOURCE:TARGET[:OPTIONS]`. Undefined for an anonymous volume, which has no source. */
export function parseBind(text: string): DockerBind | undefined {
  const [source = "", target, options = ""] = text.split(":");
  if (target === undefined) return undefined;
  return { source, target, options, readOnly: options.split(",").includes("ro") };
}

/** All tasks of a machine share the names, and a volume's options can name any host path. */
export const NAMED_VOLUME_PROBLEM =
  "Docker's named or external volumes; use a persistent volume, or an allowed host path";

function volumeProblem(
  confinement: Confinement,
  { source, host_path, mode }: mesos.Volume,
  { type }: mesos.ContainerInfo,
): string | undefined {
  if (source?.type === "DOCKER_VOLUME") return NAMED_VOLUME_PROBLEM;
  if (source?.sandbox_path?.type === "PARENT") return groupPathProblem(source.sandbox_path.path);
  const path = [host_path, source?.host_path?.path].find((it) => it?.startsWith("/"));
  if (path === undefined) return undefined;
  const isDocker = type === "DOCKER";
  return hostPathProblem(confinement, { path, readOnly: mode === "RO", isDocker });
}

// After the mounts, the host's programs still run as root in the container's mount namespace. So no
// volume may cover what they load, and no symlink of a task may redirect a mount to there.

const SYSTEM_FOLDER = /^\/(?:etc|usr|bin|sbin|lib\w*|nix|gnu)(?:\/|$)/;

export const NESTED_VOLUME_PROBLEM =
  "a volume mounted inside another volume; choose separate container paths";

export function isNestedVolumeRefusal(refusal: string): boolean {
  return refusal.includes(forbidden(NESTED_VOLUME_PROBLEM));
}

/** Searching for nested volumes takes quadratic time. */
const VOLUMES_MAX = 256;

function targetsProblem(
  confinement: Confinement,
  { volumes = [], mesos: own }: mesos.ContainerInfo,
): string | undefined {
  if (volumes.length > VOLUMES_MAX) return `more than ${VOLUMES_MAX} volumes`;
  const targets = volumes.map(({ container_path: path }) =>
    path.startsWith("/") ? normalPath(path) : `.${normalPath(path)}`,
  );
  for (const [at, target] of targets.entries()) {
    if (targets.some((it, other) => other !== at && isBelow(target, it)))
      return NESTED_VOLUME_PROBLEM;
    const source = volumes[at]?.source?.host_path?.path ?? volumes[at]?.host_path;
    const isOnHost = own?.image === undefined && target.startsWith("/");
    const problem = isOnHost && hostTargetProblem(confinement, { source, target }, (it) => it);
    if (problem) return problem;
  }
  return undefined;
}

/** For an absolute container path without an image. `resolve` gives an allowed path's real one. */
export function hostTargetProblem(
  confinement: Confinement,
  { source, target }: { readonly source: string | undefined; readonly target: string },
  resolve: (path: string) => string,
): string | undefined {
  const writable = allowedPaths(confinement).flatMap((it) => (it.isReadOnly ? [] : it.path));
  const isUnsafe =
    (SYSTEM_FOLDER.test(target) && source !== target) ||
    isBelow(target, "/run") ||
    ["/tmp", ...writable.map(resolve)].some((it) => target !== it && isBelow(target, it));
  if (!isUnsafe) return undefined;
  return `the container path '${target}' without an image; use a path relative to the sandbox`;
}

/** The agent writes, as root, to a group's sandbox and to these two directories in it. */
export function groupPathProblem(path: string): string | undefined {
  const [, first = ""] = normalPath(path).split("/");
  if (!["", "containers", "tasks"].includes(first)) return undefined;
  return (
    `mounting '${path}' from the task group's sandbox; mount a dedicated subdirectory instead, ` +
    "like 'shared'"
  );
}

export interface HostVolume {
  readonly path: string;
  readonly readOnly: boolean;
  readonly isDocker: boolean;
}

/** The innermost entry that covers the path. */
export function entryFor(confinement: Confinement, path: string): AllowedPath | undefined {
  return allowedPaths(confinement)
    .filter((entry) => isBelow(normalPath(path), entry.path))
    .sort((a, b) => b.path.length - a.path.length)[0];
}

export function hostPathProblem(
  confinement: Confinement,
  { path, readOnly, isDocker }: HostVolume,
): string | undefined {
  const entry = entryFor(confinement, path);
  const allow = `'rimrock isolation allow ${normalPath(path)}${readOnly ? ":ro" : ""}'`;
  if (entry === undefined || path.split("/").includes("..")) {
    const known = confinement.hostPaths.join(", ") || "none";
    return `the host path '${path}' (allowed: ${known}); an operator can run ${allow}`;
  }
  if (entry.isReadOnly && !readOnly)
    return `writing to the host path '${path}'; mount it read-only, or an operator can run ${allow}`;
  // Docker resolves the path later than the agent does, and another task may change it meanwhile.
  if (isDocker && !entry.isReadOnly && normalPath(path) !== entry.path)
    return (
      `Docker to mount '${path}', a subdirectory of the writable host path '${entry.path}'; ` +
      "mount the whole path, use a container of type MESOS, or ask an operator to allow the " +
      "subdirectory instead"
    );
  return undefined;
}

function normalPath(path: string): string {
  return `/${path
    .split("/")
    .filter((name) => !["", ".", ".."].includes(name))
    .join("/")}`;
}

function isBelow(path: string, folder: string): boolean {
  return path === folder || path.startsWith(`${folder}/`);
}
