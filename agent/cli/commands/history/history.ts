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
import { csvText } from "../../toolkit/csv.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { warn } from "../../toolkit/print.ts";
import { type HistoryView, historyViews } from "./views.ts";

const LATEST = 50;
const PAGE_SIZE = 1_000;

const one = (placeholder: string, help: string): Flag => ({ kind: "text", placeholder, help });
const several = (placeholder: string, help: string): Flag => ({ kind: "texts", placeholder, help });

/** By parameter. */
const filterFlags: Record<(typeof historyParameters)[HistoryKind][number], Flag> = {
  task: one("NAME", "only this task, by name or id"),
  framework: one("NAME", "only of this framework, by name or id"),
  agent: one("NAME", "only of this agent, by host name or id"),
  role: one("ROLE", "only of this role and those below it"),
  principal: one("NAME", "only of this principal"),
  state: several("STATE", "only in one of these states"),
  types: several("TYPE", "only events of these types"),
  label: several("KEY[=VALUE]", "only with this label or attribute"),
  call: one("TYPE", "only calls or operations of this type"),
  text: one("TEXT", "part of an id, a name, a reason or a message"),
};

const commonFlags: Flags = {
  since: one("TIME", "from an age like 7d, a date or a time on"),
  until: one("TIME", "before an age, a date or a time"),
  limit: {
    kind: "integer",
    placeholder: "N",
    minimum: 1,
    help: `how many at most; ${LATEST} without --since or --all`,
  },
  all: { kind: "switch", short: "a", help: "everything that matches" },
  source: {
    kind: "text",
    placeholder: "SOURCE",
    choices: historySources,
    help: "where to read; the database if there is one",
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
    description: `The newest first. Without a database, the cluster keeps only its latest entries, and the
command says how far back they reach.`,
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
  if (csv && context.json) failUsage("give --csv or --json, not both");
  if (all && limit !== undefined) failUsage("give --all or --limit, not both");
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
      empty: "history has nothing that matches",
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
  for (let left = Number(limit); left > 0; ) {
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
    return reach > (since ?? "") ? [`history in the ${source} reaches back to ${reach}`] : [];
  }
  return [`stopped after ${limit}; --limit N or --all shows older entries`];
}

/** An age would mean another time for each page. */
function fixedTime(values: AnyFlagValues, flag: string): string | undefined {
  const text = values[flag];
  if (typeof text !== "string") return undefined;
  const ms =
    parseMomentMs(text, Date.now()) ?? failUsage(`--${flag} is '${text}'; give ${MOMENT_FORM}`);
  return new Date(ms).toISOString();
}
