import {
  type JobRun,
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

const stateFlag = { kind: "texts", placeholder: "STATE", help: "only in this state" } as const;

export const list = defineList({
  name: "job list",
  // A skipped due time makes no event.
  changedBy: [],
  summary: "List the jobs with their last and next runs",
  description: `The states are: ${jobStates.join(", ")}.
--state troubled lists those that are failing or have an alarm.`,
  flags: {
    state: stateFlag,
    text: { kind: "text", placeholder: "WORDS", help: "only with these words in the name" },
    role: { kind: "text", placeholder: "ROLE", help: "only of this role and those below it" },
  },
  examples: ["rimrock job list", "rimrock job list --state failing,waiting -w"],
  run: async ({ state, text, role }, context) => {
    const given = [state, text ?? [], role ?? []].flat();
    // A script with an unset variable would otherwise act on every job.
    if (given.includes("")) failUsage("a filter is empty");
    return printListing(context, {
      items: await allPages<"jobs", ListedJob>("jobs", (page) =>
        context.operator.jobs.list({ state, text, role, ...page }),
      ),
      columns: {
        NAME: ({ name }) => name,
        STATE: (job) => job.state,
        LAST: ({ last_run }) => last_run?.due ?? "-",
        RESULT: ({ last_run }) => last_run?.state ?? "-",
        NEXT: ({ next_due = "-" }) => next_due,
        WHEN: ({ words }) => words,
        WHY: ({ why = "" }) => why,
      },
      wide: {
        ROLE: (job) => job.role,
        SUCCEEDED: ({ counts }) => String(counts.succeeded),
        FAILED: ({ counts }) => String(counts.failed),
        DESCRIPTION: ({ description = "" }) => description,
      },
      empty: given.length > 0 ? "no job matches" : "there are no jobs: rimrock job add --help",
    });
  },
});

export const runColumns = {
  DUE: ({ due }) => due,
  STATE: ({ state, late }) => (late ? `${state} (late)` : state),
  EXIT: ({ exit_code }) => String(exit_code ?? "-"),
  TOOK: ({ started, ended }) =>
    started && ended ? formatSpan(Date.parse(ended) - Date.parse(started)) : "-",
  ATTEMPTS: ({ attempts }) => String(attempts.length),
  HOST: ({ attempts }) => attempts.at(-1)?.hostname ?? "-",
  BY: ({ by, cause }) => by ?? cause,
  WHY: ({ why = "", span }) =>
    span ? `${formatCount(span.count, "due time")} until ${span.last}. ${why}` : why,
} satisfies Columns<JobRun>;

export const history = defineList({
  name: "job history",
  changedBy: [],
  summary: "List a job's due times, newest first, and what became of each",
  description: `The states are: ${jobRunStates.join(", ")}.
A DUE names its run in job logs, graph, retry and kill.`,
  flags: {
    state: stateFlag,
    limit: {
      kind: "integer",
      placeholder: "N",
      help: "how many to list",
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
      empty: state.length > 0 ? "no run matches" : "it has not been due yet",
    });
    if (next) warn(context, "there are older runs; see --limit");
    return 0;
  },
});
