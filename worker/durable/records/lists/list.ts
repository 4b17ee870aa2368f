/** What a search is asked, and what it needs to know of a list. */

import type {
  ListCounts,
  Listed,
  ListField,
  ListFilter,
  ListKind,
  SortKey,
  SortMap,
  StateGroup,
} from "../../../protocol/records/lists.ts";
import type { Measured } from "../../../protocol/records/series.ts";

export type SortValue = string | number;

/** A row's place in an order. It stays valid when rows come and go. */
export interface ListPlace {
  readonly key: SortValue;
  readonly tie: number;
}

export interface ListSort<K extends ListKind> {
  readonly by: SortKey<K> | SortMap<K>;
  /** What follows the dot. */
  readonly member: string;
  readonly isDescending: boolean;
}

export interface ListQuery<K extends ListKind> {
  readonly filter: ListFilter;
  readonly sinceMs?: number;
  readonly untilMs?: number;
  readonly sort: ListSort<K>;
  readonly after?: ListPlace;
  /** Counts from `after`. */
  readonly offset: number;
  readonly limit: number;
  readonly fields?: readonly ListField<K>[];
}

export interface FoundList extends ListCounts {
  /** A JSON array: one text crosses to the edge far faster than thousands of objects. */
  readonly rows: string;
  readonly next: ListPlace | undefined;
}

/** The facts of a row that filters and orders need. They cost far less than its record. */
export interface ListEntry {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly sinceMs: number;
  /** Unique in its list. */
  readonly tie: number;
}

/** For a row without a seq in this life. It comes before all that have one. */
export function archivedTie(position: number): number {
  return position - 2 ** 52;
}

/** Anything but a function stands for a filter that is not given. */
export type EntryTest<E> = ((entry: E) => boolean) | false | "" | undefined;

export interface List<K extends ListKind, E extends ListEntry> {
  /** Turns may run between two batches. */
  readonly batches: Iterable<readonly E[] | undefined>;
  /** The caller's sight, and the filters that differ between lists. */
  readonly tests: readonly EntryTest<E>[];
  readonly groups: { readonly [G in StateGroup<K>]: (entry: E) => boolean };
  readonly sorts: { readonly [S in ListSort<K>["by"]]: (entry: E, member: string) => SortValue };
  /** Called for each entry that `states` counts. */
  readonly onCounted?: (entry: E) => void;
  /** Whether the word occurs anywhere but in the id or the name. */
  hasWord(entry: E, word: RegExp): boolean;
  /** Must not hold on to more of the entry than the record needs. Undefined: no longer kept. */
  recorder(entry: E): () => Partial<Listed[K]> | undefined;
}

export const commonSorts = {
  id: ({ id }: ListEntry) => id,
  name: ({ name }: ListEntry) => name,
  state: ({ state }: ListEntry) => state,
  since: ({ sinceMs }: ListEntry) => sinceMs,
};

export function* inBatches<R, E>(
  rows: readonly R[],
  size: number,
  entryOf: (row: R) => E,
): Generator<readonly E[]> {
  for (let at = 0; at < rows.length; at += size) yield rows.slice(at, at + size).map(entryOf);
}

export type Pairs = Readonly<Record<string, string>>;

/** `wanted`: each is `key` or `key=value`. */
export function pairsTest(wanted: readonly string[]): (pairs: Pairs | undefined) => boolean {
  const parts = wanted.map((text) => text.split(/=(.*)/s));
  return (pairs) =>
    pairs !== undefined &&
    parts.every(
      ([key = "", value]) =>
        Object.hasOwn(pairs, key) && (value === undefined || pairs[key] === value),
    );
}

/** What has no sample sorts below what uses nothing. */
export function measuredKey(measured: Measured | undefined, name: string): number {
  const isKnown = name === "cpus" || name === "mem" || name === "gpus" || name === "idle_gpus";
  return (isKnown ? measured?.[name] : undefined) ?? -1;
}
