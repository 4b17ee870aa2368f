/**
 * The entries as checkpoints left them, with neighbours packed into one cell.
 *
 * 1. A page holds the entries from its cell's number up to the next cell's, and is never empty.
 * 2. A cell that is not a pack is a page of one entry. Formats 1 to 7 have only those, so their
 *    migration copies nothing.
 */

import { defined } from "../../std/assert.ts";
import { type Cells, type Entry, HIGHEST, LOWEST, type StoreTable } from "./cells.ts";
import type { Write } from "./overlay.ts";
import { isPack, pack, unpack, weightOf } from "./pack.ts";

export interface Extent {
  /** Undefined for the numbers below a table's first page. */
  readonly cell: number | undefined;
  readonly first: number;
  readonly last: number;
}

export interface Page extends Extent {
  /** In order. */
  readonly entries: ReadonlyMap<number, string>;
}

interface CachedPage extends Page {
  readonly weight: number;
}

/** Only a page with a very long entry is heavier. */
const CACHED_WEIGHT = 600_000;
/** Tasks that end together lie in a few pages. Other tables are mostly read in order. */
const CACHED_PAGES: { readonly [T in StoreTable]?: number } = { taskBody: 8 };

export class Pages {
  readonly #cells: Cells;
  /** The latest first. Together they weigh `CACHED_WEIGHT` at most. */
  readonly #cached = new Map<StoreTable, readonly CachedPage[]>();

  constructor(cells: Cells) {
    this.#cells = cells;
  }

  extentAt(table: StoreTable, number: number): Extent {
    const { at, next } = this.#cells.around(table, number);
    return { cell: at, first: at ?? LOWEST, last: next === undefined ? HIGHEST : next - 1 };
  }

  /** The page that has this entry, or would have it. */
  at(table: StoreTable, number: number): Page {
    const cached = this.#cached.get(table) ?? [];
    for (const page of cached) if (page.first <= number && number <= page.last) return page;
    const extent = this.extentAt(table, number);
    const { cell } = extent;
    const entries =
      cell === undefined
        ? []
        : entriesIn([cell, defined(this.#cells.get(table, cell), "a page has its cell")]);
    const page = { ...extent, entries: new Map(entries), weight: weightOfAll(entries) };
    const kept = [page, ...cached].slice(0, CACHED_PAGES[table] ?? 1);
    while (kept.reduce((sum, { weight }) => sum + weight, 0) > CACHED_WEIGHT) kept.pop();
    if (kept.length > 0) this.#cached.set(table, kept);
    return page;
  }

  *all(table: StoreTable): Generator<Entry> {
    for (const cell of this.#cells.all(table)) yield* entriesIn(cell);
  }

  /** Replaces adjacent pages by pages of about `pageWeight` at most. */
  replace(
    table: StoreTable,
    old: readonly Extent[],
    entries: readonly Entry[],
    pageWeight: number,
  ): void {
    this.#cached.delete(table);
    const unused = new Set(old.map(({ cell }) => cell));
    for (const [at, page] of splitEvenly(entries, pageWeight).entries()) {
      const head = page.map(([number]) => number);
      // Moving the first page to another cell would cost a second row.
      const cell = (at === 0 ? old[0]?.cell : undefined) ?? defined(head[0], "a page has entries");
      this.#cells.put(table, cell, pack({ head, texts: page.map(([, text]) => text) }));
      unused.delete(cell);
    }
    for (const cell of unused) if (cell !== undefined) this.#cells.delete(table, cell);
  }

  clear(table: StoreTable): void {
    this.#cached.delete(table);
    this.#cells.clear(table);
  }
}

/** A page's entries after these writes, in order. */
export function withWrites(page: Page, writes: Iterable<Write>): Entry[] {
  const entries = new Map(page.entries);
  for (const { number, after } of writes) {
    if (after === undefined) entries.delete(number);
    else entries.set(number, after);
  }
  return [...entries].sort((one, other) => one[0] - other[0]);
}

export function weightOfAll(entries: Iterable<Entry>): number {
  let weight = 0;
  for (const entry of entries) weight += weightOf(entry[1]);
  return weight;
}

function entriesIn(cell: Entry): readonly Entry[] {
  if (!isPack(cell[1])) return [cell];
  const { head, texts } = unpack<readonly number[]>(cell[1]);
  return head.map((number, at) => [number, defined(texts[at], "a page's entry has a text")]);
}

/** Filling each page to the brim would split off a tiny one whenever an entry grows. */
function splitEvenly(entries: readonly Entry[], most: number): Entry[][] {
  const total = weightOfAll(entries);
  const share = total / Math.ceil(total / most);
  const pages = new Map<number, Entry[]>();
  let before = 0;
  for (const entry of entries) {
    const weight = weightOf(entry[1]);
    const at = Math.floor((before + weight / 2) / share);
    const page = pages.get(at) ?? [];
    page.push(entry);
    pages.set(at, page);
    before += weight;
  }
  return [...pages.values()];
}
