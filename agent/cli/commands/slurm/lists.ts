/** `squeue`. */

import { type CommandContext, fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import {
  type Field,
  fieldLines,
  fieldNamed,
  fieldsOf,
  namedFormat,
  orderOf,
  percentFormat,
  recordOf,
  tableLines,
} from "./columns.ts";
import { isStepAmong, type JobRow, stepOf, withDetails } from "./job-details.ts";
import { endMs, queueFields } from "./job-fields.ts";
import {
  findRuns,
  isOnNodes,
  type Job,
  jobsOf,
  matches,
  parseJobId,
  parseStates,
  partitionOf,
} from "./jobs.ts";
import { numericStyle, styleOf } from "./style.ts";
import {
  printDocument,
  printLines,
  printReport,
  SCOPE_OPTIONS,
  type Tool,
  wantsDocument,
} from "./tool.ts";
import { splitList } from "./values.ts";

/** After that, only sacct knows a job. Programs such as Cromwell wait for squeue to reject it. */
export const MIN_JOB_AGE_SECONDS = 300;

const QUEUE_FORMAT = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";
/** By the option that chooses it. */
const FORMATS = {
  steps: "%.15i %.8j %.9P %.8u %.9M %N",
  long: "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R",
  start: "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R",
};
const LIVE_STATES: readonly string[] = ["PENDING", "RUNNING", "COMPLETING"];
const RECORD = `#job_id=JobID name job_state=State state_reason=Reason account partition qos cluster
  user_name=User #user_id=UID group_name=Group #group_id=GID #array_job_id=ArrayOnlyID nodes
  #array_task_id=ArrayTaskID #node_count=NumNodes #cpus=NumCPUs #tasks=NumTasks command
  #memory_per_node=MinMemory #priority=PriorityLong #restart_cnt=Restarts #time_limit=Minutes comment
  #submit_time=Submit #eligible_time=Eligible #start_time=Start #end_time=End dependency wckey
  features=Feature required_nodes=ReqNodes excluded_nodes=ExcNodes standard_input=STDIN
  standard_output=STDOUT standard_error=STDERR current_working_directory=WorkDir
  #exit_code=DerivedEC`;

/** Only --json has these. */
export const RECORD_FIELDS = fieldsOf<Job>(
  {
    ArrayOnlyID: ({ run, indexes }) => (indexes.length > 0 ? run.number : 0),
    Minutes: ({ run }) => run.timeLimitSeconds && Math.ceil(run.timeLimitSeconds / 60),
  },
  "",
);

export const squeue: Tool = {
  operands: "",
  syntax: {
    options: `jobs|j? steps|s? name|n= users|u= me account|A= partition|p= states|t= nodelist|w=
      qos|q= reservation|R= licenses|L= start format|o= Format|O= long|l sort|S= noheader|h array|r
      array-unique priority|P noconvert only-job-state iterate|i= json yaml helpformat all|a ${SCOPE_OPTIONS}`,
  },
  variables: `SQUEUE_ACCOUNT:account= SQUEUE_ARRAY:array SQUEUE_NAMES:name= SQUEUE_LICENSES:licenses=
    SQUEUE_PARTITION:partition= SQUEUE_PRIORITY:priority SQUEUE_QOS:qos= SQUEUE_SORT:sort=
    SQUEUE_STATES:states= SQUEUE_USERS:users= SLURM_CLUSTERS:clusters=`,
  async run(line, context) {
    const { given, items } = line;
    const { SQUEUE_FORMAT, SQUEUE_FORMAT2 } = context.environment;
    const fieldsNow = (): readonly Field<JobRow>[] => {
      const all = queueFields(styleOf(context, line, "short"));
      const ofSteps = Object.entries(given.has("steps") ? { i: "StepID", A: "NumTasks" } : {});
      return [...ofSteps.map(([letter, name]) => ({ ...fieldNamed(all, name), letter })), ...all];
    };
    if (given.has("helpformat")) return printLines(context, fieldLines(fieldsNow(), true));
    if (wantsDocument(line)) {
      const fields = [
        ...queueFields(numericStyle(context.operator.clock.now(), "0")),
        ...RECORD_FIELDS,
      ];
      const jobs = await queuedJobs(context, line, fields, items("states") ?? ["all"]);
      return printDocument(context, line, { jobs: jobs.map(recordOf(fields, RECORD)) });
    }
    const chosen =
      given.get("format") ?? Object.entries(FORMATS).find(([it]) => given.has(it))?.[1];
    const named =
      items("Format") ?? ((chosen ?? SQUEUE_FORMAT) ? undefined : SQUEUE_FORMAT2?.split(","));
    const usual = given.has("start") ? ["PENDING"] : LIVE_STATES;
    return printReport(context, line, async () => {
      const format = named
        ? namedFormat(fieldsNow(), named)
        : percentFormat(fieldsNow(), chosen ?? SQUEUE_FORMAT ?? QUEUE_FORMAT);
      const jobs = await queuedJobs(context, line, format.fields, items("states") ?? usual);
      return tableLines(line, format, jobs);
    });
  },
};

export function isForgotten(ended: number | undefined, { operator }: CommandContext): boolean {
  return ended !== undefined && ended < operator.clock.now() - MIN_JOB_AGE_SECONDS * 1_000;
}

async function queuedJobs(
  context: CommandContext,
  line: Line,
  shown: readonly Field<JobRow>[],
  stateWords: readonly string[],
): Promise<readonly JobRow[]> {
  const { given, items, operands } = line;
  const sortFields = queueFields(numericStyle(context.operator.clock.now()));
  const order = orderOf(sortFields, items("sort") ?? (given.has("start") ? ["S"] : []));
  const needs = [...shown, ...order.fields].flatMap((field) => field.needs);
  // The values of -j and -s are optional, so they may be operands.
  const words = splitList(
    [...(items("jobs") ?? []), ...(items("steps") ?? []), ...operands].join(),
  );
  const ids =
    words.length > 0 ? words.map((it) => parseJobId(it.replace(/\.\w+$/, ""))) : undefined;
  const states = parseStates(given.has("steps") ? ["RUNNING"] : stateWords);
  const isLive = !ids && states?.every((state) => LIVE_STATES.includes(state));
  const found = (await findRuns(context, { ids, names: items("name"), isLive })).filter(
    ({ ended }) => !isForgotten(Date.parse(ended ?? ""), context),
  );
  if (ids?.length === 1 && found.length === 0) fail("Invalid job id specified");
  const runs = found.filter((run) => matches(run, line));
  const needsTasks = given.has("nodelist") || needs.includes("tasks");
  const jobs = (await jobsOf(context, runs, { ids, needsTasks, isExpanded: given.has("array") }))
    .filter((job) => (states?.includes(job.state) ?? true) && !isForgotten(endMs(job), context))
    .filter(isOnNodes(line))
    .flatMap((job) => (given.has("priority") && job.state === "PENDING" ? byPartition(job) : job))
    .sort((a, b) => Number(b.state === "PENDING") - Number(a.state === "PENDING"));
  const rows = (await withDetails(context, jobs, needs)).toSorted(order.compare);
  return given.has("steps") ? rows.map(stepOf).filter(isStepAmong(words)) : rows;
}

function byPartition(job: Job): readonly Job[] {
  const names = partitionOf(job.run).split(",");
  return names.map((partition) => ({ ...job, labels: { ...job.labels, partition } }));
}
