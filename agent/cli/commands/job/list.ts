import {
  type JobRun,
  type JobState,
  jobRunStates,
  jobStates,
  type ListedJob,
} from "../../../../worker/protocol/jobs/answers.ts";
import { formatCount, formatSpan } from "../../../../worker/std/readable.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import { failUsage } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { type Columns, printListing } from "../../toolkit/list/listing.ts";
import { allPages } from "../../toolkit/list/pages.ts";
import { warn } from "../../toolkit/print.ts";
import { jobIn, jobOperand } from "./operands.ts";

const STATE_HELP: { readonly [S in JobState]: string } = {
  running: "a run is in progress",
  waiting: "a run is pending",
  paused: "scheduled runs are skipped until the job is resumed",
  failing: "a run has failed since the last success",
  scheduled: "the next run is scheduled",
  finished: "the schedule has no future times",
  idle: "the job runs only after its parent jobs, or manually",
};

const stateFlag = { kind: "texts", placeholder: "STATE", help: "only in this state" } as const;

export const list = defineList({
  name: "job list",
  // A skipped due time makes no event.
  changedBy: [],
  summary: "List jobs with their last and next runs",
  description: `States:\n${jobStates.map((it) => `  ${it.padEnd(11)}${STATE_HELP[it]}`).join("\n")}

--state troubled lists jobs that are failing or have an active alert.`,
  flags: {
    state: stateFlag,
    text: { kind: "text", placeholder: "WORDS", help: "only jobs whose name contains these words" },
    role: { kind: "text", placeholder: "ROLE", help: "only jobs in this role or its child roles" },
  },
  examples: ["rimrock job list", "rimrock job list --state failing,waiting -w"],
  run: async ({ state, text, role }, context) => {
    const given = [state, text ?? [], role ?? []].flat();
    // A script with an unset variable would otherwise act on every job.
    if (given.includes(""))
      failUsage("a filter flag has an empty value; give it a value, or remove the flag");
    return printListing(context, {
      items: await allPages<"jobs", ListedJob>("jobs", (page) =>
        context.operator.jobs.list({ state, text, role, ...page }),
      ),
      columns: {
        NAME: ({ name }) => name,
        STATE: (job) => job.state,
        "LAST RUN": ({ last_run }) => last_run?.due ?? "-",
        RESULT: ({ last_run }) => last_run?.state ?? "-",
        "NEXT RUN": ({ next_due = "-" }) => next_due,
        SCHEDULE: ({ words }) => words,
        REASON: ({ why = "" }) => why,
      },
      wide: {
        ROLE: (job) => job.role,
        SUCCEEDED: ({ counts }) => String(counts.succeeded),
        FAILED: ({ counts }) => String(counts.failed),
        DESCRIPTION: ({ description = "" }) => description,
      },
      empty:
        given.length > 0
          ? "no jobs match the filters"
          : "no jobs yet; to create one, see: rimrock job add --help",
    });
  },
});

export const runColumns = {
  SCHEDULED: ({ due }) => due,
  STATE: ({ state, late }) => (late ? `${state} (late)` : state),
  EXIT: ({ exit_code }) => String(exit_code ?? "-"),
  DURATION: ({ started, ended }) =>
    started && ended ? formatSpan(Date.parse(ended) - Date.parse(started)) : "-",
  ATTEMPTS: ({ attempts }) => String(attempts.length),
  HOST: ({ attempts }) => attempts.at(-1)?.hostname ?? "-",
  TRIGGER: ({ by, cause }) => by ?? (cause === "hand" ? "manual" : cause),
  REASON: ({ why = "", span }) =>
    span ? `${formatCount(span.count, "scheduled time")} until ${span.last}. ${why}` : why,
} satisfies Columns<JobRun>;

export const history = defineList({
  name: "job history",
  changedBy: [],
  summary: "List a job's runs and their results, newest first",
  description: `States: ${jobRunStates.join(", ")}.
A run is identified by its scheduled time. Pass that TIME to job logs, graph, retry or kill.`,
  flags: {
    state: stateFlag,
    limit: {
      kind: "integer",
      placeholder: "N",
      help: "maximum number of runs to list",
      minimum: 1,
      maximum: 1_000,
      fallback: 100,
    },
  },
  operands: jobOperand,
  examples: ["rimrock job history backup --state failed,skipped"],
  run: async ({ state, limit }, context) => {
    const { runs, next } = await context.operator.jobs.history(jobIn(context), { state, limit });
    printListing(context, {
      items: runs,
      columns: runColumns,
      wide: {
        STARTED: ({ started = "-" }) => started,
        TASK: ({ attempts }) => attempts.at(-1)?.task_id ?? "-",
        INPUT: ({ input: { parameters = {}, arguments: words = [] } = {} }) =>
          shellLine([...Object.entries(parameters).map((pair) => pair.join("=")), ...words]),
      },
      empty: state.length > 0 ? "no runs match the filters" : "the job has not run yet",
    });
    if (next) warn(context, "older runs are not shown; raise --limit to see them");
    return 0;
  },
});
