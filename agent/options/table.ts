/** The agent's options, each declared once with its help, its default and its parser. */

import { DEFAULT_CAPABILITIES } from "../../worker/protocol/isolation.ts";
import { formatDuration } from "../../worker/std/duration.ts";
import { parseCapabilities } from "../containerizer/cgroups/space/privileges.ts";
import { parseUserRange } from "../containerizer/cgroups/user-namespaces.ts";
import { DOCKER_DEFAULTS } from "../containerizer/docker/docker.ts";
import { containerizers, mesosContainerizerKinds } from "../containerizer/index.ts";
import { isolatorNames, parseIsolation } from "../containerizer/isolators.ts";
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
    help: "URL of the control plane; required",
    parse: values.masterUrl,
  },
  join: {
    placeholder: "TOKEN",
    help: "from `rimrock token create --kind join`; needed only until the machine has joined",
    parse: values.joinToken,
  },
  header: {
    placeholder: "@FILE",
    help: "lines of 'Name: value' for an access policy in front of the control plane; RIMROCK_HEADERS may hold such lines too",
    isPath: true,
    isRepeated: true,
  },
  link: {
    placeholder: "KIND",
    help: "how commands arrive: socket (a WebSocket), poll (long polls), or auto (polls only where no socket opens)",
    fallback: "auto",
    parse: values.linkMode,
  },
  "work-dir": {
    placeholder: "DIR",
    help: "checkpoints and sandboxes; one agent per folder",
    otherwise: "/var/lib/rimrock-agent as root, else ~/.local/state/rimrock-agent",
    isPath: true,
    parse: values.path,
  },
  config: {
    placeholder: "FILE",
    help: 'JSON with any of these options, like {"attributes": "rack:r1"}',
    isPath: true,
  },
  resources: {
    placeholder: "TEXT",
    help: "like 'cpus:4;mem:8192;ports:[31000-32000]', or JSON; other kinds are detected",
    otherwise: "what the machine has",
  },
  "default-role": {
    placeholder: "ROLE",
    help: "role of resources that name none, including detected ones",
    otherwise: "*: unreserved",
    fallback: "*",
    parse: values.role,
  },
  attributes: { placeholder: "TEXT", help: "like 'rack:r1;zone:z1'", parse: values.attributes },
  domain: { placeholder: "TEXT", help: "region and zone, like 'eu/eu-1'", parse: values.domain },
  hostname: {
    placeholder: "NAME",
    help: "advertised name",
    otherwise: "the machine's",
    parse: values.hostname,
  },
  ip: {
    placeholder: "IPV4",
    help: "advertised address",
    otherwise: "the first outward one",
    parse: values.ipv4,
  },
  port: {
    placeholder: "N",
    help: "port of the agent's own API, advertised",
    otherwise: `${DEFAULT_PORT} or a free one`,
    fallback: String(DEFAULT_PORT),
    parse: values.port,
  },
  listen: {
    placeholder: "IPV4",
    help: "where that API listens",
    otherwise: "127.0.0.1: only this machine reaches it",
    fallback: "127.0.0.1",
    parse: values.ipv4,
  },
  "insecure-local": { help: "that API needs no token: any local user may call it" },
  dns: {
    placeholder: "IPV4[:PORT]",
    help: "answer DNS questions for services there, like web.marathon.mesos",
    parse: values.dnsAddress,
  },
  "executor-registration-timeout": {
    placeholder: "TIME",
    help: "how long a custom executor may take to send its first SUBSCRIBE",
    fallback: formatDuration(defaultExecutorTimes.registrationMs),
    parse: values.durationMs(),
  },
  "executor-reregistration-timeout": {
    placeholder: "TIME",
    help: "how long an executor may take to return after an agent restart, at most 15secs",
    fallback: formatDuration(defaultExecutorTimes.reregistrationMs),
    parse: values.durationMs(EXECUTOR_REREGISTRATION_MAX_MS),
  },
  "executor-shutdown-grace-period": {
    placeholder: "TIME",
    help: "time from an executor's SHUTDOWN to SIGKILL, unless its framework sets one",
    fallback: formatDuration(defaultExecutorTimes.shutdownGraceMs),
    parse: values.durationMs(),
  },
  "executors-without-token": {
    help: "accept executors that send no token, for libraries without token support",
  },
  "executor-environment-variables": {
    placeholder: "JSON",
    help: 'variables of all tasks and executors, like {"JAVA_HOME": "/opt/java"}, or a file of them',
    isPath: true,
    parse: values.environment,
  },
  "no-switch-user": { help: "tasks run as the agent's own user, even if that is root" },
  "frameworks-home": {
    placeholder: "DIR",
    help: "base folder for relative URIs",
    otherwise: "such URIs are refused",
    isPath: true,
    parse: values.absolutePath,
  },
  "hadoop-home": {
    placeholder: "DIR",
    help: "Hadoop installation whose client fetches hdfs, s3 and similar URIs",
    otherwise: "the program hadoop on the PATH",
    isPath: true,
    parse: values.absolutePath,
  },
  containerizer: {
    placeholder: "NAME",
    help: containerizerHelp(),
    otherwise: "cgroups as root, else process; or what --isolation asks for",
  },
  isolation: {
    placeholder: "LIST",
    help: `isolators to use, by their Mesos names: ${isolatorNames.join(",")}`,
    otherwise: "everything that this machine can do but disk/du; see `rimrock-agent check`",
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
    help: "profiles of system calls in Docker's JSON format, which tasks name",
    otherwise: "none: tasks that name one are refused",
    isPath: true,
    parse: values.path,
  },
  "seccomp-profile-name": {
    placeholder: "NAME",
    help: "the profile, in that folder, of tasks that name none and are not `unconfined`",
    otherwise: "none",
  },
  "cgroups-enable-cfs": {
    help: "cap a task at its `cpus` even on an idle machine, unless its limits allow more",
  },
  "user-namespace-ids": {
    placeholder: "RANGE",
    help: "host ids for tasks' users if --isolation has namespaces/user, as FROM:COUNT, like 100000:65536; they must be otherwise unused",
    parse: parseUserRange,
  },
  "enforce-container-disk-quota": {
    help: "a task that uses more than its `disk`, in its sandbox or beside its image, is ended",
  },
  "container-disk-watch-interval": {
    placeholder: "TIME",
    help: "how often sandboxes are measured where disk/du or the quota asks for it",
    fallback: "15secs",
    parse: values.durationMs(),
  },
  "nvidia-gpu-devices": {
    placeholder: "LIST",
    help: "minor numbers of the GPUs to use, like 0,1",
    otherwise: "all that nvidia-smi lists",
    parse: values.gpuDevices,
  },
  containerizers: {
    placeholder: "LIST",
    help: "container types to accept: mesos (as --containerizer says), docker, or both: mesos,docker",
    otherwise: "mesos, and docker if a daemon answers at --docker-socket",
    parse: values.containerizerNames,
  },
  "docker-socket": {
    placeholder: "PATH",
    help: "where the Docker daemon listens",
    fallback: DOCKER_DEFAULTS.socketPath,
    isPath: true,
    parse: values.path,
  },
  "docker-config": {
    placeholder: "FILE",
    help: "registry credentials as `docker login` writes them: a file, or its JSON",
    otherwise: "Docker's own, ~/.docker/config.json",
    isPath: true,
    parse: values.dockerConfig,
  },
  "image-providers": {
    placeholder: "NAME",
    help: "image types that the cgroups containerizer runs without a Docker daemon: DOCKER (and OCI), NONE",
    fallback: "DOCKER",
    parse: values.imageProviders,
  },
  "docker-registry": {
    placeholder: "URL",
    help: "registry for images that name none; or a folder of `docker save` archives",
    otherwise: "https://registry-1.docker.io",
    isPath: true,
    parse: values.imageSource,
  },
  "docker-store-dir": {
    placeholder: "DIR",
    help: "folder for image layers and containers' writable layers",
    otherwise: "images in --work-dir",
    isPath: true,
    parse: values.imageStore,
  },
  "image-gc-config": {
    placeholder: "JSON",
    help: 'when to remove unused images, like {"image_disk_headroom": 0.1}: the share of their disk to keep free',
    otherwise: "they stay until PRUNE_IMAGES",
    parse: values.imageGcConfig,
  },
  "image-provisioner-backend": {
    placeholder: "NAME",
    help: "how layers become a file system: overlay",
    fallback: "overlay",
    parse: values.imageBackend,
  },
  "docker-allow-privileged": {
    help: "Docker tasks may weaken their isolation: privileged, cap-add, devices and the like",
  },
  "docker-allow-vulnerable": {
    help: "accept Docker and runc versions with known container escapes",
  },
  "reconfiguration-policy": {
    placeholder: "NAME",
    help: "any, additive or equal: what may have changed about the agent since its last start",
    fallback: "any",
    parse: values.reconfigurationPolicy,
  },
  "gc-delay": {
    placeholder: "TIME",
    help: "how long a sandbox stays after its end; less as the disk fills",
    fallback: "1weeks",
    parse: values.durationMs(),
  },
  "gc-disk-headroom": {
    placeholder: "SHARE",
    help: "share of disk space and inodes to keep free, 0 to 1; below it, ended tasks' sandboxes are removed at once",
    fallback: "0.1",
    parse: values.share,
  },
  "disk-watch-interval": {
    placeholder: "TIME",
    help: "how often to check disk usage",
    fallback: "1mins",
    parse: values.durationMs(),
  },
  "max-log-size": {
    placeholder: "SIZE",
    help: "rotate a task's stdout and stderr beyond this size, and once more when the task ends; 0B: never",
    fallback: "100MB",
    parse: values.bytes,
  },
  "max-log-files": {
    placeholder: "N",
    help: "how many rotated files to keep",
    fallback: "1",
    parse: values.fileCount,
  },
  "fetcher-cache-size": {
    placeholder: "SIZE",
    help: "room for fetched files that tasks asked to be cached",
    fallback: "2GB",
    parse: values.bytes,
  },
  ca: {
    placeholder: "FILE",
    help: "PEM certificates to trust besides the public ones",
    isPath: true,
    parse: values.certificates,
  },
  shutdown: { help: "end the agent that runs on --work-dir, and its tasks" },
  supervised: {
    help: "a service manager restarts the agent after exit code 75 and spares its tasks, as `rimrock agent upgrade` requires",
  },
  "no-upgrades": { help: "refuse `rimrock agent upgrade`" },
  "die-with-parent": { help: "end at once, tasks included, when stdin is closed" },
  json: { help: "log lines (and the answer of `check`) as JSON" },
  version: { help: "print the version" },
  help: { help: "print this" },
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
    "  rimrock-agent check        what works on this machine, and what to do about what does not",
    "",
    ...rows,
    "",
    "Names may be written as in Mesos, like --work_dir=DIR; file:///PATH stands for what is in the file.",
    "Every option may also be set by a variable, like RIMROCK_AGENT_WORK_DIR (the master's is",
    "RIMROCK_MASTER), or in the file of --config; the command line overrides the environment,",
    "which overrides the file. HTTPS_PROXY, HTTP_PROXY and NO_PROXY are followed.",
    "",
    "Tasks outlive the agent process (but not with --die-with-parent): the next one on the same",
    "--work-dir finds them. SIGTERM ends the agent alone, SIGUSR1 its tasks as well. Run as root,",
    "tasks run as their framework's user; otherwise as the agent's own.",
    "",
  ].join("\n");
}

function containerizerHelp(): string {
  return mesosContainerizerKinds
    .map((name) => `${name}: ${containerizers[name].summary}`)
    .join("; ");
}
