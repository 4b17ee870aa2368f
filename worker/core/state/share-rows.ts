/** The settings and rows of fair shares over time (docs/internals/claims.md). */

/** What the allocation policy does besides ordering. Each part is off while it is absent. */
export interface SharingSettings {
  /** A role that has been below its due for so long may preempt, up to its due. */
  readonly reclaimAfterMs?: number | undefined;
  /** Younger tasks are not preempted for that. */
  readonly minRunMs?: number | undefined;
  /** After so long, past use counts half as much. */
  readonly halfLifeMs?: number | undefined;
}
