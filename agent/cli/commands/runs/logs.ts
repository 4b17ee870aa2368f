import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { CommandExit, defineCommand, fail } from "../../toolkit/command.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { logChoice, logFlags, showLogsOf } from "../logs.ts";
import { printOutput } from "./output.ts";
import { idOf, runOperand } from "./status.ts";

export const runsLogs = defineCommand({
  name: "runs logs",
  summary: "Show the merged output of a run's instances",
  description: `Each line starts with the number of its instance. Without -f, instances appear in order, each
with its latest attempt. -f includes earlier attempts, and continues until the run has ended.
Exits with 0 if all output was shown, 1 if not, and 130 after Ctrl-C.`,
  flags: {
    ...logFlags,
    follow: { ...logFlags.follow, help: "stream new output until the run has ended" },
    failed: { kind: "switch", help: "show only the instances that failed or were killed" },
    instance: { kind: "integer", placeholder: "N", help: "show only this instance", minimum: 1 },
  },
  operands: { kind: "words", placeholder: "RUN" },
  examples: [
    "rimrock runs logs -f align",
    "rimrock runs logs --failed --tail 5 align",
    "rimrock runs logs --instance 17 align",
  ],
  run: async (values, context) => {
    const { failed, instance } = values;
    const choice = logChoice(values, context);
    const isPlain = !failed && instance === undefined;
    const word = runOperand(context);
    const id = await idOf(context, word).catch((error: unknown) => {
      if (error instanceof CommandExit && isPlain) return undefined;
      throw error;
    });
    // It may be a task, or an attached run that bypassed the queue.
    if (id === undefined) return showLogsOf(context, word, choice);
    if (instance !== undefined) {
      const { runs } = await context.operator.runs.list({ run: id });
      const most = runs[0]?.instances ?? 0;
      if (instance > most) fail(`run ${id} has no instance ${instance}; its last one is ${most}`);
    }
    return untilInterrupted(context, (signal) =>
      printOutput(context, id, { ...choice, failed, instance }, signal),
    ).catch((error: unknown) => {
      // A cluster of an earlier release cannot list instances.
      if (SchedulerError.is(error, "NOT_FOUND") && isPlain)
        return showLogsOf(context, word, choice);
      throw error;
    });
  },
});
