/**
 * Which of a person's runs ask for machines first. A person's limit caps the machines for all
 * their runs together, and the first run in the queue may fit no fleet, so the sizes take turns.
 */

import { defined } from "../../../std/assert.ts";
import { least } from "../../../std/least.ts";
import { MINUTE_MS } from "../../../std/periods.ts";
import type { Row, Table } from "../../../std/table.ts";
import { shapeOf } from "../../core/pending.ts";
import type { Tables } from "../../core/tables.ts";
import { personKey } from "./people.ts";
import type { RunRow } from "./rows.ts";
import { groupBy } from "./turns.ts";

/** As long as a fleet's machine may take to join by default. */
const TURN_MS = 10 * MINUTE_MS;

/** Stored, because the framework may sleep for a whole turn. */
interface TurnRow extends Row {
  readonly person: string;
  /** The first size in the queue. When another takes its place, the turns begin again. */
  readonly first: string;
  readonly current: string;
  readonly untilMs: number;
}

export class SizeTurns {
  readonly #tables: Tables;
  readonly #rows: Table<TurnRow>;

  constructor(tables: Tables) {
    this.#tables = tables;
    this.#rows = tables.open<TurnRow>("size_turn", ({ person }) => person);
  }

  /** Takes all runs that share turns, in launch order. Returns each person's in the turn's order. */
  advance(runs: readonly RunRow[], nowMs: number): readonly (readonly RunRow[])[] {
    const people = groupBy(runs, personKey);
    for (const { person } of this.#rows.rows()) if (!people.has(person)) this.#rows.delete(person);
    return Array.from(people, ([person, own]) => {
      const bySize = groupBy(own, sizeOf);
      const groups = [...bySize.values()];
      const at = this.#advancePerson(person, [...bySize.keys()], nowMs);
      return [...groups.slice(at), ...groups.slice(0, at)].flat();
    });
  }

  nextDueMs(): number | undefined {
    return least(this.#rows.rows().map(({ untilMs }) => untilMs));
  }

  /** Returns the index of the size whose turn it is. */
  #advancePerson(person: string, sizes: readonly string[], nowMs: number): number {
    if (sizes.length === 1) {
      this.#rows.delete(person);
      return 0;
    }
    const first = defined(sizes[0], "a person has a run");
    const row = this.#rows.get(person);
    const last = row?.first === first ? sizes.indexOf(row.current) : -1;
    if (row && last >= 0 && nowMs < row.untilMs) return last;
    const next = (last + 1) % sizes.length;
    const current = defined(sizes[next], "the index is within the sizes");
    const seq = row?.seq ?? this.#tables.newSeq();
    this.#rows.put({ seq, person, first, current, untilMs: nowMs + TURN_MS });
    return next;
  }
}

function sizeOf({ gang, instances, needs }: RunRow): string {
  return `${gang && instances} ${shapeOf(needs)}`;
}
