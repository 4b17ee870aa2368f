/** `rimrock history KIND`: what has happened, from the database or from the master object. */

import type { HistoryParameters } from "../../../../worker/protocol/http/records.ts";
import {
  type HistoryEntry,
  type HistoryKind,
  type HistoryPage,
  historyKinds,
  historyParameters,
  historySources,
} from "../../../../worker/protocol/records/history.ts";
import { asEntered } from "../../../../worker/sdk/paths.ts";
import { MOMENT_FORM, parseMomentMs } from "../../../../worker/std/moment.ts";
import {
  type AnyFlagValues,
  type Command,
  type CommandContext,
  type Flag,
  type Flags,
  failUsage,
} from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { csvText } from "../../toolkit/terminal/csv.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { type HistoryView, historyViews } from "./views.ts";

const LATEST = 50;
const PAGE_SIZE = 1_000;

const one = (placeholder: string, help: string): Flag => ({ kind: "text", placeholder, help });
const several = (placeholder: string, help: string): Flag => ({ kind: "texts", placeholder, help });

/** By parameter. */
const filterFlags: Record<(typeof historyParameters)[HistoryKind][number], Flag> = {
  task: one("NAME", "filter by task name or ID, or by service or job"),
  framework: one("NAME", "filter by framework name or ID"),
  agent: one("NAME", "filter by agent hostname or ID"),
  role: one("TEAM", "filter by team, including its subteams"),
  principal: one("USER", "filter by the identity of a user or framework"),
  state: several("STATE", "filter by state"),
  types: several("TYPE", "filter by event type"),
  label: several("KEY[=VALUE]", "filter by label or agent attribute"),
  call: one("TYPE", "filter by type of API call or operation"),
  text: one("TEXT", "search for this text in IDs, names, reasons and messages"),
};

const commonFlags: Flags = {
  since: one("TIME", "only entries since TIME (a date, a timestamp, or an age like 7d)"),
  until: one("TIME", "only entries before TIME"),
  limit: {
    kind: "integer",
    placeholder: "N",
    minimum: 1,
    help: `show at most N entries (default ${LATEST}, unless --since or --all is set)`,
  },
  all: { kind: "switch", short: "a", help: "show all matching entries" },
  source: {
    kind: "text",
    placeholder: "SOURCE",
    choices: historySources,
    help: "data source (default: the database, if configured)",
  },
  csv: { kind: "switch", help: "print CSV, with more columns" },
};

/** As in `rimrock events`. */
const flagOf = (parameter: string): string => (parameter === "types" ? "type" : parameter);

export const historyCommands: readonly Command[] = historyKinds.map((kind) =>
  defineList({
    name: `history ${kind}`,
    changedBy: ["task", "framework", "agent", "operation", "audit"],
    summary: historyViews[kind].summary,
    description: `Lists the newest entries first. Without a PostgreSQL history database, the cluster keeps only
recent entries, and the command reports how far back they go.`,
    flags: {
      ...Object.fromEntries(
        historyParameters[kind].map((name) => [flagOf(name), filterFlags[name]]),
      ),
      ...commonFlags,
    },
    examples: [
      `rimrock history ${kind} ${historyViews[kind].example}`,
      `rimrock history ${kind} --since 7d --csv`,
    ],
    run: (values, context) => printHistory(kind, values, context),
  }),
);

async function printHistory<K extends HistoryKind>(
  kind: K,
  values: AnyFlagValues,
  context: CommandContext,
): Promise<number> {
  const { csv, all, limit } = values;
  if (csv && context.json) failUsage("use either --csv or --json, not both");
  if (all && limit !== undefined) failUsage("use either --all or --limit, not both");
  const view: HistoryView<K> = historyViews[kind];
  const items: HistoryEntry<K>[] = [];
  let heads = [Object.keys(view.csv)];
  const notes = await readPages(kind, values, context, (entries) => {
    if (!csv) return void items.push(...entries);
    const rows = entries.map((entry) => Object.values(view.csv).map((cell) => cell(entry)));
    context.terminal.out(csvText([...heads, ...rows]));
    heads = [];
  });
  if (!csv)
    printListing(context, {
      items,
      columns: view.columns,
      short: view.short,
      empty: "no history entries match",
    });
  for (const note of notes) warn(context, note);
  return 0;
}

/** Returns sentences about what the pages leave out. */
async function readPages<K extends HistoryKind>(
  kind: K,
  values: AnyFlagValues,
  { operator }: CommandContext,
  take: (entries: readonly HistoryEntry<K>[]) => void,
): Promise<readonly string[]> {
  const [since, until] = [fixedTime(values, "since"), fixedTime(values, "until")];
  const { all, limit = all || since ? Number.POSITIVE_INFINITY : LATEST } = values;
  const filter: HistoryParameters<K> = asEntered(
    Object.fromEntries(
      [...historyParameters[kind], "source"].map((name) => [name, values[flagOf(name)]]),
    ),
  );
  let cursor: string | undefined;
  for (let left = Number(limit); left > 0;) {
    const page: HistoryPage<K> = await operator.records.history(kind, {
      ...filter,
      since,
      until,
      cursor,
      limit: Math.min(left, PAGE_SIZE),
    });
    const entries: readonly HistoryEntry<K>[] = page[kind];
    take(entries);
    left -= entries.length;
    cursor = page.next;
    if (cursor !== undefined) continue;
    const { source, reaches_back_to: reach = "" } = page;
    return reach > (since ?? "")
      ? [
          `the history goes back only to ${reach} (read from ${source === "database" ? "the history database" : "the master's own storage"})`,
        ]
      : [];
  }
  return [`showing only the newest ${limit}; use --limit N or --all to see older entries`];
}

/** An age would mean another time for each page. */
function fixedTime(values: AnyFlagValues, flag: string): string | undefined {
  const text = values[flag];
  if (typeof text !== "string") return undefined;
  const ms =
    parseMomentMs(text, Date.now()) ?? failUsage(`--${flag} must be ${MOMENT_FORM}, not "${text}"`);
  return new Date(ms).toISOString();
}
