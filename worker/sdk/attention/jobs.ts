/** The jobs that need an operator's attention. */

import type { ListedJob } from "../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import type { ListPage } from "../../protocol/records/lists.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import type { Concern } from "./concerns.ts";

const NAMED = 10;

export async function surveyJobs(get: Get, frameworks: ListPage<"frameworks">): Promise<Concern[]> {
  if (!(await hasBuiltIn(get, JOBS_FRAMEWORK, frameworks))) return [];
  const { jobs, count, next } = await get("GET /jobs", { state: ["troubled"], limit: NAMED });
  const named = jobs
    .toSorted((a, b) => b.counts.failed_in_a_row - a.counts.failed_in_a_row)
    .map(concernOf);
  if (next === undefined) return named;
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
  return [...named, rest];
}

function failuresOf({ counts: { failed_in_a_row: failures } }: ListedJob): string {
  return failures > 1 ? `has failed ${formatNumber(failures)} times in a row` : "has failed";
}

function concernOf(job: ListedJob): Concern {
  const { name, counts, last_run: last } = job;
  const hasFailed = counts.failed_in_a_row > 0;
  const skipped = !hasFailed && last?.state === "skipped" ? last : undefined;
  const delay = skipped ? "skipped its last run" : "is behind schedule";
  return {
    severity: hasFailed ? "failed" : "waiting",
    what: `Job ${name} ${hasFailed ? failuresOf(job) : delay}`,
    why: skipped?.why ?? job.why ?? "",
    since: last?.state === "failed" ? last.ended : skipped?.ended,
    next: "View the job",
    command: ["job", "show", name],
    about: { kind: "job", id: name },
  };
}
