/**
 * Tables of numbered texts that cost one cell a commit: pages, the log's tail, and an overlay with
 * the writes of that tail.
 *
 * 1. An entry is what the overlay says, or else what its page says.
 * 2. Every write goes into the log, even if the same transaction puts it into its page.
 * 3. The caller runs `commit` and `clear` in a transaction, and drops this object if that fails.
 */

import type { Excerpt } from "../../core/state/cold.ts";
import type { StoreBounds } from "./bounds.ts";
import { type Cells, type Entry, HIGHEST, LOWEST, type StoreTable } from "./cells.ts";
import { advance, newCheckpoint } from "./checkpoint.ts";
import { CommitLog, type Progress } from "./commit-log.ts";
import { Excerpts } from "./excerpts.ts";
import { Overlay, type Write } from "./overlay.ts";
import { detached } from "./pack.ts";
import { Pages, withWrites } from "./pages.ts";

export class Entries {
  readonly #bounds: StoreBounds;
  readonly #overlay = new Overlay();
  readonly #pages: Pages;
  readonly #log: CommitLog;
  #uncommitted = new Overlay();
  /** Of tasks' bodies. */
  #excerpts: Excerpts;

  constructor(cells: Cells, bounds: StoreBounds) {
    this.#bounds = bounds;
    this.#excerpts = new Excerpts(bounds.excerpts);
    this.#pages = new Pages(cells);
    this.#log = new CommitLog(cells, this.#overlay);
  }

  get hasUncommitted(): boolean {
    return this.#uncommitted.weight > 0;
  }

  get(table: StoreTable, number: number): string | undefined {
    const write = this.#overlay.get(table, number);
    if (write !== undefined) return write.after;
    const text = this.#pages.at(table, number).entries.get(number);
    return text && detached(text);
  }

  excerpt(number: number): string | undefined {
    return this.#excerpts.get(number);
  }

  /** The entries from `first` on, in order, up to `last` or the end of a page. */
  slice(table: StoreTable, first: number, last: number): { found: Entry[]; end: number } {
    const page = this.#pages.at(table, first);
    const end = Math.min(last, page.last);
    const entries = withWrites(page, this.#overlay.range(table, first, end));
    return { found: entries.filter(([number]) => first <= number && number <= end), end };
  }

  lastNumber(table: StoreTable): number | undefined {
    for (let last = HIGHEST; last >= LOWEST;) {
      const { first } = this.#pages.extentAt(table, last);
      const entry = this.slice(table, first, last).found.at(-1);
      if (entry !== undefined) return entry[0];
      last = first - 1;
    }
    return undefined;
  }

  /** In no order. The caller reads to the end, and writes nothing meanwhile. */
  *texts(table: StoreTable): Generator<string> {
    for (const [number, text] of this.#pages.all(table))
      if (this.#overlay.get(table, number) === undefined) yield text;
    for (const { after } of this.#overlay.of(table)) if (after !== undefined) yield after;
  }

  /** Reads see it at once. */
  write(write: Write, excerpt?: Excerpt): void {
    if (write.table === "taskBody") this.#excerpts.set(write.number, excerpt);
    this.#overlay.set(write);
    this.#uncommitted.set(write);
  }

  commit(): void {
    const [bounds, commit] = [this.#bounds, this.#uncommitted];
    this.#uncommitted = new Overlay();
    const added = commit.weight + bounds.commit;
    const { epoch, weight, checkpoint } = this.#progressWith(added);
    // The pace doubles with each quarter of the epoch, so no load outruns a checkpoint.
    const budget = bounds.portion + added * 2 ** (1 + (4 * weight) / bounds.epoch);
    const parts = { pages: this.#pages, overlay: this.#overlay, bounds, epoch, commit };
    const left = checkpoint && advance(parts, checkpoint, budget);
    this.#log.append({ epoch, weight, checkpoint: left }, commit, bounds);
  }

  clear(table: StoreTable): void {
    if (table === "taskBody") this.#excerpts = new Excerpts(this.#bounds.excerpts);
    this.#overlay.dropTable(table);
    this.#pages.clear(table);
    this.#log.appendClear(table);
  }

  #progressWith(added: number): Progress {
    const bounds = this.#bounds;
    const { progress, isEmpty } = this.#log;
    const weight = progress.weight + added;
    if (isEmpty || progress.checkpoint || weight < bounds.epoch) return { ...progress, weight };
    const checkpoint = newCheckpoint(this.#overlay, bounds);
    return { epoch: progress.epoch + 1, weight: added, checkpoint };
  }
}
