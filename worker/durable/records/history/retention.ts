/** Deletes what is older than the retention. It runs after a batch, so it wakes no database. */
import type { HistoryPort } from "../../../history/database.ts";
import type { Runtime } from "../../../runtime/runtime.ts";

const INTERVAL_MS = 3_600_000;
const PAUSE_MS = 200;

export class Retention {
  deletedRows = 0;
  readonly #port: HistoryPort;
  readonly #runtime: Runtime;
  #restsUntilMs = 0;
  #isClosed = false;

  constructor(port: HistoryPort, runtime: Runtime) {
    this.#port = port;
    this.#runtime = runtime;
  }

  runIfDue(): void {
    const { retentionMs } = this.#port;
    const nowMs = this.#runtime.nowMs();
    if (retentionMs !== undefined && nowMs >= this.#restsUntilMs)
      void this.#prune(nowMs - retentionMs);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #prune(beforeMs: number): Promise<void> {
    if (this.#isClosed) return;
    this.#restsUntilMs = this.#runtime.nowMs() + INTERVAL_MS;
    const deleted = await this.#port.database.prune(beforeMs);
    if (!deleted.ok)
      this.#runtime.logError(
        `Could not delete history older than the retention period; retrying in an hour. ${deleted.error}`,
      );
    else if (deleted.value > 0) {
      this.deletedRows += deleted.value;
      this.#runtime.after(PAUSE_MS, () => void this.#prune(beforeMs));
    }
  }
}
