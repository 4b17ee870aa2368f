import {
  commandText,
  endText,
  failuresFirst,
  hostText,
  settingsText,
} from "../../../../worker/protocol/runs/run-text.ts";
import type { Run } from "../../../../worker/protocol/runs/runs.ts";
import { nameOf, tasksOf } from "../../../../worker/sdk/run-task.ts";
import { adviseRun, sizeFacts } from "../../../../worker/sdk/size-advice.ts";
import { runRequestText } from "../../../../worker/sdk/views/resources.ts";
import { runStateText, runSteps } from "../../../../worker/sdk/views/run.ts";
import { stateCounts } from "../../../../worker/sdk/views/states.ts";
import { type CommandContext, defineCommand } from "../../toolkit/command.ts";
import { labeledRows, printPage, scriptLines } from "../../toolkit/terminal/print.ts";
import { idOf, runOperand } from "./status.ts";

const TASKS_SHOWN = 20;

export const runsShow = defineCommand({
  name: "runs show",
  summary: "Show a detached run's tasks, or why it is waiting",
  description: `RUN is a run ID, ID prefix, number or name. A name selects the active run with that name, or else
the most recent one. Up to ${TASKS_SHOWN} tasks are listed, failures first.`,
  operands: { kind: "words", placeholder: "RUN" },
  examples: ["rimrock runs show backup", "rimrock runs show backup-5f3a9c1e --json"],
  run: async (_values, context) => {
    const run = await context.operator.runs.get(await idOf(context, runOperand(context)));
    const size = await adviseRun(
      (route, query) => context.operator.records.read(route, query),
      run,
    );
    const { why, message, role, owner, created, deadline, ended, definition } = run;
    const commands = (definition ? tasksOf(definition) : []).flatMap((task) =>
      labeledRows(
        nameOf(task) + (task.sidecar ? " (sidecar)" : ""),
        scriptLines(commandText(task)),
      ),
    );
    const facts = {
      number: run.number?.toString(),
      state: runStateText(run),
      "waits for": run.after?.join(", "),
      why,
      message,
      instances: stateCounts(run.counts),
      resources: definition && tasksOf(definition).map((task) => runRequestText(task, definition)),
      ...sizeFacts(size),
      settings: definition && settingsText(definition),
      labels: Object.entries(run.labels ?? {}).map(([name, value]) => `${name}=${value}`),
      team: role,
      owner,
      created,
      deadline,
      ended,
    };
    const shown = failuresFirst(run.tasks).slice(0, TASKS_SHOWN);
    const parameters = await parametersOf(context, run, shown);
    const rows = shown.map((task) => [
      task.id,
      task.state,
      hostText(task.agent.hostname, task),
      ...(parameters.size > 0 ? [parameters.get(task.instance) ?? ""] : []),
      task.message ? endText(task) : "",
    ]);
    const earlier = (run.earlierTasks ?? []).map((task) => [
      task.id,
      hostText(task.agent.hostname, task),
      task.ended ?? "",
      endText(task),
    ]);
    const title =
      shown.length < run.tasks.length ? `${shown.length} of its tasks, failures first` : "tasks";
    return printPage(
      {
        title: run.id,
        facts,
        tables: [
          { title: "commands", rows: commands },
          { title, rows },
          {
            title:
              earlier.length > TASKS_SHOWN
                ? `${TASKS_SHOWN} of its earlier attempts`
                : "earlier attempts",
            rows: earlier.slice(0, TASKS_SHOWN),
          },
        ],
        next: runSteps(run),
        json: { ...run, size },
      },
      context,
    );
  },
});

/** By instance. Empty if the run has none, or the caller may not see them. */
async function parametersOf(
  { operator, json }: CommandContext,
  { id, hasParameters, definition }: Run,
  tasks: Run["tasks"],
): Promise<ReadonlyMap<number | undefined, string | undefined>> {
  if (json || !hasParameters || definition === undefined) return new Map();
  const pages = tasks.map(({ instance = 1 }) =>
    operator.runs.instances(id, { cursor: String(instance - 1), limit: 1 }),
  );
  const instances = (await Promise.all(pages)).flatMap((page) => page.instances);
  return new Map(instances.map(({ number, parameter }) => [number, parameter]));
}
