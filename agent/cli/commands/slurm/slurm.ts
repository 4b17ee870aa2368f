/** `rimrock slurm`: Slurm's commands as a front for runs. They keep no state of their own. */

import { resolve } from "node:path";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import {
  type Command,
  CommandExit,
  defineCommand,
  EXIT_FAILED,
  failUsage,
  oneOperand,
} from "../../toolkit/command.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable, printJson } from "../../toolkit/terminal/print.ts";
import { sacct, seff } from "./accounting.ts";
import { sacctmgr, sshare } from "./accounts.ts";
import { helpLines, parseLine, VERSION } from "./arguments.ts";
import { sinfo } from "./cluster.ts";
import { scancel, scontrol } from "./control.ts";
import { installCommands } from "./install.ts";
import { salloc, srun } from "./interactive.ts";
import { squeue } from "./lists.ts";
import { sbatch } from "./submit.ts";
import { checkClusters, printLines, type Tool } from "./tool.ts";

const TOOLS: ReadonlyMap<string, Tool> = new Map(
  Object.entries({
    sbatch,
    srun,
    salloc,
    squeue,
    sacct,
    scancel,
    scontrol,
    sinfo,
    sacctmgr,
    sshare,
    seff,
  }),
);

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
    const commands = [...TOOLS.keys()];
    installCommands(directory, commands);
    if (context.json) return printJson(context, { directory, commands });
    const isOnPath = context.environment.PATH?.split(":").includes(directory);
    return printLines(context, [
      `Installed ${commands.join(", ")} in ${directory}.`,
      ...(isOnPath ? [] : [`To use them, run: export PATH=${shellLine([directory])}:"$PATH"`]),
    ]);
  },
});

const exec = defineCommand({
  name: "slurm exec",
  summary: "Run a Slurm command without installing it",
  operands: { kind: "argv", placeholder: "COMMAND [ARGUMENT...]" },
  examples: ["rimrock slurm exec -- sbatch --wrap hostname", "rimrock slurm exec -- sbatch --help"],
  run: async (_, context) => {
    const [name = "", ...words] = context.operands.words;
    // A job calls this if its agent is too old to have the program.
    if (name === "step") return await (await import("./step/step.ts")).runStep(words);
    const tool =
      TOOLS.get(name) ??
      failUsage(`unknown Slurm command "${name}"; use ${[...TOOLS.keys()].join(", ")}`);
    const syntax = { ...tool.syntax, options: `${tool.syntax.options} help|h usage version|V` };
    try {
      const { given } = parseLine(words, syntax);
      const defaults = [...(tool.variables ?? "").matchAll(/(\w+):(\w+)(=?)/g)].flatMap(
        ([, variable = "", option = "", equals]) => {
          const value = given.has(option) ? undefined : context.environment[variable];
          return value ? `--${option}${equals && `=${value}`}` : [];
        },
      );
      const line = parseLine([...defaults, ...words], syntax);
      checkClusters(line);
      if (line.given.has("version")) return printLines(context, [VERSION]);
      if (!given.has("help") && !given.has("usage")) return await tool.run(line, context, words);
      return printLines(context, helpLines(name, tool.operands, tool.syntax));
    } catch (error) {
      if (!(error instanceof CommandExit || SchedulerError.is(error))) throw error;
      context.terminal.err(`${name}: error: ${printable(errorText(error))}\n`);
      return EXIT_FAILED;
    }
  },
});

export const slurmCommands: readonly Command[] = [install, exec];
