/** The jobs that need an operator's attention. */

import type { ListedJob } from "../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import type { ListPage } from "../../protocol/records/lists.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import type { Concern, Findings } from "./concerns.ts";
import { stuckConcern } from "./runs.ts";

const NAMED = 10;

export async function surveyJobs(get: Get, frameworks: ListPage<"frameworks">): Promise<Findings> {
  if (!(await hasBuiltIn(get, JOBS_FRAMEWORK, frameworks))) return { concerns: [], states: {} };
  const [{ jobs, count, next }, { states }] = await Promise.all([
    get("GET /jobs", { state: ["troubled"], limit: NAMED }),
    // The list of troubled jobs does not count the others.
    get("GET /jobs", { limit: 1 }),
  ]);
  const named = jobs
    .toSorted((a, b) => b.counts.failed_in_a_row - a.counts.failed_in_a_row)
    .map(concernOf);
  if (next === undefined) return { concerns: named, states };
  const more = count
    ? formatCount(count - jobs.length, "more job needs", "more jobs need")
    : "More jobs need";
  const rest: Concern = {
    severity: "waiting",
    what: `${more} attention`,
    why: `Only the first ${jobs.length} are listed here`,
    next: "List the jobs",
    command: ["job", "list", "--state", "troubled"],
    about: { kind: "jobs" },
  };
  return { concerns: [...named, rest], states };
}

function failuresOf({ counts: { failed_in_a_row: failures } }: ListedJob): string {
  return failures > 1 ? `has failed ${formatNumber(failures)} times in a row` : "has failed";
}

function concernOf(job: ListedJob): Concern {
  const { name, counts, last_run: last } = job;
  const stuck = stuckConcern(`Job ${name}`, { kind: "job", id: name }, job.unreachable);
  if (stuck) return stuck;
  const hasFailed = counts.failed_in_a_row > 0;
  const skipped = !hasFailed && last?.state === "skipped" ? last : undefined;
  const failed = last?.state === "failed" ? last : undefined;
  const delay = skipped ? "skipped its last run" : "is behind schedule";
  return {
    severity: hasFailed ? "failed" : "waiting",
    what: `Job ${name} ${hasFailed ? failuresOf(job) : delay}`,
    // The job's own reason would repeat the number of failures.
    why: (skipped ?? failed)?.why ?? job.why ?? "",
    isTaskMessage: failed?.why ? true : undefined,
    since: (skipped ?? failed)?.ended,
    next: "View the job",
    command: ["job", "show", name],
    about: { kind: "job", id: name },
  };
}
