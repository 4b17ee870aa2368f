/** The screen of `rimrock top` as lines. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import type { Terminal } from "../../toolkit/command.ts";
import { stateColour } from "../../toolkit/list/listing.ts";
import { alignColumns, cutToWidth, paint, printable, widthOf } from "../../toolkit/print.ts";
import { kinds, type Model } from "./model.ts";
import { views } from "./views.ts";

/** Title, column heads and foot. */
export const FRAME_LINES = 3;
const CELL_WIDTH = { least: 12, most: 40 };

export const KEYS = `Tab, :tasks, :agents, :frameworks   switch between tables
j k g G, arrows, Page Up and Down   move the selection
/  Ctrl-Z  Esc                      filter by text; show only problems; clear both filters
Shift + a column's first letter     sort by that column; press again to reverse
Enter                               list the tasks of the selected agent or framework
l s d y w                           logs; shell; describe; JSON; explain scheduling (why)
Ctrl-K  r  c  u                     kill; drain; deactivate; reactivate. Each asks to confirm
q                                   quit`;

/** `height` counts rows of the table, and `width` the columns of the screen. */
export function linesOf(
  terminal: Terminal,
  model: Model,
  { height, width }: { readonly height: number; readonly width: number },
): readonly string[] {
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
      value ? `${name}=${printable(value.endsWith("-0000") ? value : shortId(value))}` : [],
    ),
    ...(problem ? [paint(terminal, "red", `cannot refresh: ${printable(problem)}`)] : []),
  ];
  const headTexts = columns.map(({ head }) => head);
  const texts = rows.slice(0, height).map((row) => row.cells.map(printable));
  const widths = widthsWithin(width, headTexts, texts);
  const cells = texts.map((row, at) =>
    row.map((cell, column) => {
      const text = cutToWidth(cell, widths[column] ?? width);
      return columns[column]?.head === "STATE" && at !== selected
        ? paint(terminal, stateColour(text), text)
        : text;
    }),
  );
  const [heads = "", ...table] = alignColumns([headTexts, ...cells]);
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

/** Narrows the widest columns until the last one, which the screen cuts off, has its head on it. */
function widthsWithin(
  width: number,
  heads: readonly string[],
  rows: readonly (readonly string[])[],
): readonly number[] {
  const widths = heads.slice(0, -1).map((head, column) => {
    const widest = Math.max(head.length, ...rows.map((row) => widthOf(row[column] ?? "")));
    return Math.min(widest, CELL_WIDTH.most);
  });
  const needed = widths.reduce((sum, each) => sum + each + 2, 2 + (heads.at(-1)?.length ?? 0));
  for (let excess = needed - width; excess > 0; excess--) {
    const widest = Math.max(...widths);
    if (widest > CELL_WIDTH.least) widths[widths.indexOf(widest)] = widest - 1;
  }
  return widths;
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
