/**
 * Marathon and Chronos pass any flag to `docker run`. A definition keeps its parameters as they
 * were sent; this decides which of them reach the agent.
 */

import type { Docker, TaskFields } from "../../protocol/services/task-fields.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";

export const DOCKER_NETWORKS = {
  host: "HOST",
  "container/bridge": "BRIDGE",
  container: "USER",
} as const;

function explained(groups: readonly (readonly [keys: string, why: string])[]) {
  return new Map(groups.flatMap(([keys, why]) => keys.split(" ").map((key) => [key, why])));
}

/** The task works without these. */
const IGNORED = explained([
  ["name rm", "the agent names and removes containers automatically"],
  ["restart", "Rimrock restarts failed tasks, not Docker"],
  [
    "detach attach interactive tty sig-proxy detach-keys",
    "tasks have no standard input or terminal",
  ],
  [
    "memory kernel-memory oom-kill-disable cpus cpu-shares cpu-period cpu-quota",
    "the limits come from 'cpus', 'mem' and 'resourceLimits'",
  ],
  [
    "health-cmd health-interval health-retries health-start-period health-start-interval health-timeout",
    "Docker's own health check is not used",
  ],
]);

/** It would not work without these. The advice names a definition's fields, not those of Mesos. */
const UNSUPPORTED = explained([
  ["link", "reach the other service by its name in DNS, or through 'rimrock service proxy'"],
  ["link-local-ip", "use a container network"],
  ["publish publish-all", "use 'portMappings'"],
  ["mount volumes-from", "use 'volumes'"],
  ["pull", "use 'forcePullImage'"],
  ["privileged", "use 'docker.privileged'"],
  ["gpus", "use the field 'gpus'"],
  ["env-file", "use 'env' or a secret"],
]);

function isNetwork({ key }: mesos.Parameter): boolean {
  return key === "net" || key === "network";
}

export function passedParameters({ parameters }: Docker): readonly mesos.Parameter[] {
  return parameters.filter((each) => !IGNORED.has(each.key) && !isNetwork(each));
}

/** The parameter `net` wins over `networks`, as it does on Docker's command line. */
export function dockerNetwork({ container, networks }: TaskFields): {
  readonly network: mesos.ContainerInfoDockerInfoNetwork;
  readonly name?: string;
} {
  const given = container?.docker?.parameters.findLast(isNetwork)?.value;
  const { mode = "host", name } = networks[0] ?? {};
  if (given === undefined) return { network: DOCKER_NETWORKS[mode], name };
  if (given === "host") return { network: "HOST" };
  if (given === "none") return { network: "NONE" };
  if (given === "bridge" || given === "default") return { network: "BRIDGE" };
  return { network: "USER", name: given };
}

/** A clause about the first parameter that no agent could follow. */
export function unsupportedParameter({ parameters }: Docker): string | undefined {
  for (const parameter of parameters) {
    const { key, value } = parameter;
    const isBadNetwork = isNetwork(parameter) && !/^[a-zA-Z0-9][-\w.]*$/.test(value);
    if (isBadNetwork)
      return `the Docker parameter '${key}' must be host, bridge, none or a network's name`;
    const advice = UNSUPPORTED.get(key);
    if (advice !== undefined) return `the Docker parameter '${key}' is not supported; ${advice}`;
  }
  return undefined;
}

/** `applied`: keys that take effect because the agent's own runtime runs the container. */
export function parameterWarnings({ container }: TaskFields, applied: readonly string[]): string[] {
  const keys = new Set(container?.docker?.parameters.map(({ key }) => key));
  return [...IGNORED]
    .filter(([key]) => keys.has(key) && !applied.includes(key))
    .map(([key, why]) => `The Docker parameter '${key}' is ignored: ${why}.`);
}
