/**
 * Which of a person's runs ask for machines first. A person's limit caps the machines for all
 * their runs together, and the first run in the queue may fit no fleet, so the sizes take turns.
 */

import { least } from "../../../std/least.ts";
import { MINUTE_MS } from "../../../std/periods.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import type { Row, Table } from "../../../std/table.ts";
import { shapeOf } from "../../core/pending.ts";
import type { Tables } from "../../core/tables.ts";
import { personKey } from "./people.ts";
import type { RunRow } from "./rows.ts";
import { groupBy } from "./turns.ts";

/** As long as a fleet's machine may take to join by default. */
const TURN_MS = 10 * MINUTE_MS;
/** Keeps a row small. Further sizes follow in the order of the queue. */
const SIZES_MAX = 16;

interface SizeTurn {
  readonly size: string;
  readonly leftMs: number;
}

/** Stored, because the framework may sleep for a whole turn. */
interface TurnsRow extends Row {
  readonly person: string;
  /** The first has been running since `sinceMs`. */
  readonly turns: readonly SizeTurn[];
  readonly sinceMs: number;
  /** That of the person's first run. */
  readonly priority: number;
}

export class SizeTurns {
  readonly #tables: Tables;
  readonly #rows: Table<TurnsRow>;

  constructor(tables: Tables) {
    this.#tables = tables;
    this.#rows = tables.open<TurnsRow>("size_turn", ({ person }) => person);
  }

  /**
   * Returns each person's runs, with the current size first. `runs`: all that take turns, in launch
   * order. The turns of other people end.
   */
  advance(runs: readonly RunRow[], nowMs: number): readonly (readonly RunRow[])[] {
    const people = groupBy(runs, personKey);
    for (const { person } of this.#rows.rows()) if (!people.has(person)) this.#rows.delete(person);
    return Array.from(people, ([person, own]) => {
      const bySize = groupBy(own, sizeKeyOf);
      const sizes = [...bySize.keys()];
      const queue = { sizes: sizes.slice(0, SIZES_MAX), priority: own[0]?.priority ?? 0 };
      const inTurn = this.#advancePerson(person, queue, nowMs);
      return [...inTurn, ...sizes.slice(SIZES_MAX)].flatMap((size) => bySize.get(size) ?? []);
    });
  }

  nextDueMs(): number | undefined {
    return least(this.#rows.rows().map(({ turns: [it], sinceMs }) => it && sinceMs + it.leftMs));
  }

  #advancePerson(
    person: string,
    { sizes, priority }: { readonly sizes: readonly string[]; readonly priority: number },
    nowMs: number,
  ): readonly string[] {
    if (sizes.length === 1) {
      this.#rows.delete(person);
      return sizes;
    }
    const row = this.#rows.get(person);
    const urgent = row && priority > row.priority ? sizes[0] : undefined;
    const turns = nextTurns(row?.turns ?? [], { sizes, urgent }, nowMs - (row?.sinceMs ?? nowMs));
    const order = turns.map(({ size }) => size);
    const isDue = row === undefined || nowMs - row.sinceMs >= (row.turns[0]?.leftMs ?? 0);
    const before = row?.turns.map(({ size }) => size);
    if (isDue || priority !== row.priority || !isSameJson(order, before)) {
      const seq = row?.seq ?? this.#tables.newSeq();
      this.#rows.put({ seq, person, turns, sinceMs: nowMs, priority });
    }
    return order;
  }
}

/**
 * A new size waits for its turn, but interrupts the current one if it is first in the queue. So
 * does the `urgent` size, which has got a run with a higher priority.
 */
function nextTurns(
  turns: readonly SizeTurn[],
  { sizes, urgent }: { readonly sizes: readonly string[]; readonly urgent: string | undefined },
  passedMs: number,
): readonly SizeTurn[] {
  const whole = (size: string): SizeTurn => ({ size, leftMs: TURN_MS });
  const old = turns
    .map((turn, at) => (at === 0 ? { ...turn, leftMs: turn.leftMs - passedMs } : turn))
    .filter(({ size }) => sizes.includes(size))
    .sort((a, b) => Number(b.size === urgent) - Number(a.size === urgent));
  const added = sizes.filter((size) => !old.some((it) => it.size === size)).map(whole);
  return [
    ...added.filter(({ size }) => size === sizes[0]),
    ...old.filter(({ leftMs }) => leftMs > 0),
    ...added.filter(({ size }) => size !== sizes[0]),
    ...old.filter(({ leftMs }) => leftMs <= 0).map(({ size }) => whole(size)),
  ];
}

function sizeKeyOf({ gang, instances, needs }: RunRow): string {
  return `${gang && instances} ${shapeOf(needs)}`;
}
