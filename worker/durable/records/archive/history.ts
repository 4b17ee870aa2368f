/** Answers a query of history from the archive. */
import { eventSeen } from "../../../api/rights/seen-records.ts";
import {
  type FoundHistory,
  HISTORY_PAGE_LENGTH,
  type HistoryEvent,
  type HistoryFilter,
  type HistoryQuery,
  historyMatcher,
  isHistory,
  newestFirst,
  placeText,
} from "../../../protocol/records/history.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import { ok } from "../../../std/result.ts";
import type { QueryContext, Querying } from "../query.ts";
import { reachOfPacks, shelfNames, shelves } from "./shelves.ts";

export function* searchArchive(
  { followers, principal }: QueryContext,
  query: HistoryQuery,
): Querying<FoundHistory> {
  const { kind, filter, limit, cursor, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query;
  const packs = yield* followers.archive.read(
    shelfNames.filter((name) => shelves[name].kind === kind),
  );
  const latestMs = Math.min(untilMs, cursor ? Date.parse(cursor.time) : untilMs);
  const inRange = packs.filter(
    ({ oldestMs, newestMs }) => newestMs >= sinceMs && oldestMs <= latestMs,
  );
  const [mayMatch, matches] = [sieveOf(filter), historyMatcher(query)];
  const found: { readonly event: HistoryEvent; readonly length: number }[] = [];
  let hasMore = false;
  // The times of packs overlap: a kind may have two shelves, and an import brings older tasks.
  for (const pack of inRange.toReversed().sort((a, b) => b.newestMs - a.newestMs)) {
    const last: HistoryEvent | undefined = hasMore ? found.at(-1)?.event : undefined;
    if (last && timeOf(pack.newestMs) < last.time) break;
    for (const [at, line] of pack.lines().entries()) {
      if (at % 8 === 0) yield;
      const event = mayMatch(line) ? eventSeen(principal, JSON.parse(line)) : undefined;
      if (!event || !isHistory(event) || !matches(event)) continue;
      if (!last || newestFirst(event, last) < 0) found.push({ event, length: line.length });
    }
    found.sort((a, b) => newestFirst(a.event, b.event));
    if (found.splice(Math.min(limit, fittingCount(found))).length > 0) hasMore = true;
  }
  const events = found.map(({ event }) => event);
  const last = events.at(-1);
  return ok({
    events,
    next: hasMore && last ? placeText(last) : undefined,
    source: "object",
    reaches_back_to: reachOfPacks(packs),
  });
}

/** Rejects most lines without parsing them: a value that must match occurs in the line. */
function sieveOf({
  task,
  framework,
  agent,
  role,
  principal,
  call,
  states = [""],
}: HistoryFilter): (line: string) => boolean {
  const parts = [task, framework, agent, role, principal, call].flatMap((value) =>
    value === undefined ? [] : JSON.stringify(value).slice(1, -1),
  );
  return (line) =>
    parts.every((part) => line.includes(part)) && states.some((state) => line.includes(state));
}

function fittingCount(found: readonly { readonly length: number }[]): number {
  let length = 0;
  const last = found.findIndex((each) => {
    length += each.length;
    return length >= HISTORY_PAGE_LENGTH;
  });
  return last === -1 ? found.length : last + 1;
}
