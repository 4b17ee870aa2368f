/** The screen of `rimrock top` as lines. */

import { shortId } from "../../../worker/protocol/ids.ts";
import { cutText } from "../../../worker/std/cut-text.ts";
import type { Terminal } from "../command.ts";
import { stateColour } from "../list/listing.ts";
import { alignColumns, paint, printable } from "../print.ts";
import { kinds, type Model } from "./model.ts";
import { views } from "./views.ts";

/** Title, column heads and foot. */
export const FRAME_LINES = 3;
const CELL_LENGTH = 40;

export const KEYS = `Tab, :tasks, :agents, :frameworks   choose the table
j k g G, arrows, Page Up and Down   move
/  Ctrl-Z  Esc                      filter; only faults; clear both
a column's capital initial          sort by it, or reverse
Enter                               an agent's or framework's tasks
l s d y w                           logs, shell, describe, JSON, why no offers
Ctrl-K  r  c  u                     kill; drain; deactivate; reactivate. Each asks first
q                                   quit`;

export function linesOf(terminal: Terminal, model: Model, height: number): readonly string[] {
  const {
    query: { kind, offset, ...filters },
    rows,
    count,
    selected,
    mode,
    problem,
  } = model;
  if (mode.type === "HELP") return KEYS.split("\n");
  const { columns } = views[kind];
  const title = [
    ...kinds.map((name) =>
      name === kind ? paint(terminal, "bold", `[${name}]`) : paint(terminal, "dim", name),
    ),
    count === 0 ? "none" : `${offset + selected + 1} of ${count}`,
    ...Object.entries(filters).flatMap(([name, value]) =>
      value ? `${name}=${printable(shortId(value))}` : [],
    ),
    ...(problem ? [paint(terminal, "red", `not current: ${printable(problem)}`)] : []),
  ];
  const cells = rows.slice(0, height).map((row, at) =>
    row.cells.map((cell, column) => {
      const text = printable(column === columns.length - 1 ? cell : cutText(cell, CELL_LENGTH));
      return columns[column]?.head === "STATE" && at !== selected
        ? paint(terminal, stateColour(text), text)
        : text;
    }),
  );
  const [heads = "", ...table] = alignColumns([columns.map(({ head }) => head), ...cells]);
  const body = Array.from({ length: height }, (_, at) =>
    at === selected && table[at]
      ? paint(terminal, "inverse", `> ${table[at]}`)
      : `  ${table[at] ?? ""}`,
  );
  return [
    title.join("  "),
    paint(terminal, "dim", `  ${heads}`),
    ...body,
    printable(footOf(model)),
  ];
}

function footOf({ mode, query, rows, selected }: Model): string {
  if (mode.type === "ASK") return `${mode.command.question} [y/N]`;
  if (mode.type === "GOTO") return `:${mode.typed}_`;
  if (mode.type === "FILTER") return `/${query.text ?? ""}_`;
  return [
    ...(rows[selected]?.commands ?? []).map(({ key, title }) => `${key} ${title}`),
    "? keys",
    "q quit",
  ].join("  ");
}
