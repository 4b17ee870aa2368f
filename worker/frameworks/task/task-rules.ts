/** Rules for the fields of one task that a schema cannot express. The sentences are Marathon's. */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import type { CommonFields } from "../../protocol/common-fields.ts";
import type {
  Artifact,
  Constraint,
  Network,
  ResourceLimits,
  Secrets,
  Sizes,
  TaskFields,
  Variables,
} from "../../protocol/services/task-fields.ts";
import { PRIVATE_NETWORK, TASK_NETWORKS_MAX } from "../../protocol/tasks/networks.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { deviceKindProblem } from "../../sdk/placement/gpus.ts";
import { constraintProblems } from "./constraints.ts";
import { containerProblems, leadsOut } from "./container-rules.ts";
import { segmentsMistake } from "./networks.ts";
import { below, eachBelow, hasDuplicates, type Problems } from "./refusal.ts";
import { decimal } from "./schema.ts";

const VARIABLE_NAME_BYTES = 1_000;
export const NO_PROGRAM =
  "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.";

export function* taskProblems(task: TaskFields): Problems {
  const { cmd, args, container } = task;
  if (cmd === undefined ? args.length === 0 && !container?.docker : args.length > 0) {
    yield ["", NO_PROGRAM];
  }
  if (cmd === "") yield ["/cmd", "must not be an empty string"];
  if (args[0] === "" && !container?.docker) yield ["/args(0)", "must not be empty"];
  yield* below("/env", variableProblems(task.env, task.secrets));
  yield* below("/resourceLimits", limitProblems(task.resourceLimits, task));
  yield* deviceProblems(task);
  if (task.dockerDefaults && !container?.docker) yield ["/dockerDefaults", "needs an image"];
  yield* eachBelow("/fetch", task.fetch, artifactProblems);
  yield* placementProblems(task.constraints);
  yield* networkProblems(task.networks, container?.type ?? "MESOS");
  if (container !== undefined) yield* below("/container", containerProblems(container, task));
  if (task.tty && container?.type === "DOCKER") {
    yield [
      "/tty",
      "a terminal is not supported in a container of type DOCKER; use the type MESOS, which runs the same images without Docker",
    ];
  }
}

export function* deviceProblems(task: CommonFields): Problems {
  for (const name of ["gpuModel", "gpuMemory"] as const)
    if (task[name] !== undefined && !task.gpus && !task.devices?.[GPU_SHARE])
      yield [`/${name}`, "needs 'gpus' of 1 or more"];
  for (const kind of Object.keys(task.devices ?? {})) {
    const problem = deviceKindProblem(kind);
    if (problem !== undefined) yield ["/devices", `'${kind}' ${problem}`];
  }
}

export function* placementProblems(constraints: readonly Constraint[]): Problems {
  yield* eachBelow("/constraints", constraints, constraintProblems);
  if (hasDuplicates(constraints.map((parts) => JSON.stringify(parts)))) {
    yield ["/constraints", "Constraints must be unique."];
  }
}

export function* variableProblems(variables: Variables, secrets: Secrets): Problems {
  for (const [name, value] of Object.entries(variables)) {
    if (name === "" || name.includes("=") || utf8Length(name) > VARIABLE_NAME_BYTES) {
      yield [
        `/${name}`,
        `an environment variable's name must have 1 to ${VARIABLE_NAME_BYTES} bytes and must not contain '='`,
      ];
    }
    if (typeof value !== "string" && !Object.hasOwn(secrets, value.secret)) {
      yield [`/${name}/secret`, "references an undefined secret"];
    }
  }
}

function* limitProblems(limits: ResourceLimits | undefined, sizes: Sizes): Problems {
  for (const name of ["cpus", "mem"] as const) {
    const limit = limits?.[name];
    if (typeof limit !== "number" || limit >= sizes[name]) continue;
    const requested = `requested resource (${decimal(sizes[name])})`;
    yield [`/${name}`, `resource limit must be greater than or equal to ${requested}`];
  }
}

export function* artifactProblems({ uri, destPath }: Pick<Artifact, "uri" | "destPath">): Problems {
  if (/^https?:/i.test(uri) && !/^https?:\/\/[^\s/]\S*$/i.test(uri)) {
    yield ["/uri", "URI has invalid syntax."];
  }
  if (destPath === undefined) {
    if (uri.startsWith("data:")) yield ["/destPath", "is required for a data: URI"];
  } else if (destPath.startsWith("/") || leadsOut(destPath)) {
    yield ["/destPath", "must be a path inside the sandbox"];
  }
}

export function isOnHost(networks: readonly Network[]): boolean {
  return networks.every(({ mode }) => mode === "host");
}

export function* networkProblems(
  networks: readonly Network[],
  engine: "DOCKER" | "MESOS",
): Problems {
  const mistake = networkMistake(networks);
  if (mistake !== undefined) {
    yield ["/networks", mistake];
  } else if (networks.length > TASK_NETWORKS_MAX) {
    yield ["/networks", `must not have more than ${TASK_NETWORKS_MAX} networks`];
  } else if (engine === "DOCKER" && networks.length > 1) {
    yield [
      "",
      "may only specify a single container network when using the Docker container engine",
    ];
  }
}

function networkMistake(networks: readonly Network[]): string | undefined {
  for (const network of networks) {
    const { mode, name, project, labels = {} } = network;
    const mistake = segmentsMistake(network);
    if (mistake) return mistake;
    if (project && name !== PRIVATE_NETWORK) return `can name a project only on ${PRIVATE_NETWORK}`;
    if (name === PRIVATE_NETWORK && networks.length > 1)
      return `cannot combine ${PRIVATE_NETWORK} with other networks; remove them`;
    if (mode !== "container" && networks.length > 1) {
      return "May specify a single host network, single bridge network, or else 1-to-n container networks";
    }
    if (mode === "host" && (name || Object.keys(labels).length > 0)) {
      return "Host networks may not have names or labels";
    }
    if (mode === "container/bridge" && name) return "Bridge networks may not have names";
    if (mode === "container" && !name) {
      return "Network name must be specified when container network is selected.";
    }
  }
  const isRepeated = hasDuplicates(networks.map(({ name }) => name));
  return isRepeated ? "Duplicate networks are not allowed" : undefined;
}
