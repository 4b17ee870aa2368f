/** A task's stdout and stderr. */
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { findOutput } from "../../../sdk/task-output.ts";
import { operator } from "../../client/operator.ts";
import { LogView } from "./log-view.tsx";

export function TaskLog({
  task,
  isBrief,
}: {
  readonly task: TaskRecord;
  readonly isBrief?: boolean;
}) {
  if (task.state === "TASK_ERROR")
    return <p class="problem">It never started. {task.status?.message}</p>;
  const files = (["stdout", "stderr"] as const).map((name) => ({
    name,
    find: () => findOutput(operator, task, name),
  }));
  return <LogView files={files} hasEnded={isTerminal(task.state)} isBrief={isBrief} />;
}
