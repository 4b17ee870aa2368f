/** Detects a task that is suspended. Its ports still accept connections, which then hang. */

import { readProcess } from "../containerizer/supervisor/process-table.ts";
import { readIfReadable } from "../system/files.ts";

const CGROUPS = "/sys/fs/cgroup";
/** A supervisor, a runtime, an init and shells may each stand before the program. */
const DEPTH_MAX = 8;

/**
 * Whether the task's program got SIGSTOP, or is frozen as by `docker pause`. The program is the
 * first process from `pid` downward that has no child, or several.
 */
export function isPaused(pid: number, depth = 0): boolean {
  const { state, hasTerminal } = readProcess(pid) ?? {};
  // At a terminal, such as one that a web app serves, people stop their programs with Ctrl-Z.
  if (state === "T" && !hasTerminal) return true;
  const [only, ...others] =
    readIfReadable(`/proc/${pid}/task/${pid}/children`)?.match(/\d+/g) ?? [];
  const isWrapper = only !== undefined && others.length === 0 && depth < DEPTH_MAX;
  return isWrapper ? isPaused(Number(only), depth + 1) : isFrozen(pid);
}

function isFrozen(pid: number): boolean {
  const cgroups = readIfReadable(`/proc/${pid}/cgroup`) ?? "";
  const [v1, v2] = [/^\d+:freezer:(.*)$/m.exec(cgroups)?.[1], /^0::(.*)$/m.exec(cgroups)?.[1]];
  if (v1) return readIfReadable(`${CGROUPS}/freezer${v1}/freezer.state`)?.trim() === "FROZEN";
  return Boolean(v2 && readIfReadable(`${CGROUPS}${v2}/cgroup.events`)?.includes("frozen 1"));
}
