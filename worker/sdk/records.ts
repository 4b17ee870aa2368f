/** Reads a cluster's events, lists, history and metrics. Use it as `operator.records`. */

import type { ParametersOf, ResponseOf } from "../protocol/http/contract.ts";
import type {
  EventParameters,
  HistoryParameters,
  MetricsTarget,
  PageParameters,
  SearchParameters,
  SeriesParameters,
  SummedSeriesParameters,
  TaskSeriesParameters,
  UsageParameters,
} from "../protocol/http/records.ts";
import type { CostParameters, CostReport } from "../protocol/records/cost.ts";
import type { EventFilter } from "../protocol/records/event-filter.ts";
import type { ClusterEvent, EventPage } from "../protocol/records/events.ts";
import type { HistoryKind, HistoryPage } from "../protocol/records/history.ts";
import type { ListField, ListKind, ListPage, WholePage } from "../protocol/records/lists.ts";
import type { ResourceSeries, SummedSeries, TaskSeries } from "../protocol/records/series.ts";
import type { UsageReport } from "../protocol/records/usage-report.ts";
import type { Audit, GetAudit } from "../protocol/rimrock/operator.ts";
import { type FollowEventsOptions, followEvents } from "./follow-events.ts";
import { type ReadRoute, searchList, type WholeSearch } from "./get.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { type NoOthers, withParameters } from "./paths.ts";
import { type Read, RouteGroup, type Routes, withReadAt } from "./routes.ts";

/** `operator.records`: reads a cluster's lists, events, history, usage and metrics. */
export class Records extends RouteGroup {
  readonly #client: MasterClient;

  constructor(routes: Routes, client: MasterClient) {
    super(routes);
    this.#client = client;
  }

  /**
   * Calls a GET route of the HTTP API. The result also has `readAt`, a cursor to pass to `events`
   * as `after` to receive every later change.
   */
  read<R extends ReadRoute>(
    route: R,
    parameters: ParametersOf<R> & NoOthers,
    options: CallOptions = {},
  ): Promise<Read<ResponseOf<R>>> {
    return this.routes.read(route, parameters, options);
  }

  /** @deprecated Use `read`, which checks the path and the response type. */
  get<Answer extends object>(
    path: string,
    parameters: object = {},
    { signal }: CallOptions = {},
  ): Promise<Read<Answer>> {
    return this.#client.exchange(withParameters(path, parameters), { signal }, async (response) =>
      withReadAt(JSON.parse(await response.text()), response),
    );
  }

  /** Returns one page of tasks, agents or frameworks, both active and recently terminated. */
  search<K extends ListKind>(
    kind: K,
    parameters?: WholeSearch<K>,
    options?: CallOptions,
  ): Promise<Read<WholePage<K>>>;
  search<K extends ListKind, F extends ListField<K> = ListField<K>>(
    kind: K,
    parameters?: SearchParameters<K, F>,
    options?: CallOptions,
  ): Promise<Read<ListPage<K, F>>>;
  search<K extends ListKind, F extends ListField<K> = ListField<K>>(
    kind: K,
    parameters: SearchParameters<K, F> = {},
    options: CallOptions = {},
  ): Promise<Read<ListPage<K, F>>> {
    return searchList((route, query) => this.read(route, query, options), kind, parameters);
  }

  /** Reports the resources allocated and used over a period, by default for each role. */
  usage(parameters: UsageParameters = {}, options: CallOptions = {}): Promise<Read<UsageReport>> {
    return this.read("GET /history/usage", parameters, options);
  }

  /** Projects the cluster's monthly Cloudflare bill from its own counts, and lists the causes. */
  cost(parameters: CostParameters & CallOptions = {}): Promise<CostReport> {
    return this.routes.call("GET /cost", parameters);
  }

  /** Returns the cluster's total, allocated, offered and free resources over time. */
  resourceSeries(
    parameters: SeriesParameters = {},
    options: CallOptions = {},
  ): Promise<Read<ResourceSeries>> {
    return this.read("GET /series/resources", parameters, options);
  }

  /**
   * Returns a task's CPU and memory use over time. For a while afterwards, its agent sends a sample
   * every few seconds.
   */
  taskSeries(
    parameters: TaskSeriesParameters,
    options: CallOptions = {},
  ): Promise<Read<TaskSeries>> {
    return this.read("GET /series/task", parameters, options);
  }

  /** Returns the total CPU and memory use of the matching tasks over time. */
  summedSeries(
    parameters: SummedSeriesParameters = {},
    options: CallOptions = {},
  ): Promise<Read<SummedSeries>> {
    return this.read("GET /series/tasks", parameters, options);
  }

  /** Returns one page of the history of `kind`, such as "tasks" or "audit", newest first. */
  history<K extends HistoryKind>(
    kind: K,
    parameters?: HistoryParameters<K>,
    options: CallOptions = {},
  ): Promise<Read<HistoryPage<K>>> {
    const route: `GET /history/${HistoryKind}` = `GET /history/${kind}`;
    const page: Promise<unknown> = this.read(route, parameters ?? {}, options);
    // The compiler cannot pair a generic kind with its route.
    return page as Promise<HistoryPage<K>>;
  }

  /** Returns the newest entries of the audit log. Use `history` to search it. */
  audit(options: GetAudit & CallOptions = {}): Promise<Audit> {
    return this.routes.call("GET /audit", options);
  }

  /**
   * Yields cluster events as they happen, and reconnects automatically. Throws an error with status
   * 410 if events were missed and are no longer stored.
   */
  events(
    parameters: EventParameters = {},
    options: FollowEventsOptions = {},
  ): AsyncGenerator<ClusterEvent, void> {
    const open = (path: string, signal: AbortSignal) => this.#client.follow(path, {}, signal);
    return followEvents(open, parameters, { ...options, ...this.routes.timing });
  }

  /** Returns one page of recent events, newest first. */
  searchEvents(
    parameters: EventFilter & PageParameters = {},
    options: CallOptions = {},
  ): Promise<Read<EventPage>> {
    return this.read("GET /events/search", parameters, options);
  }

  /**
   * Returns metrics in the Prometheus text format. For a large cluster, request each `shard` that
   * `metricsTargets` lists.
   */
  async metrics(options: { readonly shard?: string } & CallOptions = {}): Promise<string> {
    return new TextDecoder().decode((await this.routes.bytes("GET /metrics", options)).data);
  }

  /** Lists the scrape targets (shards) for Prometheus HTTP service discovery. */
  metricsTargets(options: CallOptions = {}): Promise<readonly MetricsTarget[]> {
    return this.routes.call("GET /metrics/targets", options);
  }
}
