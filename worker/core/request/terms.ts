/** The terms of a task, as its row keeps them, and what a backfill offer demands of them. */

import { healthChecksOf } from "../../protocol/task-checks.ts";
import { TASK_SIGNALS, taskSignalOf } from "../../protocol/tasks/signals.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { TaskTerms } from "../state/claim-rows.ts";
import { NAME_LENGTH_MAX } from "./validate.ts";

/** The message of the TASK_ERROR, if the terms are invalid. */
export function validateTerms(task: mesos.TaskInfo): string | undefined {
  const { rimrock_terms: terms, max_completion_time: limit } = task;
  if (terms === undefined) return undefined;
  const { limit_grace_seconds: grace = 0 } = terms;
  if (!(grace >= 0 && grace < 2 ** 31))
    return `Task's rimrock_terms.limit_grace_seconds must be from 0 to ${2 ** 31 - 1}`;
  const { warning_signal: signal, warning_seconds: lead = 0 } = terms;
  if (signal !== undefined && taskSignalOf(signal) !== signal)
    return `Task's rimrock_terms.warning_signal must be one of ${TASK_SIGNALS.join(", ")}`;
  if (!(lead >= 0)) return "Task's rimrock_terms.warning_seconds must not be negative";
  if (terms.spare && terms.keep_for)
    return "Task's rimrock_terms.keep_for conflicts with spare: work on spare CPUs keeps nothing";
  // Claims count on the end of a time limit, and lend what they hold until then.
  if (limit && terms.keep_for)
    return "Task's rimrock_terms.keep_for conflicts with max_completion_time; omit one of them";
  const long = (["unit", "budget", "keep_for"] as const).find(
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
  const { unit, budget, spare, keep_for: keepFor, keep_if_finished } = task.rimrock_terms ?? {};
  // A claim would wait in vain for a task whose resources are kept.
  const endless = task.rimrock_terms?.endless || Boolean(keepFor);
  if (!endless && !unit && !budget && !spare && limitMs === undefined) return undefined;
  return {
    ...(endless && { endless }),
    ...(keepFor && { keepFor }),
    ...(keepFor && keep_if_finished && { keepIfFinished: true }),
    ...(spare && { spare }),
    ...(endless && task.rimrock_terms?.every_agent && { everyAgent: true }),
    ...(endless && task.rimrock_terms?.movable && { movable: true }),
    ...(unit && { unit }),
    ...(budget && { budget }),
    ...(budget && healthChecksOf(task).length > 0 && { hasHealthCheck: true }),
    ...(limitMs !== undefined && { endsMs: nowMs + limitMs }),
  };
}

/** Includes the grace period, during which the task still has its resources. */
export function limitMsOf({
  max_completion_time: limit,
  rimrock_terms,
}: mesos.TaskInfo): number | undefined {
  const graceMs = (rimrock_terms?.limit_grace_seconds ?? 0) * 1_000;
  return limit && Math.ceil(Number(limit.nanoseconds) / 1e6 + graceMs);
}

/** Why the operation may not use a backfill offer, if it may not. */
export function backfillRefusal(
  operation: mesos.OfferOperation,
  { nowMs, untilMs }: { readonly nowMs: number; readonly untilMs: number },
): string | undefined {
  const { type, launch, launch_group: group } = operation;
  if (type !== "LAUNCH" && type !== "LAUNCH_GROUP")
    return `A backfill offer can only launch tasks; use an ordinary offer for ${type}`;
  const tasks = (type === "LAUNCH" ? launch?.task_infos : group?.task_group.tasks) ?? [];
  if (type === "LAUNCH" ? tasks.some((it) => it.executor) : group?.executor.type !== "DEFAULT")
    return "A backfill offer cannot launch a custom executor, which enforces no time limit; use an ordinary offer";
  const late = tasks.find(
    (task) => nowMs + (limitMsOf(task) ?? Number.POSITIVE_INFINITY) > untilMs,
  );
  if (late === undefined) return undefined;
  const limitMs = limitMsOf(late);
  const has = limitMs === undefined ? "no time limit" : `a time limit of ${limitMs / 1_000} s`;
  const leftSeconds = Math.max(0, Math.floor((untilMs - nowMs) / 1_000));
  return (
    `Task '${late.task_id.value}' has ${has}, ` +
    `but the resources of this backfill offer are needed in ${leftSeconds} s; ` +
    "set a shorter max_completion_time, or use an ordinary offer"
  );
}
