/** The log store in the master object's SQLite. */

import { drizzle } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import migrations from "../../../migrations/master/migrations.js";
import type { Values } from "../../ports/backup.ts";
import type { WholeStore } from "../backup/records.ts";
import { STORE_BOUNDS } from "./bounds.ts";
import { LogStore } from "./log-store.ts";
import { SqlCells } from "./sql-cells.ts";

export class Store extends LogStore implements WholeStore {
  readonly #storage: DurableObjectStorage;
  readonly #cells: SqlCells;

  constructor(storage: DurableObjectStorage, bounds = STORE_BOUNDS) {
    const cells = new SqlCells(storage);
    super(cells, bounds);
    this.#storage = storage;
    this.#cells = cells;
  }

  get rowsWritten(): number {
    return this.#cells.rowsWritten;
  }

  get sizeBytes(): number {
    return this.#storage.sql.databaseSize;
  }

  get values(): Values {
    return this.#storage.kv;
  }

  sync(): Promise<void> {
    return this.#storage.sync();
  }

  /** Refuses a later format: its log may hold tables that a checkpoint here could not write. */
  async migrate(): Promise<void> {
    await migrate(drizzle(this.#storage), migrations);
    const query = "SELECT count(*) AS applied FROM __drizzle_migrations";
    const { applied } = this.#storage.sql.exec<{ applied: number }>(query).one();
    if (applied > migrations.journal.entries.length)
      throw new Error("a newer release of Rimrock has stored this cluster; run that release again");
  }
}
