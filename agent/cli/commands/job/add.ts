import { existsSync } from "node:fs";
import { scheduleOf } from "../../../../worker/protocol/jobs/job.ts";
import { defineCommand, failUsage, oneOperand } from "../../toolkit/command.ts";
import { readDefinitions, registryFlag } from "../../toolkit/definitions/definition-file.ts";
import { printJson } from "../../toolkit/terminal/print.ts";
import { definitionFlags, definitionOf, zoneFlag } from "./definition.ts";
import { wordsBeforeDashes } from "./operands.ts";
import { previewLines, saveFlags, saveJobs } from "./save.ts";

const USAGE =
  "usage: rimrock job create NAME --schedule '30 2 * * *' -- COMMAND, or: rimrock job create FILE...";

export const add = defineCommand({
  name: "job create",
  summary: "Create or replace jobs, from flags or from files",
  description: `A job runs on a --schedule, --after other jobs, or only when started manually. The command
prints the next five scheduled times. In a terminal, it asks for confirmation if the job
would run more than 60 times an hour.

With several --after jobs, "--when all" runs the job once all of them have succeeded for the
same scheduled time, and "any" once one has. "each" runs the job once every one of them has
succeeded since the job last started, which suits parent jobs with different schedules.

With --instances or --each, each run starts several tasks, and succeeds when all of them have.
They get RIMROCK_RUN_INSTANCE (from 1) and RIMROCK_RUN_PARAMETER (their line of the --each
file, which is read once, now). --retries and --limit apply to each instance.

A file defines a job or a list of jobs. It can be YAML, JSON, or a TypeScript or JavaScript
module, which is executed to get its default export. Use - to read standard input. If any job
is invalid, none are saved. Replacing a job keeps its history, and a paused job stays paused.`,
  flags: { ...definitionFlags, ...saveFlags, ...registryFlag },
  operands: { kind: "words", placeholder: "NAME -- COMMAND... | FILE..." },
  examples: [
    "rimrock job create backup --schedule '30 2 * * *' --zone Europe/Paris -- /opt/backup --all",
    "rimrock job create report --after backup --retries 3 --command 'df -h | mail ops'",
    "rimrock job create nightly.yaml --plan",
  ],
  run: async (values, context) => {
    const words = wordsBeforeDashes(context);
    const { argv: args = [] } = context.operands;
    const [name = failUsage(USAGE), extra] = words;
    const line = values.command ?? values.cmd;
    if (args.length === 0 && (line ?? values.image) === undefined) {
      const [flag] =
        Object.entries(values).find(
          ([key, value]) =>
            key in definitionFlags && value !== false && [value ?? []].flat().length > 0,
        ) ?? [];
      if (flag) failUsage(`--${flag} needs a command after --, or --command; ${USAGE}`);
      if (/^\w[\w-]*$/.test(name) && !existsSync(name))
        failUsage(`"${name}" is not a file; ${USAGE}`);
      return await saveJobs(context, values, await readDefinitions(context, words, "job", values));
    }
    if (extra !== undefined) failUsage(`unexpected argument "${extra}"; ${USAGE}`);
    if (args.length > 0 && line !== undefined) failUsage("use --command or -- COMMAND, not both");
    if (args.length === 1 && /\s/.test(args.join()) && !values.image)
      failUsage(
        "the command after -- runs without a shell; use --command for a shell command line",
      );
    const fields = await definitionOf({ ...values, name }, context);
    const json = JSON.stringify({ name, args, ...fields });
    return await saveJobs(context, values, json, (updated) =>
      updated.map((each) => `This replaces the job ${each}.`),
    );
  },
});

export const preview = defineCommand({
  name: "job preview",
  summary: "Explain a schedule and show its next run times",
  flags: zoneFlag,
  operands: { kind: "words", placeholder: "SCHEDULE" },
  examples: [
    "rimrock job preview '30 2 * * SUN' --zone Europe/Paris",
    "rimrock job preview R//PT90M",
  ],
  run: async ({ zone }, context) => {
    const text = oneOperand(context, "specify one schedule in quotes, like '30 2 * * *'");
    const found = await context.operator.jobs.preview({ ...scheduleOf(text), zone });
    if (context.json) return printJson(context, found);
    context.terminal.out(`${[found.words, ...previewLines(found)].join("\n  ")}\n`);
    return 0;
  },
});
