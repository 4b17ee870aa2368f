import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import type {
  InstanceTask,
  ServiceInstance,
} from "../../../../worker/protocol/services/answers.ts";
import { instanceName, isNamed } from "../../../../worker/protocol/services/instance-name.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { changes } from "../../toolkit/list/changes.ts";
import { serviceIdOf, servicesInGroup } from "../../toolkit/lookup/service-names.ts";
import { taskLabel } from "../../toolkit/lookup/task-aliases.ts";
import { lookUpTask } from "../../toolkit/lookup/task-lookup.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { type LogChoice, logChoice, logFlags, showLogs } from "../task-logs.ts";
import { allInstances } from "./list.ts";

/** Each task that is followed holds two connections, and costs a request every other second. */
const TASKS_MAX = 20;
const GROUP_TASKS_MAX = 100;

/** Task id → the prefix of its lines. */
type Tasks = readonly (readonly [string, string])[];

export const logs = defineCommand({
  name: "service logs",
  summary: "Show the logs of a service's instances",
  description: `Prints the instances' stdout to stdout and their stderr to stderr, with the instance name
before each line. If no instance is running, shows the logs of the last failed task. With -f,
also follows instances that start later, until Ctrl-C.

For a group, such as a Compose project, prints the logs of all its services, including the last
task of each one that has exited or is stopped.`,
  flags: {
    ...logFlags,
    follow: { ...logFlags.follow, help: "follow the logs" },
    failed: { kind: "switch", help: "show the logs of the last failed task" },
  },
  operands: { kind: "words", placeholder: "SERVICE [INSTANCE...] | GROUP" },
  examples: ["rimrock service logs web -f --tail 10", "rimrock service logs db 0 --since 1h -t"],
  run: async (values, context) => {
    const [word, ...names] = context.operands.words;
    if (!word) failUsage("specify a service; see: rimrock service list");
    const choice = logChoice(values, context);
    const id = await serviceIdOf(context.operator, word);
    const ofGroup =
      names.length === 0 && !values.failed && (await showGroupLogs(context, id, choice));
    if (typeof ofGroup === "number") return ofGroup;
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
    return await untilInterrupted(context, async (signal) => {
      if (values.failed || (tasks.length === 0 && !values.follow))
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
      const current = async () => tasksOf(await allInstances(context, id), names);
      if (values.follow) return await followAll(context, current, { ...choice, signal });
      return await showAll(context, tasks.slice(0, TASKS_MAX), { ...choice, signal });
    });
  },
});

type Choice = LogChoice & { readonly signal: AbortSignal };

/** Returns the exit code, or undefined if `group` names no group. */
export async function showGroupLogs(
  context: CommandContext,
  group: string,
  choice: LogChoice,
): Promise<number | undefined> {
  const { operator } = context;
  if ((await servicesInGroup(operator, group)).length === 0) return undefined;
  const base = `/${group}/`.replace(/\/+/g, "/");
  /** The tasks that had ended before the first round, except the last one of an idle service. */
  let past: ReadonlySet<string> | undefined;
  const current = async (): Promise<Tasks> => {
    const all: TaskRecord[] = [];
    const older: TaskRecord[] = [];
    for (const id of await servicesInGroup(operator, group)) {
      // A pod's tasks are named after its containers, so search by the start of the ID.
      const text = `${id.slice(1).replaceAll("/", "_")}.instance-`;
      const { tasks } = await operator.records.search("tasks", { text, limit: GROUP_TASKS_MAX });
      const own = tasks.filter((it) => it.id.startsWith(text) && hasStarted(it));
      const ended = own.filter(({ state }) => isTerminal(state));
      older.push(...ended.slice(ended.length === own.length ? 1 : 0));
      all.push(...own.reverse());
    }
    past ??= new Set(older.map(({ id }) => id));
    const shown = all.filter(({ id }) => !past?.has(id));
    return shown.map(({ id }) => [id, taskLabel({ task_id: { value: id } }).slice(base.length)]);
  };
  return await untilInterrupted(context, async (signal) =>
    choice.follow
      ? await followAll(context, current, { ...choice, signal }, GROUP_TASKS_MAX)
      : await showAll(context, await current(), { ...choice, signal }),
  );
}

function hasStarted({ state, status }: TaskRecord): boolean {
  return state !== "TASK_STAGING" && status?.reason !== "REASON_TASK_KILLED_DURING_LAUNCH";
}

async function showAll(context: CommandContext, tasks: Tasks, { signal, ...choice }: Choice) {
  let code = 0;
  for (const [taskId, prefix] of tasks) {
    const task = await lookUpTask(context, taskId);
    code |= await showLogs(context, { ...choice, task, prefix }, signal);
  }
  return code;
}

function tasksOf(instances: readonly ServiceInstance[], names: readonly string[]): Tasks {
  return instances.flatMap((instance) => {
    const isWhole = names.length === 0 || names.some((name) => isNamed(instance, name));
    return instance.tasks
      .filter(({ state }) => state !== "TASK_STAGING")
      .map((task) => [task.id, prefixOf(instance, task)] as const)
      .filter(([, prefix]) => isWhole || names.includes(prefix));
  });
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

async function followAll(
  context: CommandContext,
  current: () => Promise<Tasks>,
  { signal, ...choice }: Choice,
  most = TASKS_MAX,
): Promise<number> {
  const seen = new Set<string>();
  let open = 0;
  // Tasks that start later are shown from their first line.
  let first: ReadonlyMap<string, string> | undefined;
  for await (const _ of changes(context.operator, ["service", "task"], signal)) {
    try {
      const tasks = await current();
      first ??= new Map(tasks);
      const fresh = tasks.filter(([taskId]) => !seen.has(taskId));
      for (const [taskId, prefix] of fresh.slice(0, most - open)) {
        const task = await lookUpTask(context, taskId);
        seen.add(taskId);
        open++;
        const tail = first.has(taskId) ? choice.tail : undefined;
        // A task whose agent or master did not answer is tried again in the next round.
        // Each has its own signal, because Node warns of more than ten listeners on one.
        void showLogs(context, { ...choice, tail, task, prefix }, AbortSignal.any([signal])).then(
          (code) => {
            open--;
            if (code !== 0 && !isTerminal(task.state)) seen.delete(taskId);
          },
        );
      }
    } catch (error) {
      if (!SchedulerError.is(error) || !error.retryable) throw error;
    }
  }
  return 0;
}
