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
import { lastOf } from "../../toolkit/lookup/names.ts";
import { pairs } from "../../toolkit/tasks/run-command.ts";
import { printJson, warn } from "../../toolkit/terminal/print.ts";
import { concludeGraph } from "./graph.ts";
import { followOutput } from "./logs.ts";
import { jobOperands, runIn, runOperands, wordsBeforeDashes } from "./operands.ts";
import { judge, pollRun, WAIT_HELP, waitFlags, waitFor } from "./wait.ts";

const NAMED = 10;
const ALL_OUTPUT = {
  streams: ["stdout", "stderr"],
  follow: true,
  tail: undefined,
  isFromStart: true,
} as const;

export const run = defineCommand({
  name: "job run",
  summary: "Run a job now, followed by the jobs that depend on it",
  description: `Works on paused jobs too, and does not change the schedule. Each ARGUMENT is appended to the
job's command. To also wait for dependent jobs, run: rimrock job graph JOB --wait

${WAIT_HELP}`,
  flags: {
    param: { kind: "texts", short: "p", placeholder: "K=V", help: "set a job parameter" },
    key: {
      kind: "text",
      placeholder: "KEY",
      help: "idempotency key: repeating a key starts no new run",
    },
    follow: { kind: "switch", short: "f", help: "wait for the run and follow its logs" },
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
      failUsage("specify one job; pass parameters with -p K=V, and arguments after --");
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
        `Queued a run of ${name}. Follow it with: rimrock job logs ${name} ${started.due} -f`,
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
  summary: "Retry a failed run and the jobs that depend on it",
  description: `TIME is a scheduled time from "rimrock job history" (default: the latest). Jobs in the
dependency graph that already succeeded for that time do not run again.

If the job has "instances" or "each", all instances run again, including those that succeeded.
With --failed, only those that failed, were killed or never started run again.

${WAIT_HELP}`,
  flags: {
    failed: { kind: "switch", help: "repeat only the instances that did not succeed" },
    ...waitFlags,
  },
  operands: runOperands,
  examples: ["rimrock job retry report --wait", "rimrock job retry backup 2027-01-31T01:30Z"],
  run: async ({ failed, wait, timeout }, context) => {
    const { name, due } = runIn(context);
    const { runs } = await context.operator.jobs.retry(name, { due, failed: failed || undefined });
    if (!wait && !timeout) return printRuns(context, runs, () => "is being retried");
    return await waitFor(context, timeout, (waiting) =>
      concludeGraph(waiting, { name, due: runs[0]?.due }),
    );
  },
});

export const kill = defineCommand({
  name: "job kill",
  summary: "Kill a job's waiting and running runs, or only the run at TIME",
  description:
    "Killed runs are not retried, and dependent jobs are skipped. The schedule stays active.",
  flags: waitFlags,
  operands: runOperands,
  examples: ["rimrock job kill backup --wait"],
  run: async ({ wait, timeout }, context) => {
    const { name, due } = runIn(context);
    const { runs } = await context.operator.jobs.kill(name, { due });
    if (runs.length === 0) warn(context, `${name} has no waiting or running runs`);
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
  summary: "Pause jobs: skip their scheduled runs until resumed",
  description: "Runs that have already started are not stopped.",
  operands: jobOperands,
  examples: ["rimrock job pause backup report"],
  run: async (_values, context) =>
    changeAll(context, await namedJobs(context), async (name) => {
      const { counts } = await context.operator.jobs.pause(name);
      return `is paused${counts.running > 0 ? `; to stop the current run: rimrock job kill ${name}` : ""}`;
    }),
});

export const resume = defineCommand({
  name: "job resume",
  summary: "Resume paused jobs from their next scheduled time",
  operands: jobOperands,
  examples: ["rimrock job resume backup"],
  run: async (_values, context) =>
    changeAll(context, await namedJobs(context), async (name) => {
      const { next_due } = await context.operator.jobs.resume(name);
      return `is resumed${next_due ? `; next run at ${next_due}` : ""}`;
    }),
});

export const remove = defineCommand({
  name: "job delete",
  summary: "Delete jobs with their history, and kill their runs",
  description:
    "Jobs that depend on a deleted job inherit its parent jobs. A job that is left without\nparents only runs when started manually.",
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
    if (orphans.length > 0)
      warn(
        context,
        `these jobs run after a job that you are deleting: ${lastOf(orphans, NAMED)}. ` +
          `They will run after that job's parent jobs instead, or only manually if no parent job is left`,
      );
    const killed = running > 0 ? `, and kill ${formatCount(running, "run")}` : "";
    if (!yes)
      await confirmOrFail(context, `Delete ${lastOf(names, NAMED)} with all history${killed}?`);
    return await changeAll(context, jobs, (name) =>
      context.operator.jobs.delete(name).then(() => "was deleted"),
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
