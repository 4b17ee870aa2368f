/** The master's store in memory. */

import type { ColdTableName } from "../../../worker/core/state/cold-tables.ts";
import type { Rows, TableName } from "../../../worker/core/state/rows.ts";
import type { WholeStore } from "../../../worker/durable/backup/records.ts";
import type { Clock } from "./clock.ts";
import { Disk, type Writes } from "./disk.ts";
import { memoryValues } from "./values.ts";

/** Every write is durable at once. */
export class MemoryStore implements WholeStore {
  readonly disk: Disk;
  readonly sizeBytes = 0;
  /** Whether the latest turn changed anything that is stored. */
  wrote = false;
  readonly commitsTakeTime: boolean = false;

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

  stream() {
    return this.load();
  }

  load() {
    return this.disk.rows();
  }

  span(table: ColdTableName) {
    return this.disk.span(table);
  }

  save(changes: Writes["changes"], coldChanges: Writes["coldChanges"]): void {
    this.wrote = this.disk.write({ changes, coldChanges });
  }

  together<T>(run: () => T): T {
    return run();
  }

  async sync(): Promise<void> {}

  /** What the next instance finds. Promises of an ended instance still run, and may write here. */
  survivor(): Disk {
    return this.disk.copy();
  }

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

/** Opens the store of one instance of the master. */
export type OpenStore = (durable: Disk, clock: Clock) => MemoryStore;
