/** Every task that the master has, and beyond those the history. */

import { type HistoryEntry, historyParameters } from "../../../protocol/records/history.ts";
import { formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { FilterBar } from "../../parts/list/filter-bar.tsx";
import { TaskTable, taskColumns } from "../../parts/list/task-list.tsx";
import { useList } from "../../parts/list/use-list.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Older } from "../../parts/older.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { runSomething } from "../../parts/run-something.ts";
import { Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn } from "../../text/filters.ts";

export function TasksPage() {
  return <div>{useParameters().get("view") === "history" ? <History /> : <Tasks />}</div>;
}

function Tasks() {
  const list = useList("tasks");
  const {
    filters,
    read: { data },
  } = list;
  const noun = Object.keys(filters).length > 0 ? "matching task" : "task";
  const summary = (
    <span>
      {data && `${formatCount(data.count, noun)}, active or recently finished. `}
      <a href={pageLink("tasks", { view: "history", text: filters.text })}>Search the history</a>
      {data?.reaches_back_to && (
        <span>
          {" for tasks that finished more than "}
          <Time at={data.reaches_back_to} />.
        </span>
      )}
    </span>
  );
  return (
    <Page
      title="Tasks"
      summary={summary}
      command={["task", "list", "--all", ...filterFlags(filters)]}
      actions={[runSomething]}
    >
      <TaskTable list={list} />
    </Page>
  );
}

const historyFilters: FilterNames<"GET /history/tasks"> = [
  ...historyParameters.tasks,
  "since",
  "until",
];

function History() {
  const parameters = useParameters();
  const filters = filtersIn(parameters, historyFilters);
  const asked = { ...filters, cursor: parameters.get("cursor") ?? undefined };
  const read = useRead(() => get("GET /history/tasks", asked), { keys: [asked] });
  const { source, reaches_back_to, next } = read.data ?? {};
  const summary = reaches_back_to && (
    <span>
      The history in the {source === "database" ? "database" : "master"} starts{" "}
      <Time at={reaches_back_to} exact />
    </span>
  );
  return (
    <Page
      title="Finished tasks"
      summary={summary}
      command={["history", "tasks", ...filterFlags(filters)]}
    >
      <FilterBar what="finished tasks" names={historyFilters} />
      <Loaded
        read={read}
        what="the history"
        show={({ tasks }) =>
          tasks.length === 0 ? (
            <Empty>No task on this page matches.</Empty>
          ) : (
            <Table<HistoryEntry<"tasks">>
              label="Finished tasks"
              columns={taskColumns}
              rows={tasks}
              keyOf={({ event }) => event.time + event.number}
            />
          )
        }
      />
      <Older next={next} />
    </Page>
  );
}
