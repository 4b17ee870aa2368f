/** Reads the log for one caller. */

import type { ErrorAnswer } from "../../api/answer.ts";
import { sightOf } from "../../api/authorizer.ts";
import { eventErrors } from "../../api/event-errors.ts";
import type { Identity } from "../../api/identity.ts";
import { eventSeen } from "../../api/rights/seen-records.ts";
import { type EventFilter, matcherOf, typesOf } from "../../protocol/records/event-filter.ts";
import {
  type ClusterEvent,
  cursorText,
  type EventPage,
  type GivenCursor,
} from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { defined } from "../../std/assert.ts";
import { err, ok } from "../../std/result.ts";
import { type EventLog, eventIn, type LogLine } from "../store/event-log.ts";
import type { QueryContext, Querying } from "./query.ts";

/** The event as JSON, if the caller wants it and may see it. */
export type Chooser = (line: LogLine) => string | undefined;

export function chooserOf(caller: Identity, filter: EventFilter): Chooser {
  const types = typesOf(filter);
  const matches = matcherOf(filter);
  const { role, framework, agent, task } = filter;
  const isByType = (role ?? framework ?? agent ?? task ?? sightOf(caller)) === undefined;
  return (line) => {
    if (types?.has(line.type) === false) return undefined;
    if (isByType && line.type !== "audit.recorded") return line.text;
    const seen = eventSeen(caller, eventIn(line));
    return seen && matches(seen) ? JSON.stringify(seen) : undefined;
  };
}

/** Undefined if the log has every event after the cursor. */
export function gapError(
  log: EventLog,
  { number, life = log.cursor.life }: GivenCursor,
): ErrorAnswer | undefined {
  const oldest = cursorText({ ...log.cursor, number: log.firstOfLife - 1 });
  if (life !== log.cursor.life || number > log.last) return eventErrors.OTHER_LIFE(oldest);
  return number + 1 < log.firstOfLife ? eventErrors.EVENTS_MISSED(number, oldest) : undefined;
}

/** A page ends early at this many characters. */
const PAGE_LENGTH = 2_000_000;

export function* searchEvents(
  { log, principal }: QueryContext,
  { filter, limit, cursor, sinceMs = 0, untilMs }: EventQuery,
): Querying<EventPage> {
  if (cursor?.life !== undefined && cursor.life !== log.cursor.life)
    return err(defined(gapError(log, cursor), "another life is a gap"));
  const choose = chooserOf(principal, filter);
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
