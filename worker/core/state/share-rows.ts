/** The settings and rows of fair shares over time (docs/internals/claims.md). */

import type { Row } from "../../std/table.ts";

/** What the allocation policy does besides ordering. Each part is off while it is absent. */
export interface SharingSettings {
  /** A role that has been below its fair share for so long may preempt, up to its fair share. */
  readonly reclaimAfterMs?: number;
  /** Younger tasks are not preempted for that. */
  readonly minRunMs?: number;
  /** After so long, past use counts half as much. */
  readonly halfLifeMs?: number;
}

/** What a share is measured by: the dominant resource, or GPUs alone. */
export type Measure = "all" | "gpus";

/** A role's decaying average of its share, while there is a half-life. */
export interface PastUseRow extends Row {
  readonly role: string;
  readonly measure: Measure;
  /** The average at `atMs`, and the share since then. Both are parts of the cluster. */
  readonly average: number;
  readonly share: number;
  readonly atMs: number;
  /** What the policy multiplies the role's weight by, and adds to its weighted share. */
  readonly weightFactor: number;
  readonly pastShare: number;
}

/** A role that is below its fair share while another is above, if reclaiming is on. */
export interface BelowShareRow extends Row {
  readonly role: string;
  readonly sinceMs: number;
  /** It has been below for long enough, so its claims may preempt. */
  readonly isReclaiming: boolean;
  /** It has no claim just now. Each run makes a claim of its own, so the next may follow. */
  readonly lapsesMs?: number;
  readonly dueMs?: number;
}

export function pastUseKey(measure: Measure, role: string): string {
  return `${measure} ${role}`;
}

export function averageAt(row: PastUseRow, nowMs: number, halfLifeMs: number): number {
  const left = 2 ** (-Math.max(0, nowMs - row.atMs) / halfLifeMs);
  return row.share + (row.average - row.share) * left;
}
