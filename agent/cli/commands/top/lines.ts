/** The screen of `rimrock top` as lines. */

import { formatNumber } from "../../../../worker/std/readable.ts";
import type { Terminal } from "../../toolkit/command.ts";
import { stateColour } from "../../toolkit/list/listing.ts";
import { cutToWidth, paint, printable, widthOf } from "../../toolkit/terminal/print.ts";
import type { Model } from "./model.ts";
import { TOTALS_LINES, type Totals, totalsLines } from "./totals.ts";
import { type Column, kinds, type Query } from "./view.ts";
import { views } from "./views.ts";
import { READ_LIMIT } from "./workload-views.ts";

export interface Size {
  readonly rows: number;
  readonly columns: number;
}

/** Tabs, title, column heads, detail and foot. */
const FRAME_LINES = 5;
/** A shorter screen has no room for the totals. */
const ROWS_FOR_TOTALS = 16;
/** Text is narrowed to `fair` before a column is dropped, and to `least` after that. */
const CELL_WIDTH = { least: 8, fair: 22, most: 48 };

export const KEYS = `Tab, Shift-Tab, 1 to 6, :NAME   switch between tables
j k g G, arrows, Page Up/Down   move the selection
Enter  Esc                      list the row's tasks; clear filters or go back
/  Ctrl-Z  a                    filter by text; only problems; include finished
Shift + a column's initial      sort by that column; press again to reverse
U  E  X                         sort by CPU used; memory used; next run
l  d  y  w                      logs; describe; JSON; explain scheduling (why)
Tasks     s  Ctrl-K             shell; kill
Services  s  r                  scale; restart
Jobs      t  s  Ctrl-K          run now; pause or resume; kill
Runs      r  Ctrl-K             retry; kill
Agents    r  c  u               drain; deactivate; reactivate
q                               quit

Every change asks to confirm. CPUS and MEM are allocated, and USED is measured.`;

/** How many rows of a table fit. */
export function tableHeight({ rows }: Size): number {
  return Math.max(1, rows - FRAME_LINES - (rows >= ROWS_FOR_TOTALS ? TOTALS_LINES : 0));
}

export function linesOf(
  terminal: Terminal,
  model: Model,
  { totals, size }: { readonly totals: Totals | undefined; readonly size: Size },
): readonly string[] {
  const { query, rows, selected, mode } = model;
  if (mode.type === "HELP") return KEYS.split("\n").slice(0, size.rows);
  // Erasing the rest of a line would also erase a character in the last column.
  const width = Math.max(2, size.columns - 1);
  const oneLine = (text: string): string => cutToWidth(printable(text), width);
  const tabs = kinds.map((kind) => {
    const count = totals?.counts[kind];
    const text = count === undefined ? kind : `${kind} ${formatNumber(count)}`;
    return kind === query.kind
      ? paint(terminal, "bold", `[${text}]`)
      : paint(terminal, "dim", ` ${text} `);
  });
  return [
    ...(size.rows >= ROWS_FOR_TOTALS ? totalsLines(terminal, totals, size.columns) : []),
    tabs.join(""),
    model.problem
      ? paint(terminal, "red", oneLine(`Cannot refresh: ${model.problem}`))
      : oneLine(titleOf(model)),
    ...tableLines(terminal, model, { height: tableHeight(size), width }),
    paint(terminal, "dim", oneLine(rows[selected]?.detail ?? "")),
    footOf(model, width),
  ];
}

function titleOf({ query, count, selected, isPartial }: Model): string {
  const { kind, scope, owner, text, offset } = query;
  const hidesFinished = kind === "tasks" || kind === "runs" || kind === "frameworks";
  const isActive = scope === "active" && hidesFinished;
  const subject = [
    isActive && "active",
    kind,
    owner && `of ${owner.title}`,
    scope === "problems" && "with problems",
    text && `matching "${text}"`,
  ]
    .filter(Boolean)
    .join(" ");
  if (count === undefined) return `Loading ${subject}…`;
  const limit = isPartial ? ` (only the first ${formatNumber(READ_LIMIT)} are read)` : "";
  if (count === 0)
    return `No ${subject}${limit}.${isActive ? " Press a to include finished ones." : ""}`;
  const place = `${formatNumber(offset + selected + 1)} of ${formatNumber(count)}`;
  return `${subject.charAt(0).toUpperCase()}${subject.slice(1)}: ${place}${limit}`;
}

interface Placed extends Column {
  /** The head, and then a cell for each row. */
  readonly texts: readonly string[];
  width: number;
}

function tableLines(
  terminal: Terminal,
  { query, rows, selected }: Model,
  { height, width }: { readonly height: number; readonly width: number },
): readonly string[] {
  const shown = rows.slice(0, height);
  const all = views[query.kind].columns.map((column, at): Placed => {
    const texts = [
      column.head + arrowOf(column, query),
      ...shown.map(({ cells }) => printable(cells[at] ?? "")),
    ];
    return { ...column, texts, width: Math.max(...texts.map(widthOf)) };
  });
  const filled = all.filter(({ isOptional, texts }) => !isOptional || texts.slice(1).some(Boolean));
  const columns = fitted(filled, width, query);
  return Array.from({ length: height + 1 }, (_, line) => {
    if (line > shown.length) return "";
    const isPlain = line === 0 || line === selected + 1;
    const cells = columns.map(({ head, texts, width: room, isNumber }) => {
      const text = cutToWidth(texts[line] ?? "", room);
      const blanks = " ".repeat(room - widthOf(text));
      if (isNumber) return blanks + text;
      const isState = !isPlain && (head === "STATE" || head === "RESULT") && text !== "-";
      return (isState ? paint(terminal, stateColour(text), text) : text) + blanks;
    });
    const text = cells.join("  ");
    if (line === 0) return paint(terminal, "dim", `  ${text}`.trimEnd());
    return isPlain ? paint(terminal, "inverse", `> ${text}`) : `  ${text}`.trimEnd();
  });
}

function arrowOf({ sort }: Column, query: Query): string {
  if (!sort || sort.replace("-", "") !== query.sort?.replace("-", "")) return "";
  return query.sort.startsWith("-") ? "↓" : "↑";
}

/** Narrows text columns and drops spare ones, except the sorted one, until the rest fit. */
function fitted(all: readonly Placed[], width: number, query: Query): readonly Placed[] {
  for (let level = Math.max(...all.map(({ spare = 0 }) => spare)); ; level--) {
    const isLastTry = level === 0;
    const columns = all
      .filter((column) => (column.spare ?? 0) <= level || arrowOf(column, query))
      .map((column) => ({ ...column }));
    const texts = columns.filter(({ isNumber }) => !isNumber);
    // Only free text at the end may take all the room that is left.
    for (const column of texts)
      if (column !== columns.at(-1)) column.width = Math.min(column.width, CELL_WIDTH.most);
    let excess = columns.reduce((sum, column) => sum + column.width + 2, -width);
    const narrow = (chosen: readonly Placed[], least: number): void => {
      for (; excess > 0 && chosen.some((column) => column.width > least); excess--)
        chosen.reduce((a, b) => (b.width > a.width ? b : a)).width--;
    };
    narrow(
      texts.filter((column) => column === columns.at(-1)),
      CELL_WIDTH.fair,
    );
    narrow(texts, isLastTry ? CELL_WIDTH.least : CELL_WIDTH.fair);
    if (excess <= 0 || isLastTry) return columns;
  }
}

function footOf({ mode, query, rows, selected }: Model, width: number): string {
  if (mode.type === "ASK") {
    const { question = "", asksCount } = mode.command;
    const answer = asksCount ? ` ${mode.typed}_` : " [y/N]";
    return cutToWidth(printable(question), Math.max(1, width - answer.length)) + answer;
  }
  if (mode.type === "GOTO") return printable(`:${mode.typed}_`);
  if (mode.type === "FILTER") return printable(`/${query.text ?? ""}_`);
  const row = rows[selected];
  const hints = (row?.commands ?? []).map(({ key, title }) => `${key} ${title}`);
  if (row?.owner) hints.push("enter tasks");
  const text = (): string => [...hints, "? keys", "q quit"].join("  ");
  while (hints.length > 0 && text().length > width) hints.pop();
  return text();
}
