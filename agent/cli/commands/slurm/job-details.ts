/** What takes further requests to show about jobs: usage, expected starts and dependencies. */

import type { TaskUse } from "../../../../worker/protocol/records/records.ts";
import type { LaunchedTask } from "../../../../worker/protocol/runs/runs.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { knownFleets } from "../../toolkit/lookup/known-fleets.ts";
import type { Need } from "./columns.ts";
import { dependencyText } from "./dependencies.ts";
import {
  findRuns,
  isNamedBy,
  type Job,
  nodeOfTask,
  PAGE,
  parseJobId,
  REQUESTS_AT_ONCE,
} from "./jobs.ts";
import { isStartingFor } from "./power.ts";

/** A task enters the history a moment after its run has learned of its end. */
const HISTORY_DELAY_MS = 60_000;

/** One line of a list: a job, or its step. */
export interface JobRow extends Job {
  readonly step?: string;
  /** The step's line follows, and shows the usage that Slurm records only for steps. */
  readonly hasStepLine?: boolean;
  /** For each of `tasks`. Undefined where nothing was measured. */
  readonly usage?: readonly (TaskUse | undefined)[];
  readonly expectedStartMs?: number;
  /** What it still waits for, as Slurm writes it. */
  readonly awaited?: string;
  /** A fleet is starting a machine that suits it. */
  readonly isPoweringUp?: boolean;
}

/** The one step that stands for everything that a job ran. */
export function stepOf(job: JobRow): JobRow {
  return { ...job, step: job.labels.output ? "batch" : "0" };
}

/** Whether words such as `7` and `8.batch` select a line. One with a step selects only that. */
export function isStepAmong(words: readonly string[]): (row: JobRow) => boolean {
  if (!words.some((word) => word.includes("."))) return () => true;
  const asked = words.map((word) => word.split(".")).map(([id = "", step]) => ({ id, step }));
  return (row) =>
    asked.some(({ id, step = row.step }) => step === row.step && isNamedBy(row, parseJobId(id)));
}

export async function withDetails(
  context: CommandContext,
  jobs: readonly Job[],
  needs: readonly Need[],
): Promise<readonly JobRow[]> {
  const queued = jobs.filter((it) => it.state === "PENDING" && !it.run.hold && !it.dependencies[0]);
  const filter = { run: queued.length === 1 ? queued[0]?.run.id : undefined, limit: PAGE };
  const names = [...new Set(jobs.flatMap(({ run }) => run.after ?? []))];
  const [usage, queue, awaited, fleets] = await Promise.all([
    needs.includes("usage") ? usageOf(context, jobs) : undefined,
    needs.includes("queue") && queued[0] ? context.operator.runs.queue(filter) : undefined,
    needs.includes("dependencies") && names[0] ? findRuns(context, { names }) : [],
    needs.includes("fleets") && queued.some(({ run }) => run.hasFleets)
      ? knownFleets(context.operator)
      : [],
  ]);
  const starts = new Map(queue?.runs.map(({ id, expectedStart }) => [id, expectedStart]));
  const runs = new Map(awaited.map((run) => [run.id, run]));
  return jobs.map((job) => {
    const start = job.state === "PENDING" && (job.run.startAt ?? starts.get(job.run.id));
    return {
      ...job,
      usage: usage && job.tasks.map(({ id }) => usage.get(id)),
      expectedStartMs: start ? Date.parse(start) : undefined,
      isPoweringUp: fleets.some((fleet) => isStartingFor(fleet, job)),
      awaited: needs.includes("dependencies") ? dependencyText(job, runs) : "",
    };
  });
}

/** CPU seconds and peak megabytes over a job's nodes. Each is undefined unless all have it. */
export function totalUse({ tasks, usage = [] }: JobRow) {
  const over = (name: "cpu_seconds" | "mem_peak") => {
    const values = usage.flatMap((use) => use?.[name] ?? []);
    if (values.length === 0 || values.length < tasks.length) return undefined;
    const [least, most] = [Math.min(...values), Math.max(...values)];
    const [leastOn, mostOn] = [least, most].map((it) => tasks.map(nodeOfTask)[values.indexOf(it)]);
    const sum = values.reduce((a, b) => a + b);
    return { sum, mean: sum / values.length, least, most, leastOn, mostOn };
  };
  const cpu = over("cpu_seconds");
  return cpu && { cpu, mem: over("mem_peak") };
}

/** By task ID. The master's own history is enough, because it outlasts the list of runs. */
async function usageOf(
  { operator: { records, clock } }: CommandContext,
  jobs: readonly Job[],
): Promise<ReadonlyMap<string, TaskUse | undefined>> {
  const usage = new Map<string, TaskUse | undefined>();
  const ended = jobs.filter(({ tasks }) => tasks.some((task) => task.ended));
  const runs = [...new Set(ended.map(({ run }) => run.id))];
  const [since] = ended.map(({ run }) => run.created).sort();
  for (const text of runs.length > REQUESTS_AT_ONCE ? [undefined] : runs) {
    const filter = { source: "object", framework: ended[0]?.frameworkId, text, since } as const;
    let cursor: string | undefined;
    do {
      const page = await records.history("tasks", { ...filter, limit: PAGE, cursor });
      for (const { id, used } of page.tasks) usage.set(id, used);
      cursor = page.next;
    } while (cursor !== undefined);
  }
  const isRecent = ({ id, ended }: LaunchedTask): boolean =>
    !usage.has(id) && !(Date.parse(ended ?? "") < clock.now() - HISTORY_DELAY_MS);
  const recent = jobs.flatMap(({ tasks, frameworkId = "" }) =>
    tasks.filter(isRecent).map(({ id }) => ({ task: id, framework: frameworkId })),
  );
  const read = async (asked: (typeof recent)[number]): Promise<void> => {
    const series = await records.taskSeries(asked).catch((error) => {
      if (!SchedulerError.is(error) || error.status !== 404) throw error;
    });
    usage.set(asked.task, series?.used);
  };
  while (recent.length > 0) await Promise.all(recent.splice(0, REQUESTS_AT_ONCE).map(read));
  return usage;
}
