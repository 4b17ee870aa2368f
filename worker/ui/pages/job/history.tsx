/** Every due time of a job, newest first. */
import type { JobRun } from "../../../protocol/jobs/answers.ts";
import { useJobs } from "../../client/jobs.ts";
import { agentLink, jobLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { ProgressCell } from "../../parts/instance-progress.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Older } from "../../parts/older.tsx";
import { OneLine } from "../../parts/one-line.tsx";
import { Empty } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { exactTime, useNowMs, zone } from "../../parts/time.tsx";
import { filtersIn } from "../../text/filters.ts";
import { durationOf, instanceParts, starterOf } from "../../text/jobs.ts";
import { RunState } from "./run.tsx";

const STATES = {
  "": "All",
  succeeded: "Succeeded",
  failed: "Failed",
  killed: "Killed",
  skipped: "Skipped",
};

export function History({ name }: { readonly name: string }) {
  const filters = filtersIn(useParameters(), ["state", "cursor"]);
  const read = useJobs("GET /jobs/history", { name, ...filters, limit: 50 }, name);
  const nowMs = useNowMs();
  const inZone = useStore(zone);
  const columns: readonly Column<JobRun>[] = [
    { head: "State", cell: (run) => <RunState run={run} /> },
    {
      head: "Scheduled time",
      kind: "name",
      cell: ({ due }) => <a href={jobLink(name, { due })}>{exactTime(due, inZone)}</a>,
    },
    { head: "Duration", kind: "number", cell: (run) => durationOf(run, nowMs) },
    {
      head: "Instances",
      cell: ({ instances }) => instances && <ProgressCell parts={instanceParts(instances)} />,
    },
    { head: "Machine", cell: hostOf },
    { head: "Started by", kind: "extra", cell: (run) => run.state !== "skipped" && starterOf(run) },
    {
      head: "Output",
      cell: ({ due, attempts: { length } }) =>
        length > 0 && (
          <a href={jobLink(name, { tab: "logs", due })}>{length > 1 ? `${length} logs` : "log"}</a>
        ),
    },
    { head: "Reason", kind: "text", cell: ({ why }) => why && <OneLine text={why} /> },
  ];
  return (
    <div class="last-wide">
      <div class="controls">
        <Tabs label="Run state" parameter="state" tabs={STATES} />
      </div>
      <Loaded
        read={read}
        what="the history"
        show={({ runs }) =>
          runs.length === 0 ? (
            <Empty>No runs found in this job's history.</Empty>
          ) : (
            <Table label="History" columns={columns} rows={runs} keyOf={({ due }) => due} />
          )
        }
      />
      <Older next={read.data?.next} />
    </div>
  );
}

function hostOf({ attempts, instances }: JobRun) {
  const last = instances ? undefined : attempts.at(-1);
  return last && <a href={agentLink(last.agent_id)}>{last.hostname}</a>;
}
