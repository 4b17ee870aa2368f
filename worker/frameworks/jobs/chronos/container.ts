/** Translates containers between Chronos' form and the model's. */

import type { Job } from "../../../protocol/jobs/job.ts";
import type { Labels } from "../../../protocol/services/task-fields.ts";
import { DRIVER_OPTION } from "../../task/container-rules.ts";
import { DOCKER_NETWORKS } from "../../task/docker-parameters.ts";
import { networkInfos as infosOf } from "../../task/networks.ts";
import { isOnHost } from "../../task/task-rules.ts";
import type { ChronosContainer } from "./schema.ts";

type Pairs = ChronosContainer["parameters"];

/** The result is not checked yet. */
export function containerFields(given: ChronosContainer | undefined) {
  if (given === undefined) return { container: undefined, networks: undefined };
  const { type, image, forcePullImage, parameters, networkInfos } = given;
  const networks = networksOf(given);
  const portMappings = networkInfos.flatMap(({ name, portMappings: own }) =>
    own.map((each) => ({
      ...each,
      hostPort: +each.hostPort,
      containerPort: +each.containerPort,
      ...(networks && networks.length > 1 && { networkNames: [name] }),
    })),
  );
  const volumes = given.volumes.map(
    ({ containerPath, hostPath, mode = "RW", external }, index) => ({
      containerPath,
      mode,
      // A volume without a source is scratch space, and a relative path lies in the sandbox.
      hostPath: external ? undefined : hostPath || `volume-${index}`,
      external: external && {
        name: external.name,
        provider: "dvdi",
        options: { ...labelsOf(external.options), [DRIVER_OPTION]: external.provider },
      },
    }),
  );
  const docker = { image, forcePullImage, parameters };
  return {
    container: { type, docker, volumes, ...(portMappings.length > 0 && { portMappings }) },
    networks,
  };
}

export function shownContainer({ container, networks }: Job): ChronosContainer | undefined {
  if (container?.docker === undefined) return undefined;
  const { image, forcePullImage, parameters } = container.docker;
  const volumes = container.volumes.filter(({ secret }) => secret === undefined);
  const isDocker = container.type === "DOCKER";
  return {
    type: container.type,
    image,
    network: isDocker ? DOCKER_NETWORKS[networks[0]?.mode ?? "host"] : "HOST",
    networkName: isDocker ? networks[0]?.name : undefined,
    networkInfos: (isDocker ? [] : (infosOf(networks, []) ?? [])).map(({ name = "", labels }) => ({
      name,
      labels: (labels?.labels ?? []).map(({ key, value = "" }) => ({ key, value })),
      portMappings: [],
    })),
    volumes: volumes.map(({ hostPath, containerPath, mode, external }) => ({
      hostPath,
      containerPath,
      mode,
      external: external && {
        name: external.name,
        provider: external.options[DRIVER_OPTION] ?? "",
        options: [],
      },
    })),
    forcePullImage,
    parameters: [...parameters],
  };
}

/** Whether Chronos' clients see only a part of the job's container. */
export function hasHiddenParts({ container, chronos, networks }: Job): boolean {
  if (chronos?.sent?.container) return false;
  if (container === undefined) return !isOnHost(networks);
  const { docker, linuxInfo, portMappings, volumes } = container;
  const parts = [!docker, docker?.privileged, docker?.pullConfig, linuxInfo, portMappings?.length];
  return parts.some(Boolean) || volumes.some(({ secret }) => secret);
}

function networksOf({ type, network, networkName, networkInfos }: ChronosContainer) {
  const named = networkInfos.map(({ name, labels }) => ({ name, labels: labelsOf(labels) }));
  if (networkName && !named.some(({ name }) => name === networkName)) {
    named.push({ name: networkName, labels: {} });
  }
  // Mesos reads `network` only for Docker, and Docker reads the names only for USER.
  if (type === "MESOS") return named.length > 0 ? named : undefined;
  if (network === "USER") return named.length > 0 ? named : [{ mode: "container" }];
  return network === "BRIDGE" ? [{ mode: "container/bridge" }] : undefined;
}

function labelsOf(pairs: Pairs): Labels {
  return Object.fromEntries(pairs.map(({ key, value }) => [key, value]));
}
