/** Converts what a Compose service says about its image and container. */

import { storedDigestOf } from "../../worker/protocol/files/blobs.ts";
import type { Build } from "../../worker/protocol/files/image-build.ts";
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { ENTRYPOINT_ARGUMENTS } from "../../worker/protocol/services/one-off.ts";
import { SECRET_VERSIONS } from "../../worker/protocol/services/secret-uses.ts";
import type { Docker } from "../../worker/protocol/services/task-fields.ts";
import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { hostDevicesOf } from "./devices.ts";
import { type Conversion, idOf, replicasOf, type Service } from "./model.ts";
import { type Mounts, secretNameOf } from "./mounts.ts";

const SECURITY_LABEL = /^(?:apparmor|label)[:=]/;

type ContainerFields = Pick<AppFile, "container" | "dockerDefaults" | "args"> & {
  readonly build?: Build;
};
type Parameters = Docker["parameters"];

export function containerOf(
  conversion: Conversion,
  mounts: Mounts,
  imageSecret: unknown,
): ContainerFields {
  const { name, service, images, warn, reject } = conversion;
  const { entrypoint, command, privileged } = service;
  const { builder, reference, isPulledAtStart } = images.get(name) ?? {};
  const isStored = builder !== undefined || storedDigestOf(reference) !== undefined;
  if (service.pid && (isStored || service.network_mode !== "host")) {
    const advice = "remove it, or use network_mode: host and an image from a registry";
    reject("pid", `needs Docker, which cannot join the project's network; ${advice}`);
  }
  if (!isStored && !service.build && service.platform)
    warn("platform", "has no effect: an agent pulls the image for its own platform");
  if (service.security_opt?.some((option) => SECURITY_LABEL.test(option)))
    warn("security_opt", "AppArmor and SELinux options have no effect");
  const pulled = !builder && {
    image: reference,
    ...(isPulledAtStart && { forcePullImage: true }),
    ...(!isStored && imageSecret !== undefined && { pullConfig: { secret: String(imageSecret) } }),
  };
  const docker = { ...pulled, privileged, parameters: parametersOf(conversion, mounts) };
  return {
    build: builder && buildOf(conversion, builder),
    container: { type: "DOCKER", docker, volumes: mounts.volumes },
    dockerDefaults: true,
    args: [...(entrypoint?.slice(1) ?? []), ...(command ?? [])],
  };
}

function parametersOf(conversion: Conversion, mounts: Mounts): Parameters {
  const { name, project, service, secretVersions } = conversion;
  const versions = service.secrets
    .map(({ source }) => secretNameOf(project, source))
    .flatMap((secret) =>
      secret.startsWith(`${idOf(project.name)}/`) ? (secretVersions.get(secret) ?? "") : [],
    );
  const isOnlyWriter = mounts.hasData && replicasOf(service) <= 1;
  const entrypointArguments = (service.entrypoint?.length ?? 0) - 1;
  const parameters = {
    entrypoint: service.entrypoint && (service.entrypoint[0] ?? ""),
    workdir: service.working_dir,
    user: service.user,
    // RabbitMQ and others find their data by the hostname, which Docker keeps across restarts.
    hostname: service.hostname ?? (isOnlyWriter && !service.network_mode ? idOf(name) : undefined),
    "add-host": service.extra_hosts?.map((host) => host.replace("=", ":")).sort(),
    "stop-signal": service.stop_signal,
    "pids-limit": service.pids_limit ?? service.deploy?.resources?.limits?.pids,
    "shm-size": service.shm_size,
    ulimit: Object.entries(service.ulimits).map(
      ([name, limit]) => `${name}=${isObject(limit) ? `${limit.soft}:${limit.hard}` : limit}`,
    ),
    tmpfs: mounts.tmpfs,
    volume: mounts.imageFolders,
    "read-only": service.read_only,
    init: service.init,
    tty: service.tty || undefined,
    interactive: service.stdin_open || undefined,
    "group-add": service.group_add,
    sysctl: Object.entries(service.sysctls).map(([name, value]) => `${name}=${value}`),
    "cap-add": service.cap_add,
    "cap-drop": service.cap_drop,
    "security-opt": service.security_opt?.filter((option) => !SECURITY_LABEL.test(option)),
    ipc: service.ipc,
    pid: service.pid,
    device: hostDevicesOf(service),
    // A changed parameter restarts the service, which then gets the new value.
    label: [
      ...(versions.some(Boolean) ? [SECRET_VERSIONS + versions.join()] : []),
      ...(entrypointArguments > 0 ? [ENTRYPOINT_ARGUMENTS + entrypointArguments] : []),
    ],
  };
  return Object.entries(parameters).flatMap(([key, values]) =>
    [values ?? []].flat().map((value) => ({ key, value: String(value) })),
  );
}

function buildOf({ project, reject }: Conversion, { build, platform, image }: Service): Build {
  const { args = {}, secrets = [], tags, ssh, ...rest } = build ?? {};
  if (Object.values(build?.additional_contexts ?? {}).some((it) => it.startsWith("service:")))
    reject("build.additional_contexts", "service: is not supported; use stages of one Dockerfile");
  const renamed = Object.entries(rest).map(([key, value]) => [
    key.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    value,
  ]);
  return {
    ...Object.fromEntries(renamed),
    ...(platform && { platform }),
    ...(ssh && { ssh: ssh.map((key) => key.replace(": ", "=")) }),
    args: withoutUnset(args),
    // Another service's Dockerfile may start from this name.
    tags: [...(tags ?? []), ...(image && !image.includes("@") ? [image] : [])],
    secrets: secrets.map(({ source, target = source }) => {
      const { file, environment } = project.secrets[source] ?? {};
      return `id=${target},${file ? `src=${file}` : `env=${environment}`}`;
    }),
  };
}

/** Null marks a variable that is listed, but that the user's environment does not have. */
export function withoutUnset(
  variables: Readonly<Record<string, string | null>>,
): Record<string, string> {
  const all = Object.entries(variables);
  return Object.fromEntries(
    all.flatMap(([name, value]) => (value === null ? [] : [[name, value]])),
  );
}
