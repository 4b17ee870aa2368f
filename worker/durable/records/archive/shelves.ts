/**
 * The archive's layout. A shelf holds the events of one sort in packs: texts with one event a line.
 * Each shelf has its own bound, so that a flood of one sort does not displace another.
 */

import type { ColdReader } from "../../../core/state/cold.ts";
import type { ClusterEvent, Subject } from "../../../protocol/records/events.ts";
import { type HistoryKind, historyKindOf } from "../../../protocol/records/history.ts";
import { type Time, timeOf } from "../../../protocol/records/records.ts";
import { isWorkloadCall } from "../../../protocol/records/workload-calls.ts";
import type { LogLine } from "../../store/event-log.ts";
import type { FollowedTurn } from "../follower.ts";

/** `kept`: so many of the latest events stay, unless they exceed `LENGTH_PER_EVENT` on average. */
export const shelves = {
  tasks: { kind: "tasks", kept: 20_000 },
  agents: { kind: "agents", kept: 20_000 },
  frameworks: { kind: "frameworks", kept: 5_000 },
  removedFrameworks: { kind: "frameworks", kept: 2_000 },
  operations: { kind: "operations", kept: 5_000 },
  audit: { kind: "audit", kept: 10_000 },
  refusals: { kind: "audit", kept: 5_000 },
  workloadCommands: { kind: "audit", kept: 10_000 },
} as const satisfies Record<string, { kind: HistoryKind; kept: number }>;

export type ShelfName = keyof typeof shelves;
// The literal above has no other keys.
export const shelfNames = Object.keys(shelves) as readonly ShelfName[];

const LENGTH_PER_EVENT = 10_000;
/** Characters from which on a pack is full. */
const FULL_LENGTH = 64_000;

/** Undefined if the event is not history. */
export function shelfOf({ type, text }: LogLine): ShelfName | undefined {
  if (type === "framework.removed") return "removedFrameworks";
  if (type !== "audit.recorded") return historyKindOf(type);
  if (text.includes('"refusal":"')) return "refusals";
  return isWorkloadCall(/"call":"(\w+)"/.exec(text)?.[1] ?? "") ? "workloadCommands" : "audit";
}

export interface PackFacts {
  /** How many events the shelf has ever taken before this pack's first. */
  readonly first: number;
  readonly count: number;
  readonly oldestMs: number;
  readonly newestMs: number;
}

export interface StoredPack extends PackFacts {
  /** Of its text in the table. */
  readonly number: number;
  readonly length: number;
}

/** A pack as it was at one moment. */
export interface Pack extends PackFacts {
  /** Set if it is full, so that it never changes. */
  readonly sealed?: StoredPack;
  /** Empty once the shelf has dropped it. */
  lines(): readonly string[];
}

export interface Catalog {
  readonly packs: { [S in ShelfName]?: readonly StoredPack[] };
  lastPack: number;
}

export function packOf(cold: ColdReader, stored: StoredPack): Pack {
  const { first, count, oldestMs, newestMs, number, length } = stored;
  const lines = () => cold.get("archive", number)?.split("\n", count) ?? [];
  return {
    first,
    count,
    oldestMs,
    newestMs,
    lines,
    sealed: length >= FULL_LENGTH ? stored : undefined,
  };
}

/** Of a pack that follows `before`. */
export function packFacts(before: PackFacts | undefined, lines: readonly string[]): PackFacts {
  const times = lines.map((line) => Date.parse(/"time":"([^"]+)"/.exec(line)?.[1] ?? ""));
  return {
    first: before === undefined ? 0 : before.first + before.count,
    count: lines.length,
    oldestMs: Math.min(...times),
    newestMs: Math.max(...times),
  };
}

/** The time of the oldest event. */
export function reachOfPacks(packs: readonly PackFacts[]): Time | undefined {
  return packs.length === 0
    ? undefined
    : timeOf(Math.min(...packs.map(({ oldestMs }) => oldestMs)));
}

export interface Shelving {
  readonly catalog: Catalog;
  readonly cold: ColdReader;
  readonly write: FollowedTurn["write"];
}

/** Adds events to a shelf, at most once a turn. The caller saves the catalog. */
export function shelve(
  { catalog, cold, write }: Shelving,
  name: ShelfName,
  added: readonly string[],
): void {
  const packs = [...(catalog.packs[name] ?? [])];
  let open = (packs.at(-1)?.length ?? FULL_LENGTH) < FULL_LENGTH ? packs.pop() : undefined;
  for (const lines of inPacks([...(open ? packOf(cold, open).lines() : []), ...added])) {
    const number = open?.number ?? ++catalog.lastPack;
    const text = lines.join("\n");
    packs.push({ ...packFacts(packs.at(-1), lines), number, length: text.length });
    write("archive", number, text);
    open = undefined;
  }
  for (const { number } of packs.splice(0, surplusOf(packs, shelves[name].kept)))
    write("archive", number, undefined);
  catalog.packs[name] = packs;
}

function* inPacks(lines: readonly string[]): Generator<readonly string[]> {
  let [from, length] = [0, 0];
  for (const [at, line] of lines.entries()) {
    length += line.length;
    if (length < FULL_LENGTH && at < lines.length - 1) continue;
    yield lines.slice(from, at + 1);
    [from, length] = [at + 1, 0];
  }
}

/** How many of the oldest packs may go. */
function surplusOf(packs: readonly StoredPack[], kept: number): number {
  let [count, length] = [0, 0];
  const oldestKept = packs.findLastIndex((pack) => {
    count += pack.count;
    length += pack.length;
    return count >= kept || length >= kept * LENGTH_PER_EVENT;
  });
  return Math.max(oldestKept, 0);
}

/** Parses a pack. Yields where the reader may pause. */
export function* eventsIn<S extends Subject>(
  lines: readonly string[],
): Generator<undefined, ClusterEvent<S>[]> {
  const events: ClusterEvent<S>[] = [];
  for (const line of lines) if (events.push(JSON.parse(line)) % 4 === 0) yield;
  return events;
}
