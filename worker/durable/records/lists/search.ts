/**
 * Filters, counts and pages a list in one pass. It keeps only the rows that may still reach the
 * page, sorts only the page, and builds records only for that.
 */

import { increment } from "../../../core/state/counters.ts";
import type { Listed, ListField, ListFilter, ListKind } from "../../../protocol/records/lists.ts";
import { compareNaturally } from "../../../std/natural-order.ts";
import { sortedSlice } from "../../../std/sorted-slice.ts";
import type {
  EntryTest,
  FoundList,
  List,
  ListEntry,
  ListPlace,
  ListQuery,
  SortValue,
} from "./list.ts";

/** A page ends early at this many characters. */
const PAGE_LENGTH = 4_000_000;
/** Texts are ordered by their beginning, which must fit into a cursor. */
const KEY_LENGTH = 200;
const SURPLUS_MIN = 1_000;

interface Hit<K extends ListKind> extends ListPlace {
  readonly record: () => Partial<Listed[K]> | undefined;
}

/** Yields where the reader may pause. */
export function* searchList<K extends ListKind, E extends ListEntry>(
  list: List<K, E>,
  query: ListQuery<K>,
): Generator<undefined, FoundList> {
  const { sort, after, offset, limit } = query;
  const compare = sort.isDescending ? descending : ascending;
  const [tests, hasState] = [testsOf(list, query), stateTest(list, query.filter)];
  const keyOf = list.sorts[sort.by];
  const end = offset + limit;
  const states = new Map<string, number>();
  let [count, passed] = [0, 0];
  let hits: Hit<K>[] = [];
  let bound: ListPlace | undefined;
  const visit = (entry: E): void => {
    for (const test of tests) if (!test(entry)) return;
    increment(states, entry.state);
    list.onCounted?.(entry);
    if (!hasState(entry)) return;
    count++;
    const place = { key: shortKey(keyOf(entry, sort.member)), tie: entry.tie };
    if (after && compare(place, after) <= 0) passed++;
    else if (limit > 0 && (!bound || compare(place, bound) < 0))
      hits.push({ key: place.key, tie: place.tie, record: list.recorder(entry) });
  };
  for (const batch of list.batches) {
    batch?.forEach(visit);
    yield;
    if (hits.length < 2 * end + SURPLUS_MIN) continue;
    [bound] = yield* sortedSlice(hits, compare, { from: end, to: end + 1 });
    hits = hits.filter((hit) => !bound || compare(hit, bound) < 0);
  }
  const page = yield* sortedSlice(hits, compare, { from: offset, to: end });
  const texts = yield* rowTexts(page, query.fields);
  const last = passed + offset + texts.length < count ? page[texts.length - 1] : undefined;
  return {
    rows: `[${texts.filter((text) => text !== "").join(",")}]`,
    count,
    states: Object.fromEntries(states),
    offset: Math.min(passed + offset, count),
    next: last && { key: last.key, tie: last.tie },
  };
}

function ascending({ key: a, tie }: ListPlace, { key: b, tie: other }: ListPlace): number {
  const isText = typeof a === "string" || typeof b === "string";
  return (isText ? compareNaturally(String(a), String(b)) : a - b) || tie - other;
}

function descending(a: ListPlace, b: ListPlace): number {
  return ascending(b, a);
}

function shortKey(key: SortValue): SortValue {
  return typeof key === "string" ? key.slice(0, KEY_LENGTH) : key;
}

/** The cheapest come first. */
function testsOf<K extends ListKind, E extends ListEntry>(
  list: List<K, E>,
  { filter, sinceMs, untilMs }: ListQuery<K>,
) {
  const { id, id_prefix, name, text } = filter;
  const words = (text?.match(/\S+/g) ?? []).map(
    (word) => new RegExp(word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i"),
  );
  const tests: readonly EntryTest<E>[] = [
    id && ((entry) => entry.id === id),
    id_prefix && ((entry) => entry.id.startsWith(id_prefix)),
    name && ((entry) => entry.name === name),
    ...list.tests,
    sinceMs !== undefined && ((entry) => entry.sinceMs >= sinceMs),
    untilMs !== undefined && ((entry) => entry.sinceMs < untilMs),
    ...words.map(
      (word) => (entry: E) =>
        word.test(entry.name) || word.test(entry.id) || list.hasWord(entry, word),
    ),
  ];
  return tests.filter((test) => typeof test === "function");
}

function stateTest<K extends ListKind, E extends ListEntry>(
  list: List<K, E>,
  { state }: ListFilter,
): (entry: E) => boolean {
  if (state === undefined) return () => true;
  const wanted = new Set(state);
  const groups = Object.entries<(entry: E) => boolean>(list.groups).flatMap(([name, has]) =>
    wanted.has(name) ? [has] : [],
  );
  return (entry) => wanted.has(entry.state) || groups.some((has) => has(entry));
}

/** A row that is no longer kept has an empty text. */
function* rowTexts<K extends ListKind>(
  page: readonly Hit<K>[],
  fields: readonly ListField<K>[] | undefined,
): Generator<undefined, readonly string[]> {
  const texts: string[] = [];
  let length = 0;
  for (const hit of page) {
    const record = hit.record();
    const text = record ? JSON.stringify(fields ? projected(record, fields) : record) : "";
    length += text.length;
    if (texts.push(text) % 2 === 0) yield;
    if (length >= PAGE_LENGTH) break;
  }
  return texts;
}

function projected<T>(record: T, fields: readonly (keyof T)[]): Partial<T> {
  const part: Partial<T> = {};
  for (const field of fields) part[field] = record[field];
  return part;
}
