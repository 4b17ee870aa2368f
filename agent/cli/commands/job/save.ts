/** Saving jobs: first the plan with the coming due times, then perhaps a question. */

import type { SavedJob, SavedJobs } from "../../../../worker/protocol/jobs/answers.ts";
import type { SchedulePreview } from "../../../../worker/protocol/jobs/job.ts";
import { formatCount, formatNumber } from "../../../../worker/std/readable.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  type Flags,
  type FlagValues,
  fail,
  type Terminal,
} from "../../toolkit/command.ts";
import { fieldLines, MARKS } from "../../toolkit/definitions/change-text.ts";
import { paint, printable, printJson } from "../../toolkit/terminal/print.ts";

const VERBS = { create: "Create", update: "Update", none: "No changes to" } as const;

export const saveFlags = {
  plan: { kind: "switch", help: "only show the plan; save nothing" },
  paused: { kind: "switch", help: "create new jobs in the paused state" },
  anyway: { kind: "switch", help: "save even if a parent job is missing or no agent fits" },
  ...yesFlag,
} as const satisfies Flags;

/** `review` may end the command, or return further sentences for the question. */
export async function saveJobs(
  context: CommandContext,
  { plan, paused, anyway, yes }: FlagValues<typeof saveFlags>,
  json: string,
  review: (updated: readonly string[]) => readonly string[] = () => [],
): Promise<number> {
  const { terminal, operator } = context;
  const planned = await operator.jobs.save(json, { plan: true, paused });
  if (!context.json) printPlan(terminal, planned);
  else if (plan) printJson(context, planned);
  const unfit = planned.jobs.find(({ misfit }) => misfit);
  if (unfit && !anyway)
    fail(
      printable(
        `job ${unfit.name} cannot run. ${unfit.misfit} Nothing was saved; use --anyway to save it regardless.`,
      ),
    );
  const doubts = [
    ...review(planned.jobs.flatMap(({ action, name }) => (action === "update" ? name : []))),
    ...planned.jobs
      .filter(isRescheduled)
      .flatMap(({ name, preview }) => (preview?.frequent ? `Job ${name} ${rateOf(preview)}` : [])),
  ];
  if (plan) return 0;
  if (doubts.length > 0 && !yes) await confirmOrFail(context, `${doubts.join(" ")} Save?`);
  const saved = await operator.jobs.save(json, { paused, anyway });
  if (context.json) return printJson(context, saved);
  const count = saved.jobs.filter(({ action }) => action !== "none").length;
  terminal.out(count === 0 ? "No changes.\n" : `Saved ${formatCount(count, "job")}.\n`);
  return 0;
}

export function previewLines(preview: SchedulePreview): readonly string[] {
  return [
    ...preview.next.map(({ local, clockChange }) =>
      clockChange ? `${local}  ! ${clockChange}` : local,
    ),
    ...(preview.frequent ? [`! The job ${rateOf(preview)}`] : []),
    ...preview.warnings.map((warning) => `! ${warning}`),
  ];
}

function rateOf({ perHour }: SchedulePreview): string {
  return `runs up to ${formatNumber(perHour)} times an hour.`;
}

function isRescheduled({ action, fields }: SavedJob): boolean {
  return action === "create" || fields.some(({ field }) => field.startsWith("schedule"));
}

function printPlan(terminal: Terminal, { jobs, unchecked }: SavedJobs): void {
  for (const { name, action, words, paused, fields, preview, misfit, warnings = [] } of jobs) {
    const lines = [
      ...(preview && action !== "none" ? previewLines(preview) : []),
      ...(misfit ? [`! ${misfit}`] : []),
      ...warnings.map((warning) => `! ${warning}`),
    ];
    const title = `${VERBS[action]} job ${name}: ${words}${paused ? "; paused" : ""}`;
    terminal.out(`${paint(terminal, ...MARKS[action])} ${title}\n`);
    const changes = fields.flatMap((field) => fieldLines(terminal, field));
    for (const line of [...changes, ...lines.map(printable)]) terminal.out(`    ${line}\n`);
  }
  if (unchecked !== undefined) terminal.out(`${printable(unchecked)}\n`);
}
