/** Runs in words, for the command and the web UI. */

import { formatCount, formatNumber, formatSpan } from "../../std/readable.ts";
import { shellText } from "../../std/shell-words.ts";
import { isFinal } from "../task-state.ts";
import { interactiveCommand } from "./interactive-run.ts";
import type { Dependency, LaunchedTask, ListedRun, RunSettings, RunTask } from "./runs.ts";

export const FIRST_FAILURE = "First failure:";

/** "priority 5, 2 retries". Empty if the run has only defaults. */
export function settingsText(settings: RunSettings): string {
  const { priority, parallel, retries, timeLimitSeconds, requeue, gang } = settings;
  const { backoff, maxFailedInstances: maxFailed, signal, requeueExitCode, after } = settings;
  const { unreachableSeconds: waitSeconds, taskKillGracePeriodSeconds: graceSeconds } = settings;
  return [
    gang && (gang.launcher ? "gang with a launcher" : "gang"),
    gang?.perAgent && `at most ${formatNumber(gang.perAgent)} per agent`,
    priority && `priority ${priority}`,
    parallel && `at most ${formatNumber(parallel)} in parallel`,
    timeLimitSeconds && `${formatSpan(timeLimitSeconds * 1_000)} per attempt`,
    retries && `${retries} ${retries === 1 ? "retry" : "retries"}`,
    backoff?.seconds !== undefined && `first retry after ${formatSpan(backoff.seconds * 1_000)}`,
    maxFailed !== undefined && `at most ${formatCount(maxFailed, "failed instance")}`,
    waitSeconds !== undefined &&
      `waits ${formatSpan(waitSeconds * 1_000)} for an unreachable agent`,
    graceSeconds !== undefined && `${formatSpan(graceSeconds * 1_000)} to shut down`,
    signal && `warned by SIG${signal.name}`,
    requeueExitCode && `requeued on exit code ${requeueExitCode}`,
    after?.length && `after ${after.map(dependencyText).join(" and ")}`,
    settings.startAt && `not before ${settings.startAt}`,
    settings.hold && "held",
    settings.spare && "may use spare CPUs",
    requeue === false && "not requeued if preempted",
  ]
    .filter(Boolean)
    .join(", ");
}

function dependencyText({ run, outcome = "success", instance, corresponding }: Dependency): string {
  const part = corresponding ? "each instance of " : instance ? `instance ${instance} of ` : "";
  return `${part}${run} (${outcome})`;
}

/** The run's message, marked if it concerns only one of several instances. */
export function messageText({
  state,
  instances,
  counts,
  gang,
  message,
}: ListedRun): string | undefined {
  const isStopped = state === "KILLING" || state === "KILLED" || state === "TIMED_OUT";
  const isOfOne = instances > 1 && counts.FAILED > 0 && !gang && !isStopped;
  return message && isOfOne && !message.includes(FIRST_FAILURE)
    ? `${FIRST_FAILURE} ${message}`
    : message;
}

/** What `runs retry` does to an ended run. */
export function retryText({ instances, counts, gang }: ListedRun): string {
  if (gang) return `Queues the whole gang of ${formatCount(instances, "member")} again.`;
  const unsuccessful = formatCount(instances - counts.FINISHED, "instance");
  return `Queues ${unsuccessful} again. Instances that succeeded are not repeated.`;
}

/**
 * The tasks of one attempt that decide its result. A sidecar counts only if it ended by itself
 * and the other tasks were merely killed, as they are after its failure.
 */
export function decidingTasks<Task extends Pick<LaunchedTask, "state" | "sidecar">>(
  tasks: readonly Task[],
): readonly Task[] {
  const main = tasks.filter((it) => !it.sidecar);
  const ends = main.map((it) => it.state).filter((state) => state !== "TASK_FINISHED");
  const wereKilled = ends.length > 0 && ends.every((state) => state === "TASK_KILLED");
  const ended = tasks.filter(
    ({ sidecar, state }) => sidecar && isFinal(state) && state !== "TASK_KILLED",
  );
  return wereKilled ? [...main, ...ended] : main;
}

/** Failed tasks, then killed ones, active ones and finished ones. A stopped sidecar comes last. */
export function failuresFirst(tasks: readonly LaunchedTask[]): readonly LaunchedTask[] {
  const rankOf = ({ state, sidecar }: LaunchedTask): number => {
    if (!isFinal(state)) return 2;
    if (sidecar && state === "TASK_KILLED") return 4;
    return state === "TASK_FINISHED" ? 3 : Number(state === "TASK_KILLED");
  };
  return tasks.toSorted((a, b) => rankOf(a) - rankOf(b));
}

export function commandText({ command, image }: RunTask): string {
  const typed = interactiveCommand({ command });
  if (typed) return `${shellText(typed)} (interactive)`;
  if (command.length === 0) return `the default command of ${image}`;
  return typeof command === "string" ? command : shellText(command);
}

/** Where an attempt of a run or job ran. */
export function hostText(hostname: string, { spare }: { readonly spare?: true }): string {
  return spare ? `${hostname} (spare CPUs)` : hostname;
}

/** Why a task ended, and for whom it was preempted. */
export function endText({ state, message = state, reason, preemptedBy }: LaunchedTask): string {
  if (reason === "REQUEUED") return `Requeued on request (${message})`;
  if (preemptedBy === undefined) return message;
  // The rest of the message is about the signal.
  return `${message.split(":")[0]} (${preemptedBy.replace(":", " ")})`;
}
