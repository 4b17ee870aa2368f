/** The `/tasks` document. */

import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { JsonText } from "../../../protocol/wire/json-document.ts";
import { taskText } from "../../../resources/document-text.ts";
import { sortInSteps } from "../../../std/sort-in-steps.ts";
import { statusTexts } from "../../state/kept-statuses.ts";
import type { FrameworkRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";
import { completedTaskAt, decodeStatus } from "../../task/complete.ts";
import { groupsOf, NO_HOLDINGS, type Snapshot } from "../snapshot.ts";
import { completedEntriesOf, reachOf, shownTask } from "../tasks.ts";
import { type LongText, listPieces, longDocument, type Query } from "./long-text.ts";

const TASKS_SHOWN = 100;

/** A matching task and its sort key. */
interface Found {
  readonly firstTime: number;
  /** Rebuilds the message on demand; keeping thousands would take too much memory. */
  readonly show: () => mesos.Task;
}

/**
 * Active, unreachable and completed tasks, newest first by their first status; tasks without one
 * count as oldest. Parameters: framework_id, task_id, limit (100), offset (0), order ("asc"). As in
 * Mesos, a non-integer is ignored and a negative limit means no limit.
 */
export function tasksDocument(state: MasterState, query: Query): LongText {
  return longDocument(state, (snapshot) => ({
    tasks: () => listPieces(taskTexts(snapshot, query)),
  }));
}

function* taskTexts(snapshot: Snapshot, query: Query): Generator<JsonText | undefined> {
  const found: Found[] = [];
  for (const task of tasksAsked(snapshot, query)) {
    if (task !== undefined) found.push(task);
    yield undefined;
  }
  const sign = query.order === "asc" ? 1 : -1;
  const sorted = yield* sortInSteps(found, (a, b) => sign * compareTimes(a.firstTime, b.firstTime));
  const offset = Math.max(0, wholeNumber(query.offset) ?? 0);
  const limit = wholeNumber(query.limit) ?? TASKS_SHOWN;
  const end = limit < 0 ? sorted.length : offset + limit;
  for (const { show } of sorted.slice(offset, end)) yield taskText(show());
}

function* tasksAsked(
  snapshot: Snapshot,
  { framework_id: frameworkId, task_id: taskId }: Query,
): Generator<Found | undefined> {
  const isAsked = ({ id }: { readonly id: string }): boolean =>
    frameworkId === undefined || id === frameworkId;
  const live = snapshot.frameworks.filter(isAsked);
  yield* liveTasksAsked(snapshot, live, taskId);
  for (const row of [...live, ...snapshot.completedFrameworks.filter(isAsked)]) {
    for (const entry of completedEntriesOf(snapshot, row)) {
      if (entry === undefined) {
        yield undefined;
        continue;
      }
      const { number, task } = entry;
      const isWanted = taskId === undefined || task.task_id.value === taskId;
      const show = (): mesos.Task => completedTaskAt(snapshot.cold, number);
      yield isWanted ? { firstTime: firstTime(task.statuses?.[0]), show } : undefined;
    }
  }
}

/** Unreachable tasks come last. */
function* liveTasksAsked(
  snapshot: Snapshot,
  frameworks: readonly FrameworkRow[],
  taskId: string | undefined,
): Generator<Found | undefined> {
  const { ofFramework } = yield* groupsOf(snapshot);
  for (const reach of ["REACHABLE", "UNREACHABLE"] as const) {
    for (const framework of frameworks) {
      const { tasks } = ofFramework.get(framework.id) ?? NO_HOLDINGS;
      for (const row of tasks) {
        const isWanted = reachOf(row) === reach && (taskId === undefined || row.id === taskId);
        if (!isWanted) {
          yield undefined;
          continue;
        }
        const [first] = statusTexts(row);
        const time = firstTime(first === undefined ? undefined : decodeStatus(first));
        yield { firstTime: time, show: () => shownTask(snapshot, framework, row) };
      }
    }
  }
}

function firstTime(first: mesos.TaskStatus | undefined): number {
  return first === undefined ? Number.NEGATIVE_INFINITY : (first.timestamp ?? 0);
}

function compareTimes(a: number, b: number): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

function wholeNumber(text: string | undefined): number | undefined {
  return text !== undefined && /^-?\d{1,15}$/.test(text) ? Number(text) : undefined;
}
