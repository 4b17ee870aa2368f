/** What will become of a job's unreachable runs, and the alarm if that needs a person. */

import type { UnreachableAttempt } from "../../../protocol/runs/batch.ts";
import { actionAfter } from "../../core/attempts.ts";
import { type Outlook, shownAbsence, waitEndMs } from "../../core/unreachable.ts";
import { endAlarms, raise } from "./alarms.ts";
import { timesOf } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { type LiveRun, lastAttemptOf, type RunningRun } from "./rows.ts";
import type { State } from "./state.ts";

export function unreachableOf(
  state: State,
  run: LiveRun | undefined,
): UnreachableAttempt | undefined {
  if (run?.state !== "RUNNING" || run.absence === undefined) return undefined;
  const task = lastAttemptOf(run);
  const shown = shownAbsence(task.site, run.absence, outlookOf(state, run));
  if (task.state !== "TASK_UNKNOWN" || !shown.command) return shown;
  const command = ["job", "kill", run.name, new Date(run.dueMs).toISOString()];
  const message = `Agent ${task.site.hostname} is no longer known to the master, so the result is unknown. To continue, run: rimrock ${command.join(" ")}`;
  return { ...shown, command, message };
}

/** Describes a stuck run if the job has one, and otherwise any unreachable run. */
export function unreachableOfJob(state: State, name: string): UnreachableAttempt | undefined {
  const runs = [...state.absent.get(name)].sort().map((key) => state.runs.get(key));
  const isLimited = runs.length === 0 || state.job(name).rules.unreachableSeconds !== undefined;
  const stuck = isLimited ? undefined : runs.find((run) => unreachableOf(state, run)?.command);
  return unreachableOf(state, stuck ?? runs[0]);
}

function outlookOf(state: State, run: RunningRun): Outlook | undefined {
  const { rules, nextDueMs, paused } = state.job(run.name);
  const { abandon } = timesOf(rules, run);
  if (abandon !== undefined) return { atMs: abandon, outcome: "given up" };
  const atMs = waitEndMs(run.absence, rules.unreachableSeconds);
  if (atMs !== undefined) {
    const history = { retriesUsed: run.failures, losses: run.losses, mayHaveRun: true };
    const action = actionAfter("job", "UNREACHABLE", state.definitionOf(run.name), history);
    return { atMs, outcome: action === "END" ? "given up" : "replaced" };
  }
  const isReplaced = rules.overlap === "replace" && !paused && run.stop?.cause !== "PERSON";
  return isReplaced && nextDueMs ? { atMs: nextDueMs, outcome: "replaced" } : undefined;
}

/** Unlike the other alarms, this one is announced once, and ends with its cause. */
export function checkStuck(turn: JobsTurn, name: string): void {
  const { state } = turn;
  const job = state.jobs.get(name);
  if (job === undefined) return;
  const unreachable = unreachableOfJob(state, name);
  const stands = job.alarms.includes("stuck");
  if (unreachable?.command && !stands) raise(turn, name, "stuck", unreachable.message);
  if (!unreachable?.command && stands)
    endAlarms(turn, job, ["stuck"], "The job is no longer stuck");
}
