/** Writes CSV (RFC 4180) in which users' text stays text, in a spreadsheet and on a terminal. */
import { stringify } from "csv-stringify/sync";

export type CsvCell = string | number | undefined;

/** Each row ends with a line feed, so the texts of several pages can follow each other. */
export function csvText(rows: readonly (readonly CsvCell[])[]): string {
  return stringify([...rows], { cast: { string: inert }, quoted_match: /[;\t]/ });
}

/**
 * Puts an apostrophe before what a spreadsheet would compute. The library's `escape_formulas` looks
 * at the first character only, but importers may trim blanks, and split at semicolons or tabs.
 */
function inert(text: string): string {
  return text
    .replace(/[^\P{Cc}\t\n]/gu, "?")
    .replace(/(^|[;\t\n])(?=[\s"]*[-=+@－＝＋＠])/g, "$1'");
}
