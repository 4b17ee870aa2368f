import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import type {
  InstanceTask,
  ServiceInstance,
} from "../../../../worker/protocol/services/answers.ts";
import { instanceName, isNamed } from "../../../../worker/protocol/services/instance-name.ts";
import { APP_TASK } from "../../../../worker/protocol/services/run-spec.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { lookUpTask } from "../../toolkit/lookup/task-lookup.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { showLogs } from "../../toolkit/tasks/task-logs.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import {
  type Choice,
  logChoice,
  logFlags,
  pastLaunches,
  showGroupLogs,
  showLaunches,
  TASKS_MAX,
  type Tasks,
} from "../logs.ts";
import { allInstances } from "./list.ts";
import { serviceIdOf } from "./operands.ts";

export const logs = defineCommand({
  name: "service logs",
  summary: "Show the logs of a service's instances",
  description: `Prints the instances' stdout to stdout and their stderr to stderr, merged in the order of
their times, with the instance name before each line. If no instance is running, shows the logs
of the last failed task. With -f, also follows instances that start later, until Ctrl-C. With
--since, includes the launches that have ended since then, such as those that crashed.

For a project, such as /shop, prints the logs of all its services, including the last
task of each one that has exited or is stopped.`,
  flags: {
    ...logFlags,
    follow: { ...logFlags.follow, help: "follow the logs" },
    failed: { kind: "switch", help: "show the logs of the last failed task" },
  },
  operands: { kind: "words", placeholder: "SERVICE [INSTANCE...] | PROJECT" },
  examples: ["rimrock service logs web -f --tail 10", "rimrock service logs db 0 --since 1h -t"],
  run: async (values, context) => {
    const [word, ...names] = context.operands.words;
    if (!word) failUsage("specify a service; see: rimrock service list");
    const choice = logChoice(values, context);
    const ofGroup =
      names.length === 0 && !values.failed && (await showGroupLogs(context, word, choice));
    if (typeof ofGroup === "number") return ofGroup;
    const id = await serviceIdOf(context, word);
    const instances = await allInstances(context, id);
    const unknown = names.find(
      (name) =>
        !instances.some(
          (it) => isNamed(it, name) || it.tasks.some((task) => prefixOf(it, task) === name),
        ),
    );
    if (unknown !== undefined)
      fail(`${id} has no instance "${unknown}"; see: rimrock service show ${id}`);
    const tasks = tasksOf(instances, names);
    const { sinceMs } = choice;
    // Users may omit the first slash.
    const ids = [id.replace(/^\/?/, "/")];
    const ended =
      sinceMs === undefined || values.failed ? [] : await pastLaunches(context, ids, sinceMs);
    const earlier = ended.flatMap((it) => launchOf(it, instances, names));
    return await untilInterrupted(context, async (signal) => {
      if (values.failed || (tasks.length + earlier.length === 0 && !values.follow))
        return await showFailure(context, id, {
          ...logChoice(values, { json: false }),
          signal,
          failed: values.failed,
        });
      if (tasks.length > TASKS_MAX)
        warn(
          context,
          `showing ${TASKS_MAX} of ${tasks.length} tasks; specify instance names to see the others`,
        );
      const current = async (): Promise<Tasks> =>
        values.follow ? tasksOf(await allInstances(context, id), names) : tasks.slice(0, TASKS_MAX);
      const all = { earlier, current, most: TASKS_MAX };
      return await showLaunches(context, all, { ...choice, signal });
    });
  },
});

function tasksOf(instances: readonly ServiceInstance[], names: readonly string[]): Tasks {
  return instances.flatMap((instance) => {
    const isWhole = names.length === 0 || names.some((name) => isNamed(instance, name));
    return instance.tasks
      .filter(({ state }) => state !== "TASK_STAGING")
      .map((task) => [task.id, prefixOf(instance, task)] as const)
      .filter(([, prefix]) => isWhole || names.includes(prefix));
  });
}

/** An ended launch, if `names` include it. Its instance may have been replaced since. */
function launchOf(
  { id }: TaskRecord,
  instances: readonly ServiceInstance[],
  names: readonly string[],
): Tasks {
  const instance = instances.find((it) => id.startsWith(`${it.id}.`));
  const [, hash = "", container] = /\.instance-(.{8}).{28}\.(.*?)(?:\.\d+)?$/.exec(id) ?? [];
  const prefix =
    (instance ? instanceName(instance) : hash) + (container === APP_TASK ? "" : `/${container}`);
  const isWanted = names.some((name) => name === prefix || (instance && isNamed(instance, name)));
  return names.length === 0 || isWanted ? [[id, prefix]] : [];
}

function prefixOf(instance: ServiceInstance, { container }: InstanceTask): string {
  return instanceName(instance) + (container ? `/${container}` : "");
}

async function showFailure(
  context: CommandContext,
  id: string,
  choice: Choice & { readonly failed: boolean },
): Promise<number> {
  const {
    last_failure: failure,
    step_task_id: step,
    why = "",
  } = await context.operator.services.get(id);
  if (step !== undefined && !choice.failed)
    return await showLogs(
      context,
      { ...choice, task: await lookUpTask(context, step) },
      choice.signal,
    );
  if (failure === undefined)
    fail(`${id} has no ${choice.failed ? "" : "running or "}failed tasks. ${why}`.trim());
  warn(
    context,
    printable(
      `showing the task that failed on ${failure.hostname} at ${failure.at}: ${failure.message}`,
    ),
  );
  const task = await lookUpTask(context, failure.task_id);
  return await showLogs(context, { ...choice, task }, choice.signal);
}
