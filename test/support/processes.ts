/** Finds and kills the processes that a test has started, directly or indirectly. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import {
  identifyProcess,
  killNow,
  type ProcessIdentity,
} from "../../agent/dev/supervised-process.ts";

export interface RunningProcess extends ProcessIdentity {
  readonly command: string;
}

/**
 * The processes with a marker in their environment, arguments or working directory, followed by
 * their descendants. A descendant may have no marker: nginx overwrites its arguments and
 * environment with a title, and a container has its own paths.
 */
export function findProcesses(markers: readonly string[]): readonly RunningProcess[] {
  const found = new Set<number>();
  const parents = new Map<number, number>();
  for (const pid of readdirSync("/proc").map(Number)) {
    if (Number.isNaN(pid) || pid === process.pid) continue;
    const text = ["environ", "cmdline", "cwd"].map((file) => readProc(pid, file)).join("\0");
    if (markers.some((marker) => text.includes(marker))) found.add(pid);
    else parents.set(pid, Number(/.*\) \S (\d+)/s.exec(readProc(pid, "stat"))?.[1]));
  }
  // The iteration also visits what it adds.
  for (const pid of found)
    for (const [child, parent] of parents) if (parent === pid) found.add(child);
  return [...found].flatMap((pid) => {
    const command = readProc(pid, "cmdline").replaceAll("\0", " ").trim();
    const identity = identifyProcess(pid);
    return identity === undefined ? [] : [{ ...identity, command }];
  });
}

/** Sends SIGKILL to those processes, and to any that they fork meanwhile. Returns their number. */
export function killProcesses(markers: readonly string[]): number {
  const killed = new Set<number>();
  for (;;) {
    const targets = findProcesses(markers).filter(({ pid }) => !killed.has(pid));
    if (targets.length === 0) return killed.size;
    for (const target of targets) {
      killNow(target);
      killed.add(target.pid);
    }
  }
}

/** Empty if the process has exited or belongs to another user. */
function readProc(pid: number, file: string): string {
  const path = `/proc/${pid}/${file}`;
  try {
    return file === "cwd" ? readlinkSync(path) : readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
