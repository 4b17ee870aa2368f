/** `scancel` and `scontrol`. */

import { type CommandContext, fail } from "../../toolkit/command.ts";
import {
  findRuns,
  idOf,
  isOnNodes,
  jobsNamed,
  jobsOf,
  matches,
  parseJobId,
  parseStates,
  partitionOf,
  partitionsOfJob,
} from "./jobs.ts";
import { SHOW_OPERANDS, SHOW_OPTIONS, show } from "./show.ts";
import { carrierOf, signalName } from "./signals.ts";
import type { Tool } from "./tool.ts";
import { hold, update } from "./update.ts";
import { splitList } from "./values.ts";

const SELECTORS =
  "name|n= user|u= me account|A= partition|p= state|t= qos|q= reservation|R= wckey= nodelist|w=";

export const scancel: Tool = {
  operands: "[JOB...]",
  syntax: {
    options: `${SELECTORS} signal|s= batch|b full|f hurry|H quiet|Q verbose|v clusters|M=`,
  },
  variables: `SCANCEL_ACCOUNT:account= SCANCEL_NAME:name= SCANCEL_PARTITION:partition= SCANCEL_QOS:qos=
    SCANCEL_STATE:state= SCANCEL_USER:user= SCANCEL_WCKEY:wckey=`,
  async run(line, context) {
    const { given, items, operands } = line;
    const { runs: api } = context.operator;
    const ids = operands.length > 0 ? operands.flatMap(splitList).map(parseJobId) : undefined;
    if (!ids && !SELECTORS.match(/\w{2,}/g)?.some((it) => given.has(it)))
      fail("No job identification provided");
    const signal = signalName(given.get("signal") ?? "KILL");
    const targets = given.has("full")
      ? (["steps", "batch"] as const)
      : ([given.has("batch") ? "batch" : "steps"] as const);
    const carriers =
      signal === "KILL" ? undefined : targets.map((target) => carrierOf(target, signal));
    const states = parseStates(items("state"));
    const runs = (await findRuns(context, { ids, names: items("name"), isLive: true })).filter(
      (run) => matches(run, line),
    );
    if (carriers && ids && runs.length === 0) fail(`job ${operands.join(", ")} is not running`);
    const hasOther = (partitions: readonly string[]): boolean =>
      partitions.some((it) => items("partition")?.includes(it) === false);
    for (const run of runs) {
      const isWhole =
        !states &&
        !hasOther(partitionOf(run).split(",")) &&
        !given.has("nodelist") &&
        (ids?.some((id) => id.number === `${run.number}` && !id.indexes) ?? true);
      const jobs = isWhole
        ? []
        : await jobsOf(context, [run], {
            ids,
            needsTasks: given.has("nodelist"),
            isExpanded: true,
          });
      const live = carriers ? ["RUNNING"] : ["RUNNING", "PENDING"];
      const matching = jobs
        .filter(isOnNodes(line))
        .filter(({ state }) => live.includes(state) && (states?.includes(state) ?? true));
      const chosen = matching.filter((job) => !hasOther(partitionsOfJob(job)));
      if (chosen.length < matching.length)
        context.terminal.err(
          `scancel: warning: skipped job ${run.number}, which may run in any of ${partitionOf(run)}\n`,
        );
      if (given.has("verbose"))
        for (const id of isWhole ? [run.number] : chosen.map(idOf))
          context.terminal.err(
            `scancel: ${carriers ? `Signal ${signal} to` : "Terminating"} job ${id}\n`,
          );
      // A job that is not a task of an array has no instance, and stands for the whole run.
      for (const instance of isWhole ? [undefined] : chosen.map((job) => job.instance)) {
        if (carriers)
          for (const carrier of carriers) await api.signal(run.id, carrier, { instance });
        else await (instance ? api.killInstance(run.id, instance) : api.kill(run.id));
      }
    }
    return 0;
  },
};

export const scontrol: Tool = {
  operands: `${SHOW_OPERANDS} | requeue|hold|uhold|release JOB | update JobId=JOB NAME=VALUE...`,
  syntax: { options: SHOW_OPTIONS },
  async run(line, context) {
    const { operands } = line;
    const [verb = "", ...rest] = operands;
    const shown = await show(line, context);
    if (shown !== undefined) return shown;
    if (/^(?:u?hold|release)$/.test(verb)) return await hold(context, verb, rest);
    if (verb === "update") return await update(context, rest);
    if (verb === "requeue") {
      if (rest.length === 0) fail("specify a job: scontrol requeue JOB");
      for (const word of rest.flatMap(splitList)) await requeue(context, word);
      return 0;
    }
    return fail(`'${operands.slice(0, 2).join(" ")}' is not supported; use ${this.operands}`);
  },
};

async function requeue(context: CommandContext, word: string): Promise<void> {
  const jobs = await jobsNamed(context, word);
  const running = jobs.filter(({ state }) => state === "RUNNING");
  const [
    { run } = fail(
      `job ${word} is not running; to repeat a job that failed, use: rimrock runs retry ${jobs[0]?.run.number}`,
    ),
  ] = running;
  const { definition } = await context.operator.runs.get(run.id);
  if (definition?.requeue === false) fail(`job ${word} was submitted with --no-requeue`);
  for (const { instance } of running) await context.operator.runs.requeue(run.id, { instance });
}
