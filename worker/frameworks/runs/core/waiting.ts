/**
 * A role's runs that want to launch an instance. Runs that differ only in their age and time limit
 * form a line, which stays sorted, so that a step reads a few runs of each line instead of all.
 */

import { GRACE_SECONDS } from "../../../protocol/runs/batch.ts";
import { groupBy } from "../../../std/groups.ts";
import { shapeOf } from "../../core/pending.ts";
import { personKey } from "./people.ts";
import type { RunRow } from "./rows.ts";

interface Entry {
  readonly run: RunRow;
  /** How many instances it wants to launch. */
  readonly count: number;
  readonly line: Line;
}

const BOTH = ["OLDEST", "SHORTEST"] as const;
export type Order = (typeof BOTH)[number];

export const ORDERS: Readonly<Record<Order, (a: RunRow, b: RunRow) => number>> = {
  OLDEST: (a, b) => a.seq - b.seq,
  SHORTEST: (a, b) =>
    (limitSecondsOf(a, a) ?? Infinity) - (limitSecondsOf(b, b) ?? Infinity) || a.seq - b.seq,
};

/** A person's own order. */
export function byPriorityAndAge(a: RunRow, b: RunRow): number {
  return (b.priority ?? 0) - (a.priority ?? 0) || a.seq - b.seq;
}

export interface Line {
  readonly key: string;
  readonly runs: Readonly<Record<Order, RunRow[]>>;
  /** The sum of its runs' counts. */
  count: number;
}

export class Waiting {
  /** By run ID. */
  readonly #entries = new Map<string, Entry>();
  readonly #lines = new Map<string, Line>();
  /** By person. It is built on demand, and dropped at each change. */
  #heads: ReadonlyMap<string, readonly RunRow[]> | undefined;

  get size(): number {
    return this.#entries.size;
  }

  has(id: string): boolean {
    return this.#entries.has(id);
  }

  runs(): RunRow[] {
    return Array.from(this.#entries.values(), ({ run }) => run);
  }

  lines(): readonly Line[] {
    return [...this.#lines.values()];
  }

  lineOf({ id }: RunRow): Line | undefined {
    return this.#entries.get(id)?.line;
  }

  /** The first run of each of the person's lines, in that person's order. */
  headsOf(person: string): readonly RunRow[] {
    this.#heads ??= groupBy(
      this.lines()
        .flatMap(({ runs }) => runs.OLDEST[0] ?? [])
        .sort(byPriorityAndAge),
      personKey,
    );
    return this.#heads.get(person) ?? [];
  }

  /** A run that replaces unreachable instances has its own rules, and so its own line. */
  set(
    run: RunRow,
    { count, isOverdue }: { readonly count: number; readonly isOverdue: boolean },
  ): void {
    const size = `${run.gang && count} ${shapeOf(run.needs)}`;
    const key = isOverdue ? run.id : `${run.priority ?? 0} ${size} ${personKey(run)}`;
    const line = this.#lines.get(key) ?? { key, runs: { OLDEST: [], SHORTEST: [] }, count: 0 };
    this.delete(run.id);
    this.#lines.set(line.key, line);
    this.#entries.set(run.id, { run, count, line });
    line.count += count;
    for (const order of BOTH) line.runs[order].splice(indexAfter(line, run, order), 0, run);
  }

  delete(id: string): boolean {
    this.#heads = undefined;
    const entry = this.#entries.get(id);
    if (entry === undefined) return false;
    const { run, count, line } = entry;
    line.count -= count;
    for (const order of BOTH) line.runs[order].splice(indexAfter(line, run, order) - 1, 1);
    if (line.count === 0) this.#lines.delete(line.key);
    return this.#entries.delete(id);
  }
}

/** The position of the line's first run after this one, which may have left the line. */
export function indexAfter({ runs }: Line, run: RunRow, order: Order): number {
  let [low, high] = [0, runs[order].length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (ORDERS[order](runs[order][middle] ?? run, run) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The time limit of an attempt, with the time that stopping it may take. */
export function limitSecondsOf(
  run: Pick<RunRow, "timeLimitSeconds" | "taskKillGracePeriodSeconds">,
  { hasSidecars }: { readonly hasSidecars?: boolean },
): number | undefined {
  const stopSeconds = (run.taskKillGracePeriodSeconds ?? GRACE_SECONDS) * (hasSidecars ? 2 : 1);
  return run.timeLimitSeconds && run.timeLimitSeconds + stopSeconds;
}
