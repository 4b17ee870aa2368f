/** `rimrock task list` */

import { agentLabel, idPrefix } from "../../../../worker/protocol/ids.ts";
import { reasonText } from "../../../../worker/protocol/records/status-text.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AnyFlagValues } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { isShortForm, printListing } from "../../toolkit/list/listing.ts";
import { searchAll, searchFlags, searchIn } from "../../toolkit/list/search.ts";
import { frameworkIdOf } from "../../toolkit/lookup/known-frameworks.ts";
import { shownName } from "../../toolkit/lookup/task-aliases.ts";
import {
  cpusText,
  cutToWidth,
  plainResources,
  printable,
  scalarIn,
} from "../../toolkit/terminal/print.ts";

const NAME_WIDTH = 32;
const FRAMEWORK_WIDTH = 24;

export const taskList = defineList({
  name: "task list",
  changedBy: ["task"],
  summary: "List the tasks and their states",
  description: `Lists active tasks, including those on unreachable agents. --all adds recently completed tasks;
for older ones, use "rimrock history tasks". Besides a task state, --state accepts live, ended
and faulty (failed, lost or unhealthy).`,
  flags: {
    all: { kind: "switch", short: "a", help: "include completed tasks" },
    framework: {
      kind: "text",
      placeholder: "FRAMEWORK",
      help: "filter by framework name or ID",
    },
    ...searchFlags.tasks,
  },
  examples: [
    "rimrock task list --watch",
    "rimrock task list --state faulty --since 1h -o wide",
    "rimrock task list --all --json",
  ],
  run: async (values, context) => {
    const { operator } = context;
    const { all, framework } = values;
    const search = searchIn("tasks", values);
    const isTable = !context.json && /^(table|wide)$/.test(context.output?.form ?? "table");
    const tasks = await (search
      ? foundTasks(operator, { state: all ? undefined : "live", ...search, framework })
      : knownTasks(operator, values));
    const isNamed = isTable && tasks.length > 0;
    const names = isNamed ? await namesById(operator) : new Map<string, string>();
    const roles = new Map(tasks.map(({ role, ...task }) => [task, role]));
    const machineOf = ({ agent_id }: PlainTask): string | undefined => names.get(agent_id);
    return printListing(context, {
      items: [...roles.keys()],
      columns: {
        ID: ({ id }) => id,
        NAME: shownName,
        STATE: ({ state }) => state,
        CPUS: ({ resources }) => cpusText(resources),
        "MEM MB": ({ resources }) => String(scalarIn(resources, "mem")),
        AGENT: ({ agent_id }) => agent_id,
        FRAMEWORK: ({ framework_id }) => framework_id,
        TEAM: (task) => roles.get(task) ?? "-",
        // Scripts read the IDs, so for them the machine's name comes last.
        ...(!isShortForm(context) && {
          HOSTNAME: (task: PlainTask) => machineOf(task)?.split(" ")[0] ?? "-",
        }),
      },
      short: {
        NAME: (task) => cutToWidth(printable(shownName(task)), NAME_WIDTH),
        AGENT: (task) => machineOf(task) ?? task.agent_id,
        FRAMEWORK: (task) => names.get(task.framework_id) || frameworkOf(task),
      },
      wide: {
        REASON: ({ reason }) => (reason ? reasonText(reason) : "-"),
        MESSAGE: ({ message }) => message ?? "-",
      },
      empty: search
        ? "no tasks match the filters"
        : all
          ? "there are no tasks; start one with: rimrock run -- echo hello"
          : "there are no active tasks; use --all to include completed tasks",
    });
  },
});

/** Names for the ids of agents and frameworks. Empty if the master has no search, as in Mesos. */
async function namesById(operator: Operator): Promise<ReadonlyMap<string, string>> {
  try {
    const [agents, frameworks] = await Promise.all([
      searchAll(operator, "agents", {
        state: ["live", "away", "ended"],
        fields: ["id", "hostname"],
      }),
      searchAll(operator, "frameworks", { fields: ["id", "name"] }),
    ]);
    return new Map([
      ...agents.map((agent) => [agent.id, agentLabel(agent)] as const),
      ...frameworks.map(
        ({ id, name }) => [id, cutToWidth(printable(name), FRAMEWORK_WIDTH)] as const,
      ),
    ]);
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    return new Map();
  }
}

type TaskWithRole = ReturnType<typeof plainTask>;
/** As `--json` prints it. */
type PlainTask = Omit<TaskWithRole, "role">;

/** A task does not name its framework's principal, but a built-in one has a UUID of its own. */
function frameworkOf({ framework_id: id, agent_id }: PlainTask): string {
  return /^[0-9a-f-]{36}-0000$/.test(id) && !agent_id.startsWith(idPrefix(id)) ? idPrefix(id) : id;
}

async function knownTasks(
  operator: Operator,
  { all, framework }: { all: boolean; framework: string | undefined },
): Promise<readonly TaskWithRole[]> {
  const { get_tasks: answer = {} } = await operator.ask({ type: "GET_TASKS" });
  const tasks = [
    ...(answer.pending_tasks ?? []),
    ...(answer.tasks ?? []),
    ...(answer.unreachable_tasks ?? []),
    ...(all ? (answer.completed_tasks ?? []) : []),
  ];
  const isId = tasks.some(({ framework_id }) => framework_id.value === framework);
  const only =
    framework === undefined || isId ? framework : await frameworkIdOf(operator, framework);
  return tasks
    .filter((task) => only === undefined || task.framework_id.value === only)
    .map(plainTask);
}

async function foundTasks(
  operator: Operator,
  search: AnyFlagValues,
): Promise<readonly TaskWithRole[]> {
  const tasks = await searchAll(operator, "tasks", search);
  return tasks.map(({ id, name, state, executor_id = "", resources, status, ...task }) => ({
    id,
    name,
    state,
    framework_id: task.framework.id,
    agent_id: task.agent.id,
    executor_id,
    role: task.role,
    resources,
    reason: status?.reason ?? null,
    message: status?.message ?? null,
  }));
}

function plainTask(task: mesos.Task) {
  const last = task.statuses?.at(-1);
  return {
    id: task.task_id.value,
    name: task.name,
    state: task.state,
    framework_id: task.framework_id.value,
    agent_id: task.agent_id.value,
    executor_id: task.executor_id?.value ?? "",
    role: task.resources?.[0]?.allocation_info?.role,
    resources: plainResources(task.resources),
    reason: last?.reason ?? null,
    message: last?.message ?? null,
  };
}
