/** What a table of `rimrock top` is, and the cells that several tables share. */
import type { ListFilter } from "../../../../worker/protocol/records/lists.ts";
import type { Amounts } from "../../../../worker/protocol/records/records.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { formatAge, formatAmount, formatSpan } from "../../../../worker/std/readable.ts";

export const kinds = ["tasks", "services", "jobs", "runs", "agents", "frameworks"] as const;
export type Kind = (typeof kinds)[number];

/** The tasks of one service, job, run, agent or framework. */
export interface Owner {
  readonly title: string;
  readonly filter: Pick<ListFilter, "agent" | "framework" | "id_prefix" | "name">;
}

export interface Query {
  readonly kind: Kind;
  readonly text?: string;
  /** A column's `sort`, or that reversed by adding or removing a leading minus. */
  readonly sort?: string;
  /** `active` leaves out finished tasks, runs and frameworks. */
  readonly scope: "active" | "all" | "problems";
  readonly owner?: Owner;
  readonly offset: number;
}

export interface RowCommand {
  readonly key: string;
  readonly title: string;
  /** After `rimrock`. */
  readonly words: readonly string[];
  /** Asked first. */
  readonly question?: string;
  /** The answer is a number, which becomes the last word, instead of yes or no. */
  readonly asksCount?: true;
}

export interface Row {
  readonly key: string;
  readonly cells: readonly string[];
  /** Shown below the table while the row is selected. */
  readonly detail: string;
  readonly commands: readonly RowCommand[];
  readonly owner?: Owner;
}

export interface Column {
  readonly head: string;
  /** The key that sorts by the column, and the order that it gives first. */
  readonly key?: string;
  readonly sort?: string;
  readonly isNumber?: true;
  /** A narrow screen drops the columns that have this, the highest first. */
  readonly spare?: number;
  /** It is shown only if a row on the screen has a value in it. */
  readonly isOptional?: true;
}

export interface ItemColumn<Item> extends Column {
  cell(item: Item): string;
}

export interface Page {
  /** One screenful, from `query.offset` on. */
  readonly rows: readonly Row[];
  readonly count: number;
  /** More items exist than were read and counted. */
  readonly isPartial?: boolean;
}

export interface Source {
  readonly operator: Operator;
  readonly signal: AbortSignal;
  /** What an owner's tasks use in total. Undefined until it is known. */
  usageOf(owner: Owner): Amounts | undefined;
}

export interface View {
  readonly columns: readonly Column[];
  read(source: Source, query: Query, height: number): Promise<Page>;
}

export function cellsOf<Item>(columns: readonly ItemColumn<Item>[], item: Item): string[] {
  return columns.map(({ cell }) => cell(item));
}

export function age(time: string | undefined): string {
  return time ? formatSpan(Math.max(1_000, Date.now() - Date.parse(time))) : "-";
}

export function relativeTime(time: string | undefined): string {
  return time ? formatAge(Date.parse(time), Date.now()) : "-";
}

export const RESOURCES = [
  { name: "cpus", head: "CPUS", key: "C", usedKey: "U" },
  { name: "mem", head: "MEM", key: "M", usedKey: "E" },
] as const;

export function usedText(name: string, value: number | undefined): string {
  if (value === undefined) return "-";
  return name === "mem" ? formatAmount(name, value) : value.toFixed(2);
}
