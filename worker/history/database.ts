/** What the master and the edge need of the history's database. No method rejects. */
import type { HistoryEvent, HistoryQuery } from "../protocol/records/history.ts";
import type { Time } from "../protocol/records/records.ts";
import type { StoredUsage, UsageQuery } from "../protocol/records/usage.ts";
import type { Result } from "../std/result.ts";
import type { HistoryTimes } from "./settings.ts";

/** The error is one or two sentences without secrets. A write may have happened all the same. */
export type Outcome<T> = Promise<Result<T, string>>;

export interface HistoryDatabase {
  /** Stores all events, given as JSON, or none. One that is already there changes nothing. */
  append(cluster: string, events: readonly string[]): Outcome<void>;
  candidates(cluster: string, query: HistoryQuery): Outcome<Candidates>;
  usage(cluster: string, query: UsageQuery): Outcome<StoredUsage>;
  /** Deletes a slice of the older rows of all clusters, deleted ones too. Returns their number. */
  prune(beforeMs: number): Outcome<number>;
}

export interface Candidates {
  /** Newest first: every match down to the last of these, and perhaps events that do not match. */
  readonly events: readonly HistoryEvent[];
  readonly mayHaveMore: boolean;
  /** Of the cluster's oldest entry of this kind. */
  readonly oldest: Time | undefined;
}

export interface HistoryPort extends HistoryTimes {
  readonly database: HistoryDatabase;
}
