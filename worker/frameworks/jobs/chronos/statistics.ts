/** How long jobs take, from the successes in their recent history. */

import { isTerminal } from "../../../protocol/task-state.ts";
import { quantile } from "../../../std/distribution.ts";
import { HOUR_MS, MINUTE_MS } from "../../../std/periods.ts";
import { refuse } from "../../route.ts";
import type { JobsContext } from "../api/asking.ts";
import type { Attempt, JobRow } from "../core/rows.ts";
import { durationsMsOf, historyOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { jobInPath } from "./asking.ts";
import { JSON_TYPE, joined, scan, streamed } from "./scan.ts";

const TASKS_SHOWN = 5;
/** Skipped due times have entries but no tasks. */
const ENTRIES_SEARCHED = 100;

const MEASURES = new Map<string, (sorted: readonly number[]) => number>([
  ["75thPercentile", (sorted) => quantile(sorted, 0.75)],
  ["95thPercentile", (sorted) => quantile(sorted, 0.95)],
  ["98thPercentile", (sorted) => quantile(sorted, 0.98)],
  ["99thPercentile", (sorted) => quantile(sorted, 0.99)],
  ["median", (sorted) => quantile(sorted, 0.5)],
  ["mean", meanOf],
]);

/** Dropwizard's names. */
const SHARES = {
  min: 0,
  p50: 0.5,
  p75: 0.75,
  p95: 0.95,
  p98: 0.98,
  p99: 0.99,
  p999: 0.999,
  max: 1,
};

export function jobStatistics(asking: JobsContext): Response {
  const [state, row] = [asking.env.state(), jobInPath(asking)];
  const sorted = durationsMsOf(state, row);
  const measured = [...MEASURES].map(([name, measure]) => [name, measure(sorted)]);
  return Response.json({
    histogram: { ...Object.fromEntries(measured), count: sorted.length },
    taskStatHistory: historyOf(state, row, { limit: ENTRIES_SEARCHED })
      .flatMap(({ attempts }) => [...attempts].reverse())
      .slice(0, TASKS_SHOWN)
      .map((attempt) => shownTask(row, attempt)),
  });
}

export async function ranking({ env, req }: JobsContext): Promise<Response> {
  const measure =
    MEASURES.get(req.param("measure") ?? "") ??
    refuse(400, `Unknown statistic. Use one of: ${[...MEASURES.keys()].join(", ")}.`);
  const timeOf = (state: State, row: JobRow) => [
    { jobNameLabel: row.name, time: measure(durationsMsOf(state, row)) / 1_000 },
  ];
  const times: ReturnType<typeof timeOf> = [];
  for await (const batch of scan(env, timeOf)) times.push(...batch);
  return Response.json(times.sort((a, b) => b.time - a.time));
}

export function metrics({ env }: JobsContext): Response {
  const counters = scan(env, (_, { name, counters: { successCount, errorCount } }) => [
    `"jobs.run.success.${name}":{"count":${successCount}}`,
    `"jobs.run.failure.${name}":{"count":${errorCount}}`,
  ]);
  const histograms = scan(env, (state, row) => {
    const sorted = durationsMsOf(state, row);
    if (sorted.length === 0) return [];
    const shares = Object.entries(SHARES).map(([name, share]) => [name, quantile(sorted, share)]);
    const histogram = { count: sorted.length, mean: meanOf(sorted), ...Object.fromEntries(shares) };
    return [`"jobs.run.time.${row.name}":${JSON.stringify(histogram)}`];
  });
  return streamed(
    JSON_TYPE,
    '{"version":"3.0.0","gauges":{},"counters":{',
    joined(counters, ","),
    '},"histograms":{',
    joined(histograms, ","),
    '},"meters":{},"timers":{}}',
  );
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / (values.length || 1);
}

function shownTask({ name }: JobRow, attempt: Attempt) {
  const { taskId, site, launchedMs, startedMs, endedMs, elements } = attempt;
  return {
    taskId,
    jobName: name,
    slaveId: site.agentId,
    startTime: timeText(startedMs),
    endTime: timeText(endedMs),
    duration: endedMs === undefined ? undefined : spanText(endedMs - (startedMs ?? launchedMs)),
    status: taskStatus(attempt),
    numElementsProcessed: elements,
  };
}

function taskStatus({ state, startedMs, statusCode }: Attempt): string {
  if (!isTerminal(state)) return startedMs === undefined ? "Idle" : "Running";
  return state === "TASK_FINISHED" && !statusCode ? "Success" : "Fail";
}

/** `01/31/30 02:30:00`, in UTC. */
function timeText(timeMs: number | undefined): string {
  if (timeMs === undefined) return "N/A";
  return new Date(timeMs).toISOString().replace(/^..(..)-(..)-(..)T(.{8}).*/, "$2/$3/$1 $4");
}

/** `1m5s`. */
function spanText(spanMs: number): string {
  const part = (count: number, unit: string) => (count >= 1 ? Math.floor(count) + unit : "");
  const seconds = part((spanMs % MINUTE_MS) / 1_000, "s") || "0s";
  return part(spanMs / HOUR_MS, "h") + part((spanMs % HOUR_MS) / MINUTE_MS, "m") + seconds;
}
