/** The storage of the master's rows. */

import type { Outcome } from "../../core/master.ts";
import type { ColdReader } from "../../core/state/cold.ts";
import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { RowStreams } from "../../core/state/state.ts";
import type { Values } from "../../ports/backup.ts";

export interface MasterStore {
  readonly cold: ColdReader;
  /** Beside the rows. Backups omit them. */
  readonly values: Values;
  /** Since the object woke up, as the platform counts and bills them. */
  readonly rowsWritten: number;
  readonly sizeBytes: number;
  /** Brings the schema up to date. Idempotent; called first. */
  migrate(): Promise<void>;
  /** Parses each row on demand: all at once, those of a large cluster would not fit in memory. */
  stream(): RowStreams;
  /** The lowest and the highest number of a table's texts; undefined if it has none. */
  span(table: ColdTableName): { readonly first: number; readonly last: number } | undefined;
  /** Writes one turn in one transaction. If it throws, nothing was written. */
  save(changes: Outcome["changes"], coldChanges: Outcome["coldChanges"]): void;
  /**
   * The saves in `run` are one commit, which is written when `run` returns or throws. Reads see
   * each save at once. If the commit fails, this throws and none of them has happened.
   */
  together<T>(run: () => T): T;
  /** Resolves when everything saved so far is durable. */
  sync(): Promise<void>;
}
