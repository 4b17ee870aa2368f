/** Creates cgroups with their parents, sets their limits, and removes them. */
import { existsSync, mkdirSync, readFileSync, rmdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, makeDirectory, tryFile } from "../../system/files.ts";
import type { FileError } from "../../system/types.ts";
import type { ResourceLimits } from "../containerizer.ts";
import type { Isolator } from "../isolators.ts";
import { readCgroupFile, writeCgroupFile } from "./cgroup-file.ts";
import { cgroupsIn } from "./controllers/freezer.ts";
import { type ControllerName, controllers, kernelName } from "./controllers/index.ts";
import {
  controllersOf,
  directoriesOf,
  directoryOf,
  type Hierarchy,
  leavesOf,
} from "./hierarchy.ts";

/** Another agent may remove an empty parent between our mkdir and the child's. */
const CREATE_TRIES = 100;
/** ENODEV: the kernel is removing the parent at this moment. */
const NO_PARENT: ReadonlySet<string> = new Set(["ENOENT", "ENODEV"]);
/** rmdir fails with EBUSY until the kernel has released the last process. */
const REMOVE_TRIES = 100;
const REMOVE_PAUSE_MS = 5;

/**
 * `name`: like "rimrock/<container id>". The directories come first: another agent may remove the
 * parents, with what was written to them, until they have a child.
 */
export function createCgroup(hierarchy: Hierarchy, name: string): Result<void, FileError> {
  for (const directory of directoriesOf(hierarchy, name)) {
    const made = makeWithParents(directory);
    if (!made.ok) return made;
  }
  return hierarchy.version === 2 ? delegate(hierarchy, name) : inheritCpuset(hierarchy, name);
}

function makeWithParents(directory: string): Result<void, FileError> {
  for (let tries = 1; ; tries++) {
    const made = tryFile("create the cgroup", directory, () => makeDirectory(directory));
    if (made.ok || !NO_PARENT.has(made.error.errno) || tries === CREATE_TRIES) return made;
  }
}

/** A v1 cpuset accepts no process until it has CPUs and memory nodes, so inherit the parent's. */
function inheritCpuset(hierarchy: Hierarchy, name: string): Result<void, FileError> {
  const others = hierarchy.version === 1 ? hierarchy.others : [];
  for (const root of others) {
    // Only the cpuset tree has this file.
    if (!existsSync(join(root, name, "cpuset.cpus"))) continue;
    const present = readCgroupFile(join(root, name), "cpuset.cpus");
    if (!present.ok || present.value.trim() !== "") continue;
    const shared = inheritDownTo(root, name);
    if (!shared.ok) return shared;
  }
  return ok(undefined);
}

function inheritDownTo(root: string, name: string): Result<void, FileError> {
  let parent = root;
  for (const part of name.split("/")) {
    const directory = join(parent, part);
    for (const file of ["cpuset.cpus", "cpuset.mems"]) {
      const own = readCgroupFile(directory, file);
      if (!own.ok) return own;
      if (own.value.trim() !== "") continue;
      const all = readCgroupFile(parent, file);
      const written = all.ok ? writeCgroupFile(directory, file, all.value.trim()) : all;
      if (!written.ok) return written;
    }
    const handsOn = writeCgroupFile(directory, "cgroup.clone_children", 1);
    if (!handsOn.ok) return handsOn;
    parent = directory;
  }
  return ok(undefined);
}

/** Call this after setting limits: v1's devices controller rejects changes once it has children. */
export function createLeaf(hierarchy: Hierarchy, name: string): Result<void, FileError> {
  const counted = countChildren(hierarchy, name);
  return counted.ok ? makeDirectories(leavesOf(hierarchy, name)) : counted;
}

function makeDirectories(directories: readonly string[]): Result<void, FileError> {
  for (const directory of directories) {
    const made = tryFile("create the cgroup", directory, () => mkdirSync(directory));
    if (!made.ok && made.error.errno !== "EEXIST") return made;
  }
  return ok(undefined);
}

/** Before Linux 5.11, v1 counts the memory of child cgroups only on request. */
export function countChildren(hierarchy: Hierarchy, name: string): Result<void, FileError> {
  if (hierarchy.version === 2) return ok(undefined);
  const directory = directoryOf(hierarchy, "memory", name);
  const counts = readCgroupFile(directory, USE_HIERARCHY);
  if (!counts.ok || counts.value.trim() === "1") return ok(undefined);
  return writeCgroupFile(directory, USE_HIERARCHY, 1);
}

const USE_HIERARCHY = "memory.use_hierarchy";

/**
 * A nested container's cgroup only tracks membership. It gets no controllers, which v2 would not
 * allow under a cgroup that has processes.
 */
export function createInnerCgroup(hierarchy: Hierarchy, name: string): Result<void, FileError> {
  const made = makeDirectories(directoriesOf(hierarchy, name));
  return made.ok ? inheritCpuset(hierarchy, name) : made;
}

/** In v2 every ancestor must delegate the controllers: "+cpu +memory +pids". */
function delegate(
  hierarchy: Hierarchy & { readonly version: 2 },
  name: string,
): Result<void, FileError> {
  let parent = hierarchy.root;
  const wanted = hierarchy.controllers.map((controller) => kernelName(controller, 2));
  for (const part of name.split("/")) {
    const enabled = readCgroupFile(parent, "cgroup.subtree_control");
    if (!enabled.ok) return enabled;
    const present = enabled.value.trim().split(" ");
    const absent = wanted.filter((controller) => !present.includes(controller));
    if (absent.length > 0) {
      const value = absent.map((controller) => `+${controller}`).join(" ");
      const written = writeCgroupFile(parent, "cgroup.subtree_control", value);
      if (!written.ok) return written;
    }
    parent = join(parent, part);
  }
  return ok(undefined);
}

/** Idempotent. Gives up on a busy directory after half a second, and leaves it empty. */
export async function removeCgroup(hierarchy: Hierarchy, name: string): Promise<void> {
  for (const leaf of leavesOf(hierarchy, name)) removed(leaf);
  for (const directory of directoriesOf(hierarchy, name)) {
    // Few cgroups have other children.
    if (removed(directory)) continue;
    for (let tries = 0; tries < REMOVE_TRIES && !cgroupsIn(directory).every(removed); tries++) {
      await sleep(REMOVE_PAUSE_MS);
    }
  }
}

/** Removes the containers' parent cgroups if they are empty. `name`: like "rimrock". */
export function removeEmptyParents(hierarchy: Hierarchy, name: string): void {
  for (const directory of directoriesOf(hierarchy, name)) {
    let parent = directory;
    for (const _part of name.split("/")) {
      if (!removed(parent)) break;
      parent = dirname(parent);
    }
  }
}

function removed(directory: string): boolean {
  try {
    rmdirSync(directory);
    return true;
  } catch (cause) {
    return errnoOf(cause) === "ENOENT";
  }
}

// Limits, applied only for the isolators that the operator has enabled.

const ISOLATORS: { readonly [K in ControllerName]?: Isolator } = {
  cpu: "cgroups/cpu",
  memory: "cgroups/mem",
  pids: "cgroups/pids",
};

export function applyLimits(
  hierarchy: Hierarchy,
  cgroup: { readonly name: string; readonly isolators: ReadonlySet<Isolator> },
  limits: ResourceLimits,
): Result<void, FileError> {
  const { name, isolators } = cgroup;
  const bounded = { ...limits, pidsLimit: Math.min(limits.pidsLimit ?? Infinity, pidsShare()) };
  for (const controller of controllersOf(hierarchy)) {
    const isolator = ISOLATORS[controller];
    if (isolator === undefined || !isolators.has(isolator)) continue;
    const version = controllers[controller][hierarchy.version];
    const applied = version?.apply(directoryOf(hierarchy, controller, name), bounded);
    if (applied?.ok === false) return applied;
  }
  return ok(undefined);
}

/** systemd's default for a service, so that no single container exhausts the host's PIDs. */
const PIDS_SHARE = 0.15;
let cachedPidsShare: number | undefined;

function pidsShare(): number {
  const read = (name: string): number => Number(readFileSync(`/proc/sys/kernel/${name}`, "utf8"));
  cachedPidsShare ??= Math.floor(PIDS_SHARE * Math.min(read("pid_max"), read("threads-max")));
  return cachedPidsShare;
}

const BURST_SCORE_MIN = 3;
const BURST_SCORE_MAX = 999;

/**
 * When the host runs out of memory, containers that may exceed their request are killed first, the
 * smallest request earliest. Others get 0, like host programs. (Mesos' `calculateOOMScoreAdj`.)
 */
export function outOfMemoryScore(limits: ResourceLimits, machineBytes: number): number {
  const { memoryRequestBytes } = limits;
  if (memoryRequestBytes === undefined) return 0;
  const score = Math.floor(1_000 - (1_000 * memoryRequestBytes) / machineBytes);
  return Math.min(BURST_SCORE_MAX, Math.max(BURST_SCORE_MIN, score));
}
