import { defineCommand, failUsage } from "../toolkit/command.ts";
import { TASK_HELP } from "../toolkit/lookup/task-aliases.ts";
import { logChoice, logFlags, showLogsOf } from "./task-logs.ts";

export const logs = defineCommand({
  name: "logs",
  summary: "Show the output of a running or finished task",
  description: `Prints the task's stdout to stdout and its stderr to stderr. -f keeps following across log
rotation. If the task's files or its machine are gone, prints the last part of the output from
the cluster's storage bucket, if one is configured. Exits with 0 if all output was shown, 1 if
not, and 130 after Ctrl-C. For a group, such as /shop, prints the output of all its services.

${TASK_HELP}`,
  flags: logFlags,
  operands: { kind: "words", placeholder: "TASK" },
  examples: [
    "rimrock logs web",
    "rimrock logs -f --tail 100 web",
    "rimrock logs --since 10m -t /shop/db/0",
    "rimrock logs --json web",
  ],
  run: async (values, context) => {
    const [word, extra] = context.operands.words;
    if (word === undefined || extra !== undefined) {
      const problem =
        word === undefined
          ? "specify a task, service or job; see: rimrock task list"
          : `unexpected argument "${extra}": specify only one task`;
      failUsage(`${problem}\nRun "rimrock logs --help" for usage.`);
    }
    const choice = logChoice(values, context);
    return showLogsOf(context, word, choice, async () =>
      (await import("./service/logs.ts")).showGroupLogs(context, word, choice),
    );
  },
});
