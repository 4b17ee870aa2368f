/** Building blocks for keeping agents, clients and amounts in typed arrays. */
import { defined } from "../../std/assert.ts";

export const NONE = -1;

/** Hands out small numbers. Reuses the last freed one first, so an undo restores the same slots. */
export class Slots {
  readonly #free: number[] = [];
  #end = 0;

  take(): number {
    return this.#free.pop() ?? this.#end++;
  }

  giveBack(slot: number): void {
    this.#free.push(slot);
  }

  /** All slots in use are below this. */
  get end(): number {
    return this.#end;
  }
}

type Numbers = Uint8Array | Int32Array | Float64Array;

/** The array itself if it has `wanted` elements, or else a longer copy. */
export function withRoom<A extends Numbers>(numbers: A, wanted: number): A {
  if (wanted <= numbers.length) return numbers;
  return grown(numbers, 2 ** Math.ceil(Math.log2(wanted)));
}

export function grown<A extends Numbers>(numbers: A, length: number): A {
  // The constructor of a typed array makes one of the same type.
  const longer = new (numbers.constructor as new (length: number) => A)(length);
  longer.set(numbers);
  return longer;
}

/** Tests bit `n` of the mask that begins at word `at`. */
export function hasBit(words: Int32Array, at: number, n: number): boolean {
  return (((words[at + (n >> 5)] ?? 0) >>> (n & 31)) & 1) === 1;
}

export function setBit(words: Int32Array, at: number, n: number): void {
  const word = at + (n >> 5);
  words[word] = (words[word] ?? 0) | (1 << (n & 31));
}

export function clearBit(words: Int32Array, at: number, n: number): void {
  const word = at + (n >> 5);
  words[word] = (words[word] ?? 0) & ~(1 << (n & 31));
}

export function putBit(words: Int32Array, n: number, isIn: boolean): void {
  if (isIn) setBit(words, 0, n);
  else clearBit(words, 0, n);
}

export const CPUS = 0;
export const MEM = 1;

/** Numbers the kinds of scalar resources as they appear. */
export class Kinds {
  readonly #numbers = new Map(Object.entries({ cpus: CPUS, mem: MEM }));
  readonly #names = [...this.#numbers.keys()];

  numberOf(name: string): number {
    const known = this.#numbers.get(name);
    if (known !== undefined) return known;
    const number = this.#names.length;
    this.#names.push(name);
    this.#numbers.set(name, number);
    return number;
  }

  nameOf(kind: number): string {
    return defined(this.#names[kind], `kind ${kind} has a name`);
  }

  get size(): number {
    return this.#names.length;
  }
}

export const COLUMNS_MAX = 16;

/** Thousandths by slot and kind. Kinds beyond the columns go into a map: they may be countless. */
export class Amounts {
  /** A slot's columns begin at `slot * stride`. */
  stride = 4;
  columns = new Float64Array(16 * 4);
  readonly #others = new Map<number, Map<number, number>>();

  get(slot: number, kind: number): number {
    if (kind < COLUMNS_MAX) {
      return kind < this.stride ? (this.columns[slot * this.stride + kind] ?? 0) : 0;
    }
    return this.#others.get(slot)?.get(kind) ?? 0;
  }

  set(slot: number, kind: number, thousandths: number): void {
    if (kind < COLUMNS_MAX) {
      if (kind >= this.stride) this.#widen(kind);
      const at = slot * this.stride + kind;
      if (at >= this.columns.length) this.reserve(slot);
      this.columns[at] = thousandths;
      return;
    }
    if (thousandths === 0 && !this.#others.has(slot)) return;
    const others = this.#others.get(slot) ?? new Map<number, number>();
    if (thousandths === 0) others.delete(kind);
    else others.set(kind, thousandths);
    if (others.size === 0) this.#others.delete(slot);
    else this.#others.set(slot, others);
  }

  reserve(slot: number): void {
    this.columns = withRoom(this.columns, (slot + 1) * this.stride);
  }

  /** Widens the columns to include the kind. */
  reach(kind: number): { readonly columns: Float64Array; readonly stride: number } {
    if (kind >= this.stride) this.#widen(kind);
    return this;
  }

  clear(slot: number): void {
    const begin = slot * this.stride;
    this.columns.fill(0, begin, begin + this.stride);
    this.#others.delete(slot);
  }

  isZero(slot: number): boolean {
    const begin = slot * this.stride;
    for (let at = begin; at < begin + this.stride; at++) {
      if ((this.columns[at] ?? 0) !== 0) return false;
    }
    return !this.#others.has(slot);
  }

  /** The slot's amounts that are not 0. */
  *entries(slot: number): Generator<readonly [kind: number, thousandths: number], void, undefined> {
    for (let kind = 0; kind < this.stride; kind++) {
      const thousandths = this.columns[slot * this.stride + kind] ?? 0;
      if (thousandths !== 0) yield [kind, thousandths];
    }
    yield* this.#others.get(slot) ?? [];
  }

  /** The slot's amounts of kinds without a column. */
  others(slot: number): ReadonlyMap<number, number> | undefined {
    return this.#others.size === 0 ? undefined : this.#others.get(slot);
  }

  #widen(kind: number): void {
    const [before, stride] = [this.columns, this.stride];
    while (this.stride <= kind) this.stride *= 2;
    const slots = Math.floor(before.length / stride);
    this.columns = new Float64Array(slots * this.stride);
    for (let slot = 0; slot < slots; slot++) {
      const row = before.subarray(slot * stride, (slot + 1) * stride);
      this.columns.set(row, slot * this.stride);
    }
  }
}
