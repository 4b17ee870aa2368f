import {
  type JobRun,
  jobRunStates,
  type ListedJob,
} from "../../../../worker/protocol/jobs/answers.ts";
import { hostText } from "../../../../worker/protocol/runs/run-text.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import { jobStateFilter, jobStateViews, jobTable } from "../../../../worker/sdk/views/job.ts";
import { statesHelp, stateWord } from "../../../../worker/sdk/views/states.ts";
import type { Columns } from "../../../../worker/sdk/views/view.ts";
import { formatCount, formatSpan } from "../../../../worker/std/readable.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { jobIn, jobOperand } from "./operands.ts";

const stateFlag = { kind: "texts", placeholder: "STATE", help: "only in this state" } as const;

export const list = defineList({
  name: "job list",
  // A skipped due time makes no event.
  changedBy: [],
  summary: "List jobs with their last and next runs",
  description: `${statesHelp(jobStateViews)}

--state troubled lists jobs that are failing or have an active alert.`,
  rejectsEmptyFlags: true,
  flags: {
    state: stateFlag,
    text: { kind: "text", placeholder: "WORDS", help: "only jobs whose name contains these words" },
    role: { kind: "text", placeholder: "TEAM", help: "only jobs in this team or its subteams" },
  },
  examples: ["rimrock job list", "rimrock job list --state failing,waiting -w"],
  run: async ({ state, text, role }, context) => {
    return printListing(context, {
      items: await allPages<"jobs", ListedJob>("jobs", (page) =>
        context.operator.jobs.list({ state: jobStateFilter(state), text, role, ...page }),
      ),
      ...jobTable,
      empty:
        state.length > 0 || text || role
          ? "no jobs match the filters"
          : "no jobs yet; to create one, see: rimrock job create --help",
    });
  },
});

export const runColumns = {
  SCHEDULED: ({ due }) => due,
  STATE: ({ state, late }) => stateWord(state) + (late ? " (late)" : ""),
  EXIT: ({ exit_code }) => String(exit_code ?? "-"),
  DURATION: ({ started, ended }) =>
    started && ended ? formatSpan(Date.parse(ended) - Date.parse(started)) : "-",
  ATTEMPTS: ({ attempts }) => String(attempts.length),
  HOST: ({ attempts }) => {
    const last = attempts.at(-1);
    return last ? hostText(last.hostname, last) : "-";
  },
  TRIGGER: ({ by, cause }) => by ?? (cause === "hand" ? "manual" : cause),
  REASON: ({ why = "", span }) =>
    span ? `${formatCount(span.count, "scheduled time")} until ${span.last}. ${why}` : why,
} satisfies Columns<JobRun>;

export const history = defineList({
  name: "job history",
  changedBy: [],
  summary: "List a job's runs and their results, newest first",
  description: `States: ${jobRunStates.map(stateWord).join(", ")}.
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
    const filter = { state: jobStateFilter(state), limit };
    const { runs, next } = await context.operator.jobs.history(jobIn(context), filter);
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
