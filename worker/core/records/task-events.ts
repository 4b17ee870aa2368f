/** The events of tasks. They follow the agents' reports, and wait for no framework. */
import type { EventBody, TypeOf } from "../../protocol/records/events.ts";
import type { TaskRecord } from "../../protocol/records/records.ts";
import { memoized } from "../../std/memoized.ts";
import type { TaskRow } from "../state/rows.ts";
import { keyOf, taskKey } from "../state/tables.ts";
import type { RefusedTask } from "../state/turn.ts";
import { refusedTaskRecord } from "./task.ts";
import type { TableChange, TurnView } from "./turn-view.ts";
import { shortText } from "./values.ts";

export function taskEvents(
  { before, after }: TableChange<"task">,
  view: TurnView,
): readonly EventBody[] {
  if (after === undefined)
    return before ? [{ type: "task.completed", task: view.task(before) }] : [];
  return before?.state === after.state ? [] : [stateEvent(view.task(after), before?.state)];
}

/** New statuses of unchanged states: a check, or an end whose state came with a registration. */
export function updatedEvents(view: TurnView): readonly EventBody[] {
  if (!view.changes.some(({ table, before }) => table === "update" && !before)) return [];
  const earlier = new Map<string, TaskRow | undefined>();
  for (const { table, before, after } of view.changes) {
    if (table !== "task" || after === undefined) continue;
    if (!earlier.has(keyOf.task(after))) earlier.set(keyOf.task(after), before);
  }
  const updated = new Set<TaskRow>();
  for (const { table, before, after: update } of view.changes) {
    if (table !== "update" || before !== undefined || update === undefined) continue;
    const key = taskKey(update.frameworkId, update.taskId);
    const task = view.state.tables.task.get(key);
    const was = earlier.has(key) ? earlier.get(key) : task;
    // After a restart agents repeat the update that the framework has not acknowledged.
    if (task?.state === update.state && was?.state === task.state && was.statusUuid !== update.uuid)
      updated.add(task);
  }
  return [...updated].map((row) => ({ ...stateEvent(view.task(row)), type: "task.updated" }));
}

export function refusalEvents(refused: RefusedTask, view: TurnView): readonly EventBody[] {
  const task = refusedTaskRecord(refused, view.agent(shortText(refused.task.agent_id.value)));
  return [stateEvent(task), { type: "task.completed", task }];
}

// Every state has a verb of its name.
const typeOfState = memoized((state) => state.toLowerCase().replace("_", ".") as TypeOf<"task">);

function stateEvent(task: TaskRecord, previous_state?: TaskRecord["state"]): EventBody<"task"> {
  return { type: typeOfState(task.state), task: { ...task, statuses: undefined }, previous_state };
}
