/**
 * A checkpoint goes once through the overlay, by table and number, a portion with each commit. It
 * moves each write into its page, or logs it again if the page has too few changes to be worth a
 * billed row. Either way the log from before the checkpoint is no longer needed for that write.
 */

import { textHash } from "../../std/text-hash.ts";
import type { StoreBounds } from "./bounds.ts";
import { type Entry, HIGHEST, LOWEST, type StoreTable } from "./cells.ts";
import type { Overlay, Write } from "./overlay.ts";
import { weightOf } from "./pack.ts";
import { type Page, type Pages, weightOfAll, withWrites } from "./pages.ts";

/** Stored with each commit, so a master that restarts all the time still finishes it. */
export interface Checkpoint {
  /** What it may log again. Deletes take little memory, and tasks end all over a table. */
  readonly keeps: "WRITES" | "DELETES" | "NOTHING";
  /** Where it goes on. */
  readonly table: StoreTable | "";
  readonly number: number;
}

interface Parts {
  readonly pages: Pages;
  readonly overlay: Overlay;
  readonly bounds: StoreBounds;
  readonly epoch: number;
  /** The commit that does this portion. */
  readonly commit: Overlay;
}

/** The writes up to `last` are dealt with, at a cost of `work`, which is a weight. */
interface Step {
  readonly last: number;
  readonly work: number;
}

/** A look-up takes time even if the page is tiny or is not read. */
const LOOKUPS_PER_PORTION = 100;
/** Of new entries in one step. The next step rewrites the last of these pages. */
const PAGES_PER_STEP = 4;

export function newCheckpoint(overlay: Overlay, bounds: StoreBounds): Checkpoint {
  const start = { table: "", number: LOWEST } as const;
  if (overlay.size * weightOf(undefined) > bounds.overlay / 2)
    return { ...start, keeps: "NOTHING" };
  return { ...start, keeps: overlay.weight > bounds.overlay ? "DELETES" : "WRITES" };
}

/** Does about `budget` of work. Returns what is left, or undefined at the end. */
export function advance(parts: Parts, from: Checkpoint, budget: number): Checkpoint | undefined {
  const { overlay } = parts;
  const { keeps } = from;
  let work = 0;
  for (const table of overlay.tables().filter((name) => name >= from.table)) {
    let [write] = overlay.range(table, table === from.table ? from.number : LOWEST, HIGHEST);
    while (write !== undefined) {
      if (work >= budget) return { keeps, table, number: write.number };
      const step = logAgain(parts, from, write) ?? writePages(parts, write);
      work += step.work;
      [write] = overlay.range(table, step.last + 1, HIGHEST);
    }
  }
  return undefined;
}

/** Does nothing if the page is worth writing. */
function logAgain(parts: Parts, { keeps }: Checkpoint, { table, number }: Write): Step | undefined {
  if (keeps === "NOTHING") return undefined;
  const { pages, overlay, bounds, epoch, commit } = parts;
  const layout = bounds.layoutOf(table);
  const { first, last } = pages.extentAt(table, number);
  // Pages fall due in different epochs, so that no checkpoint has to write them all.
  if ((textHash(String(first)) + epoch) % bounds.dueEvery === 0) return undefined;
  const { writes, weight } = take(overlay.range(table, number, last), layout.page / 2);
  if (writes.length >= layout.changes || weight >= layout.page / 2) return undefined;
  if (keeps === "DELETES" && writes.some(({ isDelete }) => !isDelete)) return undefined;
  for (const write of writes) commit.set(write);
  return { last, work: weight + bounds.portion / LOOKUPS_PER_PORTION };
}

/** Rewrites the write's page. While that is small, it takes in following pages with changes. */
function writePages({ pages, overlay, bounds }: Parts, { table, number }: Write): Step {
  const pageWeight = bounds.layoutOf(table).page;
  const old: Page[] = [];
  const entries: Entry[] = [];
  let [last, work] = [number - 1, 0];
  for (;;) {
    const page = pages.at(table, last + 1);
    const waiting = overlay.range(table, last + 1, page.last);
    const { writes, weight, cutAt } = take(waiting, pageWeight * PAGES_PER_STEP);
    for (const write of writes) overlay.drop(write);
    last = cutAt ?? page.last;
    work += weight + weightOfAll(page.entries) + bounds.portion / LOOKUPS_PER_PORTION;
    // Entries that came and went since the last checkpoint end here.
    if (writes.every((write) => write.after === page.entries.get(write.number))) break;
    old.push(page);
    entries.push(...withWrites(page, writes));
    const isSmall = weightOfAll(entries) < pageWeight / 2;
    if (!isSmall || cutAt !== undefined || last === HIGHEST || work >= bounds.portion) break;
  }
  pages.replace(table, old, entries, pageWeight);
  return { last, work };
}

/** The first writes, until they weigh `enough`. Then `cutAt` is the number of the last one. */
function take(waiting: Iterable<Write>, enough: number) {
  const writes: Write[] = [];
  let weight = 0;
  for (const write of waiting) {
    writes.push(write);
    weight += write.weight;
    if (weight >= enough) return { writes, weight, cutAt: write.number };
  }
  return { writes, weight, cutAt: undefined };
}
