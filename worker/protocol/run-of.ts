/** How the tasks of runs appear in the master's records. */
import { builtInPrincipal } from "./built-in-principal.ts";
import type { TaskRecord } from "./records/records.ts";

/** The id of the run that launched a task. It ends in 8 hex digits, and begins the task's id. */
export function runOf({ id, framework }: Pick<TaskRecord, "id" | "framework">): string | undefined {
  return framework.principal === builtInPrincipal("runs")
    ? /^.+?-[0-9a-f]{8}(?=[._]|$)/.exec(id)?.[0]
    : undefined;
}
