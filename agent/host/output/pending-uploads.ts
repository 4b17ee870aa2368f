/**
 * The runs whose output is still to be uploaded, with a file each for the next agent process. The
 * files are not synced, like the output itself.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errnoOf, ignoreErrors, makeDirectory } from "../../system/files.ts";
import type { Log } from "../log.ts";
import type { EndedRun } from "./ended-runs.ts";

export class PendingUploads {
  readonly #directory: string;
  readonly #log: Log;
  readonly #runs = new Map<string, EndedRun>();

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#log = log;
    for (const id of ignoreErrors(() => readdirSync(directory)) ?? []) {
      const run: EndedRun | undefined = ignoreErrors(() =>
        JSON.parse(readFileSync(join(directory, id), "utf8")),
      );
      if (run?.id === id) this.#runs.set(id, run);
      else this.remove({ id });
    }
  }

  get size(): number {
    return this.#runs.size;
  }

  /** In the order in which to try them. */
  list(): EndedRun[] {
    return [...this.#runs.values()];
  }

  add(run: EndedRun): void {
    this.#runs.set(run.id, run);
    try {
      makeDirectory(this.#directory, 0o700);
      writeFileSync(join(this.#directory, run.id), JSON.stringify(run), { mode: 0o600 });
    } catch (cause) {
      this.#log(
        `cannot record the pending log upload of task ${run.names.task}, so it will be lost if the agent restarts: ${errnoOf(cause)}`,
      );
    }
  }

  /** Keeps a run that fails again and again from holding up the others. */
  moveToEnd(run: EndedRun): void {
    if (this.#runs.delete(run.id)) this.#runs.set(run.id, run);
  }

  remove({ id }: Pick<EndedRun, "id">): void {
    this.#runs.delete(id);
    // A file that stays only repeats its upload.
    ignoreErrors(() => rmSync(join(this.#directory, id)));
  }
}
