/**
 * Maps DockerInfo's parameters (long flags of `docker run`) to the Engine's create call. Unknown
 * flags are refused by name, as are flags that conflict with the agent's own settings. Flags that
 * weaken isolation need the operator's permission.
 */

import { err, ok, type Result } from "../../std/result.ts";
import type * as mesos from "../v1/mesos.ts";

/** Fields of the Engine's create request, as the flags of `docker run` set them. */
export interface DockerOverrides {
  readonly config: Readonly<Record<string, unknown>>;
  readonly hostConfig: Readonly<Record<string, unknown>>;
  /** For the container's only network. */
  readonly endpoint: Readonly<Record<string, unknown>>;
  /** Like "linux/arm64". */
  readonly platform?: string;
}

interface ReadParameters {
  readonly overrides: DockerOverrides;
  /** Like "the parameter 'cap-add'". */
  readonly privileges: readonly string[];
}

interface Draft {
  readonly config: Record<string, unknown>;
  readonly hostConfig: Record<string, unknown>;
  readonly endpoint: Record<string, unknown>;
  platform?: string;
}

type Place = "config" | "hostConfig" | "endpoint";

/** Makes a member's new value from a parameter's. The error says what a valid value looks like. */
type Parser = (value: string, before: unknown) => Result<unknown, string>;

interface Flag {
  readonly set: (draft: Draft, value: string) => Result<unknown, string>;
  /** Whether this value takes isolation away. */
  readonly isPrivileged?: (value: string) => boolean;
}

/** The error is a clause about the first invalid parameter. */
export function readParameters(
  parameters: readonly mesos.Parameter[],
): Result<ReadParameters, string> {
  const draft: Draft = { config: {}, hostConfig: {}, endpoint: {} };
  const privileges: string[] = [];
  for (const { key, value } of parameters) {
    const why = Object.hasOwn(refused, key) ? refused[key] : undefined;
    if (why !== undefined) return err(`the Docker parameter '${key}' is not allowed: ${why}`);
    const flag = Object.hasOwn(flags, key) ? flags[key] : undefined;
    if (flag === undefined) {
      return err(`unknown Docker parameter '${key}'; use the long name of a \`docker run\` flag`);
    }
    const done = flag.set(draft, value);
    if (!done.ok) return err(`the Docker parameter '${key}' cannot be '${value}': ${done.error}`);
    if (flag.isPrivileged?.(value) === true) privileges.push(`the Docker parameter '${key}'`);
  }
  return ok({ overrides: draft, privileges });
}

const RESOURCES = "it is set from the task's resources; request more resources, or set `limits`";
const STREAMS =
  "tasks have no stdin, and their output is written to files that `rimrock logs` reads";
const NETWORK = "use the `network` and `network_infos` fields instead";
const RESTARTS = "the task's scheduler (framework) restarts tasks, not Docker";
const CHECKS = "use the `health_check` field instead";

/** The parameters that a task may not set, each with the reason. */
const refused: Readonly<Record<string, string>> = {
  name: "the agent sets the name, and uses it to find the container",
  rm: "the agent removes the container after reporting its exit",
  detach: STREAMS,
  attach: STREAMS,
  interactive: STREAMS,
  "sig-proxy": STREAMS,
  "detach-keys": STREAMS,
  tty: "tasks have no terminal; use `rimrock exec -it` to get one",
  restart: RESTARTS,
  memory: RESOURCES,
  "kernel-memory": RESOURCES,
  cpus: RESOURCES,
  "cpu-shares": RESOURCES,
  "cpu-period": RESOURCES,
  "cpu-quota": RESOURCES,
  "cpu-rt-period": RESOURCES,
  "cpu-rt-runtime": RESOURCES,
  gpus: RESOURCES,
  publish: "use the `port_mappings` field instead",
  "publish-all": "use the `port_mappings` field instead",
  network: NETWORK,
  net: NETWORK,
  link: "it gives access to another container; put both containers on a shared network instead",
  "link-local-ip": NETWORK,
  "volumes-from": "it gives access to another container; mount the same volume in both instead",
  mount: "use the `volumes` field instead",
  pull: "use the `force_pull_image` field instead",
  privileged: "use the `privileged` field instead",
  cidfile: "tasks may not write files on the host",
  "env-file": "tasks may not read files on the host; use the command's `environment` instead",
  "label-file": "tasks may not read files on the host; use `label` instead",
  "cgroup-parent": "the container would escape the resource limits that the agent sets",
  "oom-kill-disable": "a task that ran out of memory would hang without being reported",
  "health-cmd": CHECKS,
  "health-interval": CHECKS,
  "health-retries": CHECKS,
  "health-start-period": CHECKS,
  "health-start-interval": CHECKS,
  "health-timeout": CHECKS,
  isolation: "it applies only to Windows",
};

function setter(place: Place, member: string, parse: Parser = ok): Flag["set"] {
  return (draft, value) => {
    const parsed = parse(value, draft[place][member]);
    if (parsed.ok) draft[place][member] = parsed.value;
    return parsed;
  };
}

function appended(item: unknown, before: unknown): Result<unknown, never> {
  return ok([...(Array.isArray(before) ? before : []), item]);
}

function merged(members: object, before: unknown): Result<unknown, never> {
  return ok({ ...Object(before), ...members });
}

const flag: Parser = (value) =>
  ["true", "false", ""].includes(value) ? ok(value !== "false") : err("write true or false");

const whole: Parser = (value) =>
  /^-?\d{1,15}$/.test(value) ? ok(Number(value)) : err("write a whole number");

const UNITS: Readonly<Record<string, number>> = { b: 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30 };

const bytes: Parser = (value) => {
  const found = /^(-1|\d{1,12})([bkmg]?)b?$/i.exec(value);
  if (found === null) return err("write a size like 512m");
  return ok(Number(found[1]) * (UNITS[(found[2] || "b").toLowerCase()] ?? 1));
};

/** Collects `name<separator>value` in a map. */
function pairs(separator: string): Parser {
  return (value, before) => {
    const [name, ...rest] = value.split(separator);
    if (!name) return err(`write name${separator}value`);
    return merged({ [name]: rest.join(separator) }, before);
  };
}

function field(name: string): Parser {
  return (value, before) => merged({ [name]: value }, before);
}

const ulimit: Parser = (value, before) => {
  const found = /^([a-z]+)=(-?\d+)(?::(-?\d+))?$/.exec(value);
  if (found === null) return err("write a value like nofile=1024:2048");
  const [, name, soft, hard = soft] = found;
  return appended({ Name: name, Soft: Number(soft), Hard: Number(hard) }, before);
};

const device: Parser = (value, before) => {
  const [host, inside, permissions = "rwm"] = value.split(":");
  if (!host?.startsWith("/")) return err("write a value like /dev/fuse:/dev/fuse:rwm");
  const paths = { PathOnHost: host, PathInContainer: inside || host };
  return appended({ ...paths, CgroupPermissions: permissions }, before);
};

const exposedPort: Parser = (value, before) => {
  const found = /^(\d{1,5})(?:\/(tcp|udp|sctp))?$/.exec(value);
  if (found === null) return err("write a port like 8080/tcp");
  return merged({ [`${found[1]}/${found[2] ?? "tcp"}`]: {} }, before);
};

const logOption: Parser = (value, before) => {
  const at = value.indexOf("=");
  if (at < 1) return err("write name=value");
  const options = { ...Object(before).Config, [value.slice(0, at)]: value.slice(at + 1) };
  return merged({ Config: options }, before);
};

function setPlatform(draft: Draft, value: string): Result<void, string> {
  draft.platform = value;
  return ok(undefined);
}

const always = (): boolean => true;
const isShared = (value: string): boolean => value === "host" || value.startsWith("container:");
const isLoosened = (value: string): boolean => !/^no-new-privileges([:=]true)?$/.test(value);

const flags: Readonly<Record<string, Flag>> = {
  "add-host": { set: setter("hostConfig", "ExtraHosts", appended) },
  "blkio-weight": { set: setter("hostConfig", "BlkioWeight", whole) },
  "cap-add": { set: setter("hostConfig", "CapAdd", appended), isPrivileged: always },
  "cap-drop": { set: setter("hostConfig", "CapDrop", appended) },
  cgroupns: { set: setter("hostConfig", "CgroupnsMode"), isPrivileged: isShared },
  "cpuset-cpus": { set: setter("hostConfig", "CpusetCpus") },
  "cpuset-mems": { set: setter("hostConfig", "CpusetMems") },
  device: { set: setter("hostConfig", "Devices", device), isPrivileged: always },
  "device-cgroup-rule": {
    set: setter("hostConfig", "DeviceCgroupRules", appended),
    isPrivileged: always,
  },
  dns: { set: setter("hostConfig", "Dns", appended) },
  "dns-opt": { set: setter("hostConfig", "DnsOptions", appended) },
  "dns-option": { set: setter("hostConfig", "DnsOptions", appended) },
  "dns-search": { set: setter("hostConfig", "DnsSearch", appended) },
  domainname: { set: setter("config", "Domainname") },
  // One program, which gets the command's arguments. An empty value clears the image's entrypoint.
  entrypoint: { set: setter("config", "Entrypoint", (value) => ok([value])) },
  env: { set: setter("config", "Env", appended) },
  expose: { set: setter("config", "ExposedPorts", exposedPort) },
  "group-add": { set: setter("hostConfig", "GroupAdd", appended) },
  hostname: { set: setter("config", "Hostname") },
  init: { set: setter("hostConfig", "Init", flag) },
  ip: { set: setter("endpoint", "IPAMConfig", field("IPv4Address")) },
  ip6: { set: setter("endpoint", "IPAMConfig", field("IPv6Address")) },
  ipc: { set: setter("hostConfig", "IpcMode"), isPrivileged: isShared },
  label: { set: setter("config", "Labels", pairs("=")) },
  "log-driver": { set: setter("hostConfig", "LogConfig", field("Type")) },
  "log-opt": { set: setter("hostConfig", "LogConfig", logOption) },
  "mac-address": { set: setter("config", "MacAddress") },
  "memory-reservation": { set: setter("hostConfig", "MemoryReservation", bytes) },
  "memory-swap": { set: setter("hostConfig", "MemorySwap", bytes) },
  "memory-swappiness": { set: setter("hostConfig", "MemorySwappiness", whole) },
  "net-alias": { set: setter("endpoint", "Aliases", appended) },
  "network-alias": { set: setter("endpoint", "Aliases", appended) },
  "no-healthcheck": { set: setter("config", "Healthcheck", () => ok({ Test: ["NONE"] })) },
  "oom-score-adj": {
    set: setter("hostConfig", "OomScoreAdj", whole),
    isPrivileged: (value) => value.startsWith("-"),
  },
  pid: { set: setter("hostConfig", "PidMode"), isPrivileged: isShared },
  "pids-limit": { set: setter("hostConfig", "PidsLimit", whole) },
  platform: { set: setPlatform },
  "read-only": { set: setter("hostConfig", "ReadonlyRootfs", flag) },
  runtime: { set: setter("hostConfig", "Runtime") },
  "security-opt": { set: setter("hostConfig", "SecurityOpt", appended), isPrivileged: isLoosened },
  "shm-size": { set: setter("hostConfig", "ShmSize", bytes) },
  "stop-signal": { set: setter("config", "StopSignal") },
  "stop-timeout": { set: setter("config", "StopTimeout", whole) },
  "storage-opt": { set: setter("hostConfig", "StorageOpt", pairs("=")) },
  sysctl: { set: setter("hostConfig", "Sysctls", pairs("=")) },
  tmpfs: { set: setter("hostConfig", "Tmpfs", pairs(":")) },
  ulimit: { set: setter("hostConfig", "Ulimits", ulimit) },
  user: { set: setter("config", "User") },
  userns: { set: setter("hostConfig", "UsernsMode"), isPrivileged: isShared },
  uts: { set: setter("hostConfig", "UTSMode"), isPrivileged: isShared },
  volume: { set: setter("hostConfig", "Binds", appended) },
  "volume-driver": { set: setter("hostConfig", "VolumeDriver") },
  workdir: { set: setter("config", "WorkingDir") },
};
