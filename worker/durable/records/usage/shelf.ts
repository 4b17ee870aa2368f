/** The settled usage that stays in the object: a text per batch, of which the oldest go. */
import type { ColdReader } from "../../../core/state/cold.ts";
import { HOUR_MS } from "../../../std/periods.ts";
import type { FollowedTurn } from "../follower.ts";
import { type Cell, type PackedCells, packCells, unpackCells } from "./sheet.ts";

/** Characters of one shelf. A query may have to read them all. */
export const SHELF_LENGTH = 32_000_000;

export interface Shelf {
  /** The numbers of its texts. */
  first: number;
  next: number;
  length: number;
  /** From this hour on, and after this batch, it has everything. */
  wholeFromMs: number;
  droppedBatch: number;
}

export interface ShelvedBatch {
  readonly batch: number;
  readonly book: number;
  readonly cells: readonly Cell[];
}

export function newShelf(first: number, wholeFromMs: number): Shelf {
  return { first, next: first, length: 0, wholeFromMs, droppedBatch: 0 };
}

export function shelve(
  shelf: Shelf,
  batch: ShelvedBatch,
  cold: ColdReader,
  write: FollowedTurn["write"],
): void {
  const text = JSON.stringify({ ...batch, ...packCells(batch.cells) });
  write("usage", shelf.next++, text);
  shelf.length += text.length;
  while (shelf.length > SHELF_LENGTH) {
    const oldest = cold.get("usage", shelf.first);
    // This turn has written the rest.
    if (oldest === undefined) return;
    const dropped = batchIn(oldest);
    write("usage", shelf.first++, undefined);
    shelf.length -= oldest.length;
    shelf.droppedBatch = dropped.batch;
    shelf.wholeFromMs = Math.max(
      shelf.wholeFromMs,
      ...dropped.cells.map(({ hourMs }) => hourMs + HOUR_MS),
    );
  }
}

/** Newest first. Turns may run meanwhile. */
export function* batchesOn(shelf: Shelf, cold: ColdReader): Generator<ShelvedBatch> {
  for (let number = shelf.next - 1; number >= shelf.first; number--) {
    const text = cold.get("usage", number);
    if (text !== undefined) yield batchIn(text);
  }
}

function batchIn(text: string): ShelvedBatch {
  const packed: Omit<ShelvedBatch, "cells"> & PackedCells = JSON.parse(text);
  return { batch: packed.batch, book: packed.book, cells: unpackCells(packed) };
}
