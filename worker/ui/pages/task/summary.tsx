/** A task's last output, its timeline, what it takes, and its siblings. */
import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { TaskSeries } from "../../../protocol/records/series.ts";
import { statusText } from "../../../protocol/records/status-text.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { stemOf } from "../../../sdk/attention/concerns.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { formatAmount, formatSpan } from "../../../std/readable.ts";
import { get, search } from "../../client/api.ts";
import { pageLink, taskLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Chart, mark } from "../../parts/chart.tsx";
import { taskColumns } from "../../parts/list/task-list.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { TaskLog } from "../../parts/log/task-log.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { TaskState } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { exactTime, useNowMs } from "../../parts/time.tsx";
import { resourceTitle } from "../../text/chart.ts";
import { type Step, stepsOf, taskVerdict, verdictDetail } from "../../text/task-verdict.ts";

export interface OfTask {
  readonly task: TaskRecord;
}

const stepColumns: readonly Column<Step>[] = [
  { head: "State", cell: (status) => <TaskState task={{ state: status.state, status }} /> },
  { head: "Time", cell: ({ time }) => exactTime(time) },
  {
    head: "Duration",
    kind: "number",
    cell: ({ lastedMs }) => lastedMs !== undefined && formatSpan(lastedMs),
  },
  { head: "Message", kind: "text", cell: statusText },
];

export function Summary({ task }: OfTask) {
  const steps = stepsOf(task, useNowMs());
  const verdict = taskVerdict(task);
  return (
    <div>
      <div>
        {verdict && (
          <p class={task.state === "TASK_KILLED" ? "warning" : "problem"}>
            <strong>{verdict}.</strong> {verdictDetail(task)}
          </p>
        )}
      </div>
      <Section title="Log" aside={<a href={taskLink(task, "log")}>Full log</a>}>
        <div class="panel-log">
          <TaskLog task={task} isBrief />
        </div>
      </Section>
      <Section title="Usage">
        <Use task={task} />
      </Section>
      <Section
        title="Timeline"
        aside={
          task.statuses_left_out && (
            <small>{`${task.statuses_left_out} intermediate status updates were not stored`}</small>
          )
        }
      >
        <div class="last-wide">
          <Table
            label="Timeline"
            columns={stepColumns}
            rows={steps}
            keyOf={(step) => String(steps.indexOf(step))}
          />
        </div>
      </Section>
      <Siblings task={task} />
    </div>
  );
}

/** Unless someone watches it, a shorter task leaves no samples. */
const SAMPLED_MS = 120_000;

/** The master responds 404 for a rejected launch, and for a short task that only history has. */
function mayHaveSeries(task: TaskRecord): boolean {
  const lastedMs = Date.parse(task.status?.time ?? "") - Date.parse(task.launched ?? "");
  return task.run !== undefined && ("completed" in task || lastedMs >= SAMPLED_MS);
}

function Use({ task }: OfTask) {
  const { id, run, framework, resources, state } = task;
  const load = async (): Promise<TaskSeries | null> => {
    if (!mayHaveSeries(task)) return null;
    return await get("GET /series/task", { framework: framework.id, task: id, run }).catch(
      (error: unknown) => {
        if (SchedulerError.is(error, "NOT_FOUND")) return null;
        throw error;
      },
    );
  };
  const read = useRead(load, { everyMs: isTerminal(state) ? undefined : 5_000 });
  const { cpu_seconds, mem_peak, gpu_seconds } = task.used ?? read.data?.used ?? {};
  const notes = {
    cpus: cpu_seconds === undefined ? "" : `${formatSpan(cpu_seconds * 1_000)} of CPU time`,
    mem: mem_peak ? `${formatAmount("mem", mem_peak)} of memory at the peak` : "",
    gpus: gpu_seconds === undefined ? "" : `${formatSpan(gpu_seconds * 1_000)} of GPU time`,
  };
  const chart = (series: TaskSeries, name: keyof typeof notes) => (
    <Chart
      key={name}
      resource={name}
      time={series.time}
      title={resourceTitle(name)}
      note={notes[name]}
      lines={[
        { label: "used", colour: "--heat-3", isFilled: true, values: series[name] ?? [] },
        mark("requested", series.time, resources[name]),
      ]}
    />
  );
  const used = Object.values(notes).filter(Boolean).join(" and ");
  const none = (
    <p class="muted">
      {isTerminal(state)
        ? "No usage samples are stored for this task."
        : "Waiting for the first usage sample from the agent."}
      {used && ` It used ${used}.`}
    </p>
  );
  return (
    <div>
      <Loaded
        read={read}
        what="the resource usage"
        show={(series) =>
          series?.time.length ? (
            <div class="charts">
              {chart(series, "cpus")}
              {chart(series, "mem")}
              {series.gpus && chart(series, "gpus")}
            </div>
          ) : (
            none
          )
        }
      />
    </div>
  );
}

function Siblings({ task }: OfTask) {
  const filter = { framework: task.framework.id, text: stemOf(task.name) };
  const read = useRead(() => search("tasks", { ...filter, limit: 11 }), {
    on: { types: ["task"], framework: filter.framework },
  });
  const others = read.data?.tasks.filter(({ id, run }) => id !== task.id || run !== task.run) ?? [];
  return (
    <Section
      title="Related tasks"
      aside={<a href={pageLink("tasks", filter)}>All related tasks</a>}
    >
      <Loaded
        read={read}
        what="the related tasks"
        show={() =>
          others.length === 0 ? (
            <Empty>No other task in this framework has a similar name.</Empty>
          ) : (
            <Table
              label="Related tasks"
              columns={taskColumns}
              rows={others}
              keyOf={({ id, run, launched }) => `${id} ${run} ${launched}`}
            />
          )
        }
      />
    </Section>
  );
}
