/** Asks before tasks are killed. */
import { shortId } from "../../protocol/ids.ts";
import type { TaskRecord } from "../../protocol/records/records.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { formatCount } from "../../std/readable.ts";
import { send } from "../client/api.ts";
import { frameworkTitle, taskName } from "../text/task-verdict.ts";
import { Confirm, openDialog } from "./dialog.tsx";
import { notify } from "./notice.tsx";

const NAMED = 10;

/** As commands take it. */
export function taskOperand({ framework, id }: Pick<TaskRecord, "framework" | "id">): string {
  return `${shortId(framework.id)}/${id}`;
}

export function confirmKill(given: readonly TaskRecord[]): void {
  const tasks = given.filter(({ state }) => !isTerminal(state));
  if (tasks.length === 0) {
    notify("Nothing to kill: the selected tasks have already exited.");
    return;
  }
  const count = formatCount(tasks.length, "task");
  const act = async (): Promise<string> => {
    const sent = await Promise.allSettled(
      tasks.map(({ id, framework }) =>
        send("POST /kill-task", {}, { framework_id: framework.id, task_id: id }),
      ),
    );
    const [failure, ...more] = sent.filter((each) => each.status === "rejected");
    if (failure === undefined) return `Killing ${count}`;
    throw tasks.length === 1
      ? failure.reason
      : new Error(`${more.length + 1} of ${count} were not killed. ${failure.reason.message}`);
  };
  openDialog(
    `Kill ${count}?`,
    <Confirm
      label={`Kill ${count}`}
      isDestructive
      typed={tasks.length > NAMED ? `kill ${tasks.length}` : ""}
      command={["task", "kill", ...tasks.map(taskOperand)]}
      act={act}
    >
      <ul>
        {tasks.slice(0, NAMED).map((task) => (
          <li>{`${taskName(task)} on ${task.agent.hostname} (framework ${frameworkTitle(task.framework)})`}</li>
        ))}
      </ul>
      <p>
        Killing a task also kills the other tasks in its pod. The task's framework is notified and
        may restart it.
      </p>
    </Confirm>,
  );
}
