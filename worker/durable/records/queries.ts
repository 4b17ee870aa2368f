/** The table of queries. */

import { WHOLE_STATE } from "../../api/master-calls.ts";
import { masterEndpoints } from "../../api/master-endpoints.ts";
import type { Queried } from "../../ports/ports.ts";
import { ok } from "../../std/result.ts";
import { listShards, scrape } from "../metrics/scrape.ts";
import { searchArchive } from "./archive/history.ts";
import { checkBlobAccess } from "./blob-access.ts";
import { listBudgets } from "./budget-list.ts";
import { listClaims } from "./claim-list.ts";
import { listCostParties } from "./cost-query.ts";
import { searchEvents } from "./event-search.ts";
import { listFleets } from "./fleet-list.ts";
import { searchOutbox, unsentBatch } from "./history/queries.ts";
import { listHooks, sealedHook } from "./hook-reads.ts";
import { searchAgents } from "./lists/agents.ts";
import { searchFrameworks } from "./lists/frameworks.ts";
import { searchTasks } from "./lists/tasks.ts";
import type { Query, QueryContext, Querying } from "./query.ts";
import { readResourceSeries } from "./usage/series-query.ts";
import { readSummedSeries } from "./usage/summed-query.ts";
import { readTaskSeries } from "./usage/task-query.ts";
import { planUsage, readUsage } from "./usage/usage-query.ts";

const queries = {
  HISTORY: { permission: WHOLE_STATE, run: searchArchive },
  SEARCH_TASKS: { permission: masterEndpoints["/tasks/search"].permission, run: searchTasks },
  SEARCH_AGENTS: { permission: masterEndpoints["/agents/search"].permission, run: searchAgents },
  SEARCH_FRAMEWORKS: {
    permission: masterEndpoints["/frameworks/search"].permission,
    run: searchFrameworks,
  },
  DOWNLOAD_BLOB: {
    permission: masterEndpoints["/agent-link/v1/blob"].permission,
    run: checkBlobAccess,
  },
  GET_CLAIMS: { permission: masterEndpoints["/claims"].permission, run: listClaims },
  GET_BUDGETS: { permission: masterEndpoints["/budgets"].permission, run: listBudgets },
  GET_FLEETS: { permission: masterEndpoints["/fleets"].permission, run: listFleets },
  GET_HOOKS: { permission: masterEndpoints["/hooks/*"].permission, run: listHooks },
  TEST_HOOK: { permission: masterEndpoints["/hooks/*"].permission, run: sealedHook },
  SCRAPE: { permission: masterEndpoints["/metrics"].permission, run: scrape },
  LIST_SHARDS: { permission: masterEndpoints["/metrics/targets"].permission, run: listShards },
  COST_PARTIES: { permission: masterEndpoints["/cost"].permission, run: listCostParties },
  GET_TASK_SERIES: { permission: masterEndpoints["/series/task"].permission, run: readTaskSeries },
  GET_SUMMED_SERIES: {
    permission: masterEndpoints["/series/tasks"].permission,
    run: readSummedSeries,
  },
  GET_RESOURCE_SERIES: {
    permission: masterEndpoints["/series/resources"].permission,
    run: readResourceSeries,
  },
  PLAN_USAGE: { permission: masterEndpoints["/history/usage"].permission, run: planUsage },
  GET_USAGE: { permission: masterEndpoints["/history/usage"].permission, run: readUsage },
  SEARCH_EVENTS: { permission: masterEndpoints["/events/search"].permission, run: searchEvents },
  SEARCH_OUTBOX: { permission: WHOLE_STATE, run: searchOutbox },
  UNSENT_HISTORY: { permission: masterEndpoints["/restore/*"].permission, run: unsentBatch },
} satisfies Record<string, Query<never, unknown>>;

type Queries = typeof queries;
export type QueryName = keyof Queries;
export type Asked<N extends QueryName> = Parameters<Queries[N]["run"]>[1];
export type Found<N extends QueryName> =
  Queries[N] extends Query<never, infer Answer> ? Answer : never;

/** A newer edge may name a query that this release lacks. */
export function queryNamed(name: string): Query<unknown, unknown> | undefined {
  return new Map<string, Query<unknown, unknown>>(Object.entries(queries)).get(name);
}

export function* runQuery(
  query: Query<unknown, unknown>,
  context: QueryContext,
  asked: unknown,
): Querying<Queried<unknown>> {
  const { cursor } = context.log;
  const running = query.run(context, asked);
  const found = "ok" in running ? running : yield* running;
  return found.ok ? ok({ found: found.value, cursor }) : found;
}
