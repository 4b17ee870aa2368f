/**
 * A decaying average of each person's use, while the master's offers name a half-life.
 *
 * 1. Use is constant between two changes, so a row is written only when it changes, and the average
 *    at any later time follows from the row. No timer is needed.
 * 2. Without a half-life there are no rows.
 */

import type { Row, Table } from "../../../std/table.ts";
import type { Owned } from "../../core/rights.ts";
import type { Tables } from "../../core/tables.ts";
import { type People, personKey } from "./people.ts";

/** An idle person is forgotten below this average, in thousandths of a CPU. */
const NEGLIGIBLE = 1;
/** Anyone can make up users, so only the idle people with the highest averages are kept. */
export const IDLE_PEOPLE_MAX = 1_000;
const KEY = "half_life";

interface HalfLifeRow extends Row {
  readonly seconds: number;
}

/** In thousandths of a CPU. */
interface PastUseRow extends Row, Owned {
  readonly atMs: number;
  /** At `atMs`. */
  readonly average: number;
  /** Since `atMs`. */
  readonly use: number;
}

export class PastUse {
  readonly #tables: Tables;
  readonly #people: People;
  readonly #halfLife: Table<HalfLifeRow>;
  readonly #rows: Table<PastUseRow>;

  constructor(tables: Tables, people: People) {
    this.#tables = tables;
    this.#people = people;
    this.#halfLife = tables.open<HalfLifeRow>(KEY, () => KEY);
    this.#rows = tables.open<PastUseRow>("past_use", personKey);
  }

  get halfLifeSeconds(): number | undefined {
    return this.#halfLife.get(KEY)?.seconds;
  }

  /** Includes the people who have no live runs any more. */
  remembered(): readonly Owned[] {
    return this.#rows.rows();
  }

  /** In thousandths of a CPU. */
  averageOf(key: string, nowMs: number): number {
    const [row, seconds] = [this.#rows.get(key), this.halfLifeSeconds];
    if (row === undefined || seconds === undefined) return 0;
    const kept = 2 ** (-Math.max(0, nowMs - row.atMs) / (1_000 * seconds));
    return row.average * kept + row.use * (1 - kept);
  }

  setHalfLife(seconds: number | undefined, nowMs: number): void {
    if (seconds === this.halfLifeSeconds) return;
    // The time until now counts with the old half-life.
    for (const row of this.#rows.rows()) {
      if (seconds === undefined) this.#rows.delete(personKey(row));
      else this.#rows.put({ ...row, average: this.averageOf(personKey(row), nowMs), atMs: nowMs });
    }
    if (seconds === undefined) this.#halfLife.delete(KEY);
    else this.#halfLife.put({ seq: 0, seconds });
    for (const { key } of this.#people.values()) this.#people.changed.add(key);
  }

  /** Call this at the end of each step. */
  record(nowMs: number): void {
    const { changed } = this.#people;
    const sizeBefore = this.#rows.size;
    if (this.halfLifeSeconds !== undefined) for (const key of changed) this.#recordOne(key, nowMs);
    changed.clear();
    if (this.#rows.size > sizeBefore) this.#forgetIdle(nowMs);
  }

  #recordOne(key: string, nowMs: number): void {
    const [row, person] = [this.#rows.get(key), this.#people.get(key)];
    const [known, use] = [row ?? person, person?.use ?? 0];
    if (known === undefined || use === (row?.use ?? 0)) return;
    const { role, owner, user } = known;
    const [seq, average] = [row?.seq ?? this.#tables.newSeq(), this.averageOf(key, nowMs)];
    this.#rows.put({ seq, role, owner, user, atMs: nowMs, average, use });
  }

  #forgetIdle(nowMs: number): void {
    const idle = this.#rows
      .rows()
      .filter(({ use }) => use === 0)
      .map((row) => ({ key: personKey(row), average: this.averageOf(personKey(row), nowMs) }))
      .sort((a, b) => b.average - a.average);
    for (const [rank, { key, average }] of idle.entries())
      if (average < NEGLIGIBLE || rank >= IDLE_PEOPLE_MAX) this.#rows.delete(key);
  }
}
