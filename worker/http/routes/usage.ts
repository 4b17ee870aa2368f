/** Resource-seconds, and resources over time. */

import { anyText, listOf, moment, oneOf, wholeNumber } from "../../api/parameters.ts";
import type { Checked } from "../../api/request.ts";
import { usageErrors } from "../../api/usage-errors.ts";
import { type HistoryReach, historySources } from "../../protocol/records/history.ts";
import { seriesSteps } from "../../protocol/records/series.ts";
import {
  type StoredUsage,
  USAGE_GROUPS_MAX,
  type UsageQuery,
  usageDimensions,
} from "../../protocol/records/usage.ts";
import { USAGE_PAGE_MAX } from "../../protocol/records/usage-report.ts";
import { HOUR_MS, periodStartMs } from "../../std/periods.ts";
import { err, ok } from "../../std/result.ts";
import type { EdgeContext } from "../context.ts";
import { type ContextOf, type Handlers, type Reply, readQuery } from "../handler.ts";
import { databaseFor, orUnavailable } from "../history-database.ts";
import { queriedAnswer, queryMaster } from "../query.ts";

export const usageRoutes = {
  "GET /history/usage": usage,
  "GET /series/resources": resourceSeries,
  "GET /series/task": taskSeries,
  "GET /series/tasks": summedSeries,
} satisfies Partial<Handlers>;

/** A month by the hour fits. */
const DEFAULT_GROUPS = 1_000;

async function usage(
  context: ContextOf<"GET /history/usage">,
): Promise<Reply<"GET /history/usage">> {
  const given = readQuery(context, {
    by: listOf(oneOf(usageDimensions)),
    role: anyText,
    framework: anyText,
    agent: anyText,
    since: moment,
    until: moment,
    limit: wholeNumber({ min: 1, max: USAGE_PAGE_MAX }),
    cursor: anyText,
    source: oneOf(historySources),
  });
  if (!given.ok) return given.error;
  const {
    by,
    since = 0,
    until = Number.MAX_SAFE_INTEGER,
    limit = DEFAULT_GROUPS,
    cursor,
    source,
    ...filter
  } = given.value;
  if (since > until) return usageErrors.RANGE_REVERSED();
  const query: UsageQuery = {
    ...filter,
    by: by ? [...new Set(by)] : ["role"],
    sinceMs: periodStartMs(since, HOUR_MS),
    untilMs: periodStartMs(until - 1, HOUR_MS) + HOUR_MS,
  };
  const stored = await readStored(context, source, query);
  if (!stored.ok) return stored.error;
  return queriedAnswer(
    await queryMaster(context, "GET_USAGE", { query, limit, cursor, stored: stored.value }),
  );
}

/** Undefined if the object is to answer alone. The master admits the caller first. */
async function readStored(
  context: EdgeContext,
  source: HistoryReach["source"] | undefined,
  query: UsageQuery,
): Promise<Checked<StoredUsage | undefined>> {
  const database = databaseFor(context, source);
  if (!database.ok) return database;
  if (database.value === undefined) return ok(undefined);
  const planned = await queryMaster(context, "PLAN_USAGE", query);
  if (!planned.ok) return planned;
  const stored = await orUnavailable(
    database.value.usage(context.var.entry.id, planned.value.found),
  );
  return stored.ok && stored.value.groups.length > USAGE_GROUPS_MAX
    ? err(usageErrors.TOO_MANY_GROUPS())
    : stored;
}

async function resourceSeries(
  context: ContextOf<"GET /series/resources">,
): Promise<Reply<"GET /series/resources">> {
  const given = readQuery(context, {
    step: oneOf(seriesSteps),
    since: moment,
    until: moment,
    resources: listOf(anyText),
    by: oneOf(["role"] as const),
  });
  if (!given.ok) return given.error;
  const { step, since: sinceMs, until, resources, by } = given.value;
  if (until !== undefined && (sinceMs ?? 0) > until) return usageErrors.RANGE_REVERSED();
  // The edge's "now" is past when the master reads it.
  const untilMs = context.req.query("until") === "now" ? undefined : until;
  return queriedAnswer(
    await queryMaster(context, "GET_RESOURCE_SERIES", { step, sinceMs, untilMs, resources, by }),
  );
}

async function taskSeries(
  context: ContextOf<"GET /series/task">,
): Promise<Reply<"GET /series/task">> {
  const given = readQuery(context, {
    framework: anyText,
    task: anyText,
    run: wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    since: moment,
  });
  if (!given.ok) return given.error;
  const { framework, task, run, since: sinceMs } = given.value;
  if (framework === undefined || task === undefined) return usageErrors.TASK_NOT_NAMED();
  return queriedAnswer(
    await queryMaster(context, "GET_TASK_SERIES", { framework, task, run, sinceMs }),
  );
}

async function summedSeries(
  context: ContextOf<"GET /series/tasks">,
): Promise<Reply<"GET /series/tasks">> {
  const given = readQuery(context, {
    framework: anyText,
    agent: anyText,
    id_prefix: anyText,
    since: moment,
  });
  if (!given.ok) return given.error;
  const { since: sinceMs, ...filter } = given.value;
  return queriedAnswer(await queryMaster(context, "GET_SUMMED_SERIES", { filter, sinceMs }));
}
