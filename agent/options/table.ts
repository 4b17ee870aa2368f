/** The agent's options, each declared once with its help, its default and its parser. */

import { DEFAULT_PLUGIN_DIRECTORIES } from "../../worker/protocol/agents/packages.ts";
import { DEFAULT_ROUTER_PORT } from "../../worker/protocol/agents/router.ts";
import { DEFAULT_CAPABILITIES } from "../../worker/protocol/tasks/isolation.ts";
import { TUNNEL_PORT } from "../../worker/protocol/tasks/networks.ts";
import { formatDuration } from "../../worker/std/duration.ts";
import { parseCapabilities } from "../containerizer/cgroups/space/privileges.ts";
import { parseUserRange } from "../containerizer/cgroups/user-namespaces.ts";
import { DOCKER_DEFAULTS } from "../containerizer/docker/docker.ts";
import { containerizers, mesosContainerizerKinds } from "../containerizer/index.ts";
import { isolatorNames, parseIsolation } from "../containerizer/isolators.ts";
import {
  DEFAULT_BRIDGE_SUBNET,
  DEFAULT_PRIVATE_RANGE,
  parseMtu,
  parseSubnet,
} from "../containerizer/network/default-bridge.ts";
import { DEFAULT_CONFIG_DIRECTORY } from "../containerizer/network/networks.ts";
import { defaultExecutorTimes, EXECUTOR_REREGISTRATION_MAX_MS } from "../core/limits.ts";
import type { OptionSpec } from "./arguments.ts";
import * as values from "./values.ts";

export interface AgentOption extends OptionSpec {
  /** The default, as a user would write it. */
  readonly fallback?: string;
  /** Describes the default in the help, where `fallback` does not. */
  readonly otherwise?: string;
  /** The value is a path, so `file:///PATH` means that path instead of the file's content. */
  readonly isPath?: true;
  /** It may be given several times. Its text then has one value per line. */
  readonly isRepeated?: true;
  readonly parse?: (text: string, readFile: values.ReadFile) => values.Parsed<unknown>;
}

const DEFAULT_PORT = 5051;

export const agentOptions = {
  master: {
    placeholder: "URL",
    help: "URL of the cluster's control plane (the master). Required",
    parse: values.masterUrl,
  },
  join: {
    placeholder: "TOKEN",
    help: "Join token from `rimrock token create --kind join`. Needed only until the machine has joined",
    parse: values.joinToken,
  },
  header: {
    placeholder: "@FILE",
    help: "File of HTTP headers, one 'Name: value' per line, for an access proxy in front of the control plane. Also read from RIMROCK_HEADERS",
    isPath: true,
    isRepeated: true,
  },
  link: {
    placeholder: "KIND",
    help: "How to connect to the control plane: socket (WebSocket), poll (HTTP long polling), or auto (WebSocket, falling back to long polling)",
    fallback: "auto",
    parse: values.linkMode,
  },
  "work-dir": {
    placeholder: "DIR",
    help: "Directory for the agent's state, persistent volumes and task sandboxes (each task's working directory and logs). Each agent needs its own",
    otherwise: "/var/lib/rimrock-agent as root, else ~/.local/state/rimrock-agent",
    isPath: true,
    parse: values.path,
  },
  config: {
    placeholder: "FILE",
    help: 'JSON file that sets any of these options, like {"attributes": "rack:r1"}',
    isPath: true,
  },
  resources: {
    placeholder: "TEXT",
    help: "Resources that tasks can use, like 'cpus:4;mem:8192;ports:[31000-32000]' (mem and disk in MB), or as JSON. Resources that you omit are detected",
    otherwise: "detected from the machine",
  },
  "default-role": {
    placeholder: "ROLE",
    help: "Reserve resources for this role, unless --resources gives them another. Also applies to detected resources",
    otherwise: "*, which means unreserved",
    fallback: "*",
    parse: values.role,
  },
  attributes: {
    placeholder: "TEXT",
    help: "Labels of this machine for placement constraints, like 'rack:r1;zone:z1'",
    parse: values.attributes,
  },
  domain: {
    placeholder: "TEXT",
    help: "Fault domain of this machine as REGION/ZONE, like 'eu/eu-1'",
    parse: values.domain,
  },
  hostname: {
    placeholder: "NAME",
    help: "Hostname that the agent advertises to the cluster",
    otherwise: "the machine's hostname",
    parse: values.hostname,
  },
  ip: {
    placeholder: "IPV4",
    help: "IP address that the agent advertises, at which its tasks can be reached",
    otherwise: "the first non-loopback address",
    parse: values.ipv4,
  },
  port: {
    placeholder: "N",
    help: "Port of the agent's HTTP API, which is also advertised to the cluster",
    otherwise: `${DEFAULT_PORT}, or a free port if that is in use`,
    fallback: String(DEFAULT_PORT),
    parse: values.port,
  },
  listen: {
    placeholder: "IPV4",
    help: "Address that the agent's HTTP API listens on",
    otherwise: "127.0.0.1, reachable only from this machine",
    fallback: "127.0.0.1",
    parse: values.ipv4,
  },
  "keep-secrets": {
    help: "Store services' secrets unencrypted on disk, so that they can start after a reboot while the control plane is unreachable",
  },
  "insecure-local": {
    help: "Disable authentication on the agent's HTTP API, so that any local user can call it",
  },
  dns: {
    placeholder: "IPV4[:PORT]",
    help: "Run a DNS server on this address that resolves service names, like web.marathon.mesos",
    parse: values.addressWith(53),
  },
  "no-task-dns": { help: "Run no DNS server for tasks, and leave their /etc/resolv.conf as it is" },
  router: {
    placeholder: "IPV4[:PORT]",
    help:
      "Run an HTTP router on this address that serves the hostnames in services' rimrock.hosts. " +
      `Without a port, it uses ${DEFAULT_ROUTER_PORT} or a free one`,
    parse: values.routerAddress,
  },
  "router-local-names": {
    help: "Let a router on a loopback address serve every service with a TCP port to this machine, at names like web.localhost",
  },
  "router-trusted-proxy": {
    placeholder: "ADDRESS",
    help: "IP address or network of a load balancer whose X-Forwarded-For and X-Forwarded-Proto the router accepts. Can be repeated",
    isRepeated: true,
  },
  "router-trusted-header": {
    placeholder: "NAME",
    help: "Another forwarding header that those load balancers write, like X-Forwarded-Host. Can be repeated",
    isRepeated: true,
  },
  "executor-registration-timeout": {
    placeholder: "TIME",
    help: "How long a custom executor (a framework's own task runner) has to connect to the agent after it starts",
    fallback: formatDuration(defaultExecutorTimes.registrationMs),
    parse: values.durationMs(),
  },
  "executor-reregistration-timeout": {
    placeholder: "TIME",
    help: "How long a custom executor has to reconnect after the agent restarts. At most 15secs",
    fallback: formatDuration(defaultExecutorTimes.reregistrationMs),
    parse: values.durationMs(EXECUTOR_REREGISTRATION_MAX_MS),
  },
  "executor-shutdown-grace-period": {
    placeholder: "TIME",
    help: "How long an executor has to shut down before it gets SIGKILL, unless its framework sets a grace period",
    fallback: formatDuration(defaultExecutorTimes.shutdownGraceMs),
    parse: values.durationMs(),
  },
  "executors-without-token": {
    help: "Accept custom executors that do not authenticate, for executor libraries without token support",
  },
  "executor-environment-variables": {
    placeholder: "JSON",
    help: 'Environment variables for all tasks and executors: a JSON object like {"JAVA_HOME": "/opt/java"}, or the path of a JSON file',
    isPath: true,
    parse: values.environment,
  },
  "no-switch-user": { help: "Run all tasks as the agent's own user, even if that is root" },
  "shared-dirs": {
    placeholder: "DIR,...",
    help: "Directories of a shared file system, such as /home,/data. Runs and jobs get them at the same paths, also in images",
    parse: values.sharedDirectories,
  },
  "frameworks-home": {
    placeholder: "DIR",
    help: "Base directory for relative paths in the URIs that tasks download",
    otherwise: "relative paths are rejected",
    isPath: true,
    parse: values.absolutePath,
  },
  "hadoop-home": {
    placeholder: "DIR",
    help: "Hadoop installation to use for downloading hdfs://, s3:// and similar URIs",
    otherwise: "the program hadoop on the PATH",
    isPath: true,
    parse: values.absolutePath,
  },
  containerizer: {
    placeholder: "NAME",
    help: `How to run tasks that do not use Docker. ${containerizerHelp()}`,
    otherwise: "cgroups if the agent runs as root or --isolation requires it, otherwise process",
  },
  isolation: {
    placeholder: "LIST",
    help: `Comma-separated isolation features (isolators) to enable, from: ${isolatorNames.join(",")}`,
    otherwise: "all that this machine supports, except disk/du; see `rimrock-agent check`",
    parse: parseIsolation,
  },
  "allowed-capabilities": {
    placeholder: "LIST",
    help: "Linux capabilities that tasks may have, like NET_RAW,SYS_PTRACE, or ALL",
    otherwise: DEFAULT_CAPABILITIES.join(","),
    parse: parseCapabilities,
  },
  "seccomp-config-dir": {
    placeholder: "DIR",
    help: "Directory of seccomp profiles in Docker's JSON format. A task selects a profile by its file name",
    otherwise: "none; tasks that request a profile are rejected",
    isPath: true,
    parse: values.path,
  },
  "seccomp-profile-name": {
    placeholder: "NAME",
    help: "Default profile in --seccomp-config-dir, for tasks that do not select one and are not `unconfined`",
    otherwise: "none",
  },
  "cgroups-enable-cfs": {
    help: "Throttle each task to its `cpus` request even on an idle machine, unless the task sets a higher CPU limit",
  },
  "user-namespace-ids": {
    placeholder: "RANGE",
    help: "Range of unused host user and group IDs to map into containers, as FROM:COUNT, like 100000:65536. Required if --isolation includes namespaces/user",
    parse: parseUserRange,
  },
  "enforce-container-disk-quota": {
    help: "Kill a task that uses more space than its `disk` request, counting its sandbox and its container's writable layer",
  },
  "container-disk-watch-interval": {
    placeholder: "TIME",
    help: "How often to measure each task's disk usage, with the disk/du isolator or --enforce-container-disk-quota",
    fallback: "15secs",
    parse: values.durationMs(),
  },
  "nvidia-gpu-devices": {
    placeholder: "LIST",
    help: "NVIDIA GPUs that tasks can use, as device minor numbers like 0,1, or none",
    otherwise: "all that nvidia-smi lists",
    parse: values.gpuDevices,
  },
  "shared-gpus": {
    placeholder: "GPU:SHARES,...",
    help: "NVIDIA GPUs to offer as shares instead of whole, by device minor number, like 0:4. The tasks that share a GPU also share its memory",
    otherwise: "none",
    parse: values.gpuShares,
  },
  devices: {
    placeholder: "KIND[:SHARES],...",
    help: "CDI device kinds to offer as resources, like amd.com/gpu or example.com/fuse:100. SHARES tasks can use each device at once (default: 1)",
    otherwise: "none",
    parse: values.deviceKinds,
  },
  "network-cni-config-dir": {
    placeholder: "DIR",
    help: "Directory of CNI configuration files. Each defines a network that containers can join by name",
    fallback: DEFAULT_CONFIG_DIRECTORY,
    isPath: true,
    parse: values.path,
  },
  "network-cni-plugins-dir": {
    placeholder: "DIRS",
    help: "Directories of CNI plugins, separated by colons",
    fallback: DEFAULT_PLUGIN_DIRECTORIES.join(":"),
    isPath: true,
    parse: values.searchPath,
  },
  "network-bridge-subnet": {
    placeholder: "CIDR",
    help: "Addresses for containers in bridge mode that run without Docker. They are private to this machine",
    fallback: DEFAULT_BRIDGE_SUBNET,
    parse: (text: string) => parseSubnet(text),
  },
  "network-bridge-mtu": {
    placeholder: "BYTES",
    help: "MTU of containers in bridge mode that run without Docker",
    otherwise: "that of the interface with the default route",
    parse: parseMtu,
  },
  "network-private-range": {
    placeholder: "CIDR",
    help: "Addresses of the network rimrock-private; use the same on all agents",
    fallback: DEFAULT_PRIVATE_RANGE,
    parse: (text: string) => parseSubnet(text, 20),
  },
  "network-private-endpoint": {
    placeholder: "IPV4[:PORT]",
    help: "UDP address at which other machines reach this one's WireGuard. With it, the agent relays for machines behind NAT even if it has no tasks",
    otherwise: `the agent's address, port ${TUNNEL_PORT}`,
    parse: values.addressWith(TUNNEL_PORT),
  },
  containerizers: {
    placeholder: "LIST",
    help: "Container runtimes to enable: mesos (the built-in runtime that --containerizer selects), docker, or mesos,docker",
    otherwise: "mesos, and docker if a daemon responds at --docker-socket",
    parse: values.containerizerNames,
  },
  "docker-socket": {
    placeholder: "PATH",
    help: "Path of the Docker daemon's socket",
    fallback: DOCKER_DEFAULTS.socketPath,
    isPath: true,
    parse: values.path,
  },
  "docker-config": {
    placeholder: "FILE",
    help: "Registry credentials in the format that `docker login` writes: a file path, or the JSON itself",
    otherwise: "~/.docker/config.json",
    isPath: true,
    parse: values.dockerConfig,
  },
  "image-providers": {
    placeholder: "NAME",
    help: "Image types that the cgroups containerizer can run without a Docker daemon: DOCKER (includes OCI), or NONE to disable this",
    fallback: "DOCKER",
    parse: values.imageProviders,
  },
  "oci-runtime": {
    placeholder: "NAME",
    help: "What starts images without a Docker daemon: crun, runc, auto (the first that works), or none (images then lack Docker's defaults)",
    fallback: "auto",
    parse: values.ociRuntime,
  },
  "docker-registry": {
    placeholder: "URL",
    help: "Default registry for images that run without a Docker daemon, or a directory of `docker save` archives",
    otherwise: "https://registry-1.docker.io",
    isPath: true,
    parse: values.imageSource,
  },
  "docker-store-dir": {
    placeholder: "DIR",
    help: "Directory for the layers of images that run without a Docker daemon, and their containers' writable layers",
    otherwise: "images/ under --work-dir",
    isPath: true,
    parse: values.imageStore,
  },
  "image-gc-config": {
    placeholder: "JSON",
    help: 'Remove unused images that the agent pulled, to keep a fraction of their disk free, like {"image_disk_headroom": 0.1}',
    otherwise: "a fraction of 0.2; never less than --gc-disk-headroom",
    parse: values.imageGcConfig,
  },
  "image-provisioner-backend": {
    placeholder: "NAME",
    help: "How image layers are mounted. Only overlay is supported",
    fallback: "overlay",
    parse: values.imageBackend,
  },
  "docker-allow-privileged": {
    help: "Allow Docker tasks and Compose services to use options that weaken isolation, such as privileged, cap-add and devices",
  },
  "docker-allow-vulnerable": {
    help: "Use Docker even if its version or runc's has a known container escape vulnerability",
  },
  "reconfiguration-policy": {
    placeholder: "NAME",
    help: "Which changes to the agent's hostname, resources, attributes and domain are allowed at a restart: any, additive (only additions), or equal (none)",
    fallback: "any",
    parse: values.reconfigurationPolicy,
  },
  "gc-delay": {
    placeholder: "TIME",
    help: "How long to keep a finished task's sandbox directory. The time shortens as the disk fills up",
    fallback: "1weeks",
    parse: values.durationMs(),
  },
  "gc-disk-headroom": {
    placeholder: "SHARE",
    help: "Fraction of disk space and inodes to keep free, from 0 to 1. Below it, the sandboxes of finished tasks are deleted immediately",
    fallback: "0.1",
    parse: values.share,
  },
  "disk-watch-interval": {
    placeholder: "TIME",
    help: "How often to check free disk space, to delete old sandboxes",
    fallback: "1mins",
    parse: values.durationMs(),
  },
  "max-log-size": {
    placeholder: "SIZE",
    help: "Rotate a task's stdout or stderr file when it exceeds this size, also checked when the task exits. 0B disables rotation",
    fallback: "100MB",
    parse: values.bytes,
  },
  "max-log-files": {
    placeholder: "N",
    help: "Number of rotated files to keep for each task's stdout and stderr",
    fallback: "1",
    parse: values.fileCount,
  },
  "fetcher-cache-size": {
    placeholder: "SIZE",
    help: "Size of the cache for files that tasks download with `cache` enabled",
    fallback: "2GB",
    parse: values.bytes,
  },
  ca: {
    placeholder: "FILE",
    help: "PEM file of CA certificates to trust in addition to the public CAs (or set RIMROCK_CA)",
    isPath: true,
    parse: values.certificates,
  },
  shutdown: { help: "Stop the agent that is running on --work-dir, and kill its tasks" },
  supervised: {
    help: "Declare that a service manager restarts the agent after exit code 75 without killing its tasks. Required for `rimrock agent upgrade`",
  },
  "no-upgrades": { help: "Reject remote upgrades by `rimrock agent upgrade`" },
  "die-with-parent": { help: "Exit immediately and kill all tasks when stdin is closed" },
  json: { help: "Write log lines and the output of `check` as JSON" },
  version: { help: "Print the version" },
  help: { help: "Print this help" },
} as const satisfies { readonly [name: string]: AgentOption };

export type OptionName = keyof typeof agentOptions;

/** The result of an option's parser; possibly undefined if the option has no fallback. */
export type OptionValue<O> = O extends { parse: (...args: never[]) => values.Parsed<infer T> }
  ? T | (O extends { fallback: string } ? never : undefined)
  : never;

/** Options that make sense only on a command line. */
export const COMMAND_LINE_ONLY: ReadonlySet<string> = new Set(["shutdown", "version", "help"]);

/** An option's environment variable. `rimrock` reads RIMROCK_MASTER too. */
export function variableOf(name: string): string {
  if (name === "master") return "RIMROCK_MASTER";
  return `RIMROCK_AGENT_${name.toUpperCase().replaceAll("-", "_")}`;
}

const HELP_COLUMNS = 100;
const HELP_INDENT = 26;

/** Wraps the text to `columns`, at spaces and after commas. */
function wrapped(text: string, columns: number): readonly string[] {
  const lines: string[] = [];
  let line = "";
  for (const piece of text.split(/(?<=[ ,])/)) {
    if ((line + piece).trimEnd().length > columns) {
      lines.push(line.trimEnd());
      line = "";
    }
    line += piece;
  }
  return [...lines, line.trimEnd()];
}

export function helpText(): string {
  const rows = Object.entries<AgentOption>(agentOptions).flatMap(([name, option]) => {
    const { placeholder, help, otherwise = option.fallback } = option;
    const typed = `  --${name}${placeholder === undefined ? "" : ` ${placeholder}`}`;
    const fallback = otherwise === undefined ? "" : ` (default: ${otherwise})`;
    const lines = wrapped(`${help}${fallback}`, HELP_COLUMNS - HELP_INDENT);
    const [first = "", ...rest] = lines.map((line) => " ".repeat(HELP_INDENT) + line);
    if (typed.length < HELP_INDENT) return [typed.padEnd(HELP_INDENT) + first.trimStart(), ...rest];
    return [typed, first, ...rest];
  });
  return [
    "rimrock-agent: runs tasks on this machine for a Rimrock control plane.",
    "",
    "  rimrock-agent --master http://127.0.0.1:5050",
    "  rimrock-agent check        test this machine's setup and suggest fixes",
    "",
    ...rows,
    "",
    "Option names can use underscores, like --work_dir=DIR. A value of file:///PATH is read from a file.",
    "Options can also be set by environment variables, like RIMROCK_AGENT_WORK_DIR (for --master:",
    "RIMROCK_MASTER), or in the --config file. The command line overrides the environment,",
    "which overrides the file. HTTPS_PROXY, HTTP_PROXY and NO_PROXY are respected.",
    "",
    "Tasks keep running when the agent exits (except with --die-with-parent), and the next agent with",
    "the same --work-dir recovers them. SIGTERM stops only the agent; SIGUSR1 also kills its tasks.",
    "An agent that runs as root runs each task as the user that the task or its framework specifies.",
    "Otherwise, tasks run as the agent's user.",
    "",
  ].join("\n");
}

function containerizerHelp(): string {
  return mesosContainerizerKinds
    .map((name) => `${name}: ${containerizers[name].summary}`)
    .join("; ");
}
