/**
 * The children of one node: all of them by name, and the active ones in the policy's order. Only
 * `settle` reorders them, so a walk is not disturbed by the offers that it leads to.
 */
import { assert } from "../../../std/assert.ts";
import { withRoom } from "../arrays.ts";
import type { Compare } from "../policy.ts";
import type { TreeColumns } from "./columns.ts";

/** Up to this many changed nodes are always moved one by one instead of sorting all. */
const MOVED_AT_LEAST = 4;

export class Siblings {
  readonly byName = new Map<string, number>();
  /** Sorted by name; the index is the rank. */
  readonly named: number[] = [];
  readonly #names: string[] = [];
  /** The first `count` elements are the active nodes, best first. */
  ordered = new Int32Array(4);
  count = 0;
  /** The first `#changes` elements have changed since the last `settle`. */
  readonly #changed: number[] = [];
  #changes = 0;
  #totalVersion = -1;
  /** The share of an only child is not computed. */
  #isAlone = false;

  add(columns: TreeColumns, name: string, node: number): void {
    assert(!this.byName.has(name), `${name} is added once`);
    if (this.#isAlone) this.forgetOrder();
    const at = this.#placeOf(name);
    this.byName.set(name, node);
    this.named.splice(at, 0, node);
    this.#names.splice(at, 0, name);
    this.#rankFrom(columns, at);
  }

  remove(columns: TreeColumns, name: string, node: number): void {
    const at = this.#placeOf(name);
    assert(this.named[at] === node, `${name} is where its name belongs`);
    this.byName.delete(name);
    this.named.splice(at, 1);
    this.#names.splice(at, 1);
    this.#rankFrom(columns, at);
    // The number will be reused, so leave no reference to it.
    this.#takeOut(node);
    const changed = this.#changed.indexOf(node);
    if (changed < 0 || changed >= this.#changes) return;
    this.#changed.splice(changed, 1);
    this.#changes--;
  }

  noteChange(columns: TreeColumns, node: number): void {
    if (columns.isChanged[node] === 1) return;
    columns.isChanged[node] = 1;
    this.#changed[this.#changes++] = node;
  }

  /** Makes the next `settle` sort all nodes. */
  forgetOrder(): void {
    this.#totalVersion = -1;
  }

  /** Sorted by name. */
  active(columns: TreeColumns): number[] {
    return this.named.filter((node) => (columns.active[node] ?? 0) > 0);
  }

  isSettled(totalVersion: number): boolean {
    return this.#changes === 0 && this.#totalVersion === totalVersion;
  }

  /** Moves the changed nodes into place, or sorts all if the cluster's total has changed. */
  settle(by: SettleBy): void {
    const isSameTotal = this.#totalVersion === by.totalVersion;
    // Moving a node shifts all nodes behind it.
    const isFew = this.#changes <= Math.max(MOVED_AT_LEAST, this.count >> 3);
    this.#isAlone = this.named.length === 1;
    if (this.#isAlone) this.#putAlone(by);
    else if (!isSameTotal || !isFew) this.#sort(by);
    else if (this.#changes > 1 || !this.#moveBack(by, this.#changed[0] ?? 0)) this.#move(by);
    for (let at = 0; at < this.#changes; at++) by.columns.isChanged[this.#changed[at] ?? 0] = 0;
    this.#changes = 0;
    this.#totalVersion = by.totalVersion;
  }

  #putAlone({ columns }: SettleBy): void {
    const node = this.named[0] ?? 0;
    this.ordered[0] = node;
    this.count = (columns.active[node] ?? 0) > 0 ? 1 : 0;
  }

  /** The fast path after an offer: one node moves towards the end. False if that is not so. */
  #moveBack({ columns, compare, measure }: SettleBy, node: number): boolean {
    const { ordered } = this;
    let at = 0;
    while (at < this.count && ordered[at] !== node) at++;
    if (at === this.count || (columns.active[node] ?? 0) === 0) return false;
    measure(node);
    if (at > 0 && compare(columns, node, ordered[at - 1] ?? 0) < 0) return false;
    let high = this.count - 1;
    // Among clients that take turns, the one just served becomes the last.
    let low = compare(columns, ordered[high] ?? 0, node) < 0 ? high : at;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (compare(columns, ordered[middle] ?? 0, node) < 0) low = middle;
      else high = middle - 1;
    }
    ordered.copyWithin(at, at + 1, low + 1);
    ordered[low] = node;
    return true;
  }

  #move(by: SettleBy): void {
    const { columns } = by;
    const changed = this.#changed.slice(0, this.#changes);
    for (const node of changed) this.#takeOut(node);
    for (const node of changed) {
      if ((columns.active[node] ?? 0) === 0) continue;
      by.measure(node);
      this.#putIn(by, node);
    }
  }

  #sort(by: SettleBy): void {
    const { columns } = by;
    const active = this.active(columns);
    for (const node of active) by.measure(node);
    this.ordered = withRoom(this.ordered, active.length);
    this.ordered.set(active);
    this.count = active.length;
    this.ordered.subarray(0, this.count).sort((a, b) => by.compare(columns, a, b));
  }

  #takeOut(node: number): void {
    const at = this.ordered.indexOf(node);
    if (at < 0 || at >= this.count) return;
    this.ordered.copyWithin(at, at + 1, this.count);
    this.count--;
  }

  #putIn({ columns, compare }: SettleBy, node: number): void {
    let [low, high] = [0, this.count];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compare(columns, this.ordered[middle] ?? 0, node) < 0) low = middle + 1;
      else high = middle;
    }
    this.ordered = withRoom(this.ordered, this.count + 1);
    this.ordered.copyWithin(low + 1, low, this.count);
    this.ordered[low] = node;
    this.count++;
  }

  #placeOf(name: string): number {
    let [low, high] = [0, this.#names.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#names[middle] ?? "") < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #rankFrom(columns: TreeColumns, at: number): void {
    for (let rank = at; rank < this.named.length; rank++) {
      columns.rank[this.named[rank] ?? 0] = rank;
    }
  }
}

export interface SettleBy {
  readonly columns: TreeColumns;
  readonly compare: Compare;
  /** Rises with every change of the total. */
  totalVersion: number;
  /** Brings the share of a node up to date. */
  readonly measure: (node: number) => void;
}
