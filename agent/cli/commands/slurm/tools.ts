/** Runs one of Slurm's commands. */

import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, CommandExit, EXIT_FAILED, failUsage } from "../../toolkit/command.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { sacct, seff } from "./accounting.ts";
import { sacctmgr } from "./accounts.ts";
import { helpLines, parseLine, VERSION } from "./arguments.ts";
import { sinfo } from "./cluster.ts";
import { scancel, scontrol } from "./control.ts";
import { TOOL_NAMES } from "./install.ts";
import { salloc, srun } from "./interactive.ts";
import { squeue } from "./lists.ts";
import { sshare } from "./sshare.ts";
import { sbatch } from "./submit.ts";
import { checkClusters, printLines, type Tool } from "./tool.ts";

const TOOLS: Readonly<Record<(typeof TOOL_NAMES)[number], Tool>> = {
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
};

export async function runTool(
  context: CommandContext,
  [name = "", ...words]: readonly string[],
): Promise<number> {
  // A job calls this if its agent is too old to have the program.
  if (name === "step") return await (await import("./step/step.ts")).runStep(words);
  const tool =
    TOOLS[
      TOOL_NAMES.find((it) => it === name) ??
        failUsage(`unknown Slurm command "${name}"; use ${TOOL_NAMES.join(", ")}`)
    ];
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
}
