/** Reads the history that the database does not have yet. */

import { historyErrors } from "../../../api/history-errors.ts";
import type { Checked } from "../../../api/request.ts";
import { Gathering, type OutboxPart } from "../../../history/page.ts";
import type { ClusterEvent } from "../../../protocol/records/events.ts";
import { type HistoryQuery, historyKindOf } from "../../../protocol/records/history.ts";
import type { Time } from "../../../protocol/records/records.ts";
import { formatCount } from "../../../std/readable.ts";
import { err, ok } from "../../../std/result.ts";
import { eventIn } from "../../store/event-log.ts";
import type { QueryContext, Querying } from "../query.ts";
import { batchAfter } from "./batch.ts";

/** The outbox has no index, and the master has other work. */
const SEARCHED_EVENTS = 200_000;

export function* searchOutbox(
  { log, followers, principal: caller }: QueryContext,
  query: HistoryQuery,
): Querying<OutboxPart> {
  // The edge may get DATABASE_URL some minutes before a busy master does.
  const { sent = log.first - 1, trouble } = followers.history ?? {};
  if (log.last - sent > SEARCHED_EVENTS) {
    return err(
      historyErrors.HISTORY_UNAVAILABLE(
        trouble ??
          `The history database is catching up on ${formatCount(log.last - sent, "event")}.`,
      ),
    );
  }
  const gathering = new Gathering(caller, query);
  let oldest: Time | undefined;
  for (const line of log.before(log.last + 1)) {
    if (line.number <= sent) break;
    if (line.number % 8 === 0) yield;
    if (historyKindOf(line.type) !== query.kind) continue;
    const event = eventIn(line);
    oldest = event.time;
    if (!gathering.isFull) gathering.offer(event);
  }
  const { events, isFull } = gathering;
  return ok({ caller, events, oldest, stoppedAt: isFull ? events.at(-1) : undefined });
}

/** Edges of earlier releases expect the events parsed. */
export function unsentBatch(
  { log, followers }: QueryContext,
  after: number,
): Checked<{ readonly events: readonly ClusterEvent[]; readonly last: number }> {
  const { events, last } = batchAfter(log, Math.max(after, followers.history?.sent ?? 0));
  return ok({ events: events.map((text) => JSON.parse(text)), last });
}
