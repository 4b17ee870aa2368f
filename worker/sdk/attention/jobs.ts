/** The jobs that need an operator's attention. */

import type { ListedJob } from "../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import type { ListPage } from "../../protocol/records/lists.ts";
import { firstLine } from "../../std/first-line.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import { type Concern, concern, type Findings } from "./concerns.ts";
import { secretOf } from "./missing-secrets.ts";
import { stuckDetails } from "./runs.ts";

const NAMED = 10;
/** Jobs that lack one secret share a line, so more than `NAMED` may fit. */
const GROUPED = 200;

export async function surveyJobs(get: Get, frameworks: ListPage<"frameworks">): Promise<Findings> {
  if (!(await hasBuiltIn(get, JOBS_FRAMEWORK, frameworks))) return { concerns: [], states: {} };
  const [first, { states }] = await Promise.all([
    get("GET /jobs", { state: ["troubled"], limit: NAMED }),
    // The list of troubled jobs does not count the others.
    get("GET /jobs", { limit: 1 }),
  ]);
  const { jobs, count, next } =
    first.next !== undefined && first.jobs.map(concernOf).some(secretOf)
      ? await get("GET /jobs", { state: ["troubled"], limit: GROUPED })
      : first;
  const found = jobs
    .toSorted((a, b) => b.counts.failed_in_a_row - a.counts.failed_in_a_row)
    .map(concernOf);
  const lineOf = (it: Concern): string => secretOf(it)?.text ?? it.what;
  const lines = [...new Set(found.map(lineOf))].slice(0, NAMED);
  const named = found.filter((it) => lines.includes(lineOf(it)));
  if (next === undefined && named.length === jobs.length) return { concerns: named, states };
  const more = count
    ? formatCount(count - named.length, "more job needs", "more jobs need")
    : "More jobs need";
  const why = `Only the first ${named.length} are listed here`;
  const rest = concern("jobs.more", { jobs: more }, { why, about: { kind: "jobs" } });
  return { concerns: [...named, rest], states };
}

function concernOf(job: ListedJob): Concern {
  const { name: id, counts, last_run: last } = job;
  const about = { kind: "job", id } as const;
  const stuck = stuckDetails(job.unreachable);
  if (stuck) return concern("job.stuck", { id }, { ...stuck, about });
  const { failed_in_a_row: failures } = counts;
  const skipped = failures === 0 && last?.state === "skipped" ? last : undefined;
  const failed = last?.state === "failed" ? last : undefined;
  const kind = failures > 0 ? "job.failed" : skipped ? "job.skipped" : "job.late";
  const times = failures > 1 ? ` ${formatNumber(failures)} times in a row` : "";
  return concern(
    kind,
    { id, times },
    {
      // The job's own reason would repeat the number of failures.
      why: (skipped ?? failed)?.why ?? firstLine(job.why),
      isTaskMessage: failed?.why ? true : undefined,
      since: (skipped ?? failed)?.ended,
      about,
    },
  );
}
