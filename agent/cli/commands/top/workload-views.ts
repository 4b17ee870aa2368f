/**
 * The tables of services, jobs and runs. Their routes have one order and no offset, so these read
 * the first thousand matches, and sort and page them here.
 */

import type { ListedJob } from "../../../../worker/protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK, taskNameOf } from "../../../../worker/protocol/jobs/framework.ts";
import { messageText } from "../../../../worker/protocol/runs/run-text.ts";
import type { ListedRun } from "../../../../worker/protocol/runs/runs.ts";
import type { ListedService } from "../../../../worker/protocol/services/answers.ts";
import { SERVICES_FRAMEWORK } from "../../../../worker/protocol/services/framework.ts";
import { jobTable } from "../../../../worker/sdk/views/job.ts";
import { runTable } from "../../../../worker/sdk/views/run.ts";
import { serviceTable, troubledStates } from "../../../../worker/sdk/views/service.ts";
import { stateCounts } from "../../../../worker/sdk/views/states.ts";
import { compareNaturally } from "../../../../worker/std/natural-order.ts";
import { formatAmount } from "../../../../worker/std/readable.ts";
import {
  age,
  type Column,
  type Owner,
  type Query,
  RESOURCES,
  type Row,
  type RowCommand,
  relativeTime,
  type Source,
  usedText,
  type View,
} from "./view.ts";

export const READ_LIMIT = 1_000;

interface SortedColumn<Item> extends Column {
  cell(item: Item, used: Readonly<Record<string, number>> | undefined): string;
  /** What it sorts by. Default: the cell. */
  value?(item: Item): number;
}

interface Workload<Item> {
  readonly columns: readonly SortedColumn<Item>[];
  list(source: Source, query: Query): Promise<{ items: readonly Item[]; next: string | undefined }>;
  row(item: Item): Omit<Row, "cells"> & { readonly owner: Owner };
  isRunning(item: Item): boolean;
}

function viewOf<Item>({ columns, list, row, isRunning }: Workload<Item>): View {
  return {
    columns,
    read: async (source, query, height) => {
      const { items, next } = await list(source, query);
      const shown = sorted(items, columns, query).slice(query.offset, query.offset + height);
      const rows = shown.map((item) => {
        const facts = row(item);
        const used = isRunning(item) ? source.usageOf(facts.owner) : undefined;
        return { ...facts, cells: columns.map(({ cell }) => cell(item, used)) };
      });
      return { rows, count: items.length, isPartial: next !== undefined };
    },
  };
}

function sorted<Item>(
  items: readonly Item[],
  columns: readonly SortedColumn<Item>[],
  { sort = "" }: Query,
): readonly Item[] {
  const column = columns.find((each) => each.sort?.replace("-", "") === sort.replace("-", ""));
  if (column === undefined) return items;
  const { value, cell } = column;
  const sign = sort.startsWith("-") ? -1 : 1;
  return items.toSorted(
    (a, b) => sign * (value ? value(a) - value(b) : compareNaturally(cell(a, {}), cell(b, {}))),
  );
}

const logs = (...words: string[]): RowCommand => ({
  key: "l",
  title: "logs",
  words: [...words, "--follow", "--tail", "200"],
});

function inspections(noun: "service" | "job" | "runs", id: string): RowCommand[] {
  return [
    logs(noun, "logs", id),
    { key: "d", title: "describe", words: [noun, "show", id] },
    { key: "y", title: "json", words: [noun, "show", "--json", id] },
    { key: "w", title: "why", words: ["why", noun === "runs" ? "run" : noun, id] },
  ];
}

const usedColumns: readonly SortedColumn<unknown>[] = RESOURCES.map(({ name }) => ({
  head: `${name === "cpus" ? "CPU" : "MEM"} USED`,
  isNumber: true,
  spare: 2,
  cell: (_, used) => usedText(name, used?.[name]),
}));

const roleColumn: SortedColumn<{ readonly role: string }> = {
  head: "TEAM",
  key: "R",
  sort: "role",
  spare: 1,
  cell: ({ role }) => role,
};

export const services = viewOf<ListedService>({
  columns: [
    { head: "NAME", key: "N", sort: "name", cell: ({ id }) => id },
    { head: "STATE", key: "S", sort: "state", cell: serviceTable.columns.STATE },
    { head: "READY", isNumber: true, cell: serviceTable.columns.READY },
    roleColumn,
    ...RESOURCES.flatMap(({ name, head, key }): SortedColumn<ListedService>[] => {
      const value = ({ resources, counts }: ListedService) => resources[name] * counts.running;
      return [
        {
          head,
          key,
          sort: `-${name}`,
          isNumber: true,
          value,
          cell: (service) => formatAmount(name, value(service)),
        },
        { head: "USED", isNumber: true, cell: (_, used) => usedText(name, used?.[name]) },
      ];
    }),
    {
      head: "AGE",
      key: "A",
      sort: "-changed",
      isNumber: true,
      spare: 2,
      value: ({ version }) => Date.parse(version),
      cell: ({ version }) => age(version),
    },
    { head: "REASON", spare: 3, cell: serviceTable.columns.REASON },
  ],
  list: async ({ operator, signal }, { text, scope }) => {
    const state = scope === "problems" ? troubledStates : undefined;
    const page = await operator.services.list({ text, state, limit: READ_LIMIT, signal });
    return { items: page.services, next: page.next };
  },
  isRunning: ({ counts }) => counts.running > 0,
  row: (service) => {
    const { id, counts, urls = [] } = service;
    const id_prefix = `${id.slice(1).replaceAll("/", "_")}.instance-`;
    return {
      key: id,
      detail: [serviceTable.columns.REASON(service), ...urls].join(" ").trim(),
      owner: { title: `service ${id}`, filter: { framework: SERVICES_FRAMEWORK, id_prefix } },
      commands: [
        ...inspections("service", id),
        {
          key: "s",
          title: "scale",
          words: ["service", "scale", id],
          question: `Scale ${id} from ${counts.wanted} to how many instances?`,
          asksCount: true,
        },
        {
          key: "r",
          title: "restart",
          words: ["service", "restart", id],
          question: `Restart all instances of ${id}?`,
        },
      ],
    };
  },
});

export const jobs = viewOf<ListedJob>({
  columns: [
    { head: "NAME", key: "N", sort: "name", cell: ({ name }) => name },
    { head: "STATE", key: "S", sort: "state", cell: jobTable.columns.STATE },
    roleColumn,
    {
      head: "LAST RUN",
      key: "L",
      sort: "-last",
      value: ({ last_run }) => (last_run ? Date.parse(last_run.due) : 0),
      cell: ({ last_run }) => relativeTime(last_run?.due),
    },
    { head: "RESULT", cell: jobTable.columns.RESULT },
    {
      head: "NEXT RUN",
      key: "X",
      sort: "next",
      value: ({ next_due }) => (next_due ? Date.parse(next_due) : Number.MAX_SAFE_INTEGER),
      cell: ({ next_due }) => relativeTime(next_due),
    },
    ...usedColumns,
    { head: "SCHEDULE", spare: 3, cell: jobTable.columns.SCHEDULE },
  ],
  list: async ({ operator, signal }, { text, scope }) => {
    const state = scope === "problems" ? ["troubled"] : undefined;
    const page = await operator.jobs.list({ text, state, limit: READ_LIMIT, signal });
    return { items: page.jobs, next: page.next };
  },
  isRunning: ({ counts }) => counts.running > 0,
  row: ({ name, paused, why, words }) => {
    const [verb, label] = paused ? ["resume", "Resume"] : ["pause", "Pause"];
    return {
      key: name,
      detail: why ?? words,
      owner: {
        title: `job ${name}`,
        filter: { framework: JOBS_FRAMEWORK, name: taskNameOf(name) },
      },
      commands: [
        ...inspections("job", name),
        { key: "t", title: "trigger", words: ["job", "run", name], question: `Run ${name} now?` },
        { key: "s", title: verb, words: ["job", verb, name], question: `${label} ${name}?` },
        {
          key: "ctrl-k",
          title: "kill",
          words: ["job", "kill", name],
          question: `Kill the waiting and running runs of ${name}?`,
        },
      ],
    };
  },
});

export const runs = viewOf<ListedRun>({
  columns: [
    { head: "NAME", key: "N", sort: "name", cell: ({ name }) => name },
    { head: "STATE", key: "S", sort: "state", cell: runTable.columns.STATE },
    roleColumn,
    {
      head: "DONE",
      isNumber: true,
      cell: ({ counts, instances }) => `${counts.FINISHED}/${instances}`,
    },
    {
      head: "FAILED",
      key: "F",
      sort: "-failed",
      isNumber: true,
      value: ({ counts }) => counts.FAILED,
      cell: ({ counts }) => String(counts.FAILED),
    },
    ...usedColumns,
    {
      head: "AGE",
      key: "A",
      sort: "-created",
      isNumber: true,
      value: ({ created }) => Date.parse(created),
      cell: ({ created }) => age(created),
    },
    { head: "INSTANCES", spare: 3, cell: runTable.columns.INSTANCES },
  ],
  list: async ({ operator, signal }, { text = "", scope }) => {
    const state = scope === "active" ? { state: "live" as const } : {};
    const page = await operator.runs.list({ ...state, limit: READ_LIMIT, signal });
    const words = text.toLowerCase().split(" ");
    const items = page.runs.filter(
      (run) =>
        words.every((word) => `${run.id} ${run.name}`.toLowerCase().includes(word)) &&
        (scope !== "problems" || run.counts.FAILED > 0 || /FAILED|TIMED_OUT/.test(run.state)),
    );
    return { items, next: page.next };
  },
  isRunning: ({ counts }) => counts.RUNNING > 0,
  row: (run) => {
    const { id, ended } = run;
    return {
      key: id,
      detail: `${id}: ${messageText(run) ?? stateCounts(run.counts)}`,
      owner: { title: `run ${id}`, filter: { framework: "runs", id_prefix: id } },
      commands: [
        ...inspections("runs", id),
        ended
          ? { key: "r", title: "retry", words: ["runs", "retry", id], question: `Retry ${id}?` }
          : {
              key: "ctrl-k",
              title: "kill",
              words: ["runs", "kill", "--yes", id],
              question: `Kill ${id}?`,
            },
      ],
    };
  },
});
