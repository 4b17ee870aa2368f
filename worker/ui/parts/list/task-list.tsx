/** The table of tasks, on its own page and on those of agents, frameworks and siblings. */

import { type Child, useLayoutEffect } from "hono/jsx/dom";
import { Box } from "lucide";
import type { ListFilter } from "../../../protocol/records/lists.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { SPARE_NAME } from "../../../resources/spare.ts";
import { formatAmount, formatCount, formatResource } from "../../../std/readable.ts";
import { agentLink, frameworkLink, type TaskTab, taskLink } from "../../client/links.ts";
import { newEvents } from "../../client/live.ts";
import { navigate } from "../../client/location.ts";
import { Store, useStore } from "../../client/store.ts";
import { frameworkTitle, taskName } from "../../text/task-verdict.ts";
import { confirmKill } from "../kill.tsx";
import { Empty } from "../page.tsx";
import { TaskState } from "../state.tsx";
import { Time } from "../time.tsx";
import { List, type ListColumn } from "./list.tsx";
import type { RowAction } from "./list-keys.ts";
import { type ListState, useList } from "./use-list.ts";

const marked = new Store<readonly TaskRecord[]>([]);
const isSame = (a: TaskRecord, b: TaskRecord): boolean => a.run === b.run && a.id === b.id;

function toggleMark(task: TaskRecord): void {
  const others = marked.get().filter((other) => !isSame(task, other));
  marked.set(others.length < marked.get().length ? others : [...others, task]);
}

/** A mark must not outlast its task: a framework may use the id again. */
function unmarkEnded(): void {
  const ended = newEvents
    .get()
    .flatMap((event) => ("task" in event && isTerminal(event.task.state) ? event.task : []));
  if (marked.get().length > 0)
    marked.set(marked.get().filter((task) => !ended.some((other) => isSame(task, other))));
}

function Name({ task }: { readonly task: TaskRecord }) {
  const isMarked = useStore(marked).some((other) => isSame(task, other));
  return <a href={taskLink(task)}>{(isMarked ? "☑ " : "") + taskName(task)}</a>;
}

export const taskColumns: readonly ListColumn<TaskRecord>[] = [
  { head: "State", width: "130px", sort: "state", cell: (task) => <TaskState task={task} /> },
  { head: "Name", kind: "name", width: "3fr", sort: "name", cell: (task) => <Name task={task} /> },
  {
    head: "Framework",
    kind: "extra",
    width: "2fr",
    sort: "framework",
    cell: ({ framework }) => <a href={frameworkLink(framework.id)}>{frameworkTitle(framework)}</a>,
  },
  { head: "Team", kind: "extra", width: "1.2fr", sort: "role", cell: ({ role }) => role },
  {
    head: "Machine",
    kind: "extra",
    width: "2fr",
    sort: "agent",
    cell: ({ agent: { id, hostname } }) => <a href={agentLink(id)}>{hostname || id}</a>,
  },
  {
    head: "Resources",
    kind: "extra",
    width: "130px",
    sort: "-resources.cpus",
    cell: ({ resources: { cpus, [SPARE_NAME]: spare, mem } }) =>
      `${formatResource(spare ? SPARE_NAME : "cpus", spare ?? cpus)}, ${formatAmount("mem", mem)}`,
  },
  {
    head: "Updated",
    width: "90px",
    sort: "-since",
    cell: ({ status, launched }) => <Time at={status?.time ?? launched} />,
  },
  {
    head: "Message",
    kind: "text",
    width: "5fr",
    cell: ({ status }) => status?.exit_code !== 0 && status?.message,
  },
];

const opening = (key: string, tab: TaskTab): RowAction<TaskRecord> => ({
  title: `Open the selected task's ${tab}`,
  key,
  run: (task) => navigate(taskLink(task, tab)),
});

const actions: readonly RowAction<TaskRecord>[] = [
  opening("l", "log"),
  opening("s", "terminal"),
  opening("y", "definition"),
  { title: "Mark or unmark the selected task", key: " ", run: toggleMark },
  {
    title: "Kill the selected task, or all marked tasks",
    key: "x",
    run: (task) => confirmKill(marked.get().length > 0 ? marked.get() : [task]),
  },
];

export function TaskTable({
  list,
  empty = (
    <Empty icon={Box} title="No tasks" command={["run", "--", "echo", "hello"]}>
      Services, jobs and runs start tasks.
    </Empty>
  ),
}: {
  readonly list: ListState<"tasks">;
  readonly empty?: Child;
}) {
  const tasks = useStore(marked);
  useLayoutEffect(() => () => marked.set([]), [JSON.stringify(list.filters)]);
  useLayoutEffect(() => newEvents.subscribe(unmarkEnded), []);
  return (
    <List list={list} columns={taskColumns} actions={actions} empty={empty}>
      {tasks.length > 0 && (
        <button
          type="button"
          class="danger"
          onClick={() => confirmKill(tasks)}
        >{`Kill ${formatCount(tasks.length, "marked task")}…`}</button>
      )}
    </List>
  );
}

export function TaskList({ filter }: { readonly filter: ListFilter }) {
  return <TaskTable list={useList("tasks", filter)} empty={<Empty>No tasks.</Empty>} />;
}
