/**
 * Locates the host's cgroups: one v2 tree, or a v1 tree per controller. A hybrid host mounts both,
 * and the version that has our controllers wins.
 */
import { constants, readFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { canAccess, unescapePath } from "../../system/files.ts";
import { readCgroupFile } from "./cgroup-file.ts";
import {
  type ControllerName,
  controllerNames,
  controllers,
  kernelName,
  optionalControllers,
} from "./controllers/index.ts";

/**
 * `roots`: each controller's mount point; optional controllers may be missing. `others`: v1 trees
 * without any of our controllers. A container gets a cgroup in those too. A task that creates user
 * and cgroup namespaces can mount any v1 tree from its own cgroup down, and the top of a tree
 * controls the host (`release_agent`).
 */
export type Hierarchy =
  | {
      readonly version: 1;
      readonly roots: ReadonlyMap<ControllerName, string>;
      readonly others: readonly string[];
    }
  | {
      readonly version: 2;
      readonly root: string;
      readonly controllers: readonly ControllerName[];
    };

export interface CgroupMount {
  readonly type: "cgroup" | "cgroup2";
  readonly directory: string;
  /** In v1, these include the controllers. */
  readonly options: readonly string[];
}

/**
 * `33 25 0:28 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct`
 * `42 25 0:38 / /sys/fs/cgroup rw,relatime - cgroup2 cgroup2 rw`
 */
export function parseMounts(mountinfo: string): readonly CgroupMount[] {
  const mounts: CgroupMount[] = [];
  for (const line of mountinfo.split("\n")) {
    const [before = "", after = ""] = line.split(" - ");
    const [type, , options = ""] = after.split(" ");
    const directory = before.split(" ")[4];
    if ((type !== "cgroup" && type !== "cgroup2") || directory === undefined) continue;
    mounts.push({ type, directory: unescapePath(directory), options: options.split(",") });
  }
  return mounts;
}

const v2Controllers = controllerNames.filter((name) => controllers[name][2] !== undefined);
const v1Controllers = controllerNames.filter((name) => controllers[name][1] !== undefined);

function isNeeded(name: ControllerName): boolean {
  return !optionalControllers.includes(name);
}

/** `why` says what is missing, in one sentence. */
export function detectHierarchy(
  mountinfo = readFileSync("/proc/self/mountinfo", "utf8"),
): Result<Hierarchy, { readonly why: string }> {
  const mounts = parseMounts(mountinfo);
  const unified = mounts.find((mount) => mount.type === "cgroup2");
  if (unified !== undefined) {
    const listed = readCgroupFile(unified.directory, "cgroup.controllers");
    const available = listed.ok ? listed.value.trim().split(" ") : [];
    const usable = v2Controllers.filter((name) => available.includes(kernelName(name, 2)));
    if (v2Controllers.filter(isNeeded).every((name) => usable.includes(name))) {
      return ok({ version: 2, root: unified.directory, controllers: usable });
    }
  }
  const roots = new Map<ControllerName, string>();
  for (const name of v1Controllers) {
    const mount = mounts.find(({ type, options }) => type === "cgroup" && options.includes(name));
    if (mount !== undefined) roots.set(name, mount.directory);
  }
  const missing = v1Controllers.filter((name) => isNeeded(name) && !roots.has(name));
  if (missing.length === 0) return ok({ version: 1, roots, others: otherTrees(mounts, roots) });
  if (mounts.length === 0) {
    return err({ why: "No cgroup file system is mounted; mount cgroup2 at /sys/fs/cgroup" });
  }
  const needed = v2Controllers.filter(isNeeded).join(", ");
  const unifiedLack = `No cgroup v2 hierarchy with the controllers ${needed} is mounted`;
  return err({
    why: `${unifiedLack}, and these v1 controllers are missing: ${missing.join(", ")}`,
  });
}

function otherTrees(
  mounts: readonly CgroupMount[],
  roots: ReadonlyMap<ControllerName, string>,
): readonly string[] {
  const known = new Set(roots.values());
  const trees = mounts.filter(({ type }) => type === "cgroup").map(({ directory }) => directory);
  // Skip trees that we cannot write to: containers cannot reach them either.
  return trees.filter((tree) => !known.has(tree) && canAccess(tree, constants.W_OK));
}

export function controllersOf(hierarchy: Hierarchy): readonly ControllerName[] {
  return hierarchy.version === 2 ? hierarchy.controllers : [...hierarchy.roots.keys()];
}

/** A cgroup's directories, one per tree (v1 may mount controllers together). */
export function directoriesOf(hierarchy: Hierarchy, name: string): readonly string[] {
  if (hierarchy.version === 2) return [join(hierarchy.root, name)];
  const roots = new Set([...hierarchy.roots.values(), ...hierarchy.others]);
  return [...roots].map((root) => `${root}/${name}`);
}

/** A cgroup's directory for one controller, which the host must have. */
export function directoryOf(
  hierarchy: Hierarchy,
  controller: ControllerName,
  name: string,
): string {
  if (hierarchy.version === 2) return join(hierarchy.root, name);
  return join(defined(hierarchy.roots.get(controller), "the machine has the controller"), name);
}

/**
 * A single-threaded process enters a cgroup by writing 0 to this file. v1's `tasks` moves a thread,
 * which skips a wait for all CPUs and saves 10 ms (`cgroup_procs_write_start`, since Linux 5.6). v2
 * has no equivalent.
 */
const JOIN_FILE = { 1: "tasks", 2: "cgroup.procs" } as const;

/**
 * The child cgroup that holds the processes. A task that creates user and cgroup namespaces can
 * mount its own cgroup and change the files it owns there, so the limits are one level up. The name
 * cannot clash: no container id starts with a dot.
 */
export const LEAF = ".tasks";
const LIMITED: readonly ControllerName[] = ["cpu", "memory", "pids"];

/** A container's `LEAF` in each tree that has limits. */
export function leavesOf(hierarchy: Hierarchy, name: string): readonly string[] {
  if (hierarchy.version === 2) return [join(hierarchy.root, name, LEAF)];
  const limited = LIMITED.flatMap((controller) => hierarchy.roots.get(controller) ?? []);
  return [...new Set(limited)].map((root) => `${root}/${name}/${LEAF}`);
}

/** The files that enter a container's cgroups. CPU is last, because it throttles the rest. */
export function joinFilesOf(
  hierarchy: Hierarchy,
  name: string,
  { hasLimits }: { readonly hasLimits: boolean },
): readonly string[] {
  const leaves = new Set(hasLimits ? leavesOf(hierarchy, name) : []);
  const own = (directory: string): string => {
    const leaf = `${directory}/${LEAF}`;
    return leaves.has(leaf) ? leaf : directory;
  };
  const last = directoryOf(hierarchy, "cpu", name);
  const others = directoriesOf(hierarchy, name).filter((directory) => directory !== last);
  return [...others, last].map((directory) => `${own(directory)}/${JOIN_FILE[hierarchy.version]}`);
}
