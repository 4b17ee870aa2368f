/** Reads a cluster's events, lists, history and metrics. Use it as `operator.records`. */

import type { ParametersOf, ResponseOf } from "../protocol/http/contract.ts";
import type {
  EventParameters,
  HistoryParameters,
  MetricsTarget,
  PageParameters,
  SearchParameters,
  SeriesParameters,
  TaskSeriesParameters,
  UsageParameters,
} from "../protocol/http/records.ts";
import type { EventFilter } from "../protocol/records/event-filter.ts";
import type { ClusterEvent, EventPage } from "../protocol/records/events.ts";
import type { HistoryKind, HistoryPage } from "../protocol/records/history.ts";
import type { ListField, ListKind, ListPage, WholePage } from "../protocol/records/lists.ts";
import type { ResourceSeries, TaskSeries } from "../protocol/records/series.ts";
import type { UsageReport } from "../protocol/records/usage-report.ts";
import type { Audit, GetAudit } from "../protocol/rimrock/operator.ts";
import { type FollowEventsOptions, followEvents } from "./follow-events.ts";
import { type ReadRoute, searchList, type WholeSearch } from "./get.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { type NoOthers, withParameters } from "./paths.ts";
import { type Read, RouteGroup, type Routes, withReadAt } from "./routes.ts";

/** Every method rejects with a `SchedulerError` on failure. */
export class Records extends RouteGroup {
  readonly #client: MasterClient;

  constructor(routes: Routes, client: MasterClient) {
    super(routes);
    this.#client = client;
  }

  /** Reads a JSON route of the contract by its name, and adds `readAt`. */
  read<R extends ReadRoute>(
    route: R,
    parameters: ParametersOf<R> & NoOthers,
    options: CallOptions = {},
  ): Promise<Read<ResponseOf<R>>> {
    return this.routes.read(route, parameters, options);
  }

  /** @deprecated Nothing checks the path or the type. Use `read`. */
  get<Answer extends object>(
    path: string,
    parameters: object = {},
    { signal }: CallOptions = {},
  ): Promise<Read<Answer>> {
    return this.#client.exchange(withParameters(path, parameters), { signal }, async (response) =>
      withReadAt(JSON.parse(await response.text()), response),
    );
  }

  /** One page of tasks, agents or frameworks, live and ended. */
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

  usage(parameters: UsageParameters = {}, options: CallOptions = {}): Promise<Read<UsageReport>> {
    return this.read("GET /history/usage", parameters, options);
  }

  resourceSeries(
    parameters: SeriesParameters = {},
    options: CallOptions = {},
  ): Promise<Read<ResourceSeries>> {
    return this.read("GET /series/resources", parameters, options);
  }

  /** Also makes the task's agent send a sample every few seconds for a while. */
  taskSeries(
    parameters: TaskSeriesParameters,
    options: CallOptions = {},
  ): Promise<Read<TaskSeries>> {
    return this.read("GET /series/task", parameters, options);
  }

  /** One page of what has happened, newest first. */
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

  /** The newest entries of the audit log. `history` can search it. */
  audit(options: GetAudit & CallOptions = {}): Promise<Audit> {
    return this.routes.call("GET /audit", options);
  }

  /** Follows the events, and resumes after a lost connection. A gap rejects with status 410. */
  events(
    parameters: EventParameters = {},
    options: FollowEventsOptions = {},
  ): AsyncGenerator<ClusterEvent, void> {
    const open = (path: string, signal: AbortSignal) => this.#client.follow(path, {}, signal);
    return followEvents(open, parameters, options);
  }

  searchEvents(
    parameters: EventFilter & PageParameters = {},
    options: CallOptions = {},
  ): Promise<Read<EventPage>> {
    return this.read("GET /events/search", parameters, options);
  }

  /** In Prometheus' text format. `metricsTargets` names the shards of a large cluster. */
  async metrics(options: { readonly shard?: string } & CallOptions = {}): Promise<string> {
    return new TextDecoder().decode((await this.routes.bytes("GET /metrics", options)).data);
  }

  metricsTargets(options: CallOptions = {}): Promise<readonly MetricsTarget[]> {
    return this.routes.call("GET /metrics/targets", options);
  }
}
