/** The start of a unified diff between two files, in time that is linear in their size. */

import { decodeBase64 } from "../protocol/wire/base64.ts";
import { decodeUtf8 } from "../protocol/wire/utf8.ts";

const LINES_SHOWN = 40;
const COLUMNS = 160;
const CONTEXT = 1;
/** How far to look for the next line that both files have. */
const LOOKAHEAD = 60;

/** Takes base64. Undefined if either file is binary, or if their content is the same. */
export function textDiff(before: string, after: string): readonly string[] | undefined {
  if (before === after) return undefined;
  const [old, fresh] = [linesOf(before), linesOf(after)];
  if (old === undefined || fresh === undefined) return undefined;
  const shown: string[] = [];
  let [x, y, end] = [0, 0, -1];
  const context = (to: number): void => {
    for (; end < to; end++) shown.push(lineText(" ", old[end] ?? "", 0));
  };
  while (shown.length <= LINES_SHOWN) {
    while (x < old.length && old[x] === fresh[y]) [x, y] = [x + 1, y + 1];
    const isDone = x === old.length && y === fresh.length;
    if (end >= 0) context(Math.min(x, end + CONTEXT));
    if (isDone) break;
    const start = Math.max(0, x - CONTEXT);
    if (end < start) {
      shown.push(`@@ line ${y - (x - start) + 1}`);
      end = start;
    }
    context(x);
    const [removed, added] = changedLines(old.slice(x), fresh.slice(y));
    const column = firstDifference(removed[0] ?? "", added[0] ?? "");
    const marked = (mark: string, lines: readonly string[]): string[] =>
      lines.slice(0, LINES_SHOWN + 1).map((line, at) => lineText(mark, line, at ? 0 : column));
    shown.push(...marked("-", removed), ...marked("+", added));
    [x, y, end] = [x + removed.length, y + added.length, x + removed.length];
  }
  return shown.length > LINES_SHOWN ? [...shown.slice(0, LINES_SHOWN), "…"] : shown;
}

/** Each line keeps its ending. */
function linesOf(base64: string): readonly string[] | undefined {
  const bytes = decodeBase64(base64);
  const text = bytes.ok && !bytes.value.includes(0) ? decodeUtf8(bytes.value) : undefined;
  return text === undefined ? undefined : (text.match(/[^\n]*\n|[^\n]+/g) ?? []);
}

/** The lines before the nearest common one. Blank lines are too common to align the files by. */
function changedLines(
  old: readonly string[],
  fresh: readonly string[],
): readonly [removed: readonly string[], added: readonly string[]] {
  for (let distance = 1; distance <= LOOKAHEAD; distance++) {
    for (let x = 0; x <= distance; x++) {
      const y = distance - x;
      const isAligned = old[x] === fresh[y] && (old[x]?.trim() || old[x + 1] === fresh[y + 1]);
      if (isAligned && old[x] !== undefined) return [old.slice(0, x), fresh.slice(0, y)];
    }
  }
  return [old, fresh];
}

function firstDifference(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return at;
}

/** A long line is shown around `column`. */
function lineText(mark: string, line: string, column: number): string {
  const text = line.replace(/\r?\n$/, "");
  const from = column < COLUMNS - 20 ? 0 : column - 20;
  const excerpt = text.slice(from, from + COLUMNS).replaceAll("\t", "    ");
  const ending = mark === " " ? "" : endingOf(line);
  return `${mark}${from > 0 ? "…" : ""}${excerpt}${text.length > from + COLUMNS ? "…" : ""}${ending}`;
}

/** Otherwise a line whose ending has changed would look the same. */
function endingOf(line: string): string {
  if (line.endsWith("\r\n")) return " (CRLF)";
  return line.endsWith("\n") ? "" : " (no newline)";
}
