/** A task's story: its verdict, and where the time went. */

import { builtInPrincipal, isBuiltIn } from "../../protocol/access/built-in-principal.ts";
import { JOBS_FRAMEWORK, jobOf } from "../../protocol/jobs/framework.ts";
import { KNOWN } from "../../protocol/known-messages.ts";
import type { ClaimTask } from "../../protocol/records/claims.ts";
import type { StatusRecord, TaskRecord } from "../../protocol/records/records.ts";
import { statusText } from "../../protocol/records/status-text.ts";
import { SERVICES_FRAMEWORK, serviceOf } from "../../protocol/services/framework.ts";
import { isAway, isTerminal } from "../../protocol/task-state.ts";
import { stateWord } from "../../sdk/views/states.ts";
import { taskState } from "../../sdk/views/task.ts";
import { formatSpan } from "../../std/readable.ts";

/** The task of a service or job has the name that the user gave to the service or job. */
export function taskName(task: Pick<TaskRecord, "id" | "name" | "framework">): string {
  const service = serviceOf(task);
  if (service === undefined) return jobOf(task)?.name ?? (task.name || task.id);
  return /\._app\.\d+$/.test(task.id) ? service : `${service} (${task.name})`;
}

/** For a task in a claim's way, whose framework is known only by its ID. */
export function claimTaskName({ id, name }: Pick<ClaimTask, "id" | "name">): string {
  const framework = { id: "", name: "", user: "", principal: builtInPrincipal(SERVICES_FRAMEWORK) };
  return taskName({ id, name: name ?? "", framework });
}

/** The built-in frameworks have the names of those that they replace. */
export function frameworkTitle(framework: TaskRecord["framework"]): string {
  const { id, name } = framework;
  if (!isBuiltIn(framework)) return name || id;
  return { [SERVICES_FRAMEWORK]: "services", [JOBS_FRAMEWORK]: "jobs" }[name] ?? name;
}

/** "Failed after 3 s: exit code 7". Undefined for a task that is well, or has finished. */
export function taskVerdict({ state, status, launched }: TaskRecord): string | undefined {
  if (taskState({ state, status }) === "UNHEALTHY") return "Its health check is failing";
  if (!isTerminal(state)) return isAway(state) ? "Its machine is unreachable" : undefined;
  if (state === "TASK_FINISHED" || state === "TASK_ERROR") return undefined;
  const word = stateWord(state).replace(/^./, (letter) => letter.toUpperCase());
  const after =
    status && launched
      ? ` after ${formatSpan(Date.parse(status.time) - Date.parse(launched))}`
      : "";
  return `${word}${after}${state === "TASK_FAILED" && status?.exit_code ? `: exit code ${status.exit_code}` : ""}`;
}

/** What the task's status adds to its verdict. */
export function verdictDetail({ state, status }: TaskRecord): string | undefined {
  const text = statusText(status);
  const isSaid = state === "TASK_FAILED" && text === `Command ${KNOWN.exited}${status?.exit_code}`;
  return isSaid ? undefined : text;
}

export interface Step extends StatusRecord {
  /** Absent for the end. */
  readonly lastedMs: number | undefined;
}

export function stepsOf(
  { launched, run, statuses = [] }: TaskRecord,
  nowMs: number,
): readonly Step[] {
  const all: readonly StatusRecord[] =
    launched && run !== undefined
      ? [{ time: launched, state: "TASK_STAGING" }, ...statuses]
      : statuses;
  return all.map((status, at) => {
    const next = all[at + 1];
    // The agent's clock may lag behind the master's.
    const lastedMs = Math.max(0, (next ? Date.parse(next.time) : nowMs) - Date.parse(status.time));
    return { ...status, lastedMs: isTerminal(status.state) ? undefined : lastedMs };
  });
}
