/** `sbatch`, and what every new job goes through. */

import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { buffer } from "node:stream/consumers";
import type { RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import { errnoOf } from "../../../system/files.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { createRun, exitCodeOf, pollRun } from "../runs/status.ts";
import { directivesOf, type Line, parseLine, withUnixLines } from "./arguments.ts";
import { definitionOf } from "./definition.ts";
import { dependenciesOf } from "./dependencies.ts";
import type { Submission } from "./job-files.ts";
import { optionsFrom, SBATCH } from "./job-options.ts";
import { choicesOf, matchingAgents, singleNodeOption, UNAVAILABLE } from "./nodes.ts";
import { printLines, type Tool } from "./tool.ts";

export const sbatch: Tool = {
  operands: "[SCRIPT [ARGUMENT...]]",
  syntax: SBATCH,
  async run(typed, context, words) {
    const { operator, terminal, environment } = context;
    const [path, ...scriptArguments] = typed.operands;
    const script = await readScript(typed, context);
    const directives = typed.given.has("wrap") ? [] : directivesOf(script.toString());
    const [stray] = parseLine(directives, SBATCH).operands;
    if (stray !== undefined)
      fail(`'${stray}' in an #SBATCH line is not an option; remove or quote it`);
    const line = parseLine([...directives, ...optionsFrom(environment), ...words], SBATCH);
    const { given } = line;
    if (given.get("kill-on-invalid-dep") === "no")
      fail("--kill-on-invalid-dep=no is not supported: a job that can never start is canceled");
    if (given.has("mail-type") && given.get("mail-type")?.toUpperCase() !== "NONE")
      terminal.err(
        'sbatch: warning: no mail is sent; for notifications, see "rimrock hook --help"\n',
      );
    const name = given.get("job-name") || (given.has("wrap") ? "wrap" : basename(path ?? "sbatch"));
    const definition = await prepare(context, {
      line,
      name,
      script,
      scriptArguments,
      isBatch: true,
    });
    if (definition === undefined) return 0;
    const { id, number } = await createRun(context, definition);
    if (given.has("parsable")) printLines(context, [`${number}`]);
    else if (!given.has("quiet")) printLines(context, [`Submitted batch job ${number}`]);
    if (!given.has("wait")) return 0;
    await pollRun(context, id, new AbortController().signal, () => {});
    const run = await operator.runs.get(id);
    // As in Slurm, an array exits with the highest code.
    const codes = run.gang ? [] : run.tasks.map(({ exitCode = 0 }) => exitCode);
    return Math.max(exitCodeOf(run), ...codes);
  },
};

async function readScript(
  { given, operands }: Line,
  { keyboard }: CommandContext,
): Promise<Buffer> {
  const [path] = operands;
  const wrapped = given.get("wrap");
  if (wrapped !== undefined) {
    if (path !== undefined) fail(`--wrap takes no script, but got '${path}'; quote the command`);
    return Buffer.from(`#!/bin/sh\n${wrapped}\n`);
  }
  let bytes: Buffer;
  try {
    bytes =
      path === undefined || path === "/dev/stdin"
        ? await buffer(keyboard.bytes())
        : readFileSync(path);
  } catch (error) {
    return fail(`Unable to open file ${path ?? "on stdin"} (${errnoOf(error)})`);
  }
  const script = withUnixLines(bytes);
  if (script.length === 0) fail("Batch script is empty!");
  if (script.toString("latin1", 0, 2) !== "#!")
    fail("This does not look like a batch script. Start it with a line such as #!/bin/sh");
  return script;
}

/** Like Slurm, it rejects a job that no machine could run. Undefined with --test-only. */
export async function prepare(
  context: CommandContext,
  submission: Submission,
): Promise<RunDefinition | undefined> {
  const { operator, terminal, environment } = context;
  const { line } = submission;
  if (line.given.get("exclusive")) fail("--exclusive supports no value; remove it");
  const choices = await choicesOf(context, line);
  const after = await dependenciesOf(context, submission);
  const around = { after, environment, nowMs: operator.clock.now() };
  const plans = [];
  for (const choice of choices) {
    const definition = definitionOf(submission, { ...choice, ...around });
    plans.push({ ...choice, definition, ...(await operator.runs.plan(definition)) });
    if (plans.at(-1)?.starts === "NOW") break;
  }
  // A job that has to wait starts soonest on few nodes.
  const later = plans
    .filter((it) => it.starts === "LATER")
    .sort((a, b) => Number(a.isPaused) - Number(b.isPaused) || a.shape.nodes - b.shape.nodes);
  const best = plans.find((it) => it.starts === "NOW") ?? later[0];
  if (best === undefined) {
    // This fails first if a misspelled node or partition is the cause.
    await matchingAgents(context, line);
    const option = singleNodeOption(line);
    const limit = option ? ` With --${option}, a range of -N gives only one node.` : "";
    fail(`${UNAVAILABLE} ${plans.at(-1)?.sentence}${limit}`);
  }
  const { shape, definition, sentence } = best;
  const command = submission.isBatch ? "sbatch" : "srun";
  if (shape.nodes > 1 && line.given.get("no-kill") === "")
    terminal.err(`${command}: warning: --no-kill has no effect; the job stops if one node fails\n`);
  if (!line.given.has("test-only")) return definition;
  const size = `${shape.nodes * shape.cpus} processors on ${shape.nodes} nodes`;
  terminal.err(`${command}: Job would use ${size}. ${printable(sentence)}\n`);
  return undefined;
}
