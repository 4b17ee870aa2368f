/** The tables that the master filters, sorts and pages: tasks, agents and frameworks. */

import { jobOf } from "../../../../worker/protocol/jobs/framework.ts";
import type {
  ListedAgent,
  ListedFramework,
  ListedTask,
} from "../../../../worker/protocol/records/lists.ts";
import type { Measured } from "../../../../worker/protocol/records/series.ts";
import { serviceOf } from "../../../../worker/protocol/services/framework.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { asEntered } from "../../../../worker/sdk/paths.ts";
import { agentWord, attributesText } from "../../../../worker/sdk/views/agent.ts";
import { taskState } from "../../../../worker/sdk/views/task.ts";
import { formatAmount } from "../../../../worker/std/readable.ts";
import { taskLabel } from "../../toolkit/lookup/task-aliases.ts";
import {
  age,
  cellsOf,
  type ItemColumn,
  type Query,
  RESOURCES,
  type Row,
  relativeTime,
  usedText,
  type View,
} from "./view.ts";

const TASK_FIELDS = [
  "id",
  "run",
  "name",
  "state",
  "status",
  "role",
  "framework",
  "agent",
  "resources",
  "launched",
] as const;
const TASK_STATES = { active: ["live"], all: undefined, problems: ["faulty"] } as const;

type Task = Pick<ListedTask, (typeof TASK_FIELDS)[number] | "measured">;

/** For each resource, the amount in the sort map `map`, and then what is measured of it. */
function resourceColumns<Item extends { readonly measured?: Measured }>(
  map: string,
  hasGpus: (item: Item) => boolean,
  cell: (item: Item, name: string) => string,
): ItemColumn<Item>[] {
  const usual = RESOURCES.flatMap(({ name, head, key, usedKey }): ItemColumn<Item>[] => [
    { head, key, sort: `-${map}.${name}`, isNumber: true, cell: (item) => cell(item, name) },
    {
      head: "USED",
      key: usedKey,
      sort: `-measured.${name}`,
      isNumber: true,
      cell: ({ measured }) => usedText(name, measured?.[name]),
    },
  ]);
  const ofGpus = { isNumber: true, isOptional: true } as const;
  const used = (item: Item): string => usedText("gpus", item.measured?.gpus);
  return [
    ...usual,
    { ...ofGpus, head: "GPUS", cell: (item) => (hasGpus(item) ? cell(item, "gpus") : "") },
    { ...ofGpus, head: "USED", cell: (item) => (hasGpus(item) ? used(item) : "") },
  ];
}

function searchOf({ text, sort, offset }: Query, limit: number) {
  return { text, sort: asEntered(sort), offset, limit };
}

function nameOf(task: Task): string {
  if (serviceOf(task)) return taskLabel({ task_id: { value: task.id } });
  return jobOf(task)?.name ?? (task.name || task.id);
}

const taskColumns: readonly ItemColumn<Task>[] = [
  { head: "NAME", key: "N", sort: "name", cell: nameOf },
  { head: "STATE", key: "S", sort: "state", cell: taskState },
  { head: "TEAM", key: "R", sort: "role", spare: 2, cell: ({ role }) => role },
  {
    head: "FRAMEWORK",
    key: "F",
    sort: "framework",
    spare: 3,
    cell: ({ framework }) => framework.name,
  },
  {
    head: "HOST",
    key: "H",
    sort: "agent",
    spare: 1,
    cell: ({ agent }) => agent.hostname ?? agent.id,
  },
  ...resourceColumns<Task>(
    "resources",
    ({ resources }) => Boolean(resources.gpus),
    ({ resources }, name) => formatAmount(name, resources[name]),
  ),
  {
    head: "AGE",
    key: "A",
    sort: "-launched",
    isNumber: true,
    cell: ({ launched }) => age(launched),
  },
  { head: "MESSAGE", spare: 4, cell: ({ status }) => status?.message ?? "" },
];

function taskRow(row: Task): Row {
  const { id, run, framework, role, status } = row;
  const [name, task] = [nameOf(row), `${framework.id}/${id}`];
  return {
    key: `${task}/${run}`,
    cells: cellsOf(taskColumns, row),
    detail: `${name}: ${status?.message || `role ${role}, framework ${framework.name}`}`,
    commands: [
      { key: "l", title: "logs", words: ["logs", "--all", "--follow", "--tail", "200", task] },
      { key: "s", title: "shell", words: ["exec", "-it", task, "--", "sh"] },
      { key: "d", title: "describe", words: ["task", "show", task] },
      { key: "y", title: "json", words: ["task", "show", "--json", task] },
      { key: "w", title: "why", words: ["why", "framework", framework.id] },
      { key: "ctrl-k", title: "kill", words: ["task", "kill", task], question: `Kill ${name}?` },
    ],
  };
}

export const tasks: View = {
  columns: taskColumns,
  read: async ({ operator: { records }, signal }, query, height) => {
    const search = {
      ...searchOf(query, height),
      ...query.owner?.filter,
      state: TASK_STATES[query.scope],
    };
    const page = await records
      .search("tasks", { ...search, fields: [...TASK_FIELDS, "measured"] }, { signal })
      .catch((error: unknown) => {
        // An older cluster rejects the field, and its tasks then show no usage.
        if (!SchedulerError.is(error, "INVALID_CALL")) throw error;
        return records.search("tasks", { ...search, fields: TASK_FIELDS }, { signal });
      });
    return { count: page.count, rows: page.tasks.map(taskRow) };
  },
};

const agentColumns: readonly ItemColumn<ListedAgent>[] = [
  { head: "NAME", key: "N", sort: "name", cell: ({ hostname }) => hostname },
  { head: "STATE", key: "S", sort: "state", cell: (agent) => agentWord(agent).toUpperCase() },
  { head: "TASKS", key: "T", sort: "-tasks", isNumber: true, cell: (agent) => String(agent.tasks) },
  ...resourceColumns<ListedAgent>(
    "allocated",
    ({ total }) => Boolean(total.gpus),
    ({ allocated, total }, name) =>
      `${formatAmount(name, allocated[name])} of ${formatAmount(name, total[name])}`,
  ),
  {
    head: "AGE",
    key: "A",
    sort: "-registered",
    isNumber: true,
    spare: 1,
    cell: ({ registered }) => age(registered),
  },
  { head: "ATTRIBUTES", spare: 2, cell: attributesText },
];

function agentRow(agent: ListedAgent): Row {
  const { id, hostname, tasks } = agent;
  return {
    key: id,
    cells: cellsOf(agentColumns, agent),
    detail: agent.obstacle ?? attributesText(agent),
    owner: { title: `agent ${hostname}`, filter: { agent: id } },
    commands: [
      { key: "l", title: "logs", words: ["agent", "logs", "--follow", "--tail", "200", id] },
      { key: "d", title: "describe", words: ["agent", "show", id] },
      { key: "w", title: "why", words: ["why", "agent", id] },
      {
        key: "r",
        title: "drain",
        words: ["agent", "drain", id],
        question: `Drain ${hostname}, moving or stopping its tasks (${tasks} in total)?`,
      },
      {
        key: "c",
        title: "cordon",
        words: ["agent", "deactivate", id],
        question: `Stop scheduling new tasks on ${hostname}?`,
      },
      {
        key: "u",
        title: "uncordon",
        words: ["agent", "reactivate", id],
        question: `Allow new tasks on ${hostname} again?`,
      },
    ],
  };
}

export const agents: View = {
  columns: agentColumns,
  read: async ({ operator: { records }, signal }, query, height) => {
    const state = query.scope === "problems" ? ["faulty"] : undefined;
    const page = await records.search("agents", { ...searchOf(query, height), state }, { signal });
    return { count: page.count, rows: page.agents.map(agentRow) };
  },
};

const frameworkColumns: readonly ItemColumn<ListedFramework>[] = [
  { head: "NAME", key: "N", sort: "name", cell: ({ name }) => name },
  { head: "STATE", key: "S", sort: "state", cell: ({ state }) => state },
  {
    head: "TASKS",
    key: "T",
    sort: "-tasks",
    isNumber: true,
    cell: (framework) => String(framework.tasks),
  },
  ...RESOURCES.map(
    ({ name, head, key }): ItemColumn<ListedFramework> => ({
      head,
      key,
      sort: `-allocated.${name}`,
      isNumber: true,
      cell: ({ allocated }) => formatAmount(name, allocated[name]),
    }),
  ),
  {
    head: "LAST OFFER",
    key: "L",
    sort: "-last_offer",
    spare: 1,
    cell: ({ last_offer }) => relativeTime(last_offer),
  },
  { head: "ROLES", spare: 2, cell: ({ roles }) => roles.join(",") },
];

function frameworkRow(framework: ListedFramework): Row {
  const { id, name } = framework;
  return {
    key: id,
    cells: cellsOf(frameworkColumns, framework),
    detail: id,
    owner: { title: `framework ${name}`, filter: { framework: id } },
    commands: [
      { key: "d", title: "describe", words: ["framework", "show", id] },
      { key: "w", title: "why", words: ["why", "framework", id] },
    ],
  };
}

export const frameworks: View = {
  columns: frameworkColumns,
  read: async ({ operator: { records }, signal }, query, height) => {
    const state = { active: ["live"], all: undefined, problems: ["away"] }[query.scope];
    const page = await records.search(
      "frameworks",
      { ...searchOf(query, height), state },
      { signal },
    );
    return { count: page.count, rows: page.frameworks.map(frameworkRow) };
  },
};
