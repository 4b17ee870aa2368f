/** The runs that are stuck on an unreachable agent, or held after an import. */

import type { UnreachableAttempt } from "../../protocol/batch.ts";
import type { ListPage } from "../../protocol/records/lists.ts";
import { RUNS_FRAMEWORK } from "../../protocol/run-tasks.ts";
import type { RunPage } from "../../protocol/runs.ts";
import { formatCount } from "../../std/readable.ts";
import { SchedulerError } from "../error.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import { LONG_WAIT_MS } from "./claims.ts";
import type { Concern } from "./concerns.ts";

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
    const subject = isLast
      ? `Run ${id}, like ${formatCount(count - NAMED, "more run")},`
      : `Run ${id}`;
    const [about, command] = [{ kind: "run", id } as const, ["runs", "show", id]];
    if (held)
      return {
        severity: "failed",
        what: `${subject} is held`,
        why: held,
        next: "View the run",
        command,
        about,
      };
    return stuckConcern(subject, about, unreachable) ?? [];
  });
  if (!awaitsSpare || nowMs - Date.parse(awaitsSpare.created) < LONG_WAIT_MS) return stuck;
  const { id } = awaitsSpare;
  const why = "Nothing is held for it, so other work may keep overtaking it.";
  const [what, about] = [`Run ${id} is waiting for spare CPUs`, { kind: "run", id } as const];
  return [
    ...stuck,
    { severity: "waiting", what, why, next: "See why", command: ["why", "run", id], about },
  ];
}

/** Undefined if the work goes on without a person. */
export function stuckConcern(
  subject: string,
  about: { readonly kind: "run" | "job"; readonly id: string },
  unreachable: UnreachableAttempt | undefined,
): Concern | undefined {
  if (unreachable?.command === undefined) return undefined;
  // The command that frees it cannot be undone, so it appears only with its condition.
  const { message: why, since } = unreachable;
  const command = [about.kind === "run" ? "runs" : "job", "show", about.id];
  const next = `View the ${about.kind}`;
  return { severity: "failed", what: `${subject} is stuck`, why, since, next, command, about };
}
