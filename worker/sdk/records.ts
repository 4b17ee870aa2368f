/** Reads a cluster's events, lists and history. Use it as `operator.records`. */

import type { EventFilter } from "../protocol/records/event-filter.ts";
import {
  type ClusterEvent,
  cursorIn,
  cursorText,
  type EventPage,
} from "../protocol/records/events.ts";
import type {
  HistoryKind,
  HistoryPage,
  HistoryReach,
  historyParameters,
} from "../protocol/records/history.ts";
import type {
  ListField,
  ListFilter,
  ListKind,
  ListPage,
  SortKey,
  SortMap,
} from "../protocol/records/lists.ts";
import type { ResourceSeries, SeriesStep, TaskSeries } from "../protocol/records/series.ts";
import type { UsageDimension, UsageFilter } from "../protocol/records/usage.ts";
import type { UsageReport } from "../protocol/records/usage-report.ts";
import {
  type EventParameters,
  type FollowEventsOptions,
  followEvents,
  type OpenEvents,
} from "./follow-events.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { withParameters } from "./parameters.ts";

/** Times are ages like "7d" or ISO 8601. Pass a page's `next` as `cursor` for the one after it. */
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
  /** `database` or `object`. */
  readonly source?: string | undefined;
}

export interface SeriesParameters extends Pick<PageParameters, "since" | "until"> {
  readonly step?: SeriesStep | undefined;
  readonly resources?: readonly string[] | undefined;
}

/** Names the task and its framework by their ids. */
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

/** `readAt` is the cursor after which `events` reports every change to the answer. */
export type Read<Answer> = Answer & { readonly readAt?: string | undefined };

/** Every method rejects with a `SchedulerError` on failure. */
export class Records {
  readonly #client: MasterClient;

  constructor(client: MasterClient) {
    this.#client = client;
  }

  /** Reads an endpoint that answers with a JSON object. The caller knows its type. */
  get<Answer extends object>(
    path: string,
    parameters: object = {},
    options: CallOptions = {},
  ): Promise<Read<Answer>> {
    const read = async (response: Response): Promise<Read<Answer>> => {
      const cursor = cursorIn(response.headers);
      const value = cursor && cursorText(cursor);
      // Not enumerable, so that the answer prints as the master sent it.
      return Object.defineProperty(JSON.parse(await response.text()), "readAt", { value });
    };
    return this.#client.read(withParameters(path, parameters), read, options);
  }

  /** One page of tasks, agents or frameworks, live and ended. */
  search<K extends ListKind, F extends ListField<K> = ListField<K>>(
    kind: K,
    parameters: SearchParameters<K, F> = {},
    options: CallOptions = {},
  ): Promise<Read<ListPage<K, F>>> {
    return this.get(`/${kind}/search`, parameters, options);
  }

  usage(parameters: UsageParameters = {}, options: CallOptions = {}): Promise<Read<UsageReport>> {
    return this.get("/history/usage", parameters, options);
  }

  resourceSeries(
    parameters: SeriesParameters = {},
    options: CallOptions = {},
  ): Promise<Read<ResourceSeries>> {
    return this.get("/series/resources", parameters, options);
  }

  /** Also makes the task's agent send a sample every few seconds for a while. */
  taskSeries(
    parameters: TaskSeriesParameters,
    options: CallOptions = {},
  ): Promise<Read<TaskSeries>> {
    return this.get("/series/task", parameters, options);
  }

  /** One page of what has happened, newest first. */
  history<K extends HistoryKind>(
    kind: K,
    parameters?: HistoryParameters<K>,
    options: CallOptions = {},
  ): Promise<Read<HistoryPage<K>>> {
    return this.get(`/history/${kind}`, parameters, options);
  }

  /** Follows the events, and resumes after a lost connection. A gap rejects with status 410. */
  events(
    parameters: EventParameters = {},
    options: FollowEventsOptions = {},
  ): AsyncGenerator<ClusterEvent, void> {
    const open: OpenEvents = async (path, signal) => this.#client.stream(path, signal);
    return followEvents(open, parameters, options);
  }

  searchEvents(
    parameters: EventFilter & PageParameters = {},
    options: CallOptions = {},
  ): Promise<Read<EventPage>> {
    return this.get("/events/search", parameters, options);
  }
}
