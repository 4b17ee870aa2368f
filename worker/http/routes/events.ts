/** The numbered events: as a stream, and in pages back from the newest. */

import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  moment,
  pageSize,
  single,
} from "../../api/parameters.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { typesMatching } from "../../protocol/records/event-filter.ts";
import { eventTypes, parseCursor } from "../../protocol/records/events.ts";
import { type ContextOf, type Handlers, type Reply, readQuery } from "../handler.ts";
import { queriedAnswer, queryMaster } from "../query.ts";
import { longAnswer } from "./master-api.ts";

export const eventRoutes = {
  "GET /events/search": search,
  "GET /events": stream,
} satisfies Partial<Handlers>;

const filters = {
  types: listOf(
    single(`a category such as task or alerts, or one of ${eventTypes.join(", ")}`, (text) =>
      typesMatching(text).length > 0 ? text : undefined,
    ),
  ),
  role: anyText,
  framework: anyText,
  agent: anyText,
  task: anyText,
};

const eventCursor = single("an event number, or an event ID such as 42@1f0c55aa", parseCursor);

async function stream(context: ContextOf<"GET /events">): Promise<Reply<"GET /events">> {
  const given = readQuery(context, { ...filters, after: eventCursor });
  if (!given.ok) return given.error;
  const { after: first, ...filter } = given.value;
  // EventSource repeats its first URL when it reconnects, so the header wins.
  const text = context.req.header("Last-Event-ID");
  const after = text ? parseCursor(text) : first;
  if (text && !after)
    return requestErrors.PARAMETER_INVALID("Last-Event-ID", { text, wanted: eventCursor.wanted });
  const { cluster, principal } = context.var;
  return longAnswer(await cluster.master.events(principal, { after, filter }));
}

async function search(
  context: ContextOf<"GET /events/search">,
): Promise<Reply<"GET /events/search">> {
  const given = readQuery(context, {
    ...filters,
    since: moment,
    until: moment,
    limit: pageSize,
    cursor: eventCursor,
  });
  if (!given.ok) return given.error;
  const {
    since: sinceMs,
    until: untilMs,
    limit = DEFAULT_PAGE_SIZE,
    cursor,
    ...filter
  } = given.value;
  return queriedAnswer(
    await queryMaster(context, "SEARCH_EVENTS", { filter, limit, cursor, sinceMs, untilMs }),
  );
}
