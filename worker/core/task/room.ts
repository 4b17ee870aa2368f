/** Whether a launch stays within its principal's shares of the master's memory. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { memorySize } from "../../std/memory-size.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { taskBytesOf } from "../state/usage.ts";

interface Launched {
  readonly tasks: readonly mesos.TaskInfo[];
  readonly executor: { readonly info: mesos.ExecutorInfo; readonly isNew: boolean } | undefined;
  readonly isGroup?: true;
}

/** A task of a built-in framework counts for its author, and an executor for its framework. */
export function overShares(
  { state, authors, principal }: Turn,
  framework: FrameworkRow,
  { tasks, executor, isGroup }: Launched,
): string | undefined {
  const { holdings } = state.index.usage;
  const holder = (authors && principal.value) || framework.principal;
  let taskBytes = isGroup ? tasks.length * memorySize(tasks.map((it) => it.task_id.value)) : 0;
  for (const { name, command, executor: own } of tasks)
    taskBytes += taskBytesOf({ name, user: command?.user || own?.command?.user, statuses: [] });
  const ofTasks =
    holdings.tally("tasks").refusal(holder, tasks.length) ??
    holdings.tally("taskBytes").refusal(holder, taskBytes);
  if (ofTasks !== undefined || !executor?.isNew) return ofTasks;
  const { length } = encodeJson("mesos.v1.ExecutorInfo", executor.info);
  return holdings.refusal(framework.principal, { tasks: 1, taskBytes: length });
}
