/** The jobs with their last and next runs, a page at a time. */

import type { JobPage, ListedJob } from "../../../protocol/jobs/answers.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { useJobs } from "../../client/jobs.ts";
import { jobLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { Chips, FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn } from "../../text/filters.ts";
import { jobMarks, runMarks } from "../../text/jobs.ts";
import { openEditor } from "../job/editor.tsx";

const FILTERS: FilterNames<"GET /jobs"> = ["text", "state", "role"];

const columns: readonly Column<ListedJob>[] = [
  { head: "State", cell: ({ state }) => <State state={state} mark={jobMarks[state]} /> },
  {
    head: "Name",
    kind: "name",
    cell: ({ name, description }) => (
      <a href={jobLink(name)} title={description}>
        {name}
      </a>
    ),
  },
  { head: "Schedule", kind: "text", cell: ({ words }) => words },
  { head: "Next run", kind: "number", cell: ({ next_due }) => next_due && <Time at={next_due} /> },
  {
    head: "Last run",
    cell: ({ name, last_run: run }) =>
      run && (
        <a class={`job-last mark ${runMarks[run.state]}`} href={jobLink(name, { due: run.due })}>
          {run.ended ? run.state : run.started ? "started" : "scheduled"}{" "}
          <Time at={run.ended ?? run.started ?? run.due} />
        </a>
      ),
  },
  { head: "Reason", kind: "text", cell: ({ why, last_run }) => why ?? last_run?.why },
];

export function JobsPage() {
  const filters = filtersIn(useParameters(), FILTERS);
  const pager = usePager(filters);
  const read = useJobs("GET /jobs", { ...filters, cursor: pager.cursor, limit: 100 });
  const onlyFaults = (): void => setParameters({ state: filters.state ? "" : "troubled" });
  useActions([{ title: "Toggle: only jobs that need attention", keys: ["!"], run: onlyFaults }]);
  const show = ({ jobs, next }: JobPage) => {
    if (jobs.length > 0)
      return <Table label="Jobs" columns={columns} rows={jobs} keyOf={({ name }) => name} />;
    if (next || pager.cursor) return <Empty>No job on this page matches the filters.</Empty>;
    if (Object.keys(filters).length === 0)
      return <Empty command={["init", "job"]}>No jobs yet.</Empty>;
    return (
      <Empty>
        No job matches <Chips names={FILTERS} />
      </Empty>
    );
  };
  return (
    <Page
      title="Jobs"
      heading={read.data && verdictOf(read.data)}
      command={["job", "list", ...filterFlags(filters)]}
      actions={[{ label: "New job…", title: "Create a job", keys: ["n"], run: () => openEditor() }]}
    >
      <div class="with-reasons">
        <FilterBar what="jobs" names={FILTERS} states={read.data?.states} marks={jobMarks} />
        <Loaded read={read} what="the jobs" show={show} />
        {pager.buttons(read)}
      </div>
    </Page>
  );
}

/** Only the list of troubled jobs has a count and no states. */
function verdictOf({ states, count }: JobPage): string | undefined {
  if (states === undefined)
    return count === undefined
      ? undefined
      : `${formatCount(count, "job needs", "jobs need")} attention`;
  const all = formatCount(
    Object.values(states).reduce((sum, count = 0) => sum + count, 0),
    "job",
  );
  const { failing } = states;
  return failing
    ? `${formatNumber(failing)} of ${all} ${failing === 1 ? "is" : "are"} failing`
    : all;
}
