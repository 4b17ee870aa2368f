/** The routes of lists, events, history, usage and metrics. `contract.ts` explains the entries. */

import type { BudgetFilter, BudgetList } from "../records/budgets.ts";
import type { ClaimFilter, ClaimList } from "../records/claims.ts";
import type { CostParameters, CostReport } from "../records/cost.ts";
import type { EventFilter } from "../records/event-filter.ts";
import type { ClusterEvent, EventPage } from "../records/events.ts";
import type {
  HistoryKind,
  HistoryPage,
  HistoryReach,
  historyParameters,
} from "../records/history.ts";
import type {
  ListCounts,
  Listed,
  ListField,
  ListFilter,
  ListKind,
  SortKey,
  SortMap,
} from "../records/lists.ts";
import type {
  ResourceSeries,
  SeriesStep,
  SummedSeries,
  SummedTasks,
  TaskSeries,
} from "../records/series.ts";
import type { UsageDimension, UsageFilter } from "../records/usage.ts";
import type { UsageReport } from "../records/usage-report.ts";
import type * as rimrock from "../rimrock/operator.ts";

/** Times are ages like "7d", or ISO 8601. For the next page, pass a page's `next` as `cursor`. */
export interface PageParameters {
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
}

export interface SearchParameters<K extends ListKind, F extends ListField<K>>
  extends ListFilter,
    PageParameters {
  readonly sort?: `${"" | "-"}${SortKey<K> | `${SortMap<K>}.${string}`}` | undefined;
  readonly offset?: number | undefined;
  readonly fields?: readonly F[] | undefined;
}

export interface UsageParameters extends UsageFilter, PageParameters {
  /** Default: role. */
  readonly by?: readonly UsageDimension[] | undefined;
  /** `database` (PostgreSQL) or `object` (the recent history stored in the master). */
  readonly source?: string | undefined;
}

export interface SeriesParameters extends Pick<PageParameters, "since" | "until"> {
  readonly step?: SeriesStep | undefined;
  readonly resources?: readonly string[] | undefined;
  /** Also report what each role had allocated. */
  readonly by?: "role" | undefined;
}

export interface SummedSeriesParameters extends SummedTasks, Pick<PageParameters, "since"> {}

/** The IDs of a task and its framework. */
export interface TaskSeriesParameters extends Pick<PageParameters, "since"> {
  readonly framework: string;
  readonly task: string;
  readonly run?: number | undefined;
}

/** `state`, `types` and `label` may have several values. */
export type HistoryParameters<K extends HistoryKind> = PageParameters &
  Partial<Pick<HistoryReach, "source">> & {
    readonly [P in (typeof historyParameters)[K][number]]?: string | readonly string[] | undefined;
  };

export interface EventParameters extends EventFilter {
  /** Start after this event number, or after a list's `readAt`. Default: only new events. */
  readonly after?: string | number | undefined;
}

/** `Foreign` names the filters that this list lacks. A row has only the `fields` that are asked. */
interface Search<K extends ListKind, Foreign extends keyof ListFilter> {
  query: Omit<SearchParameters<K, ListField<K>>, Foreign>;
  response: ListCounts & { readonly next?: string | undefined } & {
    readonly [P in K]: readonly Partial<Listed[K]>[];
  };
}

interface History<K extends HistoryKind> {
  query: HistoryParameters<K>;
  response: HistoryPage<K>;
}

/** A target group of Prometheus' HTTP service discovery. */
export interface MetricsTarget {
  readonly targets: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

export interface RecordRoutes {
  /** Search active and recently terminated tasks */
  "GET /tasks/search": Search<"tasks", never>;
  /** Search agents */
  "GET /agents/search": Search<"agents", "label" | "run" | "healthy">;
  /** Search frameworks */
  "GET /frameworks/search": Search<"frameworks", "attribute" | "run" | "healthy">;
  /** List the claims: the work that is waiting for resources, in the order of the queue */
  "GET /claims": { query: ClaimFilter; response: ClaimList };
  /** List the disruption budgets of frameworks that have healthy tasks, apart from services */
  "GET /budgets": { query: BudgetFilter; response: BudgetList };
  /** Stream events; the `Last-Event-ID` header overrides `after` */
  "GET /events": { query: EventParameters; events: ClusterEvent };
  /** Search recent events, newest first */
  "GET /events/search": { query: EventFilter & PageParameters; response: EventPage };
  /** Search the history of tasks */
  "GET /history/tasks": History<"tasks">;
  /** Search the history of frameworks */
  "GET /history/frameworks": History<"frameworks">;
  /** Search the history of agents */
  "GET /history/agents": History<"agents">;
  /** Search the history of reservation and volume operations */
  "GET /history/operations": History<"operations">;
  /** Search the audit log */
  "GET /history/audit": History<"audit">;
  /** List the newest entries of the audit log */
  "GET /audit": { query: rimrock.GetAudit; response: rimrock.Audit };
  /** Report resources allocated and used over a period, in resource-seconds */
  "GET /history/usage": { query: UsageParameters; response: UsageReport };
  /** Get the cluster's resources over time */
  "GET /series/resources": { query: SeriesParameters; response: ResourceSeries };
  /** Get a task's CPU and memory use over time */
  "GET /series/task": { query: TaskSeriesParameters; response: TaskSeries };
  /** Get the total CPU and memory use of several tasks over time, such as those of a service */
  "GET /series/tasks": { query: SummedSeriesParameters; response: SummedSeries };
  /** Project the monthly Cloudflare bill, with its causes */
  "GET /cost": { query: CostParameters; response: CostReport };
  /** Get metrics in Prometheus' text format */
  "GET /metrics": { query: { readonly shard?: string }; file: "text/plain" };
  /** List the scrape targets (metric shards) for Prometheus service discovery */
  "GET /metrics/targets": { response: readonly MetricsTarget[] };
}
