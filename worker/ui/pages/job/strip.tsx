/** A job's latest runs, the newest last: a mark for the result, and a bar for the duration. */

import type { JobRun } from "../../../protocol/jobs/answers.ts";
import { runMarks } from "../../../sdk/views/job.ts";
import { formatSpan } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { linkWith, setParameters } from "../../client/location.ts";
import { exactTime, Time, useNowMs } from "../../parts/time.tsx";
import { durationMsOf, durationOf, runWord } from "../../text/jobs.ts";

/** One line on a desktop. */
const RUNS_SHOWN = 45;

export function Strip({
  runs,
  due,
}: {
  readonly runs: readonly JobRun[];
  readonly due: string | undefined;
}) {
  const nowMs = useNowMs();
  const shown = runs.slice(0, RUNS_SHOWN);
  const longestMs = Math.max(0, ...shown.map((run) => durationMsOf(run, nowMs) ?? 0));
  const step = (by: number) => (): void => {
    const to = runs[runs.findIndex((run) => run.due === due) + by];
    if (to) setParameters({ due: to.due, attempt: "" });
  };
  useActions([
    { title: "Show the previous run", keys: ["["], run: step(1) },
    { title: "Show the next run", keys: ["]"], run: step(-1) },
  ]);
  const bar = (run: JobRun) => {
    const title = [exactTime(run.due), runWord(run), durationOf(run, nowMs)]
      .filter(Boolean)
      .join(", ");
    const share = (durationMsOf(run, nowMs) ?? 0) / (longestMs || 1);
    return (
      <a
        key={run.due}
        class={`mark ${runMarks[run.state]}`}
        style={`--share: ${share.toFixed(2)}`}
        href={linkWith({ due: run.due, attempt: "" })}
        title={title}
        aria-current={run.due === due ? "true" : "false"}
      >
        <span class="unseen">{title}</span>
      </a>
    );
  };
  return (
    <div>
      <nav class="job-strip" aria-label="Latest runs">
        {shown.toReversed().map(bar)}
      </nav>
      <small>
        The oldest run shown was scheduled <Time at={shown.at(-1)?.due} />
        {longestMs > 0 ? `. Bar height is duration (longest: ${formatSpan(longestMs)}).` : "."}
      </small>
    </div>
  );
}
