import type { ShownJob } from "../../../../worker/protocol/jobs/answers.ts";
import { jobSteps } from "../../../../worker/sdk/views/job.ts";
import { requestText } from "../../../../worker/sdk/views/resources.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import { shellText } from "../../../../worker/std/shell-words.ts";
import { defineCommand } from "../../toolkit/command.ts";
import { fileNames } from "../../toolkit/definitions/change-text.ts";
import { printFile, yamlFlag } from "../../toolkit/definitions/print-file.ts";
import { lastOf } from "../../toolkit/lookup/names.ts";
import {
  type Page,
  printJson,
  printPage,
  scriptLines,
  tableOf,
} from "../../toolkit/terminal/print.ts";
import { runColumns } from "./list.ts";
import { jobIn, jobOperand } from "./operands.ts";
import { previewLines } from "./save.ts";

const LISTED = 10;

export const show = defineCommand({
  name: "job show",
  summary: "Show a job's status, schedule and recent runs",
  flags: {
    ...yamlFlag,
    definition: { kind: "switch", help: "print only the definition, as JSON with all its fields" },
  },
  operands: jobOperand,
  examples: ["rimrock job show backup", "rimrock job show backup --yaml > backup.yaml"],
  run: async ({ yaml, definition }, context) => {
    const { jobs } = context.operator;
    if (yaml) return printFile(context, { definition }, () => jobs.file(jobIn(context)));
    const job = await jobs.get(jobIn(context));
    if (definition) return printJson(context, job.definition);
    const tables = Object.entries({
      parameters: Object.entries(job.definition.parameters).map(([name, it]) => [
        name,
        it.default ?? "(required)",
        it.choices?.join(" | ") ?? "",
        it.description ?? "",
      ]),
      "next runs":
        job.preview && !job.paused ? previewLines(job.preview).map((line) => [line]) : [],
      history: tableOf(runColumns, job.runs.slice(0, LISTED)),
    }).map(([title, rows]) => ({ title, rows }));
    const title = `job ${job.name} is ${stateWord(job.state)}`;
    return printPage(
      { title, facts: factsOf(job), tables, next: jobSteps(job), json: job },
      context,
    );
  },
});

function factsOf({ definition: job, counts, ...shown }: ShownJob): Page["facts"] {
  const { allowedHours: hours, unreachableSeconds: wait } = job;
  const spanOf = (seconds: number | undefined) => (seconds ? formatSpan(seconds * 1_000) : "");
  const joined = (...parts: readonly (string | undefined)[]) => parts.filter(Boolean).join(" ");
  return {
    reason: shown.why,
    description: job.description,
    schedule: shown.words + (shown.paused ? "; paused" : ""),
    "allowed hours": hours && joined(`${hours.from}-${hours.to}`, hours.days, hours.zone),
    command: scriptLines(joined(job.container?.docker?.image, job.cmd, shellText(job.args))),
    files: fileNames(job.fetch),
    resources: requestText(job),
    constraints: job.constraints.map((parts) => parts.join(" ")).join(", "),
    team: job.role,
    user: job.user,
    owner: job.owner,
    policies: `missed: ${job.missed}, overlap: ${job.overlap}, retries: ${job.retries}`,
    instances: joined(
      (job.each?.length ?? job.instances)?.toString(),
      job.parallel === undefined ? undefined : `(${job.parallel} at a time)`,
    ),
    priority: joined(job.highPriority ? "high" : undefined, job.priority?.toString()),
    "time limit": spanOf(job.timeLimitSeconds),
    "max. failed": job.maxFailedInstances?.toString(),
    "if unreachable": wait === undefined ? "" : `start elsewhere after ${formatSpan(wait * 1_000)}`,
    "start deadline": spanOf(job.startDeadlineSeconds),
    "dependent jobs": lastOf(shown.children, LISTED),
    results: `${counts.succeeded} succeeded, ${counts.failed} failed`,
    "last success": shown.last_success,
    saved: joined(shown.saved, shown.author && `by ${shown.author}`),
  };
}
