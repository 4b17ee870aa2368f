/** Why a job waits or fails, its latest runs, one of them with its graph, and its rules. */
import type { ShownJob } from "../../../protocol/jobs/answers.ts";
import { formatNumber } from "../../../std/readable.ts";
import { shellLine } from "../../../std/shell-words.ts";
import { useParameters } from "../../client/location.ts";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { mainRun, rulesOf } from "../../text/jobs.ts";
import { DueTimes } from "./due-times.tsx";
import { Graph } from "./graph.tsx";
import { RunSummary, WithRun } from "./run.tsx";
import { Strip } from "./strip.tsx";

export function Summary({ job }: { readonly job: ShownJob }) {
  const { name, why, runs, counts, parents = [], children } = job;
  const due = useParameters().get("due") ?? mainRun(runs)?.due;
  const totals = (
    <span class="muted">{`${formatNumber(counts.succeeded)} succeeded and ${formatNumber(counts.failed)} failed in total`}</span>
  );
  return (
    <div>
      <div>{why && <p class={job.state === "failing" ? "problem" : "warning"}>{why}</p>}</div>
      <Section title="Latest runs" aside={counts.succeeded + counts.failed > 0 && totals}>
        {runs.length === 0 ? (
          <Empty command={["job", "run", name]}>This job has not run yet.</Empty>
        ) : (
          <Strip runs={runs} due={due} />
        )}
      </Section>
      <div>
        {due && (
          <WithRun
            job={job}
            due={due}
            show={(run) => <RunSummary key={run.due} run={run} said={why} />}
          />
        )}
      </div>
      <div>{parents.length + children.length > 0 && <Graph name={name} due={due} />}</div>
      <Rules job={job} />
    </div>
  );
}

function Rules({ job: { schedule, preview, paused, definition } }: { readonly job: ShownJob }) {
  const { description, owner, cmd, args, container } = definition;
  const command = cmd ?? shellLine(args);
  return (
    <div class="columns">
      {preview && (
        <Section
          title={paused ? "Schedule (paused)" : "Next runs"}
          aside={schedule && <code>{"cron" in schedule ? schedule.cron : schedule.interval}</code>}
        >
          <DueTimes {...preview} />
          {preview.next.length === 0 && <Empty>The schedule has no more runs.</Empty>}
        </Section>
      )}
      <Section key="settings" title="Settings">
        <Facts
          facts={{
            Description: description,
            Owner: owner,
            Command: command && <code class="job-command">{command}</code>,
            Image: container?.docker?.image,
            ...rulesOf(definition),
          }}
        />
      </Section>
    </div>
  );
}
