/** The jobs with their last and next runs, a page at a time. */

import { CalendarClock } from "lucide";
import type { JobPage, ListedJob } from "../../../protocol/jobs/answers.ts";
import { jobStateFilter, jobStateViews, jobTable, runMarks } from "../../../sdk/views/job.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { firstLine } from "../../../std/first-line.ts";
import { useActions } from "../../client/actions.ts";
import { useJobs } from "../../client/jobs.ts";
import { jobLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { Chips, FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { OneLine } from "../../parts/one-line.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { viewColumns } from "../../text/columns.ts";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn } from "../../text/filters.ts";
import { failingFirst } from "../../text/jobs.ts";
import { openEditor } from "../job/editor.tsx";

const FILTERS: FilterNames<"GET /jobs"> = ["text", "state", "role"];

const columns: readonly Column<ListedJob>[] = [
  {
    head: "State",
    cell: ({ state }) => <State state={state} mark={stateMark(state, jobStateViews)} />,
  },
  {
    head: "Name",
    kind: "name",
    cell: ({ name, description }) => (
      <a href={jobLink(name)} title={description}>
        {name}
      </a>
    ),
  },
  { head: "Schedule", kind: "text", cell: ({ words }) => <OneLine text={words} /> },
  { head: "Next run", kind: "extra", cell: ({ next_due }) => next_due && <Time at={next_due} /> },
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
  ...viewColumns(jobTable, {
    except: [
      "NAME",
      "STATE",
      "LAST RUN",
      "RESULT",
      "NEXT RUN",
      "SCHEDULE",
      "REASON",
      "SUCCEEDED",
      "FAILED",
      "DESCRIPTION",
    ],
  }),
  {
    head: "Reason",
    kind: "text",
    cell: ({ last_run, why = last_run?.why }) => firstLine(why),
  },
];

export function JobsPage() {
  const filters = filtersIn(useParameters(), FILTERS);
  const pager = usePager(filters);
  const state = jobStateFilter(filters.state);
  const read = useJobs("GET /jobs", { ...filters, state, cursor: pager.cursor, limit: 100 });
  const onlyFaults = (): void => setParameters({ state: filters.state ? "" : "troubled" });
  useActions([{ title: "Toggle: only jobs that need attention", keys: ["!"], run: onlyFaults }]);
  const show = ({ jobs, next }: JobPage) => {
    if (jobs.length > 0)
      return (
        <Table
          label="Jobs"
          columns={columns}
          rows={failingFirst(jobs)}
          keyOf={({ name }) => name}
        />
      );
    if (next || pager.cursor) return <Empty>No job on this page matches the filters.</Empty>;
    if (Object.keys(filters).length === 0)
      return (
        <Empty icon={CalendarClock} title="No jobs" command={["init", "job"]}>
          A job runs a command on a schedule, after other jobs, or on demand.
        </Empty>
      );
    return (
      <Empty>
        No job matches <Chips names={FILTERS} />
      </Empty>
    );
  };
  return (
    <Page
      title="Jobs"
      command={["job", "list", ...filterFlags(filters)]}
      actions={[{ label: "New job…", title: "Create a job", keys: ["n"], run: () => openEditor() }]}
    >
      <div class="with-reasons">
        <FilterBar what="jobs" names={FILTERS} states={read.data?.states} marks={jobStateViews} />
        <Loaded read={read} what="the jobs" show={show} />
        {pager.buttons(read)}
      </div>
    </Page>
  );
}
