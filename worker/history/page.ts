/**
 * Makes one page from the database and the outbox. The outbox must be read first: an event that
 * leaves it meanwhile is then found twice, which is mended here, and never missed.
 */
import type { Identity } from "../api/identity.ts";
import { eventSeen } from "../api/rights/seen-records.ts";
import type { ClusterEvent } from "../protocol/records/events.ts";
import {
  type FoundHistory,
  HISTORY_PAGE_LENGTH,
  type HistoryEvent,
  type HistoryPlace,
  type HistoryQuery,
  historyMatcher,
  isHistory,
  newestFirst,
  placeText,
} from "../protocol/records/history.ts";
import type { Time } from "../protocol/records/records.ts";
import { ok } from "../std/result.ts";
import type { HistoryDatabase, Outcome } from "./database.ts";

/** What one source has for a page. */
export interface PagePart {
  readonly events: readonly HistoryEvent[];
  /** The last place that was looked at, if the search ended early. */
  readonly stoppedAt?: HistoryPlace;
  readonly oldest?: Time;
}

export interface OutboxPart extends PagePart {
  /** With the rights that only the master knows. */
  readonly caller: Identity;
}

/** Gathers what the caller wants and may see. One event too many proves a next page. */
export class Gathering {
  readonly events: HistoryEvent[] = [];
  readonly #caller: Identity;
  readonly #matches: (event: ClusterEvent) => boolean;
  readonly #limit: number;
  #length = 0;

  constructor(caller: Identity, query: HistoryQuery) {
    this.#caller = caller;
    this.#matches = historyMatcher(query);
    this.#limit = query.limit;
  }

  get isFull(): boolean {
    return this.events.length > this.#limit || this.#length >= HISTORY_PAGE_LENGTH;
  }

  offer(event: ClusterEvent): void {
    const seen = eventSeen(this.#caller, event);
    if (seen === undefined || !isHistory(seen) || !this.#matches(seen)) return;
    this.events.push(seen);
    this.#length += JSON.stringify(seen).length;
  }
}

/** The bounds of one request: calls to the database, and rows in each. */
const ROUNDS = 10;
const ROUND_ROWS = 251;

interface Search {
  readonly cluster: string;
  readonly query: HistoryQuery;
  readonly outbox: OutboxPart;
}

export async function readPage(database: HistoryDatabase, search: Search): Outcome<FoundHistory> {
  const stored = await storedPart(database, search);
  if (!stored.ok) return stored;
  const parts = [stored.value, search.outbox];
  const [end] = parts.flatMap(({ stoppedAt }) => stoppedAt ?? []).sort(newestFirst);
  const byPlace = new Map(
    parts.flatMap(({ events }) => events).map((event) => [placeText(event), event]),
  );
  const found = [...byPlace.values()]
    .filter((event) => !end || newestFirst(event, end) <= 0)
    .sort(newestFirst);
  const events = found.slice(0, search.query.limit);
  const next = found.length > events.length ? events.at(-1) : end;
  return ok({
    events,
    next: next && placeText(next),
    source: "database",
    reaches_back_to: stored.value.oldest ?? search.outbox.oldest,
  });
}

async function storedPart(
  database: HistoryDatabase,
  { cluster, query, outbox: { caller } }: Search,
): Outcome<PagePart> {
  const gathering = new Gathering(caller, query);
  const { events } = gathering;
  let asked = { ...narrowed(query, caller), limit: Math.min(query.limit + 1, ROUND_ROWS) };
  for (let round = 1; ; round++) {
    const found = await database.candidates(cluster, asked);
    if (!found.ok) return found;
    const { events: candidates, mayHaveMore, oldest } = found.value;
    for (const event of candidates) {
      gathering.offer(event);
      if (gathering.isFull) return ok({ events, oldest, stoppedAt: event });
    }
    const stoppedAt = mayHaveMore ? candidates.at(-1) : undefined;
    if (stoppedAt === undefined || round === ROUNDS) return ok({ events, oldest, stoppedAt });
    asked = { ...asked, limit: ROUND_ROWS, cursor: stoppedAt };
  }
}

/** A framework sees only its principal's work, which an index finds among that of all others. */
function narrowed(query: HistoryQuery, { kind, value }: Identity): HistoryQuery {
  const isOwned = kind === "framework" && (query.kind === "tasks" || query.kind === "frameworks");
  return isOwned ? { ...query, filter: { ...query.filter, principal: value } } : query;
}
