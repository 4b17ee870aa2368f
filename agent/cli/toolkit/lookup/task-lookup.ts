/** Finds a task with small reads, also one that only history remembers. */

import type { ListFilter } from "../../../../worker/protocol/records/lists.ts";
import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { type CommandContext, orFail } from "../command.ts";
import { allTasks, chooseTask, isSame, longName, namesAny, pickTask } from "../tasks/task-place.ts";
import { errorText } from "../terminal/error-line.ts";
import { warn } from "../terminal/print.ts";
import { onlyService, shortMatches } from "./names.ts";
import { aliasesOf, withoutMember, workloadNamesOf } from "./task-aliases.ts";

/** Bounds the search among namesakes, and through pages that hide everything from the caller. */
const PAGES_MAX = 10;

/** The parameters of each endpoint that take an id or a name, in the order in which they count. */
const NAMING = { "GET /tasks/search": ["id", "name"], "GET /history/tasks": ["task"] } as const;

/** An alias, an id prefix or a misspelt name needs the master's whole list. */
export async function lookUpTask(context: CommandContext, word: string): Promise<mesos.Task> {
  for (const route of ["GET /tasks/search", "GET /history/tasks"] as const) {
    const found = await named(context.operator, route, word).catch((error) => {
      // The database may be away, or the master older than its edge.
      if (!SchedulerError.is(error, "UNAVAILABLE") || error.status === undefined) throw error;
      warn(context, `cannot search older tasks right now: ${errorText(error)}`);
      return undefined;
    });
    if (found === undefined) break;
    if (found.length > 0) return chooseTask(context, found, word);
  }
  return await findTask(context, word);
}

/** Finds a task by id, name, alias or id prefix, or fails. Picks the newest of namesakes. */
export async function findTask(context: CommandContext, word: string): Promise<mesos.Task> {
  const { all, alias } = await candidatesFor(context.operator, word);
  return chooseTask(context, all, alias);
}

/** Mesos' list hides a tenant's own services and jobs, whose framework is not the tenant's. */
export async function candidatesFor(
  operator: Operator,
  word: string,
): Promise<{ readonly all: readonly mesos.Task[]; readonly alias: string }> {
  const listed = await allTasks(operator);
  const alias = await spelledOut(operator, listed, word);
  if (namesAny(listed, alias)) return { all: listed, alias };
  const all = [...((await search(operator, "GET /tasks/search", {})) ?? []), ...listed];
  return { all, alias: await spelledOut(operator, all, word) };
}

/** A service's short name counts after the other names, but before the prefix of an id. */
async function spelledOut(
  operator: Operator,
  all: readonly mesos.Task[],
  word: string,
): Promise<string> {
  // The service may have no task, while the ids of other services' tasks start with its name.
  const isShort =
    all.some((task) => workloadNamesOf(task)[0]?.includes(`/${word}`)) &&
    !all.some((task) => [task.task_id.value, task.name, ...aliasesOf(task)].includes(word));
  const id = isShort ? onlyService(word, (await shortMatches(operator, word)).ids) : word;
  return await withoutMember(operator, all, id);
}

/**
 * For filters, which the master matches with a task's id or name. A service or a job becomes the
 * name of its tasks, and an instance the id of its newest task. Any other word stays as it is.
 */
export async function taskFilterOf(operator: Operator, word: string): Promise<string> {
  for (const parameter of NAMING["GET /tasks/search"]) {
    const found = await operator.records.search("tasks", { [parameter]: word, limit: 1 });
    if (found.count > 0) return word;
  }
  const { all, alias } = await candidatesFor(operator, word);
  const [first, ...others] = all.filter((task) => aliasesOf(task).includes(alias));
  if (first === undefined) return word;
  const isWhole = workloadNamesOf(first).includes(alias);
  return isWhole && others.every(({ name }) => name === first.name)
    ? first.name
    : orFail(pickTask(all, alias, "NEWEST")).task_id.value;
}

export async function taskWithId(operator: Operator, id: string): Promise<mesos.Task | undefined> {
  return (await search(operator, "GET /tasks/search", { id }))?.at(-1);
}

export async function isAlive(operator: Operator, task: mesos.Task): Promise<boolean> {
  const filter = { id: task.task_id.value, framework: task.framework_id.value, state: ["live"] };
  const runs = (await search(operator, "GET /tasks/search", filter)) ?? (await allTasks(operator));
  return runs.some((run) => isSame(run, task) && !isTerminal(run.state));
}

/** The tasks with this id or name, or else those that it names as FRAMEWORK/TASK. */
async function named(
  operator: Operator,
  route: keyof typeof NAMING,
  word: string,
): Promise<readonly mesos.Task[]> {
  const searches = (word === "" ? [] : NAMING[route]).map((parameter) =>
    search(operator, route, { [parameter]: word }),
  );
  // They run at once, but a later one counts, and may fail, only if the earlier ones find nothing.
  void Promise.allSettled(searches);
  for (const searching of searches) {
    const found = await searching;
    if (found?.length !== 0) return found ?? [];
  }
  const [framework, id] = word.split("/");
  if (!framework || !id) return [];
  return ((await search(operator, route, { [NAMING[route][0]]: id })) ?? []).filter(
    (task) => longName(task) === word || task.framework_id.value === framework,
  );
}

/** Oldest first. Undefined if the master lacks the endpoint. */
async function search(
  { records }: Operator,
  route: keyof typeof NAMING,
  filter: Pick<ListFilter, "id" | "name" | "framework" | "state"> & { readonly task?: string },
): Promise<readonly mesos.Task[] | undefined> {
  const found: TaskRecord[] = [];
  let cursor: string | undefined;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const query = { ...filter, cursor };
    const page = await (route === "GET /tasks/search"
      ? records.search("tasks", query)
      : records.history("tasks", query)
    ).catch(unknownEndpoint);
    // Mesos' `/tasks` also answers for the paths below it, with tasks in another form.
    if (page === undefined || page.tasks.some((task) => task.framework === undefined))
      return undefined;
    found.push(...page.tasks);
    cursor = page.next;
    if (cursor === undefined) break;
  }
  return found.map(taskOf).reverse();
}

function unknownEndpoint(error: unknown): undefined {
  const codes = ["NOT_FOUND", "UNSUPPORTED", "INVALID_CALL"] as const;
  if (codes.some((code) => SchedulerError.is(error, code))) return undefined;
  throw error;
}

/** As much of the task as choosing it, showing it and finding its sandbox take. */
function taskOf(record: TaskRecord): mesos.Task {
  const { name, state, executor_id, container_id, parent_container_id, launched = "" } = record;
  const { role, resources, status } = record;
  const seconds = (time: string): number => Date.parse(time) / 1_000 || 0;
  const task_id = { value: record.id };
  const parent = parent_container_id ? { value: parent_container_id } : undefined;
  const container_status = container_id ? { container_id: { value: container_id, parent } } : {};
  return {
    name,
    task_id,
    state,
    framework_id: { value: record.framework.id },
    agent_id: { value: record.agent.id },
    executor_id: executor_id ? { value: executor_id } : undefined,
    user: record.user,
    resources: Object.entries(resources).map(([name, value]) => {
      return { name, type: "SCALAR", scalar: { value }, allocation_info: { role } };
    }),
    statuses: [
      {
        task_id,
        state: status ? "TASK_STAGING" : state,
        timestamp: seconds(launched),
        container_status,
      },
      ...(status ? [{ ...status, task_id, timestamp: seconds(status.time) }] : []),
    ],
  };
}
