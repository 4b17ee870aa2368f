/** The log of one attempt of one run. */

import { useRef } from "hono/jsx/dom";
import type { JobRun, ShownJob } from "../../../protocol/jobs/answers.ts";
import { stateWord } from "../../../sdk/views/states.ts";
import { taskLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { NamedTaskLog } from "../../parts/log/task-log.tsx";
import { Empty } from "../../parts/page.tsx";
import { exactTime } from "../../parts/time.tsx";
import { attemptsInOrder, runWord } from "../../text/jobs.ts";
import { taskOf, WithRun } from "./run.tsx";

export function Logs({ job }: { readonly job: ShownJob }) {
  const launched = job.runs.filter(({ attempts }) => attempts.length > 0);
  // A newer run or attempt must not replace the log that is being read.
  const first = useRef<string | undefined>(undefined);
  first.current ??= launched[0]?.due;
  const due = useParameters().get("due") ?? first.current;
  return (
    <div>
      {due ? (
        <WithRun job={job} due={due} show={(run) => <RunLog run={run} launched={launched} />} />
      ) : (
        <Empty>No logs: none of this job's recent runs started a task.</Empty>
      )}
    </div>
  );
}

function RunLog({ run, launched }: { readonly run: JobRun; readonly launched: readonly JobRun[] }) {
  const { due, attempts } = run;
  const shownId = useRef<string | undefined>(undefined);
  const wanted = useParameters().get("attempt");
  const attempt =
    attempts.find(({ number, task_id }) =>
      wanted ? String(number) === wanted : task_id === shownId.current,
    ) ?? attemptsInOrder(run)[0];
  shownId.current = attempt?.task_id;
  const task = attempt && taskOf(attempt);
  return (
    <div>
      <div class="controls">
        <select
          aria-label="Run"
          onChange={(event) => setParameters({ due: fieldValue(event), attempt: "" })}
        >
          {[...new Set([...launched, run])].map((each) => (
            <option
              key={each.due}
              value={each.due}
              selected={each === run}
            >{`${exactTime(each.due)}: ${runWord(each)}`}</option>
          ))}
        </select>
        <select
          aria-label="Attempt"
          hidden={attempts.length < 2}
          onChange={(event) => setParameters({ due, attempt: fieldValue(event) })}
        >
          {attempts.map((each) => (
            <option
              key={each.task_id}
              value={String(each.number)}
              selected={each === attempt}
            >{`${each.instance ? `Instance ${each.instance}, attempt` : "Attempt"} ${each.number} on ${each.hostname}: ${stateWord(each.state)}`}</option>
          ))}
        </select>
        {task && (
          <a href={taskLink({ ...task, framework: { id: task.framework } })}>Open the task</a>
        )}
      </div>
      <div>
        {task ? (
          <NamedTaskLog key={task.id} {...task} />
        ) : (
          <Empty>{`No logs: this run has not started a task. ${run.why ?? ""}`}</Empty>
        )}
      </div>
    </div>
  );
}
