/** The numbers of the sorter's nodes, in arrays by node. */

import { Amounts, NONE, Slots, withRoom } from "../arrays.ts";
import { DEFAULT_ROLE_SETTINGS, type RoleSettings } from "../policy.ts";

export const ROOT = 0;

export class TreeColumns {
  readonly #slots = new Slots();
  /** NONE for the root. */
  parent = new Int32Array(16);
  /** The slot of a leaf's client; NONE for an inner node. */
  client = new Int32Array(16);
  /** The number of active clients at or below the node. */
  active = new Int32Array(16);
  /** Position among all siblings by name. */
  rank = new Int32Array(16);
  /** Dominant share when the node was last sorted. */
  share = new Float64Array(16);
  turns = new Float64Array(16);
  weight = new Float64Array(16);
  priority = new Float64Array(16);
  pastShare = new Float64Array(16);
  /** 1 if the node may have to move among its siblings. */
  isChanged = new Uint8Array(16);
  /** Thousandths that the clients below have. */
  readonly allocated = new Amounts();

  take(parent: number): number {
    const slot = this.#slots.take();
    if (slot >= this.parent.length) this.#grow(slot + 1);
    this.allocated.reserve(slot);
    this.parent[slot] = parent;
    this.client[slot] = NONE;
    this.setSettings(slot, DEFAULT_ROLE_SETTINGS);
    return slot;
  }

  giveBack(slot: number): void {
    this.active[slot] = 0;
    this.share[slot] = 0;
    this.turns[slot] = 0;
    this.isChanged[slot] = 0;
    this.allocated.clear(slot);
    this.#slots.giveBack(slot);
  }

  setSettings(slot: number, { weight, priority, pastShare = 0 }: RoleSettings): void {
    this.weight[slot] = weight;
    this.priority[slot] = priority;
    this.pastShare[slot] = pastShare;
  }

  #grow(length: number): void {
    this.parent = withRoom(this.parent, length);
    this.client = withRoom(this.client, length);
    this.active = withRoom(this.active, length);
    this.rank = withRoom(this.rank, length);
    this.share = withRoom(this.share, length);
    this.turns = withRoom(this.turns, length);
    this.weight = withRoom(this.weight, length);
    this.priority = withRoom(this.priority, length);
    this.pastShare = withRoom(this.pastShare, length);
    this.isChanged = withRoom(this.isChanged, length);
  }
}
