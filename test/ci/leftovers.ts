/** Finds the processes that tests left running. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

export interface Leftover {
  readonly pid: number;
  readonly command: string;
}

/**
 * `folder` is the tests' own TMPDIR. A task gets a new environment and nginx overwrites its own,
 * so arguments, the working directory and open files count too.
 */
export function processesUsing(folder: string): Leftover[] {
  const pids = readdirSync("/proc").map(Number);
  return pids.flatMap((pid) => {
    if (!(pid > 0)) return [];
    const text = (name: string) => orElse("", () => readFileSync(`/proc/${pid}/${name}`, "utf8"));
    const link = (name: string) => orElse("", () => readlinkSync(`/proc/${pid}/${name}`));
    const open = orElse([], () => readdirSync(`/proc/${pid}/fd`)).map((fd) => link(`fd/${fd}`));
    const command = text("cmdline").replaceAll("\0", " ").trim();
    const traces = [command, text("environ"), link("cwd"), ...open];
    return traces.some((trace) => trace.includes(folder)) ? [{ pid, command }] : [];
  });
}

/** The process may have exited, or belong to another user. */
function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
