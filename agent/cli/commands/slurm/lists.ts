/** `squeue` and `sacct`. */

import { userInfo } from "node:os";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { accountingFormat, type Format, namedFormat, percentFormat } from "./columns.ts";
import { endMs, jobFields } from "./job-fields.ts";
import { findRuns, type Job, jobsOf, matches, parseJobId, parseStates, userOf } from "./jobs.ts";
import { printLines, type Tool } from "./tool.ts";
import { expandHosts, parseTimeMs, splitList, timeText } from "./values.ts";

const QUEUE_FORMAT = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";
const LONG_FORMAT = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R";
const ACCOUNTING_FORMAT = "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode";
const LIVE_STATES: readonly string[] = ["PENDING", "RUNNING", "COMPLETING"];

export const squeue: Tool = {
  operands: "",
  syntax: {
    options: `jobs|j? name|n= user|u= me account|A= partition|p= states|t= nodelist|w= format|o=
      Format|O= long|l noheader|h array|r all|a`,
  },
  async run(line, context) {
    const { given, items, operands } = line;
    const nowMs = context.operator.clock.now();
    const fields = jobFields({ isQueue: true, nowMs });
    const named = items("Format");
    const usual = given.has("long")
      ? LONG_FORMAT
      : (context.environment.SQUEUE_FORMAT ?? QUEUE_FORMAT);
    const format = named
      ? namedFormat(fields, named)
      : percentFormat(fields, given.get("format") ?? usual);
    // The value of -j is optional, so it may be an operand.
    const words = splitList([...(items("jobs") ?? []), ...operands].join());
    const ids = words.length > 0 ? words.map(parseJobId) : undefined;
    const states = parseStates(items("states") ?? LIVE_STATES);
    const isLive = !ids && states?.every((state) => LIVE_STATES.includes(state));
    const found = await findRuns(context, { ids, names: items("name"), isLive });
    if (ids?.length === 1 && found.length === 0) fail("Invalid job id specified");
    const runs = found.filter(
      (run) => matches(run, line) && (!given.has("me") || userOf(run) === userInfo().username),
    );
    const hosts = given.has("nodelist") ? expandHosts(given.get("nodelist") ?? "") : undefined;
    const needsTasks = hosts !== undefined || format.fields.some((field) => field.needsTasks);
    const jobs = (await jobsOf(context, runs, { ids, needsTasks, isExpanded: given.has("array") }))
      .filter(({ state }) => states?.includes(state) ?? true)
      .filter(({ tasks }) => !hosts || tasks.some(({ agent }) => hosts.includes(agent.hostname)))
      .sort((a, b) => Number(b.state === "PENDING") - Number(a.state === "PENDING"));
    return printTable(context, line, format, jobs);
  },
};

export const sacct: Tool = {
  operands: "",
  syntax: {
    options: `jobs|j= name= user|u= allusers|a account|A= partition|r= state|s= starttime|S= endtime|E=
      format|o= brief|b noheader|n parsable|p parsable2|P delimiter= allocations|X array clusters|M=`,
  },
  async run(line, context) {
    const { given, items, operands } = line;
    if (operands.length > 0) fail(`unexpected argument '${operands[0]}'; name jobs with -j`);
    if (!["all", "rimrock", undefined].includes(given.get("clusters")))
      fail("--clusters supports only 'all'; choose the cluster with RIMROCK_CONTEXT");
    const nowMs = context.operator.clock.now();
    const delimiter = given.get("delimiter") ?? "|";
    const isParsable = given.has("parsable") || given.has("parsable2");
    const usual = given.has("brief")
      ? "JobID,State,ExitCode"
      : (context.environment.SACCT_FORMAT ?? ACCOUNTING_FORMAT);
    const format = accountingFormat(
      jobFields({ isQueue: false, nowMs }),
      items("format") ?? usual.split(","),
      isParsable ? { delimiter, end: given.has("parsable2") ? "" : delimiter } : undefined,
    );
    // Steps, such as 7.0, are not recorded.
    const words = items("jobs") && splitList(items("jobs")?.join() ?? "");
    const ids = words?.filter((word) => !/^[\d_]+\.\w+$/.test(word)).map(parseJobId);
    const states = parseStates(items("state"));
    const start = given.get("starttime") ?? (ids ? "1970-01-01" : timeText(nowMs).slice(0, 10));
    const fromMs = parseTimeMs("starttime", start, nowMs);
    const end = given.get("endtime") ?? "now";
    // The cluster's clock may be ahead of this one.
    const untilMs = end === "now" ? Infinity : parseTimeMs("endtime", end, nowMs);
    const isAnyUser = ids !== undefined || given.has("allusers") || given.has("user");
    const runs = (await findRuns(context, { ids, names: items("name") }))
      .filter((run) => matches(run, line) && (isAnyUser || userOf(run) === userInfo().username))
      .filter(
        ({ created, ended }) =>
          Date.parse(created) <= untilMs && !(Date.parse(ended ?? "") < fromMs),
      );
    const needsTasks = format.fields.some((field) => field.needsTasks);
    const jobs = (
      await jobsOf(context, runs, { ids, needsTasks, isExpanded: given.has("array") })
    ).filter((job) => (states?.includes(job.state) ?? true) && (endMs(job) ?? Infinity) >= fromMs);
    return printTable(context, line, format, jobs);
  },
};

function printTable(
  context: CommandContext,
  { given }: Line,
  format: Format<Job>,
  jobs: readonly Job[],
): number {
  return printLines(context, [
    ...(given.has("noheader") ? [] : format.header),
    ...jobs.map(format.line),
  ]);
}
