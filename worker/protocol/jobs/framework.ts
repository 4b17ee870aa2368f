/** How the jobs framework and its tasks appear in the master's records. */
import { builtInPrincipal } from "../access/built-in-principal.ts";
import type { TaskRecord } from "../records/records.ts";

export const JOBS_FRAMEWORK = "chronos";

export function taskNameOf(job: string): string {
  return `ChronosTask:${job}`;
}

interface AttemptName {
  readonly name: string;
  readonly dueMs: number;
  readonly attempt: number;
  /** Only in a run with several instances. */
  readonly instance?: number;
}

export function parseTaskId(id: string): AttemptName | undefined {
  const [, due, attempt, name, instance] =
    /^ct:(\d{1,15}):(\d{1,9}):([\w.-]+):(?:(\d{1,6}):)?/.exec(id) ?? [];
  if (name === undefined) return undefined;
  const named = { name, dueMs: Number(due), attempt: Number(attempt) };
  return instance === undefined ? named : { ...named, instance: Number(instance) };
}

/** The job, due time and attempt that launched a task. */
export function jobOf({
  id,
  framework,
}: Pick<TaskRecord, "id" | "framework">): AttemptName | undefined {
  return framework.principal === builtInPrincipal(JOBS_FRAMEWORK) ? parseTaskId(id) : undefined;
}
