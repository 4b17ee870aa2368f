/** How the runs framework, its claims and its tasks appear in the master's records. */
import { builtInPrincipal } from "./built-in-principal.ts";
import type { TaskRecord } from "./records/records.ts";

export const RUNS_FRAMEWORK = "runs";

export function runClaimId(runId: string): string {
  return `run:${runId}`;
}

/** The id of the run that launched a task. */
export function runOf({
  framework,
  labels,
}: Pick<TaskRecord, "framework" | "labels">): string | undefined {
  return framework.principal === builtInPrincipal(RUNS_FRAMEWORK) ? labels?.run : undefined;
}
