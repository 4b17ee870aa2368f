/** Answers `/history/usage`: the open books, the shelved batches, and what a database has. */

import { sightOf } from "../../../api/authorizer.ts";
import type { Checked } from "../../../api/request.ts";
import { seesUsage } from "../../../api/rights/seen-records.ts";
import { usageErrors } from "../../../api/usage-errors.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import {
  matchesUsage,
  type StoredUsage,
  USAGE_GROUPS_MAX,
  type UsageQuery,
} from "../../../protocol/records/usage.ts";
import type { UsageReport } from "../../../protocol/records/usage-report.ts";
import { err, ok } from "../../../std/result.ts";
import type { QueryContext, Querying } from "../query.ts";
import { Groups, pricedUsage } from "./groups.ts";
import type { Cell } from "./sheet.ts";
import { batchesOn, type Shelf } from "./shelf.ts";

export interface AskedUsage {
  readonly query: UsageQuery;
  readonly limit: number;
  readonly cursor: string | undefined;
  /** The database's answer to the query from `planUsage`. */
  readonly stored: StoredUsage | undefined;
}

const CELLS_PER_STEP = 16;

/** The query for the database. Only groups with a role and a framework can be hidden afterwards. */
export function planUsage({ principal }: QueryContext, query: UsageQuery): Checked<UsageQuery> {
  return ok(sightOf(principal) ? { ...query, by: [...query.by, "role", "framework"] } : query);
}

export function* readUsage(
  context: QueryContext,
  { query, limit, cursor, stored }: AskedUsage,
): Querying<UsageReport> {
  const sees = sightOf(context.principal);
  const { prices } = context.state.settings;
  const { head } = context.followers.usage;
  const shelf =
    query.agent !== undefined || query.by.includes("agent") ? head.detailed : head.summed;
  const sinceMs = stored ? query.sinceMs : Math.max(query.sinceMs, shelf.wholeFromMs);
  const groups = new Groups(query.by);
  let steps = 0;
  // A batch's number is at least the time of its rows, so lower ones are out of range.
  for (const cell of cellsAfter(context, shelf, Math.max(stored?.batch ?? 0, sinceMs - 1))) {
    const isAsked =
      cell.hourMs >= sinceMs && cell.hourMs < query.untilMs && matchesUsage(query, cell);
    if (isAsked && (!sees || seesUsage(sees, cell))) groups.add(cell);
    if (groups.size > USAGE_GROUPS_MAX) return err(usageErrors.TOO_MANY_GROUPS());
    if (++steps % CELLS_PER_STEP === 0) yield;
  }
  for (const group of stored?.groups ?? []) {
    const { role, framework } = group;
    if (!sees || (role && framework && seesUsage(sees, { role, framework })))
      groups.addStored(group);
    if (++steps % CELLS_PER_STEP === 0) yield;
  }
  const rest = yield* groups.after(cursor);
  return ok({
    usage: rest
      .slice(0, limit)
      .map(({ fields, tally }) => ({ ...fields, ...pricedUsage(tally, prices) })),
    count: groups.size,
    total: pricedUsage(groups.total, prices),
    next: rest.length > limit ? rest[limit - 1]?.place : undefined,
    prices,
    source: stored ? "database" : "object",
    reaches_back_to: stored?.oldest ?? timeOf(shelf.wholeFromMs),
    ...(stored && stored.batch < shelf.droppedBatch && { incomplete: true }),
  });
}

/** Yields each cell once, even if a turn moves it from its book to the shelf meanwhile. */
function* cellsAfter(
  { followers, state }: QueryContext,
  shelf: Shelf,
  afterBatch: number,
): Generator<Cell> {
  const ledger = followers.usage;
  const readAtBatch = new Map<number, number>();
  for (const book of ledger.books()) {
    readAtBatch.set(book.number, ledger.head.batch);
    yield* book.cellsAt(ledger.nowMs);
  }
  for (const { batch, book, cells } of batchesOn(shelf, state.cold)) {
    if (batch <= afterBatch) return;
    if (batch <= (readAtBatch.get(book) ?? batch)) yield* cells;
  }
}
