/** The runs that wait, run or have ended lately. */

import { Play } from "lucide";
import { messageText } from "../../../protocol/runs/run-text.ts";
import type { ListedRun, QueuedRun } from "../../../protocol/runs/runs.ts";
import { asEntered } from "../../../sdk/paths.ts";
import { runTable, shownState } from "../../../sdk/views/run.ts";
import { firstLine } from "../../../std/first-line.ts";
import { formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { runLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { ProgressCell } from "../../parts/instance-progress.tsx";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Older } from "../../parts/older.tsx";
import { OneLine } from "../../parts/one-line.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { runSomething } from "../../parts/run-something.ts";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time, useNowMs } from "../../parts/time.tsx";
import { viewColumns } from "../../text/columns.ts";
import { isArray, kindOf, progressOf, urgentFirst } from "../../text/runs.ts";
import { RunBadge } from "../run/states.tsx";

/** The filter `running` would leave out every array that still has a pending instance. */
const TABS = { "": "All", live: "Active", waiting: "Waiting", failed: "Failed" };
const POLL_MS = { runs: 5_000, queue: 15_000 };

export function RunsPage() {
  const parameters = useParameters();
  const state = parameters.get("state");
  const asked = { state: asEntered(state), cursor: parameters.get("cursor") ?? undefined };
  const read = useRead(() => get("GET /runs", asked), {
    keys: [asked],
    on: { types: ["run"] },
    everyMs: POLL_MS.runs,
  });
  const pending = read.data?.runs.filter(({ counts }) => counts.WAITING > 0) ?? [];
  const queue = useRead(async () => (pending.length > 0 ? get("GET /runs/queue", {}) : null), {
    keys: [pending.length > 0],
    on: { types: ["run"] },
    everyMs: POLL_MS.queue,
  });
  const nowMs = useNowMs();
  const adjective = Object.entries(TABS).find(([value]) => value === state)?.[1] ?? state;
  const noun = state ? `${adjective?.toLowerCase()} run` : "run";
  const none = (
    <Empty icon={Play} title={`No ${noun}s`} command={["run", "--detach", "echo hello"]}>
      A run executes a command once, as a single task, an array or a gang.
    </Empty>
  );
  return (
    <Page title="Runs" command={["runs", "list", "--all"]} actions={[runSomething]}>
      <div class="controls">
        <Tabs label="State" parameter="state" tabs={TABS} />
        <span class="muted">{read.data && formatCount(read.data.count, noun)}</span>
      </div>
      <ReadProblem read={queue} what="the waiting runs" />
      <Loaded
        read={read}
        what="the runs"
        show={({ runs }) =>
          runs.length === 0 ? (
            none
          ) : (
            <Table<ListedRun>
              label="Runs"
              columns={columnsOf(queue.data?.runs ?? [])}
              rows={urgentFirst(runs, nowMs)}
              keyOf={({ id }) => id}
            />
          )
        }
      />
      <Older next={read.data?.next} />
    </Page>
  );
}

function columnsOf(queue: readonly QueuedRun[]): readonly Column<ListedRun>[] {
  const details = (run: ListedRun) => {
    const message = messageText(run);
    const entry = queue.find(({ id }) => id === run.id);
    if (shownState(run) !== "WAITING" && (message || !entry))
      return message && <OneLine text={message} />;
    if (entry === undefined) return <a href={runLink(run.id)}>Why is it waiting?</a>;
    return firstLine(entry.reason);
  };
  return [
    { head: "State", cell: (run) => <RunBadge run={run} /> },
    { head: "Run", kind: "name", cell: ({ id }) => <a href={runLink(id)}>{id}</a> },
    { head: "Type", kind: "extra", cell: kindOf },
    {
      head: "Progress",
      cell: (run) => isArray(run) && <ProgressCell parts={progressOf(run.counts)} />,
    },
    ...viewColumns(runTable, { except: ["ID", "STATE", "INSTANCES", "MESSAGE"] }),
    { head: "Created", cell: ({ created }) => <Time at={created} /> },
    { head: "Details", kind: "text", cell: details },
  ];
}
