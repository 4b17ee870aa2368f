import type { JobAttempt, JobRun } from "../../../../worker/protocol/jobs/answers.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { type LogChoice, showLogs } from "../../toolkit/tasks/task-logs.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { logChoice, logFlags } from "../logs.ts";
import { runIn, runOperands } from "./operands.ts";
import { pollRun, type Waiting, waitFor } from "./wait.ts";

export const logs = defineCommand({
  name: "job logs",
  summary: "Show the logs of a job's run",
  description: `Shows stdout and stderr of the run scheduled for TIME (default: the latest run that started).
With -f, follows the run until it finishes, including retries. For a run with several
instances, it shows one attempt at a time; the history keeps 20 of them, failures first.`,
  flags: {
    ...logFlags,
    failed: { kind: "switch", help: "show the latest failed run" },
    instance: {
      kind: "integer",
      placeholder: "N",
      help: "show this instance of the run, counting from 1",
      minimum: 1,
    },
    attempt: {
      kind: "integer",
      placeholder: "N",
      help: "show this attempt, counting from 0 (default: the last)",
      minimum: 0,
    },
  },
  operands: runOperands,
  examples: ["rimrock job logs backup --failed", "rimrock job logs backup 2027-01-31T01:30Z -t"],
  run: async (values, context) => {
    const choice = logChoice(values, context);
    const run = await chosenRun(context, values);
    return await waitFor(context, undefined, async (waiting) => {
      if (values.follow && !run.ended && (values.attempt ?? values.instance) === undefined)
        return await followOutput(waiting, run, choice);
      if (run.attempts.length === 0)
        fail(printable(`the run scheduled for ${run.due} has no logs. ${run.why ?? ""}`));
      const attempts = attemptsOf(run, values);
      const attempt =
        attempts.findLast(({ number }) => number === (values.attempt ?? number)) ??
        fail(
          `the run has no attempt ${values.attempt}; set --attempt to one of: ${attempts.map(({ number }) => number).join(", ")}`,
        );
      const hasFailed = attempt.ended !== undefined && attempt.state !== "TASK_FINISHED";
      if (hasFailed) warn(context, failureOf(run, attempt));
      const shown = hasFailed ? logChoice(values, { json: false }) : choice;
      return await showLogs(context, { ...shown, task: taskOf(attempt) }, waiting.signal);
    });
  },
});

/** Unless one is asked for, the instances that have failed come before the others. */
function attemptsOf(
  { attempts, instances, state }: JobRun,
  { instance, attempt }: { readonly instance?: number; readonly attempt?: number },
): readonly JobAttempt[] {
  if (instance === undefined) {
    const lastOfEach = new Map(attempts.map((each) => [each.instance, each]));
    const failed = [...lastOfEach.values()].filter((each) => each.state !== "TASK_FINISHED");
    const showsFailure = instances && state === "failed" && attempt === undefined;
    return showsFailure && failed.length > 0 ? failed : attempts;
  }
  const own = attempts.filter((each) => (each.instance ?? 1) === instance);
  const known = [...new Set(attempts.map((each) => each.instance ?? 1))].sort((a, b) => a - b);
  if (own.length > 0) return own;
  return fail(
    `the run's history has no attempt of instance ${instance}; set --instance to one of: ${known.join(", ")}`,
  );
}

async function chosenRun(
  context: CommandContext,
  { failed, follow }: { failed: boolean; follow: boolean },
): Promise<JobRun> {
  const { jobs } = context.operator;
  const { name, due } = runIn(context);
  if (due && failed) failUsage("specify a scheduled time or --failed, not both");
  if (due) return await jobs.getRun(name, due);
  const state = failed ? ["failed"] : ["waiting", "running", "succeeded", "failed", "killed"];
  const { runs } = await jobs.history(name, { state, limit: 1_000 });
  const live = follow ? runs.findLast(({ ended }) => !ended) : undefined;
  return (
    live ??
    runs.find(({ attempts }) => attempts.length > 0) ??
    runs[0] ??
    fail(`no run of ${name} has ${failed ? "failed" : "started"}`)
  );
}

/** Shows the present attempt and all later ones. Returns 1 if some output could not be shown. */
export async function followOutput(
  waiting: Waiting,
  run: JobRun,
  choice: LogChoice,
): Promise<number> {
  let code = 0;
  let shown = run.attempts.findLast(({ ended }) => ended)?.number ?? -1;
  const nextOf = ({ attempts }: JobRun) =>
    attempts.find(({ number, state }) => number > shown && state !== "TASK_STAGING");
  for (;;) {
    const attempt = nextOf(await pollRun(waiting, run, (now) => nextOf(now) !== undefined));
    if (attempt === undefined) return code;
    const same = ({ attempts }: JobRun) => attempts.find(({ number }) => number === attempt.number);
    const end = pollRun(waiting, run, (now) => !same(now) || same(now)?.ended !== undefined);
    const ended = Promise.allSettled([end]).then(() => {});
    code |= await showLogs(waiting, { ...choice, task: taskOf(attempt), ended }, waiting.signal);
    const after = await end;
    if (after.state === "waiting") warn(waiting, failureOf(run, same(after) ?? attempt));
    shown = attempt.number;
  }
}

function failureOf(
  { due }: JobRun,
  { number, instance, hostname, state, message = state }: JobAttempt,
): string {
  return printable(
    `attempt ${number}${instance ? ` (instance ${instance})` : ""} of the run scheduled for ${due} failed on ${hostname}: ${message}`,
  );
}

/** The history outlasts the master's list of tasks, and says enough to find a sandbox. */
function taskOf({ task_id, framework_id = "", agent_id, state, started }: JobAttempt): mesos.Task {
  return {
    name: task_id,
    task_id: { value: task_id },
    framework_id: { value: framework_id },
    agent_id: { value: agent_id },
    state,
    statuses: [{ task_id: { value: task_id }, state, timestamp: Date.parse(started) / 1_000 }],
  };
}
