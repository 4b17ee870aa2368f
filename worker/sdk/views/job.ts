/** How people see a job and its runs. */

import type { JobRunState, JobState, ListedJob, ShownJob } from "../../protocol/jobs/answers.ts";
import { firstLine } from "../../std/first-line.ts";
import { type Mark, type StateViews, stateWord } from "./states.ts";
import { applicable, type Next, type TableView } from "./view.ts";

export const jobStateViews: StateViews<JobState> = {
  running: { mark: "running", meaning: "a run is in progress" },
  waiting: { mark: "waiting", meaning: "a run is waiting" },
  paused: { mark: "killed", meaning: "scheduled runs are skipped until the job is resumed" },
  failing: { mark: "failed", meaning: "a run has failed since the last success" },
  scheduled: { mark: "idle", meaning: "the next run is scheduled" },
  finished: { mark: "done", meaning: "the schedule has no future times" },
  idle: { mark: "idle", meaning: "the job runs only after its parent jobs, or manually" },
};

export const runMarks: Readonly<Record<JobRunState, Mark>> = {
  waiting: "waiting",
  running: "running",
  succeeded: "done",
  failed: "failed",
  killed: "killed",
  skipped: "skipped",
};

/** `pending` is a released name for `waiting`, which the routes of jobs do not know. */
export function jobStateFilter(values: readonly string[] = []): readonly string[] {
  return values.map((value) => value.replace(/\bpending\b/gi, "waiting"));
}

export const jobTable = {
  columns: {
    NAME: ({ name }) => name,
    STATE: ({ state }) => stateWord(state),
    "LAST RUN": ({ last_run }) => last_run?.due ?? "-",
    RESULT: ({ last_run }) => (last_run ? stateWord(last_run.state) : "-"),
    "NEXT RUN": ({ next_due = "-" }) => next_due,
    SCHEDULE: ({ words }) => words,
    REASON: ({ why }) => firstLine(why),
  },
  wide: {
    TEAM: (job) => job.role,
    SUCCEEDED: ({ counts }) => String(counts.succeeded),
    FAILED: ({ counts }) => String(counts.failed),
    DESCRIPTION: ({ description = "" }) => description,
  },
} satisfies TableView<ListedJob>;

export function jobSteps({
  name,
  paused,
  last_run,
  runs,
  parents,
  children,
}: ShownJob): readonly Next[] {
  return applicable([
    [paused, `job resume ${name}`, "resume the schedule"],
    [runs.some(({ started }) => started), `job logs ${name}`, "show the logs of the last run"],
    [last_run?.state === "failed", `job retry ${name}`, "retry the failed run"],
    [parents ?? children[0], `job graph ${name}`, "show the dependency graph"],
    [true, `job run ${name} -f`, "run the job now and follow its logs"],
  ]);
}
