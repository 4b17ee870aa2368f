/**
 * A clock that cannot be set: ms since 1970, read once from the wall clock and then advanced by the
 * monotonic clock. Correcting the machine's time does not change a grace period.
 *
 * 1. It never runs backwards.
 * 2. All agents on a work directory share it until the machine reboots, which also ends the tasks,
 *    so stored deadlines stay valid.
 * 3. It pauses while the machine is suspended, as the tasks do.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { bootId } from "../containerizer/supervisor/process-table.ts";
import { writeWholeFile } from "../system/whole-file.ts";

const NANOSECONDS_PER_MS = 1_000_000;

export class SteadyClock {
  readonly #offsetMs: number;
  /** No agent has run on the work directory since the machine started. */
  readonly isFirstSinceBoot: boolean;

  /** `metaDirectory`: where earlier agents stored the clock's offset. */
  constructor(metaDirectory: string) {
    const path = join(metaDirectory, "clock");
    const boot = bootId();
    const known = readOffset(path, boot);
    this.isFirstSinceBoot = known === undefined;
    this.#offsetMs = known ?? Date.now() - monotonicMs();
    if (known === undefined) writeOffset(path, `${boot} ${this.#offsetMs}\n`);
  }

  nowMs(): number {
    return this.#offsetMs + monotonicMs();
  }
}

/** Time since boot, excluding suspension (CLOCK_MONOTONIC). */
function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / NANOSECONDS_PER_MS;
}

function readOffset(path: string, boot: string): number | undefined {
  try {
    const [ofBoot, offset = ""] = readFileSync(path, "utf8").split(/\s/);
    return ofBoot === boot && /^-?\d+(\.\d+)?$/.test(offset) ? Number(offset) : undefined;
  } catch {
    return undefined;
  }
}

/** If this fails, the next agent starts from the wall clock, as this one did. */
function writeOffset(path: string, text: string): void {
  try {
    writeWholeFile(path, text);
  } catch {
    // The disk is full or broken, which the checkpoint reports.
  }
}
