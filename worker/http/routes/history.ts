/** Pages of history: from the database and the outbox, or from the master object. */

import { masterEndpoints } from "../../api/master-endpoints.ts";
import type { Checked } from "../../api/request.ts";
import type { HistoryDatabase } from "../../history/database.ts";
import { readPage } from "../../history/page.ts";
import type { Queried } from "../../ports/ports.ts";
import {
  type FoundHistory,
  type HistoryKind,
  type HistoryPage,
  type HistoryQuery,
  historyEntry,
} from "../../protocol/records/history.ts";
import { ok } from "../../std/result.ts";
import type { EdgeContext } from "../context.ts";
import type { Handlers, Outcome } from "../handler.ts";
import { databaseFor, orUnavailable } from "../history-database.ts";
import { readHistoryQuery } from "../history-parameters.ts";
import { queriedAnswer, queryMaster } from "../query.ts";
import { checkAtEdge } from "./master-api.ts";

export const historyRoutes = {
  "GET /history/tasks": (context) => page(context, "tasks"),
  "GET /history/frameworks": (context) => page(context, "frameworks"),
  "GET /history/agents": (context) => page(context, "agents"),
  "GET /history/operations": (context) => page(context, "operations"),
  "GET /history/audit": (context) => page(context, "audit"),
} satisfies Partial<Handlers>;

async function page<K extends HistoryKind>(
  context: EdgeContext,
  kind: K,
): Promise<Outcome<HistoryPage<K>>> {
  const asked = readHistoryQuery(context, kind);
  if (!asked.ok) return asked.error;
  const { source, ...query } = asked.value;
  if (kind === "audit") {
    // The queries would only hide every entry.
    const refused = await checkAtEdge(
      context,
      context.req.path,
      masterEndpoints["/history/audit"].permission,
    );
    if (refused !== undefined) return refused;
  }
  const database = databaseFor(context, source);
  if (!database.ok) return database.error;
  const read = await (database.value
    ? readStored(context, database.value, query)
    : queryMaster(context, "HISTORY", query));
  if (!read.ok) return read.error;
  const { events, ...rest } = read.value.found;
  // The query has chosen events of this kind.
  const found = { [kind]: events.map(historyEntry), ...rest } as HistoryPage<K>;
  return queriedAnswer(ok({ ...read.value, found }));
}

/** The master admits the caller before the database is asked. */
async function readStored(
  context: EdgeContext,
  database: HistoryDatabase,
  query: HistoryQuery,
): Promise<Checked<Queried<FoundHistory>>> {
  const waiting = await queryMaster(context, "SEARCH_OUTBOX", query);
  if (!waiting.ok) return waiting;
  const { found: outbox, cursor } = waiting.value;
  const found = await orUnavailable(
    readPage(database, { cluster: context.var.entry.id, query, outbox }),
  );
  return found.ok ? ok({ found: found.value, cursor }) : found;
}
