/** The entry of the only script that has Slurm's commands, which other commands need not load. */

import { slurmCommands } from "./commands/slurm/slurm.ts";
import { runProcess } from "./process.ts";
import { commandStart } from "./toolkit/command-line/parse.ts";

/** Returns if the line needs the script with all commands. */
export async function main(): Promise<void> {
  const line = process.argv.slice(2);
  if (line[commandStart(line)] === "slurm" && line.includes("exec"))
    await runProcess(slurmCommands);
}
