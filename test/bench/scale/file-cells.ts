/** Cells whose texts are in a file, so that the heap holds what it would above SQLite. */
import { readSync, writeSync } from "node:fs";
import { MemoryCells } from "../../../agent/testing/hosts/cells.ts";
import type { Cells, CellTable, Entry } from "../../../worker/durable/store/cells.ts";

export class FileCells implements Cells {
  /** The offset and length of each text. */
  readonly #places = new MemoryCells();
  readonly #file: number;
  #end = 0;
  readonly around = this.#places.around.bind(this.#places);
  readonly delete = this.#places.delete.bind(this.#places);
  readonly clear = this.#places.clear.bind(this.#places);
  readonly transaction = this.#places.transaction.bind(this.#places);

  constructor(file: number) {
    this.#file = file;
  }

  get(table: CellTable, number: number): string | undefined {
    const place = this.#places.get(table, number);
    return place && this.#read(place);
  }

  *all(table: CellTable): Generator<Entry> {
    for (const [number, place] of this.#places.all(table)) yield [number, this.#read(place)];
  }

  put(table: CellTable, number: number, text: string): void {
    const length = writeSync(this.#file, text, this.#end);
    this.#places.put(table, number, JSON.stringify([this.#end, length]));
    this.#end += length;
  }

  #read(place: string): string {
    const [offset, length]: [number, number] = JSON.parse(place);
    const bytes = Buffer.allocUnsafe(length);
    readSync(this.#file, bytes, 0, length, offset);
    return bytes.toString();
  }
}
