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

export type Account = Pick<UsageRow, "role" | "framework" | "agent">;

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

  tally({ role, framework, agent }: Account, hourMs: number): Tally {
    const key = `${hourMs / HOUR_MS}/${framework.id}/${agent?.id ?? ""}/${role}`;
    let cell = this.#cells.get(key);
    if (cell === undefined) {
      cell = { hourMs, role, framework, agent, tally: {} };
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
  ])[];
}

export function packCells(given: readonly Cell[]): PackedCells {
  const frameworks: FrameworkRef[] = [];
  const agents: AgentRef[] = [];
  const [placeFramework, placeAgent] = [placerIn(frameworks), placerIn(agents)];
  const cells = given.map(
    ({ hourMs, role, framework, agent, tally }) =>
      [
        hourMs / HOUR_MS,
        role,
        placeFramework(framework),
        agent ? placeAgent(agent) : -1,
        tally,
      ] as const,
  );
  return { frameworks, agents, cells };
}

export function unpackCells({ frameworks, agents, cells }: PackedCells): readonly Cell[] {
  return cells.map(([hour, role, framework, agent, tally]) => ({
    hourMs: hour * HOUR_MS,
    role,
    framework: defined(frameworks[framework], "a cell's framework is listed"),
    agent: agents[agent],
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
