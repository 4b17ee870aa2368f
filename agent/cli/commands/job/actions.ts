/** The commands that act on saved jobs and their runs. */

import type { JobRun, ListedJob, ShownJob } from "../../../../worker/protocol/jobs/answers.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  failUsage,
  orFail,
  someOperands,
} from "../../toolkit/command.ts";
import { lastOf } from "../../toolkit/names.ts";
import { printJson, warn } from "../../toolkit/print.ts";
import { pairs } from "../../toolkit/run-command.ts";
import { concludeGraph } from "./graph.ts";
import { followOutput } from "./logs.ts";
import { jobOperands, runIn, runOperands, wordsBeforeDashes } from "./operands.ts";
import { judge, pollRun, WAIT_HELP, waitFlags, waitFor } from "./wait.ts";

const NAMED = 10;
const ALL_OUTPUT = { streams: ["stdout", "stderr"], follow: true, tail: undefined } as const;

export const run = defineCommand({
  name: "job run",
  summary: "Run a job now, and then its children",
  description: `It runs also while paused, and its schedule stays as it is. Each ARGUMENT is added to the
command as one word. To wait for the children too: rimrock job graph JOB --wait.

${WAIT_HELP}`,
  flags: {
    param: { kind: "texts", short: "p", placeholder: "K=V", help: "value of a parameter" },
    key: { kind: "text", placeholder: "KEY", help: "commands with the same key start one run" },
    follow: { kind: "switch", short: "f", help: "wait, and show the output" },
    ...waitFlags,
  },
  operands: { kind: "words", placeholder: "JOB [-- ARGUMENT...]" },
  examples: [
    "rimrock job run backup -f",
    "rimrock job run restore -p DAY=monday --wait -- --dry-run",
  ],
  run: async ({ param, key, follow, wait, timeout }, context) => {
    const [name, extra] = wordsBeforeDashes(context);
    if (!name || extra !== undefined)
      failUsage("name one job; give parameters with -p K=V, and arguments after --");
    if (key === "") failUsage("--key is empty");
    const parameters = Object.fromEntries(orFail(pairs("param", param), failUsage));
    const started = await context.operator.jobs.run(
      name,
      { parameters, arguments: context.operands.argv },
      { key },
    );
    if (!follow && !wait && !timeout)
      return printDone(
        context,
        `Added a run; follow it with: rimrock job logs ${name} ${started.due} -f`,
        started,
      );
    return await waitFor(context, timeout, async (waiting) => {
      if (follow) await followOutput(waiting, { ...started, attempts: [] }, ALL_OUTPUT);
      const ended = await pollRun(waiting, started);
      if (context.json) printDone(context, "", ended);
      return judge(context, ended);
    });
  },
});

export const retry = defineCommand({
  name: "job retry",
  summary: "Run a due time again, from where its graph has failed",
  description: `Without DUE, that is the job's newest. What has succeeded does not run again.\n\n${WAIT_HELP}`,
  flags: waitFlags,
  operands: runOperands,
  examples: ["rimrock job retry report --wait", "rimrock job retry backup 2027-01-31T01:30Z"],
  run: async ({ wait, timeout }, context) => {
    const { name, due } = runIn(context);
    const { runs } = await context.operator.jobs.retry(name, { due });
    if (!wait && !timeout) return printRuns(context, runs, () => "runs again");
    return await waitFor(context, timeout, (waiting) =>
      concludeGraph(waiting, { name, due: runs[0]?.due }),
    );
  },
});

export const kill = defineCommand({
  name: "job kill",
  summary: "Kill the waiting and running runs of a job, or one of them",
  description: "They are not retried, and their children do not run. The schedule goes on.",
  flags: waitFlags,
  operands: runOperands,
  examples: ["rimrock job kill backup --wait"],
  run: async ({ wait, timeout }, context) => {
    const { name, due } = runIn(context);
    const { runs } = await context.operator.jobs.kill(name, { due });
    if (runs.length === 0) warn(context, `${name} has nothing to kill`);
    return await waitFor(context, timeout, async (waiting) => {
      const last: JobRun[] = [];
      for (const each of runs)
        last.push(!each.ended && (wait || timeout) ? await pollRun(waiting, each) : each);
      return printRuns(context, last, ({ ended, state }) => (ended ? state : "is being killed"));
    });
  },
});

function printRuns(
  context: CommandContext,
  runs: readonly JobRun[],
  textOf: (run: JobRun) => string,
): number {
  if (context.json) return printJson(context, { runs });
  for (const each of runs) context.terminal.out(`${each.job} ${each.due} ${textOf(each)}\n`);
  return 0;
}

export const pause = defineCommand({
  name: "job pause",
  summary: "Skip the due times of jobs until they are resumed",
  description: "What is running goes on.",
  operands: jobOperands,
  examples: ["rimrock job pause backup report"],
  run: async (_values, context) =>
    changeAll(context, await namedJobs(context), async (name) => {
      const { counts } = await context.operator.jobs.pause(name);
      return `is paused${counts.running > 0 ? `; to end what is running: rimrock job kill ${name}` : ""}`;
    }),
});

export const resume = defineCommand({
  name: "job resume",
  summary: "Let paused jobs run again, from their next due time",
  operands: jobOperands,
  examples: ["rimrock job resume backup"],
  run: async (_values, context) =>
    changeAll(context, await namedJobs(context), async (name) => {
      const { next_due } = await context.operator.jobs.resume(name);
      return `is resumed${next_due ? `, and due at ${next_due}` : ""}`;
    }),
});

export const remove = defineCommand({
  name: "job delete",
  summary: "Delete jobs with their history, and kill their runs",
  description:
    "Children follow a deleted job's parents instead. A child without any runs only by hand.",
  flags: yesFlag,
  operands: jobOperands,
  examples: ["rimrock job delete backup"],
  run: async ({ yes }, context) => {
    const jobs = await namedJobs(context);
    const names = jobs.map(({ name }) => name);
    const running = jobs.reduce((sum, { counts }) => sum + counts.running, 0);
    const orphans = [...new Set(jobs.flatMap(({ children }) => children))].filter(
      (it) => !names.includes(it),
    );
    if (orphans.length > 0) warn(context, `this changes the parents of ${lastOf(orphans, NAMED)}`);
    const killed = running > 0 ? `, and kill ${formatCount(running, "run")}` : "";
    if (!yes)
      await confirmOrFail(context, `Delete ${lastOf(names, NAMED)} with all history${killed}?`);
    return await changeAll(context, jobs, (name) =>
      context.operator.jobs.delete(name).then(() => "is deleted"),
    );
  },
});

/** A misspelt name ends the command before anything changes. */
async function namedJobs(context: CommandContext): Promise<readonly ShownJob[]> {
  const jobs: ShownJob[] = [];
  for (const name of new Set(someOperands(context, "job")))
    jobs.push(await context.operator.jobs.get(name));
  return jobs;
}

async function changeAll(
  context: CommandContext,
  jobs: readonly ListedJob[],
  change: (name: string) => Promise<string>,
): Promise<number> {
  const names = jobs.map(({ name }) => name);
  for (const name of names) {
    const done = await change(name);
    if (!context.json) context.terminal.out(`${name} ${done}\n`);
  }
  return context.json ? printJson(context, names) : 0;
}
