import stringWidth from "string-width";
import { printable } from "../../../../worker/protocol/files/file-name.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Columns, Next } from "../../../../worker/sdk/views/view.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import type { CommandContext, Terminal } from "../command.ts";
import { COLOURS } from "./safe-terminal.ts";

export { printable };

/** ASCII, and the ellipsis of `cutToWidth`. */
const PLAIN = /^[ -~…]*$/;

type Rows = readonly (readonly string[])[];

export interface Page {
  readonly title: string;
  /** Label → text, or its lines. Undefined and empty texts are omitted. */
  readonly facts: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** Tables below the facts; those without rows are left out. */
  readonly tables: readonly { readonly title: string; readonly rows: Rows }[];
  readonly next: readonly Next[];
  /** The output for `--json`, where undefined becomes null. */
  readonly json: unknown;
}

export function printPage(page: Page, { terminal, json }: CommandContext): number {
  if (json) {
    const text = JSON.stringify(page.json, (_key, value) => value ?? null, 2);
    terminal.out(`${text}\n`);
    return 0;
  }
  const dim = (text: string): string => paint(terminal, "dim", text);
  const facts = Object.entries(page.facts).flatMap(([label, text]) =>
    text ? labeledRows(dim(`  ${label}`), [text].flat().map(printable)) : [],
  );
  const lines = [printable(page.title), ...alignColumns(facts)];
  for (const { title, rows } of page.tables) {
    if (rows.length === 0) continue;
    const cells = rows.map(([first = "", ...rest]) => [`  ${first}`, ...rest].map(printable));
    lines.push("", title, ...alignColumns(cells));
  }
  const next = page.next.map(([command, purpose]) => [`  rimrock ${command}`, dim(purpose)]);
  if (next.length > 0) lines.push("", "next", ...alignColumns(next));
  terminal.out(`${lines.join("\n")}\n`);
  return 0;
}

/** Splits a script for display. Tabs become spaces, which have a known width. */
export function scriptLines(script = ""): string[] {
  const text = script.trimEnd().replaceAll("\t", "    ");
  return text === "" ? [] : text.split(/\r?\n/);
}

/** One row per line, with the label in the first row only. */
export function labeledRows(label: string, lines: readonly string[]): string[][] {
  return lines.map((line, index) => [index === 0 ? label : "", line]);
}

export function resourceWord(name: string): string {
  return name === "cpus_revocable" ? "spare cpus" : name;
}

/** "cpus 2, mem 512" */
export function resourcesText(resources: Readonly<Record<string, unknown>>): string {
  const parts = Object.entries(resources).map(
    ([name, value]) =>
      `${resourceWord(name)} ${value}${name === "mem" || name === "disk" ? " MB" : ""}`,
  );
  return parts.length === 0 ? "nothing" : parts.join(", ");
}

/** Takes seconds since 1970. */
export function timeOf(seconds: number | undefined): string | undefined {
  return seconds === undefined ? undefined : new Date(seconds * 1_000).toISOString();
}

/** How many things of a kind a page lists. */
const LISTED = 20;

/** The first rows; the others are counted. */
export function firstRows(rows: Rows): Rows {
  if (rows.length <= LISTED) return rows;
  return [...rows.slice(0, LISTED), [`and ${rows.length - LISTED} more`]];
}

/** The rows below a header. No items make no table. */
export function tableOf<T>(
  columns: Columns<T>,
  items: readonly T[],
  cut = (rows: Rows) => rows,
): Rows {
  const rows = items.map((item) => Object.values(columns).map((cell) => cell(item)));
  return rows.length === 0 ? [] : [Object.keys(columns), ...cut(rows)];
}

export function printJson({ terminal }: CommandContext, value: unknown): number {
  terminal.out(`${JSON.stringify(value, null, 2)}\n`);
  return 0;
}

export function warn({ terminal }: Pick<CommandContext, "terminal">, sentence: string): void {
  terminal.err(`rimrock: ${sentence}\n`);
}

export function tableLines(terminal: Terminal, heads: readonly string[], rows: Rows): string[] {
  return alignColumns([heads.map((head) => paint(terminal, "dim", head)), ...rows]);
}

export function counted(count: number, noun: string): string {
  return count === 1 ? `1 ${noun}` : `${count} ${noun}s`;
}

/** One line a row; every column but the last as wide as its widest cell, two blanks in between. */
export function alignColumns(rows: Rows): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) {
      widths[column] = Math.max(widths[column] ?? 0, widthOf(cell));
    }
  }
  return rows.map((row) =>
    row
      .map((cell, column) => cell + " ".repeat((widths[column] ?? 0) - widthOf(cell)))
      .join("  ")
      .trimEnd(),
  );
}

/** Columns on a terminal, without colours. Most cells are ASCII, which needs no look-up. */
export function widthOf(cell: string): number {
  return PLAIN.test(cell) ? cell.length : stringWidth(cell);
}

/** At most `width` columns of a text without colours; one that was cut ends in an ellipsis. */
export function cutToWidth(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  const kept = [...text].slice(0, width - 1);
  while (widthOf(kept.join("")) >= width) kept.pop();
  return `${kept.join("")}…`;
}

/**
 * Scalars as numbers, ranges as "31000-32000,33000-33000", sets as lists; equal names are added up.
 */
export type PlainResources = Record<string, number | string | string[]>;

export function plainResources(resources: readonly mesos.Resource[] = []): PlainResources {
  const plain: PlainResources = {};
  for (const { name: kind, revocable, scalar, ranges, set } of resources) {
    // Added to `cpus`, spare CPUs would exceed the total.
    const name = revocable && kind === "cpus" ? "cpus_revocable" : kind;
    const before = plain[name];
    if (scalar !== undefined) {
      const sum = (typeof before === "number" ? before : 0) + scalar.value;
      plain[name] = Math.round(sum * 1_000) / 1_000;
    } else if (ranges !== undefined) {
      const text = (ranges.range ?? []).map(({ begin, end }) => `${begin}-${end}`).join(",");
      plain[name] = typeof before === "string" ? `${before},${text}` : text;
    } else if (set !== undefined) {
      plain[name] = [...(Array.isArray(before) ? before : []), ...(set.item ?? [])];
    }
  }
  return plain;
}

/** A scalar of plain resources; 0 when there is none. */
export function scalarIn(resources: PlainResources, name: string): number {
  const value = resources[name];
  return typeof value === "number" ? value : 0;
}

/** "2", "3 spare" or "2 + 3 spare". */
export function cpusText(resources: PlainResources): string {
  const [cpus, spare] = [scalarIn(resources, "cpus"), scalarIn(resources, "cpus_revocable")];
  return spare === 0 ? String(cpus) : `${cpus === 0 ? "" : `${cpus} + `}${spare} spare`;
}

export function attributeText(attribute: mesos.Attribute): string {
  switch (attribute.type) {
    case "TEXT":
      return attribute.text?.value ?? "";
    case "SCALAR":
      return String(attribute.scalar?.value ?? 0);
    case "RANGES":
      return (attribute.ranges?.range ?? []).map(({ begin, end }) => `${begin}-${end}`).join(",");
    case "SET":
      return (attribute.set?.item ?? []).join(",");
  }
}

/** ISO 8601 in UTC, or null. */
export function plainTime(time: mesos.TimeInfo | undefined): string | null {
  return time === undefined ? null : new Date(Number(time.nanoseconds / 1_000_000n)).toISOString();
}

export type Amounts = Readonly<Record<string, number>>;

/** "cpus=2 mem=64", or a dash. */
export function amountsText(amounts: Amounts = {}): string {
  const parts = Object.entries(amounts).map(
    ([kind, value]) => `${resourceWord(kind).replace("spare ", "spare-")}=${value}`,
  );
  return parts.length === 0 ? "-" : parts.join(" ");
}

/** Formats a duration, to the second at most. */
export function span(seconds: number): string {
  return seconds < 1 ? `${Math.round(seconds)} s` : formatSpan(seconds * 1_000);
}

export type Colour = keyof typeof COLOURS;

export function paint(terminal: Pick<Terminal, "colour">, colour: Colour, text: string): string {
  return terminal.colour ? `\u001b[${COLOURS[colour]}m${text}\u001b[0m` : text;
}
