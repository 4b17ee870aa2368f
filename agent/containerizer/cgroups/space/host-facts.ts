/** Facts about the host that determine how containers are set up. Read once. */

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { ignoreErrors, unescapePath } from "../../../system/files.ts";
import type { ContainerizerOptions } from "../../containerizer.ts";
import { type Isolator, isolatorNames, NEEDS_MOUNTS } from "../../isolators.ts";
import { findProgram } from "../../supervisor/host-tools.ts";
import type { CgroupVersion } from "../cgroup-file.ts";
import { detectHierarchy } from "../hierarchy.ts";
import { whyNoFilters } from "../seccomp/filters.ts";
import type { HostMount } from "./mount-table.ts";

export interface HostFacts {
  /** The requested isolators that work. */
  readonly isolators: ReadonlySet<Isolator>;
  /** Why the others do not, as clauses. */
  readonly lacking: ReadonlyMap<Isolator, string>;
  readonly unshare: string;
  readonly mount: string;
  readonly stat: string;
  readonly systemMounts: readonly HostMount[];
  readonly guarded: readonly string[];
  readonly readOnlyFiles: readonly string[];
  readonly lastCapability: number;
}

/** The unshare(1) option for each isolator. */
export const NAMESPACE_OPTIONS = {
  "filesystem/linux": "--mount",
  "namespaces/pid": "--pid",
  "namespaces/ipc": "--ipc",
  "namespaces/uts": "--uts",
  "namespaces/user": "--user",
} as const;

/** Entries of /proc through which root could change the whole host. */
const GUARDED = ["sys", "sysrq-trigger", "irq", "bus", "fs"];
const HELPERS = [
  ...["sh", "bash", "env", "setsid", "setpriv", "prlimit", "script", "stty", "stat"],
  ...["unshare", "nsenter", "mount", "perl", "crun", "runc"],
];

/** disk/du is opt-in: on most hosts, scanning every sandbox repeatedly is not worth its cost. */
function isWanted(name: Isolator, options: ContainerizerOptions): boolean {
  const { isolation, disk, seccomp } = options;
  // Opt-in, because tasks would no longer own their files on the host.
  if (name === "namespaces/user") return isolation?.has(name) === true;
  if (name === "linux/seccomp" && isolation === undefined) return seccomp !== undefined;
  if (name === "disk/du" && isolation === undefined) return disk?.isEnforced === true;
  return isolation === undefined || isolation.has(name);
}

export function readHostFacts(options: ContainerizerOptions, version: CgroupVersion): HostFacts {
  const asked = isolatorNames.filter((name) => isWanted(name, options));
  const lacking = new Map([...missingPrograms(), ...forbiddenNamespaces(asked)]);
  if (!options.hasGpus) lacking.set("gpu/nvidia", "nvidia-smi lists no GPU");
  if (version === 2) {
    const why =
      "on cgroup v2 this requires eBPF, which the agent does not use; a private /dev hides the host's devices instead";
    lacking.set("cgroups/devices", why);
  }
  if (asked.includes("namespaces/user") && options.users === undefined) {
    lacking.set("namespaces/user", "--user-namespace-ids is not set");
  }
  if (asked.includes("linux/seccomp")) {
    const why = whyNoSeccomp(options);
    if (why !== undefined) lacking.set("linux/seccomp", why);
  }
  if (lacking.has("filesystem/linux") || !asked.includes("filesystem/linux")) {
    const why = "requires filesystem/linux";
    for (const name of NEEDS_MOUNTS) {
      if (!lacking.has(name)) lacking.set(name, why);
    }
  }
  return {
    isolators: new Set(asked.filter((name) => !lacking.has(name))),
    lacking: new Map([...lacking].filter(([name]) => asked.includes(name))),
    unshare: findProgram("unshare") ?? "",
    mount: findProgram("mount") ?? "",
    stat: findProgram("stat") ?? "",
    systemMounts: systemMounts(readFileSync("/proc/self/mountinfo", "utf8")),
    guarded: GUARDED.map((name) => `/proc/${name}`).filter((path) => existsSync(path)),
    readOnlyFiles: ownPrograms(),
    lastCapability: Number(readFileSync("/proc/sys/kernel/cap_last_cap", "utf8")),
  };
}

const PROGRAMS: { readonly [K in Isolator]?: readonly string[] } = {
  "filesystem/linux": ["unshare", "mount", "stat"],
  "namespaces/pid": ["unshare"],
  "namespaces/ipc": ["unshare"],
  "namespaces/uts": ["unshare"],
  "namespaces/user": ["unshare", "nsenter", "sleep"],
  "linux/capabilities": ["setpriv"],
  "linux/nnp": ["setpriv"],
  "posix/rlimits": ["prlimit"],
  "disk/du": ["du"],
};

function missingPrograms(): [Isolator, string][] {
  return isolatorNames.flatMap((name): [Isolator, string][] => {
    const missing = PROGRAMS[name]?.find((program) => findProgram(program) === undefined);
    return missing === undefined ? [] : [[name, `the program ${missing} is missing`]];
  });
}

function whyNoSeccomp({ seccomp }: ContainerizerOptions): string | undefined {
  if (seccomp === undefined) return "--seccomp-config-dir is not set";
  return whyNoFilters();
}

/** The setting that stops even root from creating user namespaces, if any. */
export function whyNoUserNamespaces(): string | undefined {
  const path = "/proc/sys/user/max_user_namespaces";
  if (!existsSync(path)) return "the kernel does not support user namespaces";
  if (Number(readFileSync(path, "utf8")) > 0) return undefined;
  return "user.max_user_namespaces is 0; raise it, for example with sysctl user.max_user_namespaces=10000";
}

/** Tries them, all at once and, if that fails, one by one. */
function forbiddenNamespaces(asked: readonly Isolator[]): [Isolator, string][] {
  const unshare = findProgram("unshare");
  // `Object.keys` loses the key type.
  const names = (Object.keys(NAMESPACE_OPTIONS) as (keyof typeof NAMESPACE_OPTIONS)[]).filter(
    (name) => asked.includes(name),
  );
  if (unshare === undefined || names.length === 0) return [];
  const refusal = (tried: typeof names): string | undefined => {
    const options = tried.map((name) => NAMESPACE_OPTIONS[name]);
    const argv = [...options, "--fork", findProgram("env") ?? "true", "true"];
    const { status, stderr } = spawnSync(unshare, argv, { encoding: "utf8", env: {} });
    return status === 0 ? undefined : `the kernel denied creating the namespace (${stderr.trim()})`;
  };
  if (refusal(names) === undefined) return [];
  return names.flatMap((name): [Isolator, string][] => {
    const refused = refusal([name]);
    if (refused === undefined) return [];
    const setting = name === "namespaces/user" ? whyNoUserNamespaces() : undefined;
    return [[name, setting ?? refused]];
  });
}

/** The mounts at and under /sys. For the format, see `parseMounts`. */
export function systemMounts(mountinfo: string): readonly HostMount[] {
  return mountinfo.split("\n").flatMap((line) => {
    const [, , , , path = "", options = ""] = line.split(" ");
    if (path !== "/sys" && !path.startsWith("/sys/")) return [];
    return [{ path: unescapePath(path), options: options.split(",") }];
  });
}

/** The programs that run with the agent's privileges: the agent itself and its helpers. */
function ownPrograms(): readonly string[] {
  const helpers = HELPERS.map((name) => findProgram(name)).filter((path) => path !== undefined);
  const own = [process.execPath, ...process.argv.slice(1, 2)];
  const real = [...own, ...helpers].flatMap((path) => ignoreErrors(() => realpathSync(path)) ?? []);
  const files = real.filter((path) => ignoreErrors(() => statSync(path).isFile()));
  return [...new Set(files.map((file) => installedFolderOf(file) ?? file))];
}

/**
 * An upgrade renames a new file over the agent's, and Linux then drops that file's mounts in all
 * containers. A mount of the installer's folder stays. Subfolders may hold volumes, which tasks
 * must be able to write to.
 */
export function installedFolderOf(file: string): string | undefined {
  const folder = dirname(file);
  if (!folder.endsWith("/opt/rimrock")) return undefined;
  const entries = ignoreErrors(() => readdirSync(folder, { withFileTypes: true }));
  return entries?.every((entry) => !entry.isDirectory()) ? folder : undefined;
}

// The same facts as a report, for the agent's log and `rimrock-agent check`.

export interface IsolationReport {
  readonly works: readonly Isolator[];
  /** `why` is a clause. */
  readonly lacking: readonly { readonly isolator: Isolator; readonly why: string }[];
}

/** Undefined without cgroups. Runs probe programs, so it takes milliseconds. */
export function reportIsolation(options: ContainerizerOptions): IsolationReport | undefined {
  const hierarchy = detectHierarchy();
  if (!hierarchy.ok) return undefined;
  const { isolators, lacking } = readHostFacts(options, hierarchy.value.version);
  return {
    works: [...isolators],
    lacking: [...lacking].map(([isolator, why]) => ({ isolator, why })),
  };
}

/** One line for the agent's log. */
export function describeReport({ works, lacking }: IsolationReport): string {
  const without = lacking.map(({ isolator, why }) => `${isolator} (${why})`).join("; ");
  const end = without === "" ? "" : `; not available: ${without}`;
  return `containers are isolated by ${works.join(", ")}${end}`;
}
