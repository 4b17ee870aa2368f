/**
 * The parameters of an image that is to run with Docker's defaults: as PID 1, and with Docker's
 * capabilities, seccomp filter and masked paths. That needs an OCI runtime. An agent without one
 * runs the image as any other, unless it also has one of the parameters in `runtimeNeedOf`.
 */

import { err, ok, type Result } from "../../std/result.ts";
import { DEFAULT_CAPABILITIES } from "../tasks/linux-capabilities.ts";
import type * as mesos from "../v1/mesos.ts";

/** Follows `AS_DOCKER`. Without it, none of the parameters below has an effect. */
export const DOCKER_DEFAULTS: mesos.Parameter = { key: "rimrock.docker-defaults", value: "" };

/** Under strict isolation, a tenant's container has only `DEFAULT_CAPABILITIES`. */
export const DOCKER_CAPABILITIES: typeof DEFAULT_CAPABILITIES = [
  ...DEFAULT_CAPABILITIES,
  "NET_RAW",
  "MKNOD",
];

export interface HostDevice {
  /** A device, or a directory of devices. */
  readonly hostPath: string;
  readonly path: string;
  /** Some of the letters "rwm". */
  readonly access: string;
}

export interface DockerDefaults {
  readonly hasInit: boolean;
  readonly isPrivileged: boolean;
  readonly hasTerminal: boolean;
  /** Its standard input stays open, and empty. */
  readonly hasInput: boolean;
  readonly noNewPrivileges: boolean;
  /** In upper case and without `CAP_`, or ALL. */
  readonly droppedCapabilities: readonly string[];
  /** Names in the image, or numbers. */
  readonly groups: readonly string[];
  readonly sysctls: readonly { readonly name: string; readonly value: string }[];
  readonly devices: readonly HostDevice[];
}

const FLAG = [/^(?:true|false|)$/, "true"] as const;
/** The settings that belong to a network or IPC namespace. All others would change the machine. */
const SYSCTL =
  /(?:net|fs\.mqueue)(?:\.[\w-]+)+|kernel\.(?:msg(?:max|mnb|mni)|sem|shm(?:all|max|mni|_rmid_forced))/;
const DEVICE = /\/dev(?:\/[\w+@=,-][\w+@=,.-]*)+/;

const FORMS: Readonly<Record<string, readonly [pattern: RegExp, example: string]>> = {
  init: FLAG,
  privileged: FLAG,
  tty: FLAG,
  interactive: FLAG,
  "security-opt": [
    /^(?:seccomp[:=]unconfined|no-new-privileges(?:[:=]true)?)$/,
    "no-new-privileges",
  ],
  "cap-drop": [/^(?:CAP_)?(\w+)$/i, "NET_RAW"],
  "group-add": [/^[\w.-]+$/, "video"],
  sysctl: [new RegExp(`^(${SYSCTL.source})=([\\w \\t.:,-]+)$`), "net.core.somaxconn=1024"],
  device: [
    new RegExp(`^(${DEVICE.source})/?(?::(${DEVICE.source})/?)?(?::([rwm]{1,3}))?$`),
    "/dev/fuse:/dev/fuse:rwm",
  ],
};

export function isDockerDefault({ key }: mesos.Parameter): boolean {
  return Object.hasOwn(FORMS, key);
}

/** Undefined without `DOCKER_DEFAULTS`. The error is a clause. */
export function dockerDefaults(
  parameters: readonly mesos.Parameter[],
): Result<DockerDefaults | undefined, string> {
  if (!parameters.some(({ key }) => key === DOCKER_DEFAULTS.key)) return ok(undefined);
  const found = matchParameters(parameters, FORMS);
  if (!found.ok) return found;
  const all = found.value;
  const isSet = (key: string): boolean => (all(key).at(-1)?.[0] ?? "false") !== "false";
  return ok({
    hasInit: isSet("init"),
    isPrivileged: isSet("privileged"),
    hasTerminal: isSet("tty"),
    hasInput: isSet("interactive"),
    noNewPrivileges: all("security-opt").some(([option]) => option.startsWith("no-new")),
    droppedCapabilities: all("cap-drop").map(([, name = ""]) => name.toUpperCase()),
    groups: all("group-add").map(([name]) => name),
    sysctls: all("sysctl").map(([, name = "", value = ""]) => ({ name, value })),
    devices: all("device").map(([, hostPath = "", path = hostPath, access = "rwm"]) => ({
      hostPath,
      path,
      access,
    })),
  });
}

/** Checks the parameters that have a form, and finds them by key. The error is a clause. */
export function matchParameters(
  parameters: readonly mesos.Parameter[],
  forms: typeof FORMS,
): Result<(key: string) => readonly RegExpExecArray[], string> {
  const found = new Map<string, RegExpExecArray[]>();
  for (const { key, value } of parameters) {
    const [pattern, example] = (Object.hasOwn(forms, key) && forms[key]) || [];
    if (pattern === undefined) continue;
    const match = pattern.exec(value);
    if (!match)
      return err(`the Docker parameter '${key}' cannot be '${value}'; write one like ${example}`);
    found.set(key, [...(found.get(key) ?? []), match]);
  }
  return ok((key) => found.get(key) ?? []);
}

/** The first parameter that cannot take effect without an OCI runtime. */
export function runtimeNeedOf(asked: DockerDefaults | undefined): string | undefined {
  if (asked?.isPrivileged) return "privileged";
  if (asked?.devices.length) return "device";
  if (asked?.sysctls.length) return "sysctl";
  return asked?.groups.length ? "group-add" : undefined;
}
