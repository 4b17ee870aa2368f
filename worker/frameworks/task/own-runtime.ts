/**
 * Some containers of type DOCKER need what only the agent's own runtime has. They are launched as
 * type MESOS. Parameters that Mesos has a field for become that field, so that isolation and the
 * agent's options apply as usual, and the agent applies the others to the image.
 *
 * A Docker daemon has Docker's defaults anyway. So `dockerDefaults` takes no container away from
 * it, but lets an agent that has only an OCI runtime run the container too.
 */

import {
  DOCKER_DEFAULTS,
  dockerDefaults,
  isDockerDefault,
} from "../../protocol/docker/docker-defaults.ts";
import {
  AS_DOCKER,
  imageOverrides,
  isImageOverride,
} from "../../protocol/docker/image-overrides.ts";
import { readParameters } from "../../protocol/docker/parameters.ts";
import { storedDigestOf } from "../../protocol/files/blobs.ts";
import { isProjectArchive } from "../../protocol/files/project-files.ts";
import { ATTACHED_LABEL } from "../../protocol/services/one-off.ts";
import type { Docker, TaskFields } from "../../protocol/services/task-fields.ts";
import { capabilityNames, DEFAULT_CAPABILITIES } from "../../protocol/tasks/isolation.ts";
import { PRIVATE_NETWORK } from "../../protocol/tasks/networks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import { dockerNetwork, passedParameters } from "./docker-parameters.ts";
import type { Problems } from "./refusal.ts";

const CAPABILITY = new RegExp(`^(?:CAP_)?(?:ALL|${capabilityNames.join("|")})$`, "i");
const ULIMIT =
  /^(core|cpu|data|fsize|locks|memlock|msgqueue|nice|nofile|nproc|rss|rtprio|rttime|sigpending|stack)=(-1|\d{1,18})(?::(-1|\d{1,18}))?$/;
const ANY = /^/;
/** RLIM_INFINITY */
const UNLIMITED = 2n ** 64n - 1n;

/** Each with its supported values. Only Docker has labels, and `init` needs `dockerDefaults`. */
const TRANSLATED: ReadonlyMap<string, RegExp> = new Map([
  ["cap-add", CAPABILITY],
  ["cap-drop", CAPABILITY],
  ["hostname", ANY],
  ["init", ANY],
  ["ipc", /^(?:host|private)$/],
  ["label", ANY],
  ["security-opt", /^(?:seccomp[:=]unconfined|no-new-privileges(?:[:=]true)?)$/],
  ["shm-size", /^[1-9]/],
  ["ulimit", ULIMIT],
]);

export function usesOwnRuntime({ container, networks, labels }: TaskFields): boolean {
  if (container?.type !== "DOCKER") return false;
  if (container.volumes.some(({ shared, hostPath }) => shared || isProjectArchive(hostPath)))
    return true;
  if (ATTACHED_LABEL in labels) return true;
  const isStored = storedDigestOf(container.docker?.image) !== undefined;
  return isStored || networks.some(({ name }) => name === PRIVATE_NETWORK);
}

/** Whether an agent's OCI runtime can run a container that would otherwise need Docker. */
export function mayUseOwnRuntime(task: TaskFields): boolean {
  const { type, docker } = task.container ?? {};
  if (!task.dockerDefaults || type !== "DOCKER" || !docker || usesOwnRuntime(task)) return false;
  return (
    dockerNetwork(task).network !== "USER" && [...ownRuntimeProblems(docker, task)].length === 0
  );
}

export function* ownRuntimeProblems(docker: Docker, task: TaskFields): Problems {
  const why = `needs Docker, which runs neither images that the cluster stores nor containers with shared volumes or on the network ${PRIVATE_NETWORK}`;
  const whyOrDefaults = `${why}; or set dockerDefaults: true`;
  if (docker.privileged && !task.dockerDefaults) yield ["/privileged", whyOrDefaults];
  if (task.container?.volumes.some(({ external }) => external))
    yield ["", `an external volume ${why}`];
  const networks = docker.parameters.filter(({ key }) => key === "net" || key === "network");
  for (const parameter of [...passedParameters(docker), ...networks]) {
    const { key, value } = parameter;
    const isDefault = isDockerDefault(parameter) && !TRANSLATED.has(key);
    if (isImageOverride(parameter) || TRANSLATED.get(key)?.test(value)) continue;
    if (!isDefault || !task.dockerDefaults)
      yield ["/parameters", `'${key}=${value}' ${isDefault ? whyOrDefaults : why}`];
  }
  const overrides = imageOverrides(ownParameters(docker, task));
  if (!overrides.ok) yield ["/parameters", overrides.error];
}

/** A sysctl of a namespace that the container shares would change the machine. */
export function* sysctlProblems({ parameters }: Docker, task: TaskFields): Problems {
  const asked = dockerDefaults([DOCKER_DEFAULTS, ...parameters]);
  const usesHostIpc = parameters.findLast(({ key }) => key === "ipc")?.value === "host";
  for (const { name } of (task.dockerDefaults && asked.ok && asked.value?.sysctls) || []) {
    const isNetwork = name.startsWith("net.");
    if (isNetwork ? dockerNetwork(task).network !== "HOST" : !usesHostIpc) continue;
    const shared = `the container shares the machine's ${isNetwork ? "network" : "IPC namespace"}`;
    yield [
      "/parameters",
      `cannot set the sysctl ${name}, because ${shared}; set it on the machine`,
    ];
  }
}

export function ownParameters(
  { parameters, privileged }: Docker,
  task: TaskFields,
): readonly mesos.Parameter[] {
  const overrides = parameters.filter(isImageOverride);
  if (!task.dockerDefaults) return [AS_DOCKER, ...overrides];
  const rights = privileged ? [{ key: "privileged", value: "true" }] : [];
  return [
    AS_DOCKER,
    DOCKER_DEFAULTS,
    ...overrides,
    ...parameters.filter(isDockerDefault),
    ...rights,
  ];
}

/** `docker` has passed `ownRuntimeProblems`. */
export function ownRuntimeFields(docker: Docker, task: TaskFields): Partial<mesos.ContainerInfo> {
  const { image, parameters } = docker;
  const values = (wanted: string): string[] =>
    parameters.flatMap(({ key, value }) => (key === wanted ? value : []));
  const read = readParameters(parameters.filter(({ key }) => key === "shm-size"));
  const shmBytes = read.ok ? Number(read.value.overrides.hostConfig.ShmSize ?? 0) : 0;
  const isUnconfined = values("security-opt").some((value) => value.startsWith("seccomp"));
  const capabilities = capabilitiesOf(values("cap-add"), values("cap-drop"));
  const rlimits = values("ulimit").map(rlimitOf);
  return withoutUndefined({
    docker: { image, parameters: ownParameters(docker, task) },
    hostname: values("hostname").at(-1),
    rlimit_info: rlimits.length > 0 ? { rlimits } : undefined,
    linux_info: {
      ...(capabilities && { bounding_capabilities: { capabilities } }),
      ...(isUnconfined && { seccomp: { unconfined: true } }),
      ...(values("ipc").at(-1) === "host"
        ? { ipc_mode: "SHARE_PARENT" as const }
        : shmBytes > 0 && {
            ipc_mode: "PRIVATE" as const,
            shm_size: Math.ceil(shmBytes / 2 ** 20),
          }),
    },
  });
}

/** Undefined leaves them to the agent's options. */
function capabilitiesOf(
  added: readonly string[],
  dropped: readonly string[],
): readonly mesos.CapabilityInfoCapability[] | undefined {
  if (added.length + dropped.length === 0) return undefined;
  const has = (list: readonly string[], name: string): boolean =>
    list.some((each) => each.toUpperCase().replace(/^CAP_/, "") === name);
  const defaults = has(dropped, "ALL") ? [] : DEFAULT_CAPABILITIES;
  const base = has(added, "ALL") ? capabilityNames : defaults;
  return capabilityNames.filter(
    (name) => has(added, name) || (base.includes(name) && !has(dropped, name)),
  );
}

function rlimitOf(value: string): mesos.RLimitInfoRLimit {
  const [, name = "", soft = "-1", hard = soft] = ULIMIT.exec(value) ?? [];
  const amount = (text: string): bigint => (text === "-1" ? UNLIMITED : BigInt(text));
  // The pattern admits only the names of this enumeration.
  const type = `RLMT_${name.toUpperCase()}` as mesos.RLimitInfoRLimitType;
  return { type, soft: amount(soft), hard: amount(hard) };
}
