/** The tables of one core: they share a sequence, and collect the Changes of a step. */

import { type Change, type Row, Table } from "../../std/table.ts";
import type { TimerQueue } from "../../std/timer-queue.ts";
import type { Stored } from "./contract.ts";

/** Keeps something derived in step with a table. Loaded rows arrive as new, in their order. */
export type Follower<R> = (key: string, before: R | undefined, after: R | undefined) => void;

export class Tables {
  readonly #stored: Stored;
  #changes: Change[] = [];
  #lastSeq = 0;

  constructor(stored: Stored) {
    this.#stored = stored;
  }

  /** Loads a table. Open all tables before the first `newSeq`. */
  open<R extends Row>(
    name: string,
    keyOf: (row: R) => string,
    followers: readonly Follower<R>[] = [],
  ): Table<R> {
    const record = (change: Change) => {
      this.#changes.push(change);
      // A table records only its own rows, but a Change has forgotten their type.
      const before = change.before as R | undefined;
      for (const follow of followers) follow(change.key, before, table.get(change.key));
    };
    const table: Table<R> = new Table({ name, keyOf, record });
    table.load(this.#stored.rows<R>(name));
    for (const row of table.values()) {
      this.#lastSeq = Math.max(this.#lastSeq, row.seq);
      for (const follow of followers) follow(keyOf(row), undefined, row);
    }
    return table;
  }

  /** Greater than that of any present row. Not an id: a deleted row's may return after a reload. */
  newSeq(): number {
    return ++this.#lastSeq;
  }

  takeChanges(): readonly Change[] {
    const changes = this.#changes;
    this.#changes = [];
    return changes;
  }
}

/** Makes rows timers: `queue` holds the key of each row that has a due time. */
export function dueTimes<R>(
  queue: TimerQueue<string>,
  dueMsOf: (row: R) => number | undefined,
): Follower<R> {
  return (key, _, after) => {
    const dueMs = after === undefined ? undefined : dueMsOf(after);
    if (dueMs === undefined) queue.delete(key);
    else queue.set(key, dueMs);
  };
}
