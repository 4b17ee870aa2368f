/** The output formats of squeue, sinfo and sacct. */

import { fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";

export interface Field<Row> {
  /** As `--format` of squeue or sinfo has it, after `%`. */
  readonly letter?: string;
  readonly header: string;
  /** For sacct and `--Format`. The first is sacct's header. */
  readonly names: string;
  /** In sacct. A negative one aligns left. */
  readonly width?: number;
  readonly needsTasks?: boolean;
  value(row: Row): string;
}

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

export function fieldNamed<Row>(fields: readonly Field<Row>[], name: string): Field<Row> {
  const found = fields.find(({ names }) =>
    names.toLowerCase().split(" ").includes(name.toLowerCase()),
  );
  const known = fields.map(({ names }) => names.split(" ")[0]).join(", ");
  return found ?? fail(`the field '${name}' is not supported; use ${known}`);
}

/** `%[.][WIDTH]LETTER` with text in between. A dot aligns right. */
export function percentFormat<Row>(fields: readonly Field<Row>[], format: string): Format<Row> {
  const [prefix = ""] = format.split("%");
  const columns = [...format.matchAll(/%(\.?)(\d*)(.?)([^%]*)/gs)].map(
    ([, dot, width, letter, suffix]) => {
      const known = fields.flatMap((it) => (it.letter ? `%${it.letter}` : [])).join(" ");
      const field =
        fields.find((it) => it.letter === letter) ??
        fail(`the field %${letter} is not supported; use ${known}`);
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
  const columns = items.map((item) => {
    const [, name = "", dot, width = 20, suffix = ""] =
      /^([^:]*)(?::(\.?)(\d*)(.*))?$/s.exec(item) ?? [];
    const field = fieldNamed(fields, name);
    const cell = (text: string) => sized(text, Number(width) * (dot ? 1 : -1)) + suffix;
    return { field, header: field.header, cell };
  });
  return formatOf(columns, (cells) => cells.join(""));
}

/** `NAME[%WIDTH]`, as in sacct. With `parsable`, the cells are not padded. */
export function accountingFormat<Row>(
  fields: readonly Field<Row>[],
  items: readonly string[],
  parsable: { readonly delimiter: string; readonly end: string } | undefined,
): Format<Row> {
  const rule: string[] = [];
  const columns = items.filter(Boolean).map((item) => {
    const [name = "", given] = item.trim().split("%");
    const field = fieldNamed(fields, name);
    const width = Number(given) || (field.width ?? 10);
    const size = Math.abs(width);
    rule.push(`${"-".repeat(size)} `);
    const padded = (text: string) =>
      `${sized(text.length > size ? `${text.slice(0, size - 1)}+` : text, width)} `;
    return { field, header: field.names.split(" ")[0] ?? "", cell: parsable ? String : padded };
  });
  if (parsable) return formatOf(columns, (cells) => cells.join(parsable.delimiter) + parsable.end);
  const format = formatOf(columns, (cells) => cells.join(""));
  return { ...format, header: [...format.header, rule.join("")] };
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
