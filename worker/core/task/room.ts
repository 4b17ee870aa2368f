/** Whether a launch stays within its principal's shares of the master's memory. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { memorySize } from "../../std/memory-size.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { authorField, type Turn } from "../state/turn.ts";
import { taskBytesOf } from "../state/usage.ts";

interface Launched {
  readonly tasks: readonly mesos.TaskInfo[];
  readonly executor: { readonly info: mesos.ExecutorInfo; readonly isNew: boolean } | undefined;
  readonly isGroup?: true;
}

/** What a built-in framework launches counts for the author of its definition. */
export function overShares(
  turn: Turn,
  framework: FrameworkRow,
  { tasks, executor, isGroup }: Launched,
): string | undefined {
  const { holdings } = turn.state.index.usage;
  const holder = authorField(turn).author ?? framework.principal;
  let taskBytes = isGroup ? tasks.length * memorySize(tasks.map((it) => it.task_id.value)) : 0;
  for (const { name, command, executor: own, rimrock_terms } of tasks) {
    const { unit, budget, keep_for: keepFor } = rimrock_terms ?? {};
    const terms = { unit, budget, keepFor };
    const user = command?.user || own?.command?.user;
    taskBytes += taskBytesOf({ name, user, statuses: [], terms });
  }
  const isNew = executor?.isNew === true;
  if (isNew) taskBytes += encodeJson("mesos.v1.ExecutorInfo", executor.info).length;
  return holdings.refusal(holder, { tasks: tasks.length + Number(isNew), taskBytes });
}
