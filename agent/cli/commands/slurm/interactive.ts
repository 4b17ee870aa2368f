/** `salloc`, and `srun` outside a job: commands whose input and output stay with their user. */

import { basename, resolve } from "node:path";
import { SLURM_JOB } from "../../../../worker/protocol/agents/slurm-job.ts";
import { commandInfo } from "../../../../worker/sdk/run-task.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { placeOf } from "../../toolkit/tasks/task-place.ts";
import { runQueued } from "../run/queued.ts";
import { locate } from "../runs/status.ts";
import { type Line, namesOf, parseLine } from "./arguments.ts";
import { exportedVariables, JOB_FOLDER, SHELL_NAME } from "./environment.ts";
import { SALLOC, SRUN } from "./job-options.ts";
import { STEP_ONLY } from "./job-scripts.ts";
import { findRuns, jobsOf, parseJobId } from "./jobs.ts";
import { isSharedFile } from "./step/orders.ts";
import { STEP, STEP_OPTIONS, servesPmi } from "./step/request.ts";
import { prepare } from "./submit.ts";
import type { Tool } from "./tool.ts";

const STREAMS = ["output", "error", "input"];
const PASSED_ON = [...namesOf(STEP_OPTIONS), ...STREAMS, "distribution", "cpus-per-task"];

export const srun: Tool = {
  operands: "COMMAND [ARGUMENT...]",
  syntax: SRUN,
  async run(line, context, words) {
    const { given, operands } = line;
    const name = given.get("job-name") || basename(operands[0] ?? fail("no command given"));
    if (given.has("jobid")) return await joinJob(context, parseLine(words, STEP));
    if (given.has("relative")) fail("--relative works only inside a job");
    servesPmi(line);
    const tty = given.has("pty");
    const script = tty ? 'exec "$@"' : stepScript(line);
    return await runAttached(context, { line, name, script, words: operands, tty });
  },
};

function stepScript(line: Line): string {
  const step = `exec srun ${optionWords(line, PASSED_ON).map(shellQuoted).join(" ")}`;
  const modes = STREAMS.flatMap((name) => line.given.get(name) ?? []);
  const hasRelativeFile = modes.some((mode) => isSharedFile(mode) && !mode.startsWith("/"));
  if (!line.given.has("chdir") || !hasRelativeFile) return `${step} -- "$@"`;
  // The job starts in the directory of --chdir, but such a file is relative to the caller's.
  return `cd ${shellQuoted(process.cwd())} && ${step} --chdir="$OLDPWD" -- "$@"`;
}

export const salloc: Tool = {
  operands: "[COMMAND [ARGUMENT...]]",
  syntax: SALLOC,
  async run(line, context) {
    const { given, operands } = line;
    const { keyboard, environment } = context;
    const name = given.get("job-name") || basename(operands[0] ?? "interactive");
    const words = operands.length > 0 ? operands : [environment.SHELL ?? "/bin/sh"];
    const granted = 'echo "salloc: Granted job allocation $SLURM_JOB_ID" >&2\n';
    const script = `${given.has("quiet") ? "" : granted}exec "$@"`;
    const tty = keyboard.isTerminal && keyboard.size() !== undefined;
    return await runAttached(context, { line, name, script, words, tty });
  },
};

interface Attached {
  readonly line: Line;
  readonly name: string;
  /** The job's script, which gets `words` as its arguments. */
  readonly script: string;
  readonly words: readonly string[];
  readonly tty: boolean;
}

async function runAttached(context: CommandContext, attached: Attached): Promise<number> {
  const { line, name, words, tty } = attached;
  const script = Buffer.from(`#!/bin/sh\n${attached.script}\n`);
  const readsInput = /^(?:all|\d+)$/i.test(line.given.get("input") ?? "all");
  const isSession = tty || (readsInput && context.keyboard.isRedirected === true);
  const submission = { line, name, script, scriptArguments: words, isBatch: false, isSession };
  const definition = await prepare(context, submission);
  if (definition === undefined) return 0;
  return await runQueued(context, definition, { interactive: isSession, tty, entersFirst: true });
}

function optionWords({ given }: Line, names: readonly string[]): readonly string[] {
  const chosen = [...given].filter(([name]) => names.includes(name));
  return chosen.map(([name, value]) => (value ? `--${name}=${value}` : `--${name}`));
}

/** Starts a step in a running job, with the caller's variables and directory. */
async function joinJob(context: CommandContext, line: Line): Promise<number> {
  const { operator, environment, keyboard } = context;
  const { given, operands } = line;
  const word = given.get("jobid") ?? "";
  const ids = [parseJobId(word)];
  const jobs = await jobsOf(context, await findRuns(context, { ids }), { ids, needsTasks: true });
  const [job = fail(`Invalid job id specified: ${word}`), other] = jobs;
  if (other) fail(`job ${word} is an array; name one of its tasks, such as ${word}_1`);
  const first = job.run.gang ? job.tasks.find(({ instance }) => instance === 1) : job.tasks[0];
  if (first?.state !== "TASK_RUNNING") return fail(`job ${word} is not running`);
  const { definition, frameworkId = "" } = await operator.runs.get(job.run.id);
  if (definition === undefined) fail(`job ${word} belongs to another user`);
  // The wrapper of an earlier release would run the job's script a second time.
  if ("tasks" in definition || !definition.env?.[SLURM_JOB])
    fail(`job ${word} was not submitted by this release's sbatch; use: rimrock exec ${first.id}`);
  const { ExecSession, terminalOf } = await import("../exec.ts");
  const tty = given.has("pty");
  const isInteractive = tty || keyboard.isRedirected === true;
  const { size, variables } = terminalOf(context, { interactive: isInteractive, tty });
  const own = [...exportedVariables(environment)].filter(([name]) => SHELL_NAME.test(name));
  const env = { ...Object.fromEntries(own), ...variables, [STEP_ONLY]: "1" };
  const names = [...given.keys()].filter((name) => name !== "jobid");
  const chdir = `--chdir=${resolve(given.get("chdir") ?? ".")}`;
  const argv = [
    ...["/bin/sh", "-c", `umask ${process.umask().toString(8)}; . ./${JOB_FOLDER}/job`, "sh"],
    ...optionWords(line, names),
    chdir,
    "--",
    ...operands,
  ];
  const command = commandInfo({ command: argv, env }, undefined);
  const place = placeOf(await locate(context, first, frameworkId));
  return await new ExecSession(context, { ...place, command, isInteractive, size }).run();
}
