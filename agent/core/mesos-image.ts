/**
 * The image of a container of type MESOS: what its file system is made of, and what the command is
 * where the task leaves it to the image. Sources: include/mesos/v1/mesos.proto (Image),
 * docs/container-image.md.
 */

import { containerAbilities, lackOf, needsDocker } from "../../worker/protocol/agents/abilities.ts";
import { imageName } from "../../worker/protocol/docker/image-name.ts";
import { imageOverrides } from "../../worker/protocol/docker/image-overrides.ts";
import type { AgentLimits } from "../../worker/protocol/rimrock/checks.ts";
import { BRIDGE_NETWORK } from "../../worker/protocol/tasks/networks.ts";
import { referencesOf, type SecretHolder } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerSpec } from "../containerizer/containerizer.ts";
import { DOCKER_SANDBOX } from "../containerizer/docker/spec.ts";
import type { ImageSpec } from "../containerizer/images/spec.ts";
import {
  credentialsObstacle,
  credentialsOf,
  type DockerSource,
  dockerCommand,
  dockerEnvironment,
  dockerPart,
} from "./docker-spec.ts";

const DEFAULT_DIRECTORY = "rimrock.default-workdir";

/** The sentence says what the task has to change; undefined: nothing. */
export function imageObstacle({ type, docker }: mesos.Image): string | undefined {
  if (type !== "DOCKER") {
    return "images of type APPC are not supported; use type DOCKER, which also covers OCI images";
  }
  if (docker === undefined)
    return "an image of type DOCKER needs `docker`, the field with the image's name";
  if (!imageName(docker.name).ok) {
    return `'${docker.name}' is not a valid image name; use the form registry.example.com/team/image:tag`;
  }
  return credentialsObstacle(docker);
}

/**
 * An agent without Docker runs the image of a DOCKER container itself, if nothing else in the
 * container needs Docker. Returns the same task otherwise.
 */
export function withoutDocker(task: mesos.TaskInfo, limits: AgentLimits = {}): mesos.TaskInfo {
  const { container } = task;
  if (container?.type !== "DOCKER" || !limits.lacks_docker || limits.lacks_images) return task;
  if (container.docker === undefined || needsDocker(container) || !dockerPart(task).ok) return task;
  if (lackOf(limits, containerAbilities(container)) !== undefined) return task;
  const { docker, mesos: login, ...rest } = container;
  const image: mesos.Image = {
    type: "DOCKER",
    docker: { ...login?.image?.docker, name: docker.image },
    cached: docker.force_pull_image !== true,
  };
  // Docker starts an image without a working directory in its root. The stored task must say so.
  const kept = { image: docker.image, parameters: [{ key: DEFAULT_DIRECTORY, value: "/" }] };
  const bridged = docker.network === "BRIDGE" && {
    network_infos: [{ name: BRIDGE_NETWORK, port_mappings: docker.port_mappings }],
  };
  return {
    ...task,
    container: { ...rest, ...bridged, type: "MESOS", mesos: { image }, docker: kept },
  };
}

/** The parts of a spec that an image overrides. The task has passed `launchObstacle`. */
export function imageParts(
  source: DockerSource,
  environment: Readonly<Record<string, string>>,
): Pick<ContainerSpec, "image" | "command" | "environment"> | undefined {
  const image = imageOf(source.container);
  if (image === undefined) return undefined;
  return {
    image,
    command: dockerCommand(source.command),
    environment: { ...dockerEnvironment(environment, source), ...placesOf(source) },
  };
}

/** Whether the launch needs a fetch first. A fetch is safe to repeat after a crash. */
export function hasToFetch(task: SecretHolder): boolean {
  const hasUris = (task.command?.uris?.length ?? 0) > 0;
  return hasUris || imageOf(task.container) !== undefined || referencesOf(task).length > 0;
}

/** The image in the containerizer's terms. */
export function imageOf(container: mesos.ContainerInfo | undefined): ImageSpec | undefined {
  const image = container?.type === "MESOS" ? container.mesos?.image : undefined;
  if (image?.docker === undefined) return undefined;
  const { docker, cached = true } = image;
  const credentials = credentialsOf(docker);
  const directory = container?.docker?.parameters?.find(({ key }) => key === DEFAULT_DIRECTORY);
  const overrides = imageOverrides(container?.docker?.parameters);
  return {
    name: docker.name,
    cached,
    ...(credentials !== undefined && { credentials }),
    ...(directory && { defaultDirectory: directory.value }),
    ...(overrides.ok && overrides.value && { overrides: overrides.value }),
  };
}

export function hasImage(container: mesos.ContainerInfo | undefined): boolean {
  return container?.type === "DOCKER" || container?.mesos?.image !== undefined;
}

/** The sandbox as the container sees it, unless the task says otherwise. */
function placesOf({ command }: DockerSource): Readonly<Record<string, string>> {
  const isNamed = command?.environment?.variables?.some(({ name }) => name === "MESOS_SANDBOX");
  return isNamed === true ? {} : { MESOS_SANDBOX: DOCKER_SANDBOX };
}
