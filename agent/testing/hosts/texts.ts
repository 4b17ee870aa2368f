/** The disk of a built-in framework in memory. */

import type { KeyRange } from "../../../worker/frameworks/core/contract.ts";
import type { Texts } from "../../../worker/frameworks/host/texts.ts";
import type { Clock } from "./clock.ts";

/** Whether a transaction fails, how long it takes, and how many pending ones survive a reset. */
export interface TextFaults {
  failsWrite(): boolean;
  syncMs(): number;
  survivors(pending: number): number;
}

type Undo = readonly [space: string, key: string, before: string | undefined];

/** One instance's view. With faults, its transactions become durable late, in order, or never. */
export class MemoryTexts implements Texts {
  rowsWritten = 0;
  readonly #spaces = new Map<string, Map<string, string>>();
  /** The keys of each space that has been listed. */
  readonly #sorted = new Map<string, string[]>();
  readonly #faults: (TextFaults & { readonly clock: Clock }) | undefined;
  readonly #pending: Undo[][] = [];
  #open: Undo[] | undefined;
  #synced = Promise.resolve();
  #syncedMs = 0;

  constructor(faults?: TextFaults & { readonly clock: Clock }) {
    this.#faults = faults;
  }

  get(space: string, key: string): string | undefined {
    return this.#spaces.get(space)?.get(key);
  }

  set(space: string, key: string, text: string | undefined): void {
    if (this.#open === undefined) throw new Error(`${space} was written outside a transaction`);
    const before = this.get(space, key);
    if (before === text) return;
    this.#open.push([space, key, before]);
    this.#put([space, key, text]);
    this.rowsWritten++;
  }

  keys(space: string, { prefix = "", after, order, limit }: KeyRange): readonly string[] {
    const keys = this.#sorted.get(space) ?? [...(this.#spaces.get(space)?.keys() ?? [])].sort();
    this.#sorted.set(space, keys);
    const first = countWhile(keys, (key) => key < prefix);
    const end = countWhile(keys, (key) => key < prefix || key.startsWith(prefix));
    if (order === "DESCENDING") {
      const below = countWhile(keys, (key) => after === undefined || key < after);
      const to = Math.min(end, below);
      return keys.slice(Math.max(first, to - limit), to).reverse();
    }
    const passed = countWhile(keys, (key) => after !== undefined && key <= after);
    const from = Math.max(first, passed);
    return keys.slice(from, Math.min(end, from + limit));
  }

  values(space: string): Iterable<string> {
    return this.#spaces.get(space)?.values() ?? [];
  }

  spaces(): readonly string[] {
    return [...this.#spaces].flatMap(([space, texts]) => (texts.size > 0 ? space : [])).sort();
  }

  clear(space: string): void {
    for (const key of this.#spaces.get(space)?.keys() ?? []) this.set(space, key, undefined);
  }

  transaction<T>(run: () => T): T {
    const outer = this.#open;
    const undos = outer ?? [];
    const { length } = undos;
    this.#open = undos;
    try {
      const result = run();
      if (outer === undefined && undos.length > 0) this.#commit(undos);
      return result;
    } catch (error) {
      for (const undo of undos.splice(length).reverse()) this.#put(undo);
      throw error;
    } finally {
      this.#open = outer;
    }
  }

  sync(): Promise<void> {
    return this.#synced;
  }

  /** What the next instance finds if this one ends now. */
  survivor(): MemoryTexts {
    const next = new MemoryTexts(this.#faults);
    next.rowsWritten = this.rowsWritten;
    for (const [space, texts] of this.#spaces) next.#spaces.set(space, new Map(texts));
    for (const [space, keys] of this.#sorted) next.#sorted.set(space, [...keys]);
    const lost = this.#pending.slice(this.#faults?.survivors(this.#pending.length));
    for (const undo of lost.flat().reverse()) next.#put(undo);
    return next;
  }

  #commit(undos: Undo[]): void {
    if (this.#faults === undefined) return;
    const { clock, failsWrite, syncMs } = this.#faults;
    if (failsWrite()) throw new Error("injected write failure");
    this.#pending.push(undos);
    this.#syncedMs = Math.max(this.#syncedMs, clock.nowMs + syncMs());
    this.#synced = new Promise((resolve) => {
      clock.at(this.#syncedMs, () => {
        this.#pending.shift();
        resolve();
      });
    });
  }

  #put([space, key, text]: Undo): void {
    const texts = this.#spaces.get(space) ?? new Map<string, string>();
    this.#spaces.set(space, texts);
    const sorted = this.#sorted.get(space) ?? [];
    const at = countWhile(sorted, (each) => each < key);
    sorted.splice(at, texts.has(key) ? 1 : 0, ...(text === undefined ? [] : [key]));
    if (text === undefined) texts.delete(key);
    else texts.set(key, text);
  }
}

/** A binary search: `holds` is true for the first keys only. */
function countWhile(keys: readonly string[], holds: (key: string) => boolean): number {
  let [low, high] = [0, keys.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(keys[middle] ?? "")) low = middle + 1;
    else high = middle;
  }
  return low;
}
