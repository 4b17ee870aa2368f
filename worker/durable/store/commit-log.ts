/**
 * The log of commits. An epoch lasts from the start of one checkpoint to the start of the next.
 *
 * 1. The tail is the current epoch and, until its checkpoint ends, the one before.
 * 2. Even and odd epochs each have a lane of cells, which they overwrite from its start. Deleting
 *    old commits instead would double the bill.
 * 3. A write holds the whole entry, so replaying it over a page that already has it is harmless.
 */

import { assert } from "../../std/assert.ts";
import type { StoreBounds } from "./bounds.ts";
import type { Cells, StoreTable } from "./cells.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { type Overlay, Write } from "./overlay.ts";
import { detached, type Pack, pack, unpack } from "./pack.ts";

export interface Progress {
  readonly epoch: number;
  /** Of the epoch's commits, without what its checkpoint has logged again. */
  readonly weight: number;
  readonly checkpoint?: Checkpoint;
}

interface Head {
  readonly progress: Progress;
  /** This table was emptied. */
  readonly cleared?: StoreTable;
  readonly keys: readonly (readonly [table: StoreTable, number: number])[];
}

const LANES = 2;
const LANE_CELLS = 1_000_000_000;

export class CommitLog {
  readonly #cells: Cells;
  #nextCell = 0;
  /** As of the last commit. */
  progress: Progress = { epoch: 0, weight: 0 };

  /** Replays the tail into `overlay`. Throws if it finds the tail damaged. */
  constructor(cells: Cells, overlay: Overlay) {
    this.#cells = cells;
    const epochs = [0, 1].map((lane) => this.#read(firstCellOf(lane))?.head.progress.epoch ?? -1);
    const epoch = Math.max(0, ...epochs);
    assert(epochs.includes(epoch - 1), "the store's log has the start of both its lanes");
    this.#replay(epoch, overlay);
    if (this.progress.checkpoint === undefined) return;
    // Only the last commit says that the earlier epoch counts, and that one must come first.
    this.#replay(epoch - 1, overlay);
    this.#replay(epoch, overlay);
  }

  get isEmpty(): boolean {
    return this.#nextCell === 0;
  }

  /** Call it in a transaction: a commit above `logCell` takes several cells. */
  append(progress: Progress, commit: Overlay, bounds: StoreBounds): void {
    if (progress.epoch !== this.progress.epoch) this.#changeLane(bounds);
    this.progress = progress;
    const writes: Write[] = [];
    let weight = 0;
    for (const write of commit.tables().flatMap((table) => [...commit.of(table)])) {
      if (weight > 0 && weight + write.weight > bounds.logCell) {
        this.#putWrites(writes.splice(0));
        weight = 0;
      }
      writes.push(write);
      weight += write.weight;
    }
    this.#putWrites(writes);
  }

  appendClear(cleared: StoreTable): void {
    this.#put({ head: { progress: this.progress, cleared, keys: [] }, texts: [] });
  }

  #putWrites(writes: readonly Write[]): void {
    const keys = writes.map(({ table, number }) => [table, number] as const);
    this.#put({ head: { progress: this.progress, keys }, texts: writes.map(({ after }) => after) });
    for (const write of writes) write.dropRowText();
  }

  #put(cell: Pack<Head>): void {
    this.#cells.put("log", this.#nextCell++, pack(cell));
  }

  /**
   * What a longer epoch has left in this lane might never be overwritten, so it is deleted, but
   * only as often as a page falls due: after the short epochs of a burst, the cells are reused.
   */
  #changeLane({ dueEvery }: StoreBounds): void {
    const { epoch } = this.progress;
    if (epoch % dueEvery < LANES) {
      for (let cell = this.#lastCellOf(epoch); cell >= this.#nextCell; cell--)
        this.#cells.delete("log", cell);
    }
    this.#nextCell = firstCellOf(epoch + 1);
  }

  #replay(epoch: number, overlay: Overlay): void {
    const last = this.#lastCellOf(epoch);
    for (this.#nextCell = firstCellOf(epoch); this.#nextCell <= last; this.#nextCell++) {
      const cell = this.#read(this.#nextCell);
      assert(cell !== undefined, "the store's log has no holes");
      const { progress, cleared, keys } = cell.head;
      if (progress.epoch !== epoch) return;
      this.progress = progress;
      if (cleared !== undefined) overlay.dropTable(cleared);
      for (const [at, [table, number]] of keys.entries()) {
        const text = cell.texts[at];
        overlay.set(new Write(table, number, text && detached(text)));
      }
    }
  }

  #lastCellOf(epoch: number): number {
    return this.#cells.around("log", firstCellOf(epoch) + LANE_CELLS - 1).at ?? -1;
  }

  #read(cell: number): Pack<Head> | undefined {
    const text = this.#cells.get("log", cell);
    return text === undefined ? undefined : unpack(text);
  }
}

function firstCellOf(epoch: number): number {
  return (epoch % LANES) * LANE_CELLS;
}
