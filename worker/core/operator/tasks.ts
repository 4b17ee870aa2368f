/**
 * Tasks for operators, in Mesos' three lists and in the states that their frameworks see. An ended
 * task stays in the first list until acknowledged. Generators yield undefined to allow a pause.
 */

import { executorWithoutSecrets } from "../../protocol/tasks/secrets.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import { defined } from "../../std/assert.ts";
import { isPartSeen } from "../facts/seen.ts";
import { shownState } from "../facts/task.ts";
import type { AnyFramework, ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { decodeStored } from "../state/stored.ts";
import {
  type BodyTexts,
  type CompletedTask,
  completedTasks,
  ringOf,
  taskMessage,
} from "../task/complete.ts";
import { groupsOf, type Snapshot } from "./snapshot.ts";

export type Reach = "REACHABLE" | "UNREACHABLE";

/** Rows skipped between pauses. */
const ROWS_AT_ONCE = 256;

export function* liveTasks(
  snapshot: Snapshot,
  rows: readonly TaskRow[],
  reach: Reach,
): Generator<mesos.Task | undefined> {
  const { frameworks } = yield* groupsOf(snapshot);
  let passed = 0;
  for (const row of rows) {
    if (reachOf(row) === reach) {
      const framework = frameworks.get(row.frameworkId);
      yield shownTask(snapshot, defined(framework, `task ${row.id} has its framework`), row);
    } else if (++passed % ROWS_AT_ONCE === 0) {
      yield undefined;
    }
  }
}

export function reachOf({ state }: TaskRow): Reach {
  return state === "TASK_UNREACHABLE" ? "UNREACHABLE" : "REACHABLE";
}

/** By framework, in registration order; completed frameworks come last. */
export function* completedTasksOfAll(snapshot: Snapshot): Generator<mesos.Task | undefined> {
  for (const row of [...snapshot.frameworks, ...snapshot.completedFrameworks]) {
    yield* completedTasksOf(snapshot, row);
    yield undefined;
  }
}

/** The retained completed tasks, oldest first. */
export function* completedTasksOf(
  snapshot: Snapshot,
  framework: AnyFramework,
): Generator<mesos.Task | undefined> {
  for (const entry of completedEntriesOf(snapshot, framework)) yield entry?.task;
}

/** Yields undefined in place of a hidden task. */
export function* completedEntriesOf(
  { cold, sees }: Snapshot,
  framework: AnyFramework,
): Generator<CompletedTask | undefined> {
  const seq = "frameworkSeq" in framework ? framework.frameworkSeq : framework.seq;
  for (const entry of completedTasks(cold, ringOf(seq))) {
    const isSeen =
      !sees || isPartSeen(sees, framework, { type: "VIEW_TASK", user: entry.task.user });
    yield isSeen ? entry : undefined;
  }
}

/** Operators see TASK_LOST wherever the task's framework does. */
export function shownTask(texts: BodyTexts, framework: FrameworkRow, row: TaskRow): mesos.Task {
  const shown = (state: mesos.TaskState): mesos.TaskState => shownState(framework, state);
  const task = taskMessage(texts, row);
  return {
    ...task,
    state: shown(task.state),
    status_update_state: task.status_update_state && shown(task.status_update_state),
    statuses: task.statuses?.map((status) => ({ ...status, state: shown(status.state) })),
  };
}

/** Omits `pending_tasks` and `orphan_tasks`: a task always has a row and a framework. */
export function getTasks(snapshot: Snapshot): LongMessage<"mesos.v1.master.Response.GetTasks"> {
  return longMessage("mesos.v1.master.Response.GetTasks", (of) => [
    of.list("tasks", () => liveTasks(snapshot, snapshot.tasks, "REACHABLE")),
    of.list("unreachable_tasks", () => liveTasks(snapshot, snapshot.tasks, "UNREACHABLE")),
    of.list("completed_tasks", () => completedTasksOfAll(snapshot)),
  ]);
}

/** Custom and task group executors; the agent runs command tasks itself. */
export function getExecutors(
  snapshot: Snapshot,
): LongMessage<"mesos.v1.master.Response.GetExecutors"> {
  return longMessage("mesos.v1.master.Response.GetExecutors", (of) => [
    of.list("executors", function* () {
      for (const row of snapshot.executors) {
        yield { executor_info: executorInfo(row), agent_id: { value: row.agentId } };
      }
    }),
  ]);
}

export function executorInfo({ info }: ExecutorRow): mesos.ExecutorInfo {
  return executorWithoutSecrets(decodeStored("mesos.v1.ExecutorInfo", info));
}
