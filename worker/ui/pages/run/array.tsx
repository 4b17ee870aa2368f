/** An array's progress, and its instances a page at a time. */

import type { InstanceFilter, Run, RunInstance } from "../../../protocol/runs/runs.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { agentLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { InstanceProgress } from "../../parts/instance-progress.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { causesFirst, failureGroups, progressOf } from "../../text/runs.ts";
import { OutputLink } from "./output.tsx";
import { Outcome } from "./states.tsx";

/** The log stays in view below them. */
const PAGE_LENGTH = 8;
const GROUPS_SHOWN = 5;

export function ArrayProgress({ run }: { readonly run: Run }) {
  const { counts, tasks, ended, why, definition } = run;
  const groups = failureGroups(tasks);
  const examined = groups.reduce((sum, { count }) => sum + count, 0);
  const label = examined < counts.FAILED ? `First ${formatNumber(examined)} failures` : "Failures";
  const mayRetryLater = definition && !ended && counts.FAILED > 0;
  return (
    <Section
      title="Progress"
      aside={mayRetryLater && <small>You can retry the failures when the run has ended.</small>}
    >
      <InstanceProgress parts={progressOf(counts)} />
      <Facts
        facts={{
          [label]:
            groups.length > 0 &&
            groups.slice(0, GROUPS_SHOWN).map(({ word, count, where, first }) => (
              <div key={word}>
                <OutputLink instance={first.instance}>
                  {`${formatNumber(count)} × ${word.replace("failed: ", "")}`}
                </OutputLink>
                {` ${where}`}
              </div>
            )),
          Waiting: counts.RUNNING > 0 && counts.WAITING > 0 && why,
        }}
      />
    </Section>
  );
}

const VIEWS: Readonly<Record<string, InstanceFilter["state"]>> = {
  failed: "unsuccessful",
  running: "RUNNING",
  finished: "FINISHED",
  all: undefined,
};

export function Instances({ run, chosen }: { readonly run: Run; readonly chosen: number }) {
  const { id, counts, instances } = run;
  // Instances that were killed before their launch have no result, and are listed only under All.
  const hasFailures = counts.FAILED > 0 || run.tasks.some(({ state }) => state === "TASK_KILLED");
  const first = hasFailures ? "failed" : counts.RUNNING > 0 ? "running" : "all";
  const asked = useParameters().get("show") ?? "";
  const view = Object.hasOwn(VIEWS, asked) ? asked : first;
  const pager = usePager({ view });
  const filter = { id, state: VIEWS[view], cursor: pager.cursor, limit: PAGE_LENGTH };
  const read = useRead(() => get("GET /runs/:id/instances", filter), {
    keys: [filter, counts, run.tasks.map(({ id, state }) => id + state).join()],
  });
  const tabs = {
    failed: counts.KILLED > 0 ? "Failed or killed" : "Failed",
    running: "Running",
    finished: "Finished",
    all: "All",
  };
  const controls = (
    <div class="controls">
      <input
        type="number"
        min={1}
        max={instances}
        placeholder="Go to number"
        aria-label="Go to instance"
        onInput={(event) => setParameters({ instance: fieldValue(event), task: "" })}
      />
      <Tabs label="Instance state" parameter="show" tabs={tabs} chosen={view} />
    </div>
  );
  return (
    <Section title="Instances" aside={controls}>
      <div class="last-wide">
        <Loaded
          read={read}
          what="the instances"
          show={({ instances: rows }) =>
            rows.length === 0 ? (
              <Empty>No instance is in this state.</Empty>
            ) : (
              <Table
                label="Instances"
                columns={columnsOf(run, chosen)}
                rows={rows}
                keyOf={({ number }) => String(number)}
              />
            )
          }
        />
      </div>
      {pager.buttons(read)}
    </Section>
  );
}

function columnsOf({ hasParameters }: Run, chosen: number): readonly Column<RunInstance>[] {
  const mainTask = ({ tasks }: RunInstance) => causesFirst(tasks)[0];
  const parameter: Column<RunInstance> = {
    head: "Parameter",
    cell: ({ parameter }) =>
      parameter && (
        <code class="run-parameter" title={parameter}>
          {parameter}
        </code>
      ),
  };
  return [
    {
      head: "State",
      cell: (instance) => {
        const { state } = instance;
        const task = mainTask(instance);
        if (task) return <Outcome task={task} />;
        return <State state={state} />;
      },
    },
    {
      head: "Instance",
      kind: "name",
      cell: ({ number }) => (
        <OutputLink instance={number} isChosen={number === chosen}>
          {`Instance ${number}`}
        </OutputLink>
      ),
    },
    ...(hasParameters ? [parameter] : []),
    {
      head: "Machine",
      cell: ({ tasks: [task] }) =>
        task && <a href={agentLink(task.agent.id)}>{task.agent.hostname}</a>,
    },
    {
      head: "History",
      kind: "extra",
      cell: ({ earlierTasks }) =>
        earlierTasks.length > 0 && formatCount(earlierTasks.length, "earlier task"),
    },
    { head: "Message", kind: "text", cell: (instance) => mainTask(instance)?.message },
  ];
}
