/**
 * The Docker parameters that the agent's own runtime applies to an image. A container of type MESOS
 * carries them in `docker.parameters`, behind `AS_DOCKER`; without that, the field has no effect.
 */

import { ok, type Result } from "../../std/result.ts";
import type * as mesos from "../v1/mesos.ts";
import { type DockerDefaults, dockerDefaults, matchParameters } from "./docker-defaults.ts";

export const AS_DOCKER: mesos.Parameter = { key: "rimrock.as-docker", value: "" };

export interface ImageOverrides {
  /** Empty removes the image's. Either way, the image's CMD no longer applies. */
  readonly entrypoint: string | undefined;
  readonly workdir: string | undefined;
  /** Replaces the image's USER. */
  readonly user: string | undefined;
  readonly stopSignal: string | undefined;
  readonly pidsLimit: number | undefined;
  readonly isReadOnly: boolean;
  /** Paths at which it gets a copy of the image's directory, which ends with the container. */
  readonly volumes: readonly string[];
  readonly hosts: readonly { readonly name: string; readonly address: string }[];
  readonly tmpfs: readonly { readonly path: string; readonly options: string }[];
  /** Set if it is to run with Docker's defaults. */
  readonly dockerDefaults?: DockerDefaults;
}

const TMPFS_OPTION = /rw|(?:no)?exec|nosuid|nodev|noatime|size=\d+[kmgKMG%]?|(?:mode|uid|gid)=\d+/;

/** Values reach mount(8) and /etc/hosts, so each must have exactly this form. */
const FORMS: Readonly<Record<string, readonly [pattern: RegExp, example: string]>> = {
  entrypoint: [/^[^\0]*$/, "/bin/sh"],
  workdir: [/^\/[^\0]*$/, "/app"],
  user: [/^[\w.-]*(?::[\w.-]*)?$/, "1000:1000"],
  volume: [/^\/[^:\0]+$/, "/app/node_modules"],
  "stop-signal": [/^\w+$/, "SIGINT"],
  "pids-limit": [/^(?:-1|\d{1,6})$/, "100"],
  "read-only": [/^(?:true|false|)$/, "true"],
  "add-host": [/^([\w.-]+)[:=]\[?([\da-fA-F.:]+|host-gateway)\]?$/, "db:10.0.0.7"],
  tmpfs: [
    new RegExp(`^(/[^:\\0]+)(?::((?:(?:${TMPFS_OPTION.source})(?:,|$))*))?$`),
    "/run:size=64m,mode=755",
  ],
};

export function isImageOverride({ key }: mesos.Parameter): boolean {
  return Object.hasOwn(FORMS, key);
}

/** Undefined without `AS_DOCKER`. The error is a clause. */
export function imageOverrides(
  parameters: readonly mesos.Parameter[] = [],
): Result<ImageOverrides | undefined, string> {
  if (parameters[0]?.key !== AS_DOCKER.key) return ok(undefined);
  const found = matchParameters(parameters, FORMS);
  if (!found.ok) return found;
  const defaults = dockerDefaults(parameters);
  if (!defaults.ok) return defaults;
  const all = found.value;
  const last = (key: string): string | undefined => all(key).at(-1)?.[0];
  const pids = Number(last("pids-limit"));
  return ok({
    entrypoint: last("entrypoint"),
    workdir: last("workdir"),
    user: last("user"),
    stopSignal: last("stop-signal"),
    pidsLimit: pids > 0 ? pids : undefined,
    isReadOnly: (last("read-only") ?? "false") !== "false",
    volumes: all("volume").map(([path]) => path),
    hosts: all("add-host").map(([, name = "", address = ""]) => ({ name, address })),
    tmpfs: all("tmpfs").map(([, path = "", options = ""]) => ({ path, options })),
    dockerDefaults: defaults.value,
  });
}

/** Undefined unless the agent's own runtime is to apply them, and they are valid. */
export function dockerDefaultsOf(
  container: mesos.ContainerInfo | undefined,
): DockerDefaults | undefined {
  const read = imageOverrides(container?.docker?.parameters);
  return read.ok ? read.value?.dockerDefaults : undefined;
}

/** For /etc/hosts. `gateway` is the machine's address as the container reaches it. */
export function hostsLines(overrides: ImageOverrides | undefined, gateway = "127.0.0.1"): string {
  const { hosts = [] } = overrides ?? {};
  return hosts
    .map(({ name, address }) => `${address === "host-gateway" ? gateway : address} ${name}\n`)
    .join("");
}
