/**
 * Turns the agent's options into a typed configuration, and reports all mistakes together. Uses no
 * network, and reads only the files that options name.
 */

import { homedir, hostname } from "node:os";
import { isAbsolute, join, resolve } from "node:path";
import type { Resources } from "../../worker/resources/resource.ts";
import { describeTextError, parseResourcesText } from "../../worker/resources/text.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { installedFolderOf } from "../containerizer/cgroups/space/host-facts.ts";
import { realPath } from "../containerizer/cgroups/space/volumes.ts";
import { DOCKER_DEFAULTS } from "../containerizer/docker/docker.ts";
import type { DockerOptions } from "../containerizer/docker/spec.ts";
import { readTrust } from "../host/http/trusted-proxies.ts";
import { type ExtraHeaders, readHeaders } from "../http-client/headers.ts";
import { outwardAddress } from "../machine-resources/machine.ts";
import {
  looksForDocker,
  readContainerizer,
  readImageOptions,
  readIsolationOptions,
  readNetworkOptions,
  unboundedOption,
} from "./containers.ts";
import { type GivenOptions, type OptionSources, readOptions } from "./sources.ts";
import { agentOptions } from "./table.ts";

/** `options/table.ts` documents each option and its default. Paths are absolute. */
export type Config = Readonly<ReturnType<typeof readConfig>>;

export type CommandLine =
  | { readonly type: "RUN"; readonly config: Config }
  /** `mistakes`: what is wrong with the options; `config` holds the defaults in their place. */
  | { readonly type: "CHECK"; readonly config: Config; readonly mistakes: readonly string[] }
  /** `workDirectory` identifies the agent to stop. */
  | { readonly type: "SHUT_DOWN"; readonly workDirectory: string }
  | { readonly type: "HELP" }
  | { readonly type: "VERSION" };

/** The errors are sentences, one per mistake. */
export function readCommandLine(sources: OptionSources): Result<CommandLine, readonly string[]> {
  const options = readOptions(sources);
  if (!options.ok) return options;
  const given = options.value;
  if (given.has("help")) return ok({ type: "HELP" });
  if (given.has("version")) return ok({ type: "VERSION" });
  if (given.command !== undefined && given.command !== "check") {
    return err([`unknown command '${given.command}'; see --help`]);
  }
  if (given.has("shutdown")) {
    return ok({ type: "SHUT_DOWN", workDirectory: workDirectoryOf(given, sources.env) });
  }
  const config = readConfig(given, sources);
  const { mistakes } = given;
  if (given.command === "check") return ok({ type: "CHECK", config, mistakes });
  return mistakes.length > 0 ? err(mistakes) : ok({ type: "RUN", config });
}

function readConfig(given: GivenOptions, sources: OptionSources) {
  const master = readMaster(given) ?? new URL("http://127.0.0.1:5050");
  const defaultRole = given.value("default-role");
  const isRoot = process.geteuid?.() === 0;
  return {
    master,
    joinToken: given.value("join"),
    link: given.value("link"),
    headers: readExtraHeaders(given, sources),
    ...readContainerOptions(given, { isRoot }),
    workDirectory: workDirectoryOf(given, sources.env),
    hostname: given.value("hostname", given.text("hostname") ?? hostname()) ?? "",
    ip: given.value("ip") ?? defaultIp(master),
    isIpDetected: given.text("ip") === undefined && !isLocal(master),
    listen: readListen(given) ?? agentOptions.listen.fallback,
    port: given.value("port"),
    /** Without --port, the agent picks a free port if the default is taken. */
    isPortGiven: given.text("port") !== undefined,
    dns: given.value("dns"),
    servesTaskDns: !given.has("no-task-dns"),
    router: readRouter(given),
    keepsSecrets: given.has("keep-secrets"),
    insecureLocal: given.has("insecure-local"),
    /** Only the resources that were given; the agent discovers the other kinds. */
    resources: readResources(given, defaultRole) ?? [],
    defaultRole,
    attributes: given.value("attributes") ?? [],
    domain: given.value("domain"),
    images: readImageOptions(given),
    networks: readNetworkOptions(given),
    certificates: given.value("ca"),
    /** Garbage collection of sandboxes. */
    collection: {
      delayMs: given.value("gc-delay"),
      headroom: given.value("gc-disk-headroom"),
      diskWatchMs: given.value("disk-watch-interval"),
    },
    rotation: readRotation(given),
    reconfigurationPolicy: given.value("reconfiguration-policy"),
    fetchCacheBytes: given.value("fetcher-cache-size"),
    executors: {
      times: {
        registrationMs: given.value("executor-registration-timeout"),
        reregistrationMs: given.value("executor-reregistration-timeout"),
        shutdownGraceMs: given.value("executor-shutdown-grace-period"),
      },
      isTokenOptional: given.has("insecure-local") || given.has("executors-without-token"),
    },
    tasks: {
      switchUser: isRoot && !given.has("no-switch-user"),
      environment: given.value("executor-environment-variables") ?? {},
      sharedDirectories: readSharedDirectories(given, sources),
      frameworksHome: given.value("frameworks-home"),
      hadoopHome: given.value("hadoop-home"),
      ownFiles: ownFilesOf(given),
    },
    dieWithParent: given.has("die-with-parent"),
    isSupervised: given.has("supervised"),
    forbidsUpgrades: given.has("no-upgrades"),
    jsonLog: given.has("json"),
    /** The original texts, for GET_FLAGS. */
    texts: { resources: given.text("resources"), attributes: given.text("attributes") },
  };
}

function readContainerOptions(given: GivenOptions, user: { readonly isRoot: boolean }) {
  const isolation = readIsolationOptions(given);
  const read = readContainerizer(given, isolation, user);
  if (!read.ok) given.mistakes.push(read.error);
  const { kind, reason } = read.ok ? read.value : ({ kind: "process", reason: "NAMED" } as const);
  const containerizers = given.value("containerizers") ?? ["mesos"];
  const unbounded = unboundedOption(given, kind, containerizers);
  // Invalid options select no containerizer, and an error about the default one would mislead.
  const isChosen =
    read.ok && (isolation.isolation !== undefined || given.text("isolation") === undefined);
  if (isChosen && unbounded !== undefined) given.mistakes.push(unbounded);
  const docker: DockerOptions = {
    ...DOCKER_DEFAULTS,
    socketPath: given.value("docker-socket"),
    config: given.value("docker-config"),
    allowPrivileged: given.has("docker-allow-privileged"),
    allowVulnerable: given.has("docker-allow-vulnerable"),
  };
  return {
    containerizer: kind,
    containerizerReason: reason,
    containerizers,
    looksForDocker: looksForDocker(given),
    isolation,
    docker,
  };
}

export const UNIT = "/etc/systemd/system/rimrock-agent.service";
/** What the install script writes, besides the program. */
const INSTALLED = ["/etc/rimrock", UNIT, `${UNIT}.d`, "/usr/local/bin/rimrock-agent"];

/** The agent's configuration, unit and program. */
function ownFilesOf(given: GivenOptions): readonly string[] {
  const headers = given.text("header")?.split("\n") ?? [];
  const programs = process.argv.slice(1, 2).map(realPath);
  return [
    ...INSTALLED,
    ...programs.map((file) => installedFolderOf(file) ?? file),
    ...[...given.files, ...headers.map((option) => option.slice(1))].map((path) => resolve(path)),
    ...[given.text("docker-config") ?? ""].filter((text) => isAbsolute(text)),
  ];
}

function readSharedDirectories(given: GivenOptions, { env }: OptionSources): readonly string[] {
  const directories = given.value("shared-dirs") ?? [];
  for (const own of [workDirectoryOf(given, env), ...INSTALLED]) {
    const overlapping = directories.find((it) => isWithin(own, it) || isWithin(it, own));
    if (overlapping === undefined) continue;
    given.refuse(
      "shared-dirs",
      `${overlapping} overlaps the agent's own ${own}; share another directory`,
    );
    break;
  }
  return directories;
}

function readMaster(given: GivenOptions): URL | undefined {
  if (given.text("master")) return given.value("master");
  given.mistakes.push("no master URL: pass --master http://HOST:PORT or set RIMROCK_MASTER");
  return undefined;
}

function readExtraHeaders(given: GivenOptions, sources: OptionSources): ExtraHeaders {
  const read = readHeaders({ ...sources, options: given.text("header")?.split("\n") ?? [] });
  if (!read.ok) given.mistakes.push(read.error);
  return read.ok ? read.value : new Map();
}

function readListen(given: GivenOptions): string | undefined {
  const address = given.value("listen");
  if (!given.has("insecure-local") || address.startsWith("127.")) return address;
  const problem =
    "accepts connections from other machines, and --insecure-local disables authentication";
  return given.refuse("listen", `${address} ${problem}; remove one of the two options`);
}

function readRouter(given: GivenOptions) {
  const address = given.value("router");
  const hasLocalNames = given.has("router-local-names");
  if (hasLocalNames && !address?.ip.startsWith("127."))
    given.mistakes.push(
      "--router-local-names serves every service, so it needs a loopback address; pass --router 127.0.0.1",
    );
  const trust = readTrust("--router-trusted", {
    proxies: [given.text("router-trusted-proxy") ?? ""],
    headers: [given.text("router-trusted-header") ?? ""],
  });
  if (!trust.ok) return void given.mistakes.push(trust.error);
  if (trust.value.proxies.length > 0 && given.text("router") === undefined)
    given.mistakes.push("--router-trusted-proxy needs a router; pass --router 0.0.0.0:8080");
  return address && { ...address, hasLocalNames, trust: trust.value };
}

function readResources(given: GivenOptions, defaultRole: string): Resources | undefined {
  const read = parseResourcesText(given.text("resources") ?? "", { defaultRole });
  return read.ok ? read.value : given.refuse("resources", `: ${describeTextError(read.error)}`);
}

/** Undefined if task logs are never rotated. */
function readRotation(given: GivenOptions) {
  const bytesMax = given.value("max-log-size");
  const filesMax = given.value("max-log-files");
  return bytesMax === 0 ? undefined : { bytesMax, filesMax };
}

function workDirectoryOf(given: GivenOptions, env: OptionSources["env"]): string {
  return given.value("work-dir") ?? defaultWorkDirectory(env);
}

function defaultWorkDirectory(env: Readonly<Record<string, string | undefined>>): string {
  if (process.getuid?.() === 0) return "/var/lib/rimrock-agent";
  const state = env.XDG_STATE_HOME;
  const base = state && isAbsolute(state) ? state : join(homedir(), ".local", "state");
  return join(base, "rimrock-agent");
}

/** With a local master, advertise the loopback address. */
function defaultIp(master: URL): string {
  return isLocal(master) ? "127.0.0.1" : outwardAddress();
}

function isLocal(master: URL): boolean {
  return ["localhost", "127.0.0.1", "[::1]"].includes(master.hostname);
}
