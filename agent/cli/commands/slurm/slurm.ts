/** `rimrock slurm`: Slurm's commands as a front for runs. They keep no state of their own. */

import { resolve } from "node:path";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import { type Command, defineCommand, oneOperand } from "../../toolkit/command.ts";
import { printJson } from "../../toolkit/terminal/print.ts";
import { installCommands, TOOL_NAMES } from "./install.ts";

const install = defineCommand({
  name: "slurm install",
  summary: "Install sbatch, squeue and other Slurm commands that use this cluster",
  description: `Writes one small script for each command into DIRECTORY. They use the login that is current
when they run. Run this again after moving Node or Rimrock.`,
  operands: { kind: "words", placeholder: "DIRECTORY" },
  examples: ["rimrock slurm install ~/.local/bin"],
  isLocal: true,
  run: async (_, context) => {
    const directory = resolve(oneOperand(context, "specify one directory, such as ~/.local/bin"));
    installCommands(directory, TOOL_NAMES);
    if (context.json) return printJson(context, { directory, commands: TOOL_NAMES });
    const isOnPath = context.environment.PATH?.split(":").includes(directory);
    context.terminal.out(`Installed ${TOOL_NAMES.join(", ")} in ${directory}.\n`);
    if (!isOnPath)
      context.terminal.out(`To use them, run: export PATH=${shellLine([directory])}:"$PATH"\n`);
    return 0;
  },
});

const exec = defineCommand({
  name: "slurm exec",
  summary: "Run a Slurm command without installing it",
  operands: { kind: "argv", placeholder: "COMMAND [ARGUMENT...]" },
  examples: ["rimrock slurm exec -- sbatch --wrap hostname", "rimrock slurm exec -- sbatch --help"],
  run: async (_, context) => (await import("./tools.ts")).runTool(context, context.operands.words),
});

export const slurmCommands: readonly Command[] = [install, exec];
