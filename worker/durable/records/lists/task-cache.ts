/**
 * What searches have parsed of tasks. Turns do not maintain it: a cluster that nobody searches
 * pays nothing. What does not fit the memory budget is parsed again for each search.
 */

import type { TaskRow } from "../../../core/state/rows.ts";
import type { Cache, MemoryBudget } from "../../../runtime/memory.ts";
import type { StoredPack } from "../archive/shelves.ts";
import type { FollowedTurn, Follower } from "../follower.ts";
import type { Pairs } from "./list.ts";
import type { LatestStatus, TaskEntry } from "./task-entry.ts";

const IDLE_MS = 600_000;
/** Entries that went with their rows still count, so a full cache starts afresh after a while. */
const FULL_MS = 60_000;
const SLOT_BYTES = 50;

export class TaskCache implements Follower {
  readonly #memory: MemoryBudget;
  #parsed: Parsed | undefined;
  #beganMs = 0;
  #usedMs = 0;

  constructor(memory: MemoryBudget) {
    this.#memory = memory;
  }

  follow({ stamped }: FollowedTurn): void {
    if (stamped.nowMs - this.#usedMs > IDLE_MS) this.close();
  }

  open(nowMs: number): Parsed {
    this.#usedMs = nowMs;
    if (this.#parsed?.isFull && nowMs - this.#beganMs > FULL_MS) this.close();
    if (this.#parsed === undefined || this.#parsed.isCleared) {
      this.#parsed = new Parsed(this.#memory);
      this.#beganMs = nowMs;
    }
    return this.#parsed;
  }

  close(): void {
    if (this.#parsed !== undefined) this.#memory.clearCache(this.#parsed);
    this.#parsed = undefined;
  }
}

export class Parsed implements Cache {
  packs = new WeakMap<StoredPack, readonly TaskEntry[]>();
  statuses = new WeakMap<TaskRow, LatestStatus>();
  labels = new WeakMap<TaskRow, Pairs>();
  /** Of rows without `launchedMs`. */
  launches = new WeakMap<TaskRow, number>();
  /** How often something had to be parsed. */
  misses = 0;
  readonly #shared = new Map<string, unknown>();
  readonly #memory: MemoryBudget;
  isFull = false;
  /** Searches that are under way go on without it. */
  isCleared = false;

  constructor(memory: MemoryBudget) {
    this.#memory = memory;
  }

  clear(): void {
    this.isCleared = true;
    this.packs = new WeakMap();
    this.statuses = new WeakMap();
    this.labels = new WeakMap();
    this.launches = new WeakMap();
    this.#shared.clear();
  }

  /** `bytes`: the value's size without its shared parts. */
  keep<K extends object, V>(map: WeakMap<K, V>, key: K, value: V, bytes = 0): V {
    this.misses++;
    if (this.#reserve(bytes)) map.set(key, value);
    return value;
  }

  /** One object for all equal values. */
  shared<T extends object>(value: T): T {
    const text = JSON.stringify(value);
    // Equal texts mean equal values.
    const known = this.#shared.get(text) as T | undefined;
    if (known === undefined && this.#reserve(2 * text.length)) this.#shared.set(text, value);
    return known ?? value;
  }

  #reserve(bytes: number): boolean {
    this.isFull ||= this.isCleared || !this.#memory.growCache(this, bytes + SLOT_BYTES);
    return !this.isFull;
  }
}
