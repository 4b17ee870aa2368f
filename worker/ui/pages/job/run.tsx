/** One run: its result, its attempts and its last output. */

import { type Child, useRef } from "hono/jsx/dom";
import type { JobAttempt, JobRun, ShownJob } from "../../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../../protocol/jobs/framework.ts";
import { hostText } from "../../../protocol/runs/run-text.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { runMarks } from "../../../sdk/views/job.ts";
import { shellLine } from "../../../std/shell-words.ts";
import { useActions } from "../../client/actions.ts";
import { useJobs } from "../../client/jobs.ts";
import { agentLink, jobLink } from "../../client/links.ts";
import { useStore } from "../../client/store.ts";
import { InstanceProgress } from "../../parts/instance-progress.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { NamedTaskLog } from "../../parts/log/task-log.tsx";
import { OneLine } from "../../parts/one-line.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { TaskState } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { exactTime, Time, useNowMs, zone } from "../../parts/time.tsx";
import { attemptsInOrder, durationOf, instanceParts, runWord, starterOf } from "../../text/jobs.ts";
import { runActions } from "./actions.tsx";

const ATTEMPTS_SHOWN = 6;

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
  const ordered = attemptsInOrder(run);
  const [last] = ordered;
  // Instances start all the time, and only a failure may replace the log that is being read.
  const kept = useRef(last);
  const logged = run.instances && last?.state !== "TASK_FAILED" ? (kept.current ?? last) : last;
  kept.current = logged;
  const input = shellLine([...Object.entries(parameters).map((pair) => pair.join("=")), ...words]);
  const buttons = actions.map(({ label, run }) => (
    <button key={label} type="button" onClick={() => run()}>
      {label}
    </button>
  ));
  return (
    <Section
      title={`Run scheduled for ${exactTime(due, useStore(zone))}`}
      aside={
        <span class="job-run-head">
          <RunState run={run} />
          <span class="muted">{run.state !== "skipped" && `Started by ${starterOf(run)}`}</span>
          <span>{buttons}</span>
        </span>
      }
    >
      <div>{run.instances && <InstanceProgress parts={instanceParts(run.instances)} />}</div>
      <Facts
        facts={{
          Reason: why !== said && why !== last?.message && why,
          "Last scheduled time": span && exactTime(span.last),
          Input: input && <code>{input}</code>,
        }}
      />
      <div class="last-wide">
        {last && (
          <Table
            label="Attempts"
            columns={attemptColumns(run, logged, nowMs)}
            rows={ordered.slice(0, ATTEMPTS_SHOWN)}
            keyOf={({ task_id }) => task_id}
          />
        )}
      </div>
      <div>
        {attempts.length > ATTEMPTS_SHOWN && (
          <p>
            <a
              href={jobLink(run.job, { tab: "logs", due })}
            >{`Logs of ${attempts.length} attempts`}</a>
          </p>
        )}
      </div>
      <div class={logged ? "panel-log" : ""}>
        {logged && <NamedTaskLog key={logged.task_id} {...taskOf(logged)} isBrief />}
      </div>
    </Section>
  );
}

function attemptColumns(
  { job, due }: JobRun,
  logged: JobAttempt | undefined,
  nowMs: number,
): readonly Column<JobAttempt>[] {
  return [
    {
      head: "State",
      cell: ({ state, exit_code }) => <TaskState task={{ state, status: { exit_code } }} />,
    },
    {
      head: "Log",
      kind: "name",
      cell: ({ number, instance }) => (
        <a
          href={jobLink(job, { tab: "logs", due, attempt: number })}
          aria-current={instance && number === logged?.number ? "true" : "false"}
        >
          {instance ? `Instance ${instance}` : `Attempt ${number}`}
        </a>
      ),
    },
    {
      head: "Machine",
      cell: (it) => <a href={agentLink(it.agent_id)}>{hostText(it.hostname, it)}</a>,
    },
    { head: "Started", kind: "extra", cell: ({ started }) => <Time at={started} /> },
    { head: "Duration", kind: "number", cell: (attempt) => durationOf(attempt, nowMs) },
    { head: "Message", kind: "text", cell: ({ message }) => message && <OneLine text={message} /> },
  ];
}
