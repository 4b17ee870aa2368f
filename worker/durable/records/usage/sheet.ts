/** Usage by hour and account, in thousandths times milliseconds, and its packed form. */
import {
  type AgentRef,
  type Amounts,
  type FrameworkRef,
  timeOf,
} from "../../../protocol/records/records.ts";
import type { Usage, UsageMeasure, UsageRow } from "../../../protocol/records/usage.ts";
import { defined } from "../../../std/assert.ts";
import { forPeriods, HOUR_MS, type Span } from "../../../std/periods.ts";
import { addRates, type Rates, resourceIn, type Tally } from "./tally.ts";

export type Account = Pick<UsageRow, "role" | "framework" | "agent" | "author">;

export interface Cell extends Account {
  readonly hourMs: number;
  readonly tally: Tally;
}

/** One resource-second in a tally. */
export const RESOURCE_SECOND = 1e6;

export class Sheet {
  readonly #cells = new Map<string, Cell>();

  get size(): number {
    return this.#cells.size;
  }

  cells(): readonly Cell[] {
    return [...this.#cells.values()];
  }

  tally(account: Account, hourMs: number): Tally {
    const { role, framework, agent, author } = account;
    const key = `${keyWithoutAuthor(account, hourMs)} ${author ?? ""}`;
    let cell = this.#cells.get(key);
    if (cell === undefined) {
      cell = { hourMs, role, framework, agent, author, tally: {} };
      this.#cells.set(key, cell);
    }
    return cell.tally;
  }

  /** Adds what the rates come to in each hour of the span. A `sign` of -1 takes that back. */
  accrue(account: Account, rates: Rates, span: Span, sign = 1): void {
    forPeriods(span, HOUR_MS, (hourMs, lengthMs) =>
      addRates(this.tally(account, hourMs), rates, sign * lengthMs),
    );
  }

  add(cells: readonly Cell[]): this {
    for (const cell of cells)
      addRates(this.tally(cell, cell.hourMs), Object.entries(cell.tally), 1);
    return this;
  }
}

function keyWithoutAuthor({ role, framework, agent }: Account, hourMs: number): string {
  return `${hourMs / HOUR_MS}/${framework.id}/${agent?.id ?? ""}/${role}`;
}

/**
 * Format 11 has no authors, so in the hour of an upgrade, a launch has taken its time back from
 * another cell than its task adds to. Merging the two keeps the sum exact.
 */
export function withoutDebts(cells: readonly Cell[]): readonly Cell[] {
  const keyOf = (cell: Cell): string => keyWithoutAuthor(cell, cell.hourMs);
  const owing = cells.filter(({ tally }) => Object.values(tally).some((value) => value <= -1));
  if (owing.length === 0) return cells;
  const keys = new Set(owing.map(keyOf));
  const merged = cells.map((cell) =>
    keys.has(keyOf(cell)) ? { ...cell, author: undefined } : cell,
  );
  return new Sheet().add(merged).cells();
}

export function hasUsage({ tally }: Cell): boolean {
  return Object.values(tally).some((value) => value >= 1);
}

export function usageIn(tally: Tally): Usage {
  const of = (measure: UsageMeasure): Amounts =>
    Object.fromEntries(
      Object.entries(tally)
        .filter(([column, value]) => column.startsWith(measure) && value >= 1)
        .map(([column, value]) => [resourceIn(column), Math.round(value) / RESOURCE_SECOND]),
    );
  return { offered: of("offered"), allocated: of("allocated"), used: of("used") };
}

export function usageRow({ hourMs, tally, ...account }: Cell): UsageRow {
  return { hour: timeOf(hourMs), ...account, ...usageIn(tally) };
}

/** Names each framework and agent once. Cells give their places in the lists; -1 is none. */
export interface PackedCells {
  readonly frameworks: readonly FrameworkRef[];
  readonly agents: readonly AgentRef[];
  readonly cells: readonly (readonly [
    hour: number,
    role: string,
    framework: number,
    agent: number,
    tally: Tally,
    author?: string,
  ])[];
}

export function packCells(given: readonly Cell[]): PackedCells {
  const frameworks: FrameworkRef[] = [];
  const agents: AgentRef[] = [];
  const [placeFramework, placeAgent] = [placerIn(frameworks), placerIn(agents)];
  const cells = given.map(({ hourMs, role, framework, agent, tally, author }) => {
    const places = [placeFramework(framework), agent ? placeAgent(agent) : -1] as const;
    const cell = [hourMs / HOUR_MS, role, ...places, tally] as const;
    return author === undefined ? cell : ([...cell, author] as const);
  });
  return { frameworks, agents, cells };
}

export function unpackCells({ frameworks, agents, cells }: PackedCells): readonly Cell[] {
  return cells.map(([hour, role, framework, agent, tally, author]) => ({
    hourMs: hour * HOUR_MS,
    role,
    framework: defined(frameworks[framework], "a cell's framework is listed"),
    agent: agents[agent],
    author,
    tally,
  }));
}

function placerIn<Ref extends { readonly id: string }>(list: Ref[]): (ref: Ref) => number {
  const places = new Map<string, number>();
  return (ref) => {
    const place = places.get(ref.id) ?? list.push(ref) - 1;
    places.set(ref.id, place);
    return place;
  };
}
