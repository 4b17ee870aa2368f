/** The rules for a pod alone. */

import type { Pod, PodContainer, PodEndpoint, PodVolume } from "../../../protocol/services/pod.ts";
import { constraintsOf } from "../../../protocol/services/run-spec.ts";
import type { Variables } from "../../../protocol/services/task-fields.ts";
import {
  linuxProblems,
  mountPointProblems,
  persistentProblems,
  pullConfigProblems,
  secretVolumeProblems,
} from "../../task/container-rules.ts";
import { networkNamesProblem } from "../../task/networks.ts";
import { below, eachBelow, hasDuplicates, type Problems } from "../../task/refusal.ts";
import {
  artifactProblems,
  isOnHost,
  networkProblems,
  placementProblems,
  variableProblems,
} from "../../task/task-rules.ts";
import { checkProblems, probeProblems } from "./check-rules.ts";
import { ID_LENGTH } from "./shared-schema.ts";

export function* podProblems(pod: Pod): Problems {
  const { containers, volumes } = pod;
  const endpoints = containers.flatMap((container) => container.endpoints);
  const mounted = new Set(
    containers.flatMap(({ volumeMounts }) => volumeMounts.map(({ name }) => name)),
  );
  yield* networkProblems(pod.networks, "MESOS");
  yield* environmentProblems(pod.environment, pod);
  yield* below("/scheduling/placement", placementProblems(constraintsOf(pod)));
  if (pod.linuxInfo?.seccomp)
    yield ["/linuxInfo/seccomp", "is only supported in the pod's containers"];
  if (pod.linuxInfo?.ipcInfo?.shmSize !== undefined)
    yield ["/linuxInfo/ipcInfo/shmSize", "is only supported in the pod's containers"];
  yield* eachBelow("/containers", containers, (container) => containerProblems(container, pod));
  yield* eachBelow("/volumes", volumes, (volume) => volumeProblems(volume, pod, mounted));
  if (hasDuplicates(containers.map(({ name }) => name)))
    yield ["/containers", "container names must be unique"];
  if (hasDuplicates(volumes.map(({ name }) => name)))
    yield ["/volumes", "volume names must be unique"];
  if (hasDuplicates(endpoints.map(({ name }) => name)))
    yield ["", "endpoint names must be unique across all containers"];
  if (hasDuplicates(endpoints.map(({ hostPort }) => hostPort)))
    yield ["", "host ports must be unique across all containers"];
  if (!isOnHost(pod.networks) && hasDuplicates(endpoints.map(({ containerPort }) => containerPort)))
    yield ["", "container ports must be unique across all containers"];
}

function* environmentProblems(variables: Variables, { secrets }: Pod): Problems {
  yield* below("/environment", variableProblems(variables, secrets));
  for (const name of Object.keys(variables)) {
    if (/^[A-Za-z_]\w{0,253}$/.test(name)) continue;
    yield [
      `/environment/${name}`,
      "must contain only alphanumeric chars or underscore, must not begin with a number, and must be 254 chars or less",
    ];
  }
}

function* containerProblems(container: PodContainer, pod: Pod): Problems {
  const { name, exec, image, endpoints, volumeMounts } = container;
  if (pod.id.length + name.length > ID_LENGTH) {
    yield ["/name", `must not be longer than ${ID_LENGTH} characters together with the pod's ID`];
  }
  if (exec === undefined && image === undefined) yield ["", "must have an exec or an image"];
  if (image !== undefined) yield* below("/image", pullConfigProblems(image, pod.secrets));
  yield* eachBelow("/endpoints", endpoints, (endpoint) => endpointProblems(endpoint, pod));
  yield* environmentProblems(container.environment, pod);
  yield* below("/healthCheck", probeProblems(container.healthCheck, endpoints));
  yield* below("/check", checkProblems(container.check, endpoints));
  yield* eachBelow("/artifacts", container.artifacts, artifactProblems);
  yield* linuxProblems(container.linuxInfo);
  yield* below("/volumeMounts", mountPointProblems(volumeMounts.map(({ mountPath }) => mountPath)));
  const known = new Set(pod.volumes.map((volume) => volume.name));
  for (const [index, mount] of volumeMounts.entries()) {
    if (!known.has(mount.name))
      yield [`/volumeMounts(${index})/name`, "Referenced Volume in VolumeMount should exist"];
  }
}

function* endpointProblems(endpoint: PodEndpoint, { networks }: Pod): Problems {
  const { containerPort, networkNames = [], protocol } = endpoint;
  if (isOnHost(networks)) {
    const notOnHost = "is not allowed when using host-mode networking";
    if (containerPort !== undefined) yield ["/containerPort", notOnHost];
    if (networkNames.length > 0) yield ["/networkNames", notOnHost];
  } else {
    if (containerPort === undefined)
      yield ["/containerPort", "is required when using container-mode networking"];
    const problem = networkNamesProblem(endpoint, networks);
    if (problem !== undefined) yield ["/networkNames", problem];
  }
  if (protocol.length === 0) yield ["/protocol", "must not be empty"];
  if (hasDuplicates(protocol))
    yield ["/protocol", "Duplicate protocols within the same endpoint are not allowed"];
}

/** What the sandbox of a group's executor holds beside the persistent volumes. */
const SANDBOX_NAMES = ["containers", "tasks", "volumes", "stdout", "stderr"];

function* volumeProblems(
  { name, host, persistent, secret }: PodVolume,
  pod: Pod,
  mounted: ReadonlySet<string>,
): Problems {
  if ([host, persistent, secret].filter(Boolean).length > 1)
    yield ["", "must have at most one of host, persistent and secret"];
  if (!mounted.has(name)) yield ["", "volume must be referenced by at least one container"];
  yield* secretVolumeProblems(secret, pod.secrets);
  if (persistent === undefined) return;
  if (SANDBOX_NAMES.includes(name)) yield ["/name", "is already in use in the pod's sandbox"];
  yield* below("/persistent", persistentProblems(persistent));
}
