/** The master's production store, checked against the plain one in memory. */

import { deepStrictEqual } from "node:assert";
import type { CellWrite } from "../../agent/testing/hosts/cells.ts";
import type { Clock } from "../../agent/testing/hosts/clock.ts";
import type { Disk, Writes } from "../../agent/testing/hosts/disk.ts";
import { MemoryStore, type OpenStore } from "../../agent/testing/hosts/store.ts";
import type { ColdReader } from "../../worker/core/state/cold.ts";
import type { ColdTableName } from "../../worker/core/state/cold-tables.ts";
import type { Rows, TableName } from "../../worker/core/state/rows.ts";
import { decodeStored } from "../../worker/core/state/stored.ts";
import { excerptOf } from "../../worker/core/task/shown-info.ts";
import { STORE_BOUNDS, type StoreBounds } from "../../worker/durable/store/bounds.ts";
import { LogStore } from "../../worker/durable/store/log-store.ts";
import type { Row } from "../../worker/std/table.ts";

export function checkedStore(bounds: StoreBounds): OpenStore {
  return (durable) => new CheckedStore(durable, bounds);
}

export function faultyStore(faults: StoreFaults, bounds = STORE_BOUNDS): OpenStore {
  return (durable, clock) => new FaultyStore(durable, bounds, clock, faults);
}

/** The production store with the plain one as its model: a read throws unless both agree. */
class CheckedStore extends MemoryStore {
  readonly #bounds: StoreBounds;
  readonly #stores = new WeakMap<Disk["cells"], LogStore>();

  constructor(disk: Disk, bounds: StoreBounds) {
    super(disk);
    this.#bounds = bounds;
  }

  override get cold(): ColdReader {
    const model = this.disk.cold;
    return {
      get: (...asked) => agreed(this.#real.cold.get(...asked), model.get(...asked)),
      range: (...asked) => agreed([...this.#real.cold.range(...asked)], [...model.range(...asked)]),
      excerpt: (number) => {
        const [kept, body] = [this.#real.cold.excerpt(number), model.get("taskBody", number)];
        return kept && agreed(kept, excerptOf(decodeStored("mesos.v1.TaskInfo", body)).text);
      },
    };
  }

  override get rowsWritten(): number {
    return this.disk.cells.rowsWritten;
  }

  override load() {
    const model = Object.entries(super.load()).map(([table, rows]) => [table, bySeq(rows)]);
    return agreed(this.#real.load(), Object.fromEntries(model));
  }

  override span(table: ColdTableName) {
    return agreed(this.#real.span(table), super.span(table));
  }

  override scan<T extends TableName>(table: T): Iterable<Rows[T]> {
    return agreed([...this.#real.scan(table)], bySeq(super.scan(table)));
  }

  override save(changes: Writes["changes"], coldChanges: Writes["coldChanges"]): void {
    for (const { after } of changes) freeze(after);
    this.#real.save(changes, coldChanges);
    super.save(changes, coldChanges);
  }

  override together<T>(run: () => T): T {
    return this.#real.together(run);
  }

  override transaction(run: () => void): void {
    super.transaction(() => this.#real.transaction(run));
  }

  override clear(table: TableName | ColdTableName): void {
    this.#real.clear(table);
    super.clear(table);
  }

  /** `Disk.become` replaces the cells, which must then be opened anew. */
  get #real(): LogStore {
    const { cells } = this.disk;
    const store = this.#stores.get(cells) ?? new LogStore(cells, this.#bounds);
    this.#stores.set(cells, store);
    return store;
  }
}

function agreed<T>(real: T, model: unknown): T {
  deepStrictEqual(real, model);
  return real;
}

/** The store reads a row again at a checkpoint, so a change in place must throw. */
function freeze(value: unknown): void {
  if (typeof value !== "object" || value === null || Object.isFrozen(value)) return;
  if (!ArrayBuffer.isView(value)) for (const it of Object.values(Object.freeze(value))) freeze(it);
}

function bySeq(rows: Iterable<Row>): Row[] {
  return [...rows].sort((one, other) => one.seq - other.seq);
}

export interface StoreFaults {
  /** Asked for each save, and for the commit of several. */
  failsWrite(): boolean;
  /** How long a transaction takes to become durable. */
  syncMs(): number;
  /** How many of the transactions that are not yet durable survive an eviction. */
  survivors(pending: number): number;
  onDurable(writes: Writes): void;
}

interface Commit {
  readonly saves: Writes[];
  cells: readonly CellWrite[];
}

/** One instance's view of the durable disk: its commits arrive there late, in order, or never. */
class FaultyStore extends CheckedStore {
  override readonly commitsTakeTime = true;
  readonly #durable: Disk;
  readonly #clock: Clock;
  readonly #faults: StoreFaults;
  readonly #pending: Commit[] = [];
  #open: Commit | undefined;
  #synced = Promise.resolve();
  #syncedMs = 0;
  #isLost = false;

  constructor(durable: Disk, bounds: StoreBounds, clock: Clock, faults: StoreFaults) {
    super(durable.copy(), bounds);
    this.#durable = durable;
    this.#clock = clock;
    this.#faults = faults;
  }

  override save(changes: Writes["changes"], coldChanges: Writes["coldChanges"]): void {
    if (this.#fails()) throw new Error("injected write failure");
    this.together(() => {
      super.save(changes, coldChanges);
      this.#open?.saves.push({ changes, coldChanges });
    });
  }

  override together<T>(run: () => T): T {
    if (this.#open !== undefined) return run();
    const commit: Commit = { saves: [], cells: [] };
    this.#open = commit;
    this.disk.cells.onCommit = (cells) => {
      commit.cells = cells;
    };
    try {
      return super.together(run);
    } finally {
      this.#open = undefined;
      if (commit.saves.length > 0) this.#submit(commit);
    }
  }

  override sync(): Promise<void> {
    return this.#synced;
  }

  override survivor(): Disk {
    this.#isLost = true;
    this.#makeDurable(this.#faults.survivors(this.#pending.length));
    return this.#durable;
  }

  #fails(): boolean {
    return !this.#isLost && this.#faults.failsWrite();
  }

  #submit(commit: Commit): void {
    if (commit.saves.length > 1 && this.#fails()) {
      this.disk.become(this.#durable);
      for (const earlier of this.#pending) applyTo(this.disk, earlier);
      throw new Error("injected write failure");
    }
    this.#pending.push(commit);
    this.#syncedMs = Math.max(this.#syncedMs, this.#clock.nowMs + this.#faults.syncMs());
    this.#synced = new Promise((resolve) => {
      this.#clock.at(this.#syncedMs, () => {
        if (this.#isLost) return;
        this.#makeDurable(1);
        resolve();
      });
    });
  }

  #makeDurable(count: number): void {
    for (const commit of this.#pending.splice(0, count)) {
      applyTo(this.#durable, commit);
      for (const writes of commit.saves) this.#faults.onDurable(writes);
    }
  }
}

function applyTo(disk: Disk, { saves, cells }: Commit): void {
  for (const writes of saves) disk.write(writes);
  disk.cells.apply(cells);
}
