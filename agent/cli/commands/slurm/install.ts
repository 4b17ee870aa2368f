/** Writes the small scripts that stand for Slurm's commands. */

import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import { errnoOf, ignoreErrors } from "../../../system/files.ts";
import { fail } from "../../toolkit/command.ts";

export const TOOL_NAMES = [
  "sbatch",
  "srun",
  "salloc",
  "squeue",
  "sacct",
  "scancel",
  "scontrol",
  "sinfo",
  "sacctmgr",
  "sshare",
  "seff",
] as const;

const MARK = '\n# Written by "rimrock slurm install".\n';
const STARTS_JOBS = /^s(?:batch|run|alloc)$/;
/** Node raises its limit on open files, so the script passes on the user's. */
export const OPEN_FILES = "RIMROCK_OPEN_FILES";

/** Runs the Slurm command that follows it, with this Node and this CLI, whatever the PATH is. */
export function cliLine(): string {
  const program = [process.execPath, realpathSync(process.argv[1] ?? "")];
  return `${program.map(shellQuoted).join(" ")} slurm exec --`;
}

export function installCommands(folder: string, names: readonly string[]): void {
  for (const path of names.map((name) => join(folder, name))) {
    if (!ignoreErrors(() => lstatSync(path))) continue;
    if (!ignoreErrors(() => readFileSync(path, "latin1"))?.includes(MARK))
      fail(`${path} exists, and is not one of Rimrock's commands; choose another directory`);
  }
  // Other shells drop the functions that bash exports, such as `module`.
  const shell = existsSync("/bin/bash") ? "/bin/bash" : "/bin/sh";
  try {
    mkdirSync(folder, { recursive: true });
    for (const name of names) {
      // A job's script may have changed its PATH.
      const own = `"$RIMROCK_SLURM_DIR/bin/${name}"`;
      const inJob = `[ -n "$RIMROCK_SLURM_DIR" ] && [ -x ${own} ] && exec ${own} "$@"\n`;
      const limit = STARTS_JOBS.test(name) ? `export ${OPEN_FILES}=$(ulimit -Sn)\n` : "";
      const text = `#!${shell}${MARK}${inJob}${limit}exec ${cliLine()} ${name} "$@"\n`;
      writeFileSync(join(folder, name), text, { mode: 0o755 });
    }
  } catch (error) {
    fail(`cannot write to ${folder} (${errnoOf(error)}); choose another directory`);
  }
}
