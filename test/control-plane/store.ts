/** The master's store in memory. */

import type { ColdTableName } from "../../worker/core/state/cold-tables.ts";
import type { Rows, TableName } from "../../worker/core/state/rows.ts";
import type { WholeStore } from "../../worker/durable/backup/records.ts";
import type { Clock } from "../simulator/clock.ts";
import { Disk, type Writes } from "../support/disk.ts";
import { memoryValues } from "./values.ts";

/** Every write is durable at once. */
export class MemoryStore implements WholeStore {
  readonly disk: Disk;
  readonly sizeBytes = 0;
  /** Whether the latest turn changed anything that is stored. */
  wrote = false;

  constructor(disk = new Disk()) {
    this.disk = disk;
  }

  get cold() {
    return this.disk.cold;
  }

  get rowsWritten(): number {
    return this.disk.rowsWritten;
  }

  async migrate(): Promise<void> {}

  load() {
    return this.disk.rows();
  }

  span(table: ColdTableName) {
    return this.disk.span(table);
  }

  save(changes: Writes["changes"], coldChanges: Writes["coldChanges"]): void {
    this.wrote = this.disk.write({ changes, coldChanges });
  }

  async sync(): Promise<void> {}

  get values() {
    return memoryValues(this.disk.values);
  }

  transaction(run: () => void): void {
    const before = this.disk.copy();
    try {
      run();
    } catch (error) {
      this.disk.become(before);
      throw error;
    }
  }

  scan<T extends TableName>(table: T): Iterable<Rows[T]> {
    return this.disk.rows()[table] ?? [];
  }

  count(table: TableName): number {
    return [...this.scan(table)].length;
  }

  clear(table: TableName | ColdTableName): void {
    this.disk.clear(table);
  }
}

export interface StoreFaults {
  /** Asked for each transaction. */
  failsWrite(): boolean;
  /** How long a transaction takes to become durable. */
  syncMs(): number;
  /** How many of the transactions that are not yet durable survive an eviction. */
  survivors(pending: number): number;
  onDurable(writes: Writes): void;
}

/** One instance's view of the durable disk: its writes arrive there late, in order, or never. */
export class FaultyStore extends MemoryStore {
  readonly #durable: Disk;
  readonly #clock: Clock;
  readonly #faults: StoreFaults;
  readonly #pending: Writes[] = [];
  #synced = Promise.resolve();
  #syncedMs = 0;
  #isLost = false;

  constructor(durable: Disk, clock: Clock, faults: StoreFaults) {
    super(durable.copy());
    this.#durable = durable;
    this.#clock = clock;
    this.#faults = faults;
  }

  override save(changes: Writes["changes"], coldChanges: Writes["coldChanges"]): void {
    if (!this.#isLost && this.#faults.failsWrite()) throw new Error("injected write failure");
    super.save(changes, coldChanges);
    this.#pending.push({ changes, coldChanges });
    this.#syncedMs = Math.max(this.#syncedMs, this.#clock.nowMs + this.#faults.syncMs());
    this.#synced = new Promise((resolve) => {
      this.#clock.at(this.#syncedMs, () => {
        if (this.#isLost) return;
        this.#commit(1);
        resolve();
      });
    });
  }

  override sync(): Promise<void> {
    return this.#synced;
  }

  /** The instance has ended. */
  lose(): void {
    this.#isLost = true;
    this.#commit(this.#faults.survivors(this.#pending.length));
  }

  #commit(count: number): void {
    for (const writes of this.#pending.splice(0, count)) {
      this.#durable.write(writes);
      this.#faults.onDurable(writes);
    }
  }
}
