/**
 * The `cgroups` containerizer: each container has its own cgroups and namespaces, entered before
 * the command starts. Supervisors stay in the agent's cgroup, so a service manager must be set to
 * kill only the agent's main process.
 */
import { mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_CAPABILITIES } from "../../../worker/protocol/tasks/isolation.ts";
import { err, ok } from "../../../worker/std/result.ts";
import type { FileError } from "../../system/types.ts";
import {
  type ContainerizerModule,
  type ContainerizerOptions,
  type ContainerSpec,
  describeLaunchError,
  describeTermination,
  generatedId,
} from "../containerizer.ts";
import { type Isolator, isolatorNames } from "../isolators.ts";
import { type Check, checkSupervisor, runNestedTrial, runTrial } from "../supervisor/self-test.ts";
import { SupervisedContainerizer } from "../supervisor/supervised-containerizer.ts";
import { SPARE_SUPERVISORS } from "../supervisor/supervisors.ts";
import { CgroupIsolation } from "./cgroup-isolation.ts";
import { detectHierarchy } from "./hierarchy.ts";
import { readFilter, whyNoFilters } from "./seccomp/filters.ts";
import { describeReport, type IsolationReport, reportIsolation } from "./space/host-facts.ts";
import { applyLimits, createCgroup, removeCgroup, removeEmptyParents } from "./tree.ts";

const MEGABYTE = 1_048_576;
const EVERYTHING: ReadonlySet<Isolator> = new Set(isolatorNames);

/** The names of systemd's slices may contain colons and backslashes. */
const ROOT_NAME = /^\w[\w.@:\\-]*(?:\/\w[\w.@:\\-]*)*$/;

/** Agents in different containers share the cgroup tree, and may have the same pid. */
export function trialName(): string {
  return `check-${statSync("/proc/self/ns/pid").ino}-${process.pid}`;
}

/** Creates and removes a cgroup with every limit set, the only reliable test. */
export async function checkCgroups(cgroupRoot: string, mountinfo?: string): Promise<Check> {
  if (!ROOT_NAME.test(cgroupRoot)) {
    return err({ why: `'${cgroupRoot}' is not a valid cgroup name; use a name like rimrock` });
  }
  const hierarchy = detectHierarchy(mountinfo);
  if (!hierarchy.ok) return hierarchy;
  const name = `${cgroupRoot}/${trialName()}`;
  const created = createCgroup(hierarchy.value, name);
  const limits = { cpusRequest: 1_000, cpusLimit: 1_000, memoryLimitBytes: MEGABYTE, pidsLimit: 1 };
  const cgroup = { name, isolators: EVERYTHING };
  const applied = created.ok ? applyLimits(hierarchy.value, cgroup, limits) : created;
  await removeCgroup(hierarchy.value, name);
  removeEmptyParents(hierarchy.value, cgroupRoot);
  return applied.ok ? ok(undefined) : err({ why: whyRefused(applied.error) });
}

function whyRefused(error: FileError): string {
  if (error.errno === "EROFS") return `The cgroup file system is mounted read-only (${error.path})`;
  const denied = error.errno === "EACCES" || error.errno === "EPERM";
  if (denied && process.geteuid?.() !== 0) {
    return `Only root can create cgroups on this machine (${error.path}: ${error.errno}); run the agent as root`;
  }
  return describeLaunchError(error);
}

/** An isolator that `--isolation` names but this host cannot provide. */
function lackingOf(options: ContainerizerOptions): IsolationReport["lacking"][number] | undefined {
  if (options.isolation === undefined) return undefined;
  const report = reportIsolation(options);
  // Mesos' cgroups/all includes devices. A private /dev is an acceptable substitute.
  const isCovered = report?.works.includes("filesystem/linux") === true;
  return report?.lacking.find(({ isolator }) => isolator !== "cgroups/devices" || !isCovered);
}

/** The agent must not start if it cannot apply the default profile. */
function checkDefaultProfile({ seccomp }: ContainerizerOptions): Check {
  if (seccomp?.defaultProfile === undefined) return ok(undefined);
  const { configDirectory, defaultProfile: name } = seccomp;
  const lacking = whyNoFilters();
  if (lacking !== undefined) {
    return err({ why: `--seccomp-profile-name requires seccomp support, but ${lacking}` });
  }
  const filter = readFilter(configDirectory, name, DEFAULT_CAPABILITIES);
  return filter.ok
    ? ok(undefined)
    : err({ why: `--seccomp-profile-name ${name}: ${filter.error}` });
}

const LEAVE_OUT =
  "run `rimrock-agent check`, and remove the unsupported isolators from --isolation";

export const cgroupsContainerizer: ContainerizerModule = {
  summary:
    "isolates tasks with cgroups (v1 or v2) and namespaces, and enforces resource limits (requires root)",
  check: async (options) => {
    const cgroups = await checkCgroups(options.cgroupRoot);
    if (!cgroups.ok) return cgroups;
    const supervisor = await checkSupervisor(options.runtimeDirectory);
    if (!supervisor.ok) return supervisor;
    const lacking = lackingOf(options);
    if (lacking !== undefined) {
      return err({ why: `--isolation includes ${lacking.isolator}, but ${lacking.why}` });
    }
    const seccomp = checkDefaultProfile(options);
    if (!seccomp.ok) return seccomp;
    const tried = await tryContainer(options);
    return tried.ok ? tried : err({ why: `${tried.error.why}; ${LEAVE_OUT}` });
  },
  create: (options) => {
    const hierarchy = detectHierarchy();
    // `check` runs first and reports this.
    if (!hierarchy.ok) throw new Error(hierarchy.error.why);
    const report = reportIsolation(options);
    if (report !== undefined) options.log?.(describeReport(report));
    const isolation = new CgroupIsolation(hierarchy.value, options);
    return new SupervisedContainerizer(options.runtimeDirectory, isolation, {
      spares: SPARE_SUPERVISORS,
    });
  },
};

/** Runs a trial container with these options. The runtime directory must exist. */
export async function tryContainer(
  options: ContainerizerOptions,
  more: Partial<ContainerSpec> = {},
  { isNested }: { readonly isNested: boolean } = { isNested: false },
): Promise<Check> {
  const hierarchy = detectHierarchy();
  if (!hierarchy.ok) return hierarchy;
  const directory = mkdtempSync(join(options.runtimeDirectory, "check-"));
  const [runtimeDirectory, sandbox] = [join(directory, "run"), join(directory, "box")];
  for (const path of [runtimeDirectory, sandbox]) mkdirSync(path);
  const { disk: _disk, ...rest } = options;
  const cgroupRoot = `${options.cgroupRoot}/${trialName()}`;
  const own = { ...rest, runtimeDirectory, cgroupRoot, hiddenDirectory: directory };
  const isolation = new CgroupIsolation(hierarchy.value, own);
  const containerizer = new SupervisedContainerizer(runtimeDirectory, isolation);
  try {
    const id = generatedId("trial");
    const trial = { command: "exit 7", sandbox, more };
    const end = await (isNested ? runNestedTrial : runTrial)(containerizer, id, trial);
    await containerizer.remove(id);
    if (!end.ok) return end;
    if (end.value.kind === "EXITED" && end.value.code === 7) return ok(undefined);
    return err({ why: `Failed to start a test container (${describeTermination(end.value)})` });
  } finally {
    for (const path of [directory, `${runtimeDirectory}.devices`]) {
      rmSync(path, { recursive: true, force: true });
    }
  }
}
