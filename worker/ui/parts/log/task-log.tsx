/** A task's stdout and stderr. */
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { type TaskName, useTask } from "../../client/task.ts";
import { Loaded } from "../loaded.tsx";
import { Empty } from "../page.tsx";
import { outputFiles } from "./files.ts";
import { LogView } from "./log-view.tsx";

export function TaskLog({
  task,
  isBrief,
}: {
  readonly task: TaskRecord;
  readonly isBrief?: boolean;
}) {
  if (task.state === "TASK_ERROR")
    return <p class="problem">The task never started. {task.status?.message}</p>;
  return (
    <LogView
      files={outputFiles(task)}
      hasEnded={isTerminal(task.state)}
      isDated
      isBrief={isBrief}
    />
  );
}

/** Looks the task up first. */
export function NamedTaskLog({ isBrief, ...name }: TaskName & { readonly isBrief?: boolean }) {
  return (
    <Loaded
      read={useTask(name)}
      what="the task"
      show={({ task }) =>
        task?.state === "TASK_STAGING" && isBrief ? (
          <Empty>The task has not started yet.</Empty>
        ) : task ? (
          <TaskLog key={`${task.id} ${task.container_id}`} task={task} isBrief={isBrief} />
        ) : (
          <Empty>The cluster has no record of this task.</Empty>
        )
      }
    />
  );
}
