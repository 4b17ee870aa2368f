/** How a definition's changes and files are printed. */

import { shownName, splitFetch } from "../../../../worker/protocol/files/task-files.ts";
import type { FieldChange, ServiceAction } from "../../../../worker/protocol/services/answers.ts";
import type { Artifact } from "../../../../worker/protocol/services/task-fields.ts";
import type { Terminal } from "../command.ts";
import { lastOf } from "../lookup/names.ts";
import { type Colour, paint, printable } from "../terminal/print.ts";

export const MARKS: { readonly [A in ServiceAction]: readonly [Colour, string] } = {
  create: ["green", "+"],
  restart: ["yellow", "!"],
  scale: ["cyan", "~"],
  update: ["cyan", "~"],
  delete: ["red", "-"],
  none: ["dim", "="],
};
const VALUE_COLUMNS = 60;
const FILES_LISTED = 10;

const DIFF_COLORS: Readonly<Record<string, Colour>> = { "+": "green", "-": "red" };

export function fieldLines(terminal: Terminal, change: Partial<FieldChange>): readonly string[] {
  const diff = (change.diff ?? []).map(
    (line) => `  ${paint(terminal, DIFF_COLORS[line.charAt(0)] ?? "dim", printable(line))}`,
  );
  return [printable(fieldText(change)), ...diff];
}

/** Long values are shown around their first difference. */
function fieldText({ field, before, after, restarts }: Partial<FieldChange>): string {
  const [old = "", fresh = ""] = [before, after].map((value) => JSON.stringify(value) ?? "(none)");
  let same = 0;
  while (same < old.length && old[same] === fresh[same]) same++;
  const from = same < VALUE_COLUMNS - 10 ? 0 : same - 20;
  const excerpt = (text: string): string => {
    const end = from + VALUE_COLUMNS;
    return `${from > 0 ? "…" : ""}${text.slice(from, end)}${end < text.length ? "…" : ""}`;
  };
  return `${field}: ${excerpt(old)} → ${excerpt(fresh)}${restarts ? "  (restarts)" : ""}`;
}

export function fileNames(fetch: readonly Artifact[]): string {
  const names = splitFetch(fetch).files.map(shownName);
  return lastOf(names, FILES_LISTED);
}
