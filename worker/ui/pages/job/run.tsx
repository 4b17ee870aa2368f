/** One run: its result, its attempts and its last output. */
import type { Child } from "hono/jsx/dom";
import type { JobAttempt, JobRun, ShownJob } from "../../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../../protocol/jobs/framework.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { shellLine } from "../../../std/shell-words.ts";
import { useActions } from "../../client/actions.ts";
import { useJobs } from "../../client/jobs.ts";
import { agentLink, jobLink } from "../../client/links.ts";
import { useStore } from "../../client/store.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { NamedTaskLog } from "../../parts/log/task-log.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { exactTime, Time, useNowMs, zone } from "../../parts/time.tsx";
import { durationOf, runMarks, runWord, starterOf } from "../../text/jobs.ts";
import { runActions } from "./actions.tsx";

interface WithRunProps {
  readonly job: ShownJob;
  readonly due: string;
  show(run: JobRun): Child;
}

/** Reads the run, unless it came with the job. */
export function WithRun(props: WithRunProps) {
  const run = props.job.runs.find(({ due }) => due === props.due);
  return <div>{run ? props.show(run) : <OlderRun key={`older ${props.due}`} {...props} />}</div>;
}

function OlderRun({ job: { name }, due, show }: WithRunProps) {
  const read = useJobs("GET /jobs/run", { name, due }, name);
  return (
    <div>
      {SchedulerError.is(read.error, "NOT_FOUND") ? (
        <Empty>This job's history has no run for that scheduled time.</Empty>
      ) : (
        <Loaded read={read} what="the run" show={show} />
      )}
    </div>
  );
}

export function RunState({ run }: { readonly run: JobRun }) {
  return <span class={`mark ${runMarks[run.state]}`}>{runWord(run)}</span>;
}

export function taskOf({ task_id, framework_id = JOBS_FRAMEWORK }: JobAttempt) {
  return { id: task_id, framework: framework_id };
}

/** `said` is a reason that the page already shows. */
export function RunSummary({
  run,
  said,
}: {
  readonly run: JobRun;
  readonly said: string | undefined;
}) {
  const { due, why, span, attempts, input: { parameters = {}, arguments: words = [] } = {} } = run;
  const nowMs = useNowMs();
  const actions = runActions(run);
  useActions(actions);
  const last = attempts.at(-1);
  const input = shellLine([...Object.entries(parameters).map((pair) => pair.join("=")), ...words]);
  const buttons = actions.map(({ label, run }) => (
    <button key={label} type="button" onClick={() => run()}>
      {label}
    </button>
  ));
  return (
    <Section
      title={`Run scheduled for ${exactTime(due, useStore(zone))}`}
      aside={<span>{buttons}</span>}
    >
      <Facts
        facts={{
          State: <RunState run={run} />,
          Reason: why !== said && why !== last?.message && why,
          "Last scheduled time": span && exactTime(span.last),
          "Started by": run.state !== "skipped" && starterOf(run),
          Input: input && <code>{input}</code>,
        }}
      />
      <div class="last-wide">
        {last && (
          <Table
            label="Attempts"
            columns={attemptColumns(run, nowMs)}
            rows={attempts}
            keyOf={({ task_id }) => task_id}
          />
        )}
      </div>
      <div>{last && <NamedTaskLog {...taskOf(last)} isBrief />}</div>
    </Section>
  );
}

function attemptColumns({ job, due }: JobRun, nowMs: number): readonly Column<JobAttempt>[] {
  return [
    {
      head: "Log",
      cell: ({ number, instance }) => (
        <a
          href={jobLink(job, { tab: "logs", due, attempt: number })}
        >{`attempt ${number}${instance ? ` (instance ${instance})` : ""}`}</a>
      ),
    },
    { head: "State", cell: ({ state }) => <State state={state} /> },
    {
      head: "Host",
      cell: ({ agent_id, hostname }) => <a href={agentLink(agent_id)}>{hostname}</a>,
    },
    { head: "Started", kind: "extra", cell: ({ started }) => <Time at={started} /> },
    { head: "Duration", kind: "number", cell: (attempt) => durationOf(attempt, nowMs) },
    { head: "Message", kind: "text", cell: ({ message }) => message },
  ];
}
