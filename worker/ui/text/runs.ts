/** Words and orders for runs, their instances and their tasks. */

import { failuresFirst } from "../../protocol/runs/run-text.ts";
import type { LaunchedTask, ListedRun } from "../../protocol/runs/runs.ts";
import { shownState } from "../../sdk/views/run.ts";
import { type Mark, type ProgressPart, stateMark } from "../../sdk/views/states.ts";
import { taskWord } from "../../sdk/views/task.ts";
import { formatCount, formatNumber, formatSpan } from "../../std/readable.ts";

/** After this, a failed run is history, and no longer precedes the active ones. */
const RECENT_MS = 3_600_000;

export function isArray({ instances, gang }: ListedRun): boolean {
  return instances > 1 && gang === undefined;
}

export function kindOf({ instances, gang }: ListedRun): string {
  if (gang) return `Gang of ${formatNumber(instances)}`;
  return instances > 1 ? `Array of ${formatNumber(instances)}` : "Single";
}

export function progressOf(counts: ListedRun["counts"]): readonly ProgressPart[] {
  return [
    { mark: "failed", count: counts.FAILED, label: "failed" },
    { mark: "killed", count: counts.KILLED, label: "killed" },
    { mark: "done", count: counts.FINISHED, label: "finished" },
    { mark: "running", count: counts.RUNNING, label: "running" },
    { mark: "idle", count: counts.WAITING, label: "waiting" },
  ];
}

/** Active runs with failures, recent failures, running, pending, and then the rest. */
export function urgentFirst(runs: readonly ListedRun[], nowMs: number): readonly ListedRun[] {
  const rankOf = (run: ListedRun): number => {
    if (run.ended === undefined) {
      if (run.counts.FAILED > 0) return 0;
      return shownState(run) === "WAITING" ? 3 : 2;
    }
    const isRecent = nowMs - Date.parse(run.ended) < RECENT_MS;
    return isRecent && stateMark(run.state) === "failed" ? 1 : 4;
  };
  return runs.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** The start is an upper bound, and the reader's clock may be past it. */
export function startText(expectedStart: string, nowMs: number): string {
  const seconds = Math.ceil((Date.parse(expectedStart) - nowMs) / 1_000);
  return seconds > 0 ? `within ${formatSpan(seconds * 1_000)}` : "any moment";
}

export function outcomeOf(task: LaunchedTask): { word: string; mark: Mark } {
  const { state, reason, exitCode, sidecar } = task;
  if (reason === "TIME_LIMIT") return { word: "timed out", mark: "failed" };
  if (reason === "PREEMPTED") return { word: "preempted", mark: "killed" };
  if (reason === "GANG_ENDED" || (sidecar && state === "TASK_KILLED"))
    return { word: "stopped", mark: "killed" };
  return { word: taskWord({ state, status: { exit_code: exitCode } }), mark: stateMark(state) };
}

/** A task that went wrong by itself, and not because something else stopped it. */
export function isFailure(task: LaunchedTask): boolean {
  return ["failed", "away"].includes(outcomeOf(task).mark);
}

/** The member that ended a gang comes before those that it took down. */
export function causesFirst(tasks: readonly LaunchedTask[]): readonly LaunchedTask[] {
  const rankOf = (task: LaunchedTask): number =>
    isFailure(task) ? 0 : task.reason === "GANG_ENDED" ? 2 : 1;
  return failuresFirst(tasks).toSorted((a, b) => rankOf(a) - rankOf(b));
}

export interface FailureGroup {
  readonly word: string;
  readonly count: number;
  /** "on node-2", or "on 3 agents": one bad machine looks different from one bad input. */
  readonly where: string;
  readonly first: LaunchedTask;
}

/** By result, the most frequent first. */
export function failureGroups(tasks: readonly LaunchedTask[]): readonly FailureGroup[] {
  const groups = new Map<string, { first: LaunchedTask; count: number; agents: Set<string> }>();
  for (const task of tasks.filter(isFailure)) {
    const { word } = outcomeOf(task);
    const group = groups.get(word) ?? { first: task, count: 0, agents: new Set() };
    groups.set(word, { ...group, count: group.count + 1, agents: group.agents.add(task.agent.id) });
  }
  return [...groups]
    .map(([word, { first, count, agents }]) => {
      const place = agents.size === 1 ? first.agent.hostname : formatCount(agents.size, "machine");
      return { word, count, where: `on ${place}`, first };
    })
    .sort((a, b) => b.count - a.count);
}
