/** Pages of events, back from the newest. */

import type { EventFilter } from "../../protocol/records/event-filter.ts";
import {
  type ClusterEvent,
  cursorText,
  type EventPage,
  type GivenCursor,
} from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { defined } from "../../std/assert.ts";
import { err, ok } from "../../std/result.ts";
import { chooserOf, gapError, readerOf } from "./event-reads.ts";
import type { QueryContext, Querying } from "./query.ts";

/** A page ends early at this many characters. */
const PAGE_LENGTH = 2_000_000;

export function* searchEvents(
  { log, state, principal }: QueryContext,
  { filter, limit, cursor, sinceMs = 0, untilMs }: EventQuery,
): Querying<EventPage> {
  if (cursor?.life !== undefined && cursor.life !== log.cursor.life)
    return err(defined(gapError(log, cursor), "another life is a gap"));
  const choose = chooserOf(readerOf(state, principal), filter);
  const [since, until] = [timeOf(sinceMs), timeOf(untilMs ?? Number.POSITIVE_INFINITY)];
  const events: ClusterEvent[] = [];
  let length = 0;
  for (const line of log.before(cursor?.number ?? log.last + 1)) {
    const [, time = ""] = /"time":"([^"]+)"/.exec(line.text) ?? [];
    if (line.number < log.firstOfLife || time < since) break;
    if (line.number % 8 === 0) yield;
    const text = time < until ? choose(line) : undefined;
    if (text === undefined) continue;
    const last = events.at(-1);
    if (last && (events.length >= limit || length >= PAGE_LENGTH))
      return ok({ events, next: cursorText(last) });
    events.push(JSON.parse(text));
    length += text.length;
  }
  return ok({ events });
}

export interface EventQuery {
  readonly filter: EventFilter;
  readonly limit: number;
  readonly cursor: GivenCursor | undefined;
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
}
