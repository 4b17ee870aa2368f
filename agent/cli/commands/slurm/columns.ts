/** The fields that Slurm's commands show, and the formats that arrange them. */

import { fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import type { Line } from "./arguments.ts";

/** What takes further requests, and is loaded only for the fields that show it. */
export type Need = "tasks" | "usage" | "queue" | "dependencies" | "fleets";

export interface Field<Row> {
  /** For sacct and `--Format`. The first is sacct's header. */
  readonly names: readonly string[];
  /** As `--format` of squeue or sinfo has it, after `%`. */
  readonly letter: string | undefined;
  readonly header: string;
  /** In sacct. A negative one aligns left. */
  readonly width: number;
  readonly needs: readonly Need[];
  value(row: Row): string;
}

/**
 * A key lists the fields that have its value, each as `NAME[|ALIAS...][%LETTER][=HEADER][@WIDTH]`.
 * By default, the header of `TimeLeft` is `TIME_LEFT`, and the width is 10.
 */
export type Table<Row> = Readonly<
  Record<string, string | ((row: Row) => string | number | undefined)>
>;

export interface Format<Row> {
  readonly fields: readonly Field<Row>[];
  readonly header: readonly string[];
  line(row: Row): string;
}

interface Column<Row> {
  readonly field: Field<Row>;
  readonly header: string;
  cell(text: string): string;
}

/** `missing` stands for an undefined value. */
export function fieldsOf<Row>(table: Table<Row>, missing: string, ...needs: Need[]): Field<Row>[] {
  return Object.entries(table).flatMap(([key, of]) =>
    [...key.matchAll(/([\w|-]+)(?:%(\w))?(?:=([^\s@]*))?(?:@(-?\d+))?/g)].map((match) => {
      const [, list = "", letter, given, width = 10] = match;
      const names = list.split("|");
      const header = given ?? `${names[0]}`.replace(/(?<=[a-z])(?=[A-Z])|-/g, "_").toUpperCase();
      const value = (row: Row): string => (typeof of === "string" ? of : `${of(row) ?? missing}`);
      return { names, letter, header, width: Number(width), needs, value };
    }),
  );
}

/** As in sacct, the beginning of a name is enough. */
export function fieldNamed<Row>(fields: readonly Field<Row>[], name: string): Field<Row> {
  const wanted = name.toLowerCase();
  const found =
    fields.find(({ names }) => names.some((it) => it.toLowerCase() === wanted)) ??
    fields.find(({ names }) => wanted && names[0]?.toLowerCase().startsWith(wanted));
  return found ?? fail(`Invalid field requested: "${name}"; see --helpformat`);
}

export function fieldLettered<Row>(fields: readonly Field<Row>[], letter: string): Field<Row> {
  const found = fields.find((it) => it.letter === letter);
  return found ?? fail(`Invalid format specification: %${letter}; see --helpformat`);
}

/** The first names in alphabetical order, four to a line. `hasLetters` adds each one's letter. */
export function fieldLines<Row>(fields: readonly Field<Row>[], hasLetters = false): string[] {
  const words = fields.map(({ names, letter }) =>
    `${names[0]}${hasLetters && letter ? ` %${letter}` : ""}`.padEnd(hasLetters ? 24 : 20),
  );
  const inOrder = [...new Set(words)].sort((a, b) => a.localeCompare(b, "en"));
  return inOrder.flatMap((_, at) => (at % 4 === 0 ? inOrder.slice(at, at + 4).join("") : []));
}

/** `%[.][WIDTH]LETTER` with text in between. A dot aligns right. */
export function percentFormat<Row>(fields: readonly Field<Row>[], given: string): Format<Row> {
  const letters = [..."abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"];
  const known = letters.filter((letter) => fields.some((it) => it.letter === letter));
  const format = given === "%all" ? `%${known.join("|%")}` : given;
  const [prefix = ""] = format.split("%");
  const columns = [...format.matchAll(/%(\.?)(\d*)(.?)([^%]*)/gs)].map(
    ([, dot, width, letter = "", suffix]) => {
      const field = fieldLettered(fields, letter);
      const cell = (text: string) => sized(text, Number(width) * (dot ? 1 : -1)) + suffix;
      return { field, header: field.header, cell };
    },
  );
  return formatOf(columns, (cells) => prefix + cells.join(""));
}

/** `NAME[:[.][WIDTH][SUFFIX]]`, as in --Format. */
export function namedFormat<Row>(
  fields: readonly Field<Row>[],
  items: readonly string[],
): Format<Row> {
  if (items.join().toLowerCase() === "all") return percentFormat(fields, "%all");
  const columns = items.filter(Boolean).map((item) => {
    const [, name = "", dot, width = 20, suffix = ""] =
      /^([^:]*)(?::(\.?)(\d*)(.*))?$/s.exec(item) ?? [];
    const field = fieldNamed(fields, name);
    const cell = (text: string) => sized(text, Number(width) * (dot ? 1 : -1)) + suffix;
    return { field, header: field.header, cell };
  });
  return formatOf(columns, (cells) => cells.join(""));
}

/** `NAME[%WIDTH]`, as in sacct. With --parsable or --parsable2, the cells are not padded. */
export function accountingFormat<Row>(
  fields: readonly Field<Row>[],
  items: readonly string[],
  { given }: Line,
): Format<Row> {
  const isParsable = given.has("parsable") || given.has("parsable2");
  const rule: string[] = [];
  const columns = items.filter(Boolean).map((item) => {
    const [name = "", chosen] = item.trim().split("%");
    const field = fieldNamed(fields, name);
    const width = Number(chosen) || field.width;
    const size = Math.abs(width);
    rule.push(`${"-".repeat(size)} `);
    const padded = (text: string) =>
      `${sized(text.length > size ? `${text.slice(0, size - 1)}+` : text, width)} `;
    // sacctmgr has headers such as `Def Acct`.
    const title = `${field.names[0]}`.replace("_", " ");
    const header = isParsable ? title : title.slice(0, size);
    return { field, header, cell: isParsable ? String : padded };
  });
  const delimiter = given.get("delimiter") ?? "|";
  const end = given.has("parsable2") ? "" : delimiter;
  if (isParsable) return formatOf(columns, (cells) => cells.join(delimiter) + end);
  const format = formatOf(columns, (cells) => cells.join(""));
  return { ...format, header: [...format.header, rule.join("")] };
}

export function tableLines<Row>({ given }: Line, format: Format<Row>, rows: readonly Row[]) {
  return [...(given.has("noheader") ? [] : format.header), ...rows.map(format.line)];
}

/** Reads `--sort`, such as `P,-t`. Numbers are compared by value, and come before text. */
export function orderOf<Row>(fields: readonly Field<Row>[], items: readonly string[] = []) {
  const keys = items.filter(Boolean).map((item) => {
    const name = item.replace(/^[+#-]+/, "");
    const field = name.length === 1 ? fieldLettered(fields, name) : fieldNamed(fields, name);
    return { field, sign: item.startsWith("-") ? -1 : 1 };
  });
  const collator = keys.length > 0 ? new Intl.Collator("en", { numeric: true }) : undefined;
  const compare = (a: Row, b: Row): number => {
    for (const { field, sign } of keys) {
      const [left, right] = [field.value(a), field.value(b)];
      const order = Number(left) - Number(right) || collator?.compare(left, right);
      if (order) return sign * order;
    }
    return 0;
  };
  return { fields: keys.map(({ field }) => field), compare };
}

/** Replaces each `KEY` or `KEY=FIELD` in `template` by `KEY=VALUE`, as scontrol prints it. */
export function pairLines<Row>(fields: readonly Field<Row>[], template: string) {
  const lines = template.split(/\n\s*/).map((line) =>
    line.split(" ").map((pair) => {
      const [key = "", name = key] = pair.split("=");
      return { key, field: fieldNamed(fields, name) };
    }),
  );
  return (row: Row): string[] =>
    lines.map((pairs) =>
      printable(pairs.map(({ key, field }) => `${key}=${field.value(row) || "(null)"}`).join(" ")),
    );
}

/** `template` has `KEY[.KEY][=FIELD]` for each property, with `#` in front of a number. */
export function recordOf<Row>(fields: readonly Field<Row>[], template: string) {
  const properties = [...template.matchAll(/(#?)(\w+)(?:\.(\w+))?(?:=(\S+))?/g)].map(
    ([, isNumber, key = "", inner, name = inner ?? key]) => {
      return { isNumber, key, inner, field: fieldNamed(fields, name) };
    },
  );
  return (row: Row): Record<string, unknown> => {
    const record: Record<string, unknown> = {};
    for (const { isNumber, key, inner, field } of properties) {
      const text = field.value(row).replace(/^\(null\)$/, "");
      const value = isNumber ? (/^-?\d+$/.test(text) ? Number(text) : null) : text;
      record[key] = inner ? Object.assign(record[key] ?? {}, { [inner]: value }) : value;
    }
    return record;
  };
}

function formatOf<Row>(
  columns: readonly Column<Row>[],
  join: (cells: string[]) => string,
): Format<Row> {
  return {
    fields: columns.map(({ field }) => field),
    header: [join(columns.map(({ header, cell }) => cell(header)))],
    line: (row) => join(columns.map(({ field, cell }) => cell(printable(field.value(row))))),
  };
}

function sized(text: string, width: number): string {
  if (width === 0) return text;
  return width > 0 ? text.slice(0, width).padStart(width) : text.slice(0, -width).padEnd(-width);
}
