/** The soft resource limits that a job gets from its submitter, and a task from `srun`. */

import { invalid } from "./values.ts";

/** By Slurm's name: the line in /proc/PID/limits, the flag of `ulimit`, and that flag's unit. */
const LIMITS: Readonly<Record<string, readonly [line: string, flag: string, unit: number]>> = {
  AS: ["address space", "v", 1_024],
  CORE: ["core file size", "c", 512],
  CPU: ["cpu time", "t", 1],
  DATA: ["data size", "d", 1_024],
  FSIZE: ["file size", "f", 512],
  MEMLOCK: ["locked memory", "l", 1_024],
  NOFILE: ["open files", "n", 1],
  NPROC: ["processes", "u", 1],
  RSS: ["resident set", "m", 1_024],
  STACK: ["stack size", "s", 1_024],
};

/**
 * The shell commands that set the limits in `table`, which is the text of /proc/PID/limits. As in
 * Slurm, a limit stops at the hard limit of the node. `choice` is the value of --propagate.
 */
export function limitCommands(table: string, choice = "ALL"): string {
  const names = (choice || "ALL").toUpperCase().split(",");
  const known = ["ALL", "NONE", ...Object.keys(LIMITS)];
  if (!names.every((name) => known.includes(name))) invalid("propagate", choice, known.join(", "));
  const commands = Object.entries(LIMITS).flatMap(([name, [line, flag, unit]]) => {
    const [, soft] = new RegExp(`^Max ${line} +(\\d+|unlimited)`, "m").exec(table) ?? [];
    if (soft === undefined || !(names.includes("ALL") || names.includes(name))) return [];
    const value = soft === "unlimited" ? soft : BigInt(soft) / BigInt(unit);
    // dash has another flag for processes.
    const otherwise = flag === "u" ? `p ${value}` : `${flag} $(ulimit -H${flag})`;
    return `ulimit -S${flag} ${value} || ulimit -S${otherwise};`;
  });
  return commands.length === 0 ? ":" : `{ ${commands.join(" ")} } 2>/dev/null`;
}
