/** Lists and kills a cgroup's processes. In v1 this uses the freezer hierarchy. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { ok } from "../../../../worker/std/result.ts";
import { signalProcess } from "../../supervisor/isolation.ts";
import {
  type CgroupVersion,
  type Controller,
  readCgroupFile,
  writeCgroupFile,
} from "../cgroup-file.ts";

export const freezer: Controller = {
  1: { apply: () => ok(undefined), usage: () => ok({}) },
  2: undefined,
};

/** The processes in a cgroup and its descendants, zombies included. Empty if it is gone. */
export function processesIn(cgroup: string): readonly number[] {
  return cgroupsIn(cgroup).flatMap((directory) => {
    const text = readCgroupFile(directory, "cgroup.procs");
    if (!text.ok) return [];
    // 0 stands for a process in another PID namespace, and kill(0) would signal the agent.
    return text.value
      .split("\n")
      .map(Number)
      .filter((pid) => pid > 0);
  });
}

/** The cgroup and all below it, the deepest first: the order in which they can be removed. */
export function cgroupsIn(cgroup: string): readonly string[] {
  try {
    // Each child adds a link. Listing a cgroup's dozens of files costs several times as much.
    if (statSync(cgroup).nlink === 2) return [cgroup];
    const below = readdirSync(cgroup, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .flatMap((entry) => cgroupsIn(join(cgroup, entry.name)));
    return [...below, cgroup];
  } catch {
    return [];
  }
}

const FREEZE = {
  1: { file: "freezer.state", frozen: "FROZEN", thawed: "THAWED" },
  2: { file: "cgroup.freeze", frozen: "1", thawed: "0" },
} as const;

/** SIGKILLs every process; true if there was none. Repeat it to catch new forks. */
export function killAllIn(version: CgroupVersion, cgroup: string): boolean {
  if (processesIn(cgroup).length === 0) return true;
  // cgroup.kill (Linux 5.14) cannot race with a fork.
  if (version === 2 && writeCgroupFile(cgroup, "cgroup.kill", 1).ok) return false;
  const { file, frozen, thawed } = FREEZE[version];
  // Freezing only narrows the window for forks, so it may fail: the caller's retries close it.
  writeCgroupFile(cgroup, file, frozen);
  for (const pid of processesIn(cgroup)) signalProcess(pid, "SIGKILL");
  // In v1 a frozen process dies only after it is thawed.
  writeCgroupFile(cgroup, file, thawed);
  return false;
}
