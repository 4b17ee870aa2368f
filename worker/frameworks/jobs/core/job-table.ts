/** The rows of jobs and the order of their wake-ups. Both stay on disk between steps. */

import { least } from "../../../std/least.ts";
import type { ColdTable, KeyRange, Stored } from "../../core/contract.ts";
import { isTroubled, type JobRow, timeKey } from "./rows.ts";

export interface AgendaEntry {
  readonly atMs: number;
  readonly name: string;
}

export class JobTable {
  readonly #rows: ColdTable<JobRow>;
  readonly #agenda: ColdTable<0>;
  readonly #troubled: ColdTable<0>;
  /** A step changes a row several times, and writes it once. */
  readonly #unsaved = new Map<string, { readonly stored?: JobRow; readonly row?: JobRow }>();
  #lastRead: JobRow | undefined;
  #nextWakeMs: number | undefined;

  constructor(stored: Stored) {
    this.#rows = stored.cold("job");
    this.#agenda = stored.cold("agenda");
    this.#troubled = stored.cold("troubled");
    this.#nextWakeMs = this.agenda(1)[0]?.atMs;
  }

  /** As of the last `save`, like `agenda` and `page`. */
  get nextWakeMs(): number | undefined {
    return this.#nextWakeMs;
  }

  agenda(limit: number, last?: AgendaEntry): readonly AgendaEntry[] {
    const after = last && `${timeKey(last.atMs)} ${last.name}`;
    return this.#agenda.keys({ after, limit }).map((key) => {
      const [time, name = ""] = key.split(" ");
      return { atMs: Number(time), name };
    });
  }

  page(range: KeyRange): readonly JobRow[] {
    return this.#rows.entries(range).map(([, row]) => row);
  }

  names(range: KeyRange): readonly string[] {
    return this.#rows.keys(range);
  }

  troubled(range: KeyRange): readonly string[] {
    return this.#troubled.keys(range);
  }

  /** Unlike `troubled`, this includes the jobs that the current step has changed. */
  someTroubled(limit: number, matches: (job: JobRow) => boolean): boolean {
    return [...this.#unsaved.keys(), ...this.troubled({ limit })].some((name) => {
      const job = this.get(name);
      return job !== undefined && isTroubled(job) && matches(job);
    });
  }

  get(name: string): JobRow | undefined {
    const unsaved = this.#unsaved.get(name);
    if (unsaved) return unsaved.row;
    if (this.#lastRead?.name !== name) this.#lastRead = this.#rows.get(name);
    return this.#lastRead;
  }

  /** Undefined deletes the row. */
  set(name: string, row: JobRow | undefined): void {
    const { stored } = this.#unsaved.get(name) ?? { stored: this.get(name) };
    this.#unsaved.set(name, { stored, row });
  }

  save(): void {
    let isReordered = false;
    for (const [name, { stored, row }] of this.#unsaved) {
      if (row) this.#rows.put(name, row);
      else this.#rows.delete(name);
      const [was, is] = [stored, row].map((each) => each !== undefined && isTroubled(each));
      if (is && !was) this.#troubled.put(name, 0);
      if (was && !is) this.#troubled.delete(name);
      const [before, after] = [stored && wakeMsOf(stored), row && wakeMsOf(row)];
      if (before === after) continue;
      if (before !== undefined) this.#agenda.delete(`${timeKey(before)} ${name}`);
      if (after !== undefined) this.#agenda.put(`${timeKey(after)} ${name}`, 0);
      isReordered = true;
    }
    this.#unsaved.clear();
    this.#lastRead = undefined;
    if (isReordered) this.#nextWakeMs = this.agenda(1)[0]?.atMs;
  }
}

export function wakeMsOf({ nextDueMs, silentAtMs }: JobRow): number | undefined {
  return least([nextDueMs, silentAtMs]);
}
