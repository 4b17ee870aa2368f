/** How the runs framework, its claims and its tasks appear in the master's records. */
import { builtInPrincipal } from "../access/built-in-principal.ts";
import { jobOf } from "../jobs/framework.ts";
import type { TaskRecord } from "../records/records.ts";

export const RUNS_FRAMEWORK = "runs";

export function runClaimId(runId: string): string {
  return `run:${runId}`;
}

/**
 * The id of the run that launched a task. It begins the task's id, has no dot, and ends in 8 hex
 * digits. The run's name may contain such digits too, as in `etl-20260301`.
 */
export function runOf({ id, framework }: Pick<TaskRecord, "id" | "framework">): string | undefined {
  return framework.principal === builtInPrincipal(RUNS_FRAMEWORK)
    ? /^[^.]+-[0-9a-f]{8}(?=[._]|$)/.exec(id)?.[0]
    : undefined;
}

/** "run ID" or "job NAME", for the tasks that a drain lets finish. */
export function batchWorkOf(
  task: Pick<TaskRecord, "id" | "name" | "framework">,
): string | undefined {
  const [run, job] = [runOf(task), jobOf(task)];
  return run ? `run ${run}` : job && `job ${job.name}`;
}
