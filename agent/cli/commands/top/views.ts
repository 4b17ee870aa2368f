/** The three tables of `rimrock top`, and the commands that keys run on their rows. */
import type { Listed, ListKind } from "../../../../worker/protocol/records/lists.ts";
import { formatAge, formatAmount } from "../../../../worker/std/readable.ts";

export interface RowCommand {
  readonly key: string;
  readonly title: string;
  /** After `rimrock`. */
  readonly words: readonly string[];
  /** Asked first. */
  readonly question?: string;
}

export interface View<K extends ListKind> {
  /** `key` sorts by the column. */
  readonly columns: readonly {
    readonly head: string;
    readonly key?: string;
    readonly sort?: string;
    cell(row: Listed[K]): string;
  }[];
  readonly faults: string;
  commands(row: Listed[K]): readonly RowCommand[];
}

const age = (time: string | undefined): string =>
  time ? formatAge(Date.parse(time), Date.now()) : "-";

function amounts<Row>(map: string, cell: (row: Row, name: string) => string) {
  return ["cpus", "mem"].map((name) => {
    const head = name.toUpperCase();
    return {
      head,
      key: head.charAt(0),
      sort: `-${map}.${name}`,
      cell: (row: Row) => cell(row, name),
    };
  });
}

export const views: { readonly [K in ListKind]: View<K> } = {
  tasks: {
    faults: "faulty",
    columns: [
      { head: "NAME", key: "N", sort: "name", cell: ({ name, id }) => name || id },
      {
        head: "STATE",
        key: "S",
        sort: "state",
        cell: ({ state, status }) =>
          state === "TASK_RUNNING" && status?.healthy === false
            ? "UNHEALTHY"
            : state.slice("TASK_".length),
      },
      { head: "FRAMEWORK", key: "F", sort: "framework", cell: ({ framework }) => framework.name },
      { head: "HOST", key: "H", sort: "agent", cell: ({ agent }) => agent.hostname ?? agent.id },
      ...amounts<Listed["tasks"]>("resources", ({ resources }, name) =>
        formatAmount(name, resources[name]),
      ),
      { head: "AGE", key: "A", sort: "-launched", cell: ({ launched }) => age(launched) },
      { head: "MESSAGE", cell: ({ status }) => status?.message ?? "" },
    ],
    commands: ({ id, name, framework }) => {
      const task = `${framework.id}/${id}`;
      return [
        { key: "l", title: "logs", words: ["logs", "--all", "--follow", "--tail", "200", task] },
        { key: "s", title: "shell", words: ["exec", "-it", task, "--", "sh"] },
        { key: "d", title: "describe", words: ["task", "show", task] },
        { key: "y", title: "json", words: ["task", "show", "--json", task] },
        { key: "w", title: "why", words: ["why", "framework", framework.id] },
        { key: "ctrl-k", title: "kill", words: ["task", "kill", task], question: `Kill ${name}?` },
      ];
    },
  },
  agents: {
    faults: "faulty",
    columns: [
      { head: "NAME", key: "N", sort: "name", cell: ({ hostname }) => hostname },
      { head: "STATE", key: "S", sort: "state", cell: ({ state }) => state },
      { head: "TASKS", key: "T", sort: "-tasks", cell: ({ tasks }) => String(tasks) },
      ...amounts<Listed["agents"]>(
        "allocated",
        ({ allocated, total }, name) =>
          `${formatAmount(name, allocated[name])} of ${formatAmount(name, total[name])}`,
      ),
      { head: "AGE", key: "A", sort: "-registered", cell: ({ registered }) => age(registered) },
      {
        head: "ATTRIBUTES",
        cell: ({ attributes }) =>
          Object.entries(attributes)
            .map((pair) => pair.join("="))
            .join(" "),
      },
    ],
    commands: ({ id, hostname, tasks }) => [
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
  },
  frameworks: {
    faults: "away",
    columns: [
      { head: "NAME", key: "N", sort: "name", cell: ({ name }) => name },
      { head: "STATE", key: "S", sort: "state", cell: ({ state }) => state },
      { head: "TASKS", key: "T", sort: "-tasks", cell: ({ tasks }) => String(tasks) },
      ...amounts<Listed["frameworks"]>("allocated", ({ allocated }, name) =>
        formatAmount(name, allocated[name]),
      ),
      {
        head: "LAST OFFER",
        key: "L",
        sort: "-last_offer",
        cell: ({ last_offer }) => age(last_offer),
      },
      { head: "ROLES", cell: ({ roles }) => roles.join(",") },
    ],
    commands: ({ id }) => [
      { key: "d", title: "describe", words: ["framework", "show", id] },
      { key: "w", title: "why", words: ["why", "framework", id] },
    ],
  },
};
