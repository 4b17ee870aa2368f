/** Prints a list. Only a terminal gets short ids, ages and colours, so scripts can rely on it. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import type { Columns } from "../../../../worker/sdk/views/view.ts";
import { formatAge } from "../../../../worker/std/readable.ts";
import { type CommandContext, failUsage, orFail } from "../command.ts";
import {
  type Colour,
  cutToWidth,
  paint,
  printable,
  printJson,
  tableLines,
} from "../terminal/print.ts";
import { fieldsOf, fillTemplate } from "./output.ts";

export interface Listing<T> {
  readonly items: readonly T[];
  readonly columns: Columns<T>;
  /** What a terminal gets in place of these columns. */
  readonly short?: Columns<T>;
  /** Further columns for `-o wide`. */
  readonly wide?: Columns<T>;
  /** The sentence for an empty list, and what to do about it. */
  readonly empty: string;
}

export function printListing<T>(context: CommandContext, listing: Listing<T>): number {
  const { terminal, json, onlyNamed } = context;
  if (onlyNamed !== undefined) {
    const items = listing.items.filter((item) => fieldsOf(item).name === onlyNamed);
    if (json) return printJson(context, items[0] ?? null);
    return printListing({ ...context, onlyNamed: undefined }, { ...listing, items });
  }
  if (json) return printJson(context, listing.items);
  // Write to stderr, so that a script reads an empty list.
  if (listing.items.length === 0) terminal.err(`${listing.empty}\n`);
  else terminal.out(`${linesOf(context, listing).join("\n")}\n`);
  return 0;
}

const NAME_WIDTH = 40;

function linesOf<T>(
  context: CommandContext,
  { items, columns, short, wide }: Listing<T>,
): readonly string[] {
  const { terminal, output } = context;
  if (output?.form === "template")
    return orFail(fillTemplate(output.template, items, printable), failUsage);
  if (output?.form === "name") {
    const [first] = Object.values(columns);
    const names = items.map((item) => fieldsOf(item).id ?? fieldsOf(item).name ?? first?.(item));
    return names.filter(Boolean).map((name) => printable(String(name)));
  }
  const isWide = output?.form === "wide";
  const isShort = isShortForm(context);
  const shown = Object.entries({ ...columns, ...(isShort && short), ...(isWide && wide) });
  const cells = shown.map(([head, cell]) => {
    const texts = items.map((item) => printable(cell(item)));
    if (head === "STATE") return texts.map((state) => paint(terminal, stateColour(state), state));
    if (!isShort || head === "SCHEDULED") return texts;
    if (head !== "NAME") return forPeople(texts);
    // Without an id, the name is what the user types next.
    return "ID" in columns ? texts.map((text) => cutToWidth(text, NAME_WIDTH)) : texts;
  });
  const rows = items.map((_, row) => cells.map((column) => column[row] ?? ""));
  return tableLines(
    terminal,
    shown.map(([head]) => head),
    rows,
  );
}

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
const MASTERS_ID = /^[0-9a-f-]{36}-(?:S\d+|\d{4,})$/;

/** Ids lose the cluster's part, unless a restore has left ids with different ones. */
function forPeople(column: readonly string[]): readonly string[] {
  const clusters = new Set(
    column.filter((text) => MASTERS_ID.test(text)).map((id) => id.slice(0, 36)),
  );
  return column.map((text) => {
    if (TIME.test(text)) return formatAge(Date.parse(text), Date.now());
    return clusters.size === 1 && MASTERS_ID.test(text) ? shortId(text) : text;
  });
}

export function stateColour(state: string): Colour {
  if (
    /FAIL|TIMED_OUT|ERROR|LOST|DROPPED|UNREACHABLE|UNHEALTHY|OBSTRUCTED|UNREADY|DISCONNECTED/i.test(
      state,
    )
  )
    return "red";
  if (/RUNNING|^ACTIVE|^CONNECTED/i.test(state)) return "cyan";
  return /FINISHED|SUCCEEDED|SCHEDULED|IDLE|KILLED|COMPLETED|REMOVED|GONE/i.test(state)
    ? "dim"
    : "yellow";
}

/** Whether a list is a table for a person at a terminal, with short ids, names and ages. */
export function isShortForm({ keyboard, environment, json, output }: CommandContext): boolean {
  const isTable = !json && (output?.form ?? "table") === "table";
  return isTable && keyboard.size() !== undefined && environment.TERM !== "dumb";
}
