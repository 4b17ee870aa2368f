/** From the fields of an accepted definition to a ContainerInfo. */

import {
  type Ability,
  containerAbilities,
  hasRuntime,
  uriAbilities,
} from "../../protocol/agents/abilities.ts";
import { isProjectArchive } from "../../protocol/files/project-files.ts";
import type { AgentLimits } from "../../protocol/rimrock/checks.ts";
import { isPartial, type Port } from "../../protocol/services/run-spec.ts";
import type {
  Docker,
  LinuxInfo,
  Secrets,
  TaskFields,
  Volume,
} from "../../protocol/services/task-fields.ts";
import type { Confinable } from "../../protocol/tasks/isolation.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { assert } from "../../std/assert.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import { DRIVER_OPTION } from "./container-rules.ts";
import { dockerNetwork, passedParameters } from "./docker-parameters.ts";
import { mappingsOf, networkInfos } from "./networks.ts";
import {
  mayUseOwnRuntime,
  ownParameters,
  ownRuntimeFields,
  usesOwnRuntime,
} from "./own-runtime.ts";
import { type BoundPort, bindAnyPorts } from "./ports.ts";
import { isOnHost } from "./task-rules.ts";

/** `agent`: the limits of the agent that gets the task, once that is known. */
export function containerInfo(
  task: TaskFields,
  taskId: string,
  ports: readonly BoundPort[],
  agent?: AgentLimits,
): mesos.ContainerInfo | undefined {
  const { container, secrets, tty } = task;
  if (container === undefined && !tty && isOnHost(task.networks)) return undefined;
  const docker = container?.docker;
  const volumes = container?.volumes.flatMap((volume) => volumeOf(volume, secrets) ?? []);
  const isTranslated =
    usesOwnRuntime(task) || (agent?.lacks_docker && hasRuntime(agent) && mayUseOwnRuntime(task));
  if (container?.type !== "DOCKER" || docker === undefined || isTranslated) {
    return withoutUndefined<mesos.ContainerInfo>({
      type: "MESOS",
      volumes,
      mesos: docker && { image: imageOf(docker, secrets) },
      docker:
        docker && task.dockerDefaults
          ? { image: docker.image, parameters: ownParameters(docker, task) }
          : undefined,
      linux_info: container?.linuxInfo && linuxInfoOf(container.linuxInfo),
      network_infos: networkInfos(task.networks, ports),
      tty_info: tty ? {} : undefined,
      ...(docker && isTranslated && ownRuntimeFields(docker, task)),
    });
  }
  const { network, name } = dockerNetwork(task);
  return {
    type: "DOCKER",
    volumes,
    docker: {
      image: docker.image,
      network,
      port_mappings:
        isOnHost(task.networks) || network === "HOST" || network === "NONE"
          ? []
          : ports.flatMap(mappingsOf),
      privileged: docker.privileged,
      force_pull_image: docker.forcePullImage,
      parameters: [...passedParameters(docker), { key: "label", value: `MESOS_TASK_ID=${taskId}` }],
    },
    ...(name && { network_infos: [{ name }] }),
    // DockerInfo has no field for a registry's credentials.
    ...(docker.pullConfig && { mesos: { image: imageOf(docker, secrets) } }),
  };
}

/** What an agent must be able to do for the task's container and its downloads. */
export function taskAbilities(
  task: TaskFields,
  ports: readonly Port[],
  how: { readonly isExecutor: boolean },
): readonly Ability[] {
  const container = containerInfo(task, "", bindAnyPorts(ports));
  const abilities = [...containerAbilities(container, how), ...uriAbilities(task.fetch)];
  if (task.container?.volumes.some((it) => isPartial(it) || isProjectArchive(it.hostPath)))
    abilities.push("projects");
  if (how.isExecutor || !mayUseOwnRuntime(task)) return abilities;
  const bridged: Ability[] = container?.docker?.network === "BRIDGE" ? ["bridged_image"] : [];
  return abilities.flatMap((it) => (it === "docker" ? ["any_runtime", ...bridged] : it));
}

/** What strict isolation checks of the task. */
export function confinableOf(task: TaskFields): Confinable {
  const container = containerInfo(task, "", []);
  // The agent would reject a mount inside another only at the launch.
  const shared = (task.container?.volumes ?? []).flatMap(
    ({ shared, containerPath, mode = "RW" }) =>
      shared ? { container_path: containerPath, mode } : [],
  );
  const volumes = [...(container?.volumes ?? []), ...shared];
  return { command: { user: task.user }, container: container && { ...container, volumes } };
}

export function secretOf(declared: string, secrets: Secrets): mesos.Secret {
  const [name, ...key] = secrets[declared]?.source.split(":") ?? [];
  assert(name !== undefined, "an accepted definition declares the secrets that it uses");
  return { type: "REFERENCE", reference: { name, ...(key.length > 0 && { key: key.join(":") }) } };
}

function imageOf({ image, pullConfig, forcePullImage }: Docker, secrets: Secrets): mesos.Image {
  const config = pullConfig && { config: secretOf(pullConfig.secret, secrets) };
  return { type: "DOCKER", docker: { name: image, ...config }, cached: !forcePullImage };
}

/** Undefined for a persistent volume, which is one of the task's resources. */
export function volumeOf(volume: Volume, secrets: Secrets): mesos.Volume | undefined {
  const { containerPath: container_path, mode = "RO", hostPath, external, secret } = volume;
  if (hostPath !== undefined) return { container_path, mode, host_path: hostPath };
  if (secret !== undefined) {
    return {
      container_path,
      mode: "RO",
      source: { type: "SECRET", secret: secretOf(secret, secrets) },
    };
  }
  if (external === undefined) return undefined;
  const docker_volume = { name: external.name, driver: external.options[DRIVER_OPTION] };
  return { container_path, mode, source: { type: "DOCKER_VOLUME", docker_volume } };
}

export function linuxInfoOf({ seccomp, ipcInfo }: LinuxInfo): mesos.LinuxInfo {
  return withoutUndefined({
    seccomp:
      seccomp &&
      (seccomp.unconfined ? { unconfined: true } : { profile_name: seccomp.profileName }),
    ipc_mode: ipcInfo?.mode,
    shm_size: ipcInfo?.shmSize,
  });
}
