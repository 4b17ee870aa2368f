/** `scontrol hold`, `uhold`, `release` and `update`. */

import type { ListedRun, RunUpdate } from "../../../../worker/protocol/runs/runs.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, CommandExit, EXIT_FAILED, fail } from "../../toolkit/command.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { findRuns, idsIn, indexesOf, nameOf, parseJobId } from "./jobs.ts";
import { COMMENT_LENGTH, type JobLabels, labelsOf, runNameOf, storedLabels } from "./labels.ts";
import { parseBegin, parseCount, parsePriority, parseTimeLimit, splitList } from "./values.ts";

type Change = Omit<RunUpdate, "labels"> & { readonly labels?: JobLabels };
type Setter = (value: string, run: ListedRun, context: CommandContext) => Change;

const SETTERS: Readonly<Record<string, Setter>> = {
  TimeLimit(value, { timeLimitSeconds: before }) {
    const [, sign, amount = ""] = /^([+-]?)(.*)$/s.exec(value) ?? [];
    const seconds = parseTimeLimit(amount);
    if (!sign) return { timeLimitSeconds: seconds ?? null };
    const sum = (before ?? Number.NaN) + Number(`${sign}${seconds}`);
    return { timeLimitSeconds: sum > 0 ? sum : fail(`TimeLimit=${value} leaves no valid limit`) };
  },
  Nice: (value) => ({ priority: parsePriority(value) }),
  StartTime: (value, _, { operator }) => ({ startAt: parseBegin(value, operator.clock.now()) }),
  Comment: (value) => ({ labels: { comment: value.slice(0, COMMENT_LENGTH) } }),
  JobName(value, run) {
    // The job's files keep their names.
    const { output, error } = labelsOf(run);
    const filled = (pattern: string | undefined) =>
      pattern?.replace(/%\d*./g, (it) =>
        it.endsWith("x") ? nameOf(run).replaceAll("%", "%%") : it,
      );
    const labels = {
      name: value || fail("JobName needs a value"),
      output: filled(output),
      error: filled(error),
    };
    return { name: runNameOf(value), labels };
  },
  ArrayTaskThrottle(value, run) {
    if (indexesOf(run).length === 0) fail(`job ${run.number} is not an array`);
    const parallel = value === "0" ? null : parseCount("ArrayTaskThrottle", value);
    const array = labelsOf(run).array?.replace(/%.*|$/, parallel ? `%${parallel}` : "");
    return { parallel, labels: { array } };
  },
};

export async function hold(
  context: CommandContext,
  verb: string,
  words: readonly string[],
): Promise<number> {
  const jobs = words.flatMap((word) => (word.includes("=") ? word : splitList(word)));
  if (jobs.length === 0) fail(`specify a job: scontrol ${verb} JOB`);
  return await changeEach(context, jobs, async (run) => {
    const { held } = await context.operator.runs.update(run.id, { hold: verb !== "release" });
    if (held && verb === "release") fail(held);
  });
}

export async function update(context: CommandContext, words: readonly string[]): Promise<number> {
  // Slurm also takes `job 7`, `TimeLimit+=5` and `Nice` alone.
  const pairs = words.flatMap((word, at) => {
    const isKey = (it = "") => /^job(?:id)?$/i.test(it);
    if (isKey(word)) return [];
    if (isKey(words[at - 1])) return [{ key: "JobId", value: word }];
    const [, key = "", sign = "", value = ""] = /^(.*?)(?:([+-]?)=(.*))?$/s.exec(word) ?? [];
    return [{ key: isKey(key) ? "JobId" : key.replace(/^name$/i, "JobName"), value: sign + value }];
  });
  const settings = pairs
    .filter(({ key }) => key !== "JobId")
    .map(({ key, value }) => {
      const [, setter] =
        Object.entries(SETTERS).find(([name]) => name.toLowerCase() === key.toLowerCase()) ??
        fail(
          `updating '${key}' is not supported; use JobId=JOB with ${Object.keys(SETTERS).join(", ")}`,
        );
      return { setter, value };
    });
  const jobs = pairs.flatMap(({ key, value }) => (key === "JobId" ? splitList(value) : []));
  if (jobs.length === 0 || settings.length === 0)
    fail("specify a job and a change, such as: scontrol update JobId=7 TimeLimit=30");
  return await changeEach(context, jobs, async (run) => {
    const parts = settings.map(({ setter, value }) => setter(value, run, context));
    const { labels: _, ...changes }: Change = Object.assign({}, ...parts);
    const labels: JobLabels = Object.assign({}, ...parts.map((it) => it.labels));
    const stored = storedLabels(labels);
    const hasLabels = Object.keys(stored).length > 0;
    await context.operator.runs.update(run.id, {
      ...changes,
      ...(hasLabels && { labels: stored }),
    });
    if (labels.name && run.counts.WAITING > 0)
      context.terminal.err(
        `scontrol: warning: job ${run.number} keeps its first name in SLURM_JOB_NAME and in the names of its files\n`,
      );
  });
}

/** As in Slurm, an error about one job does not spare the others. */
async function changeEach(
  context: CommandContext,
  words: readonly string[],
  change: (run: ListedRun) => Promise<void>,
): Promise<number> {
  let code = 0;
  const report = (error: unknown): [] => {
    if (!(error instanceof CommandExit || SchedulerError.is(error))) throw error;
    context.terminal.err(`scontrol: error: ${printable(errorText(error))}\n`);
    code = EXIT_FAILED;
    return [];
  };
  for (const word of words)
    for (const run of await runsOf(context, word).catch(report)) await change(run).catch(report);
  return code;
}

/** `word`: a job's ID, or `Name=NAME`. */
async function runsOf(context: CommandContext, word: string): Promise<readonly ListedRun[]> {
  const name = /^(?:job)?name=(.*)$/is.exec(word)?.[1];
  if (name !== undefined) {
    const runs = await findRuns(context, { names: [name], isLive: true });
    return runs.filter((run) => nameOf(run) === name && run.state !== "KILLING");
  }
  const ids = [parseJobId(word.replace(/^job(?:id)?=/i, ""))];
  const [run = fail(`Invalid job id specified for job ${word}`)] = await findRuns(context, { ids });
  if (run.ended !== undefined) fail(`Job has already finished for job ${word}`);
  const [{ indexes } = {}] = idsIn(run, ids);
  if (indexes && indexesOf(run).some((index) => !indexes.has(index)))
    fail(
      `changing only some tasks of an array (${word}) is not supported; use the job ID ${run.number}`,
    );
  return [run];
}
