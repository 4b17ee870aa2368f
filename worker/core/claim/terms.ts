/** The terms of a task, as its row keeps them. */

import { healthChecksOf } from "../../protocol/task-checks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { TaskTerms } from "../state/claim-rows.ts";
import { NAME_LENGTH_MAX } from "./validate.ts";

/** The message of the TASK_ERROR, if the terms are invalid. */
export function validateTerms({ rimrock_terms: terms }: mesos.TaskInfo): string | undefined {
  if (terms === undefined) return undefined;
  const long = (["unit", "budget"] as const).find(
    (it) => (terms[it] ?? "").length > NAME_LENGTH_MAX,
  );
  return long && `Task's rimrock_terms.${long} must not exceed ${NAME_LENGTH_MAX} characters`;
}

/** Undefined for a task without terms. `isLimitEnforced`: the agent runs the task itself. */
export function termsOf(
  task: mesos.TaskInfo,
  { nowMs, isLimitEnforced }: { readonly nowMs: number; readonly isLimitEnforced: boolean },
): TaskTerms | undefined {
  const limitMs = isLimitEnforced ? limitMsOf(task) : undefined;
  const { endless, unit, budget } = task.rimrock_terms ?? {};
  if (!endless && !unit && !budget && limitMs === undefined) return undefined;
  return {
    ...(endless && { endless }),
    ...(unit && { unit }),
    ...(budget && { budget }),
    ...(budget && healthChecksOf(task).length > 0 && { hasHealthCheck: true }),
    ...(limitMs !== undefined && { endsMs: nowMs + limitMs }),
  };
}

export function limitMsOf({ max_completion_time: limit }: mesos.TaskInfo): number | undefined {
  return limit && Math.ceil(Number(limit.nanoseconds) / 1e6);
}
