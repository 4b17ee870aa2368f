/** The runs that are stuck on an unreachable agent, or held after an import. */

import type { ListPage } from "../../protocol/records/lists.ts";
import type { UnreachableAttempt } from "../../protocol/runs/batch.ts";
import { RUNS_FRAMEWORK } from "../../protocol/runs/run-tasks.ts";
import type { RunPage } from "../../protocol/runs/runs.ts";
import { formatCount } from "../../std/readable.ts";
import { SchedulerError } from "../error.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import { LONG_WAIT_MS } from "./claims.ts";
import { type Concern, concern } from "./concerns.ts";

const NAMED = 10;

export async function surveyRuns(
  get: Get,
  frameworks: ListPage<"frameworks">,
  nowMs: number,
): Promise<readonly Concern[]> {
  if (!(await hasBuiltIn(get, RUNS_FRAMEWORK, frameworks))) return [];
  const { runs, count, awaitsSpare } = await get("GET /runs", {
    state: "stuck",
    limit: NAMED,
  }).catch((error: unknown): RunPage => {
    // An earlier release does not have this filter.
    if (SchedulerError.is(error) && error.status === 400) return { runs: [], count: 0 };
    throw error;
  });
  const stuck = runs.flatMap(({ id, unreachable, held }, at): Concern | [] => {
    const isLast = at === NAMED - 1 && count > NAMED;
    const name = isLast ? `${id}, like ${formatCount(count - NAMED, "more run")},` : id;
    const about = { kind: "run", id } as const;
    if (held) return concern("run.held", { id, name }, { why: held, about });
    const details = stuckDetails(unreachable);
    return details ? concern("run.stuck", { id, name }, { ...details, about }) : [];
  });
  if (!awaitsSpare || nowMs - Date.parse(awaitsSpare.created) < LONG_WAIT_MS) return stuck;
  const { id } = awaitsSpare;
  const why = "Nothing is held for it, so other work may keep overtaking it.";
  return [...stuck, concern("run.spare", { id }, { why, about: { kind: "run", id } })];
}

/**
 * Undefined if the work goes on without a person. The command that frees it cannot be undone, so it
 * appears only in the message, with its condition.
 */
export function stuckDetails(
  unreachable: UnreachableAttempt | undefined,
): Pick<Concern, "why" | "since"> | undefined {
  return unreachable?.command && { why: unreachable.message, since: unreachable.since };
}
