/** The searches of tasks, agents and frameworks. */

import type { Answer } from "../../api/answer.ts";
import { DEFAULT_PAGE_SIZE, readParameters } from "../../api/parameters.ts";
import type { Checked } from "../../api/request.ts";
import { requestErrors } from "../../api/request-errors.ts";
import type { FoundList, ListQuery, ListSort } from "../../durable/records/lists/list.ts";
import type { Queried } from "../../ports/ports.ts";
import { cursorHeaders } from "../../protocol/records/events.ts";
import type { ListKind } from "../../protocol/records/lists.ts";
import { type EdgeContext, type Route, readOnly } from "../context.ts";
import { listCursorText, listParameters } from "../list-parameters.ts";
import { queryMaster } from "../query.ts";

export const listRoutes = {
  "/tasks/search": listRoute(
    "tasks",
    { by: "launched", member: "", isDescending: true },
    (context, query) => queryMaster(context, "SEARCH_TASKS", query),
  ),
  "/agents/search": listRoute(
    "agents",
    { by: "name", member: "", isDescending: false },
    (context, query) => queryMaster(context, "SEARCH_AGENTS", query),
  ),
  "/frameworks/search": listRoute(
    "frameworks",
    { by: "registered", member: "", isDescending: true },
    (context, query) => queryMaster(context, "SEARCH_FRAMEWORKS", query),
  ),
} satisfies Record<string, Route>;

function listRoute<K extends ListKind>(
  kind: K,
  defaultSort: ListSort<K>,
  search: (context: EdgeContext, query: ListQuery<K>) => Promise<Checked<Queried<FoundList>>>,
): Route {
  const parameters = listParameters(kind);
  return readOnly("GET, HEAD", async (context): Promise<Answer> => {
    const given = readParameters(context, parameters);
    if (!given.ok) return given.error;
    const {
      since: sinceMs,
      until: untilMs,
      sort = defaultSort,
      cursor: after,
      offset = 0,
      limit = DEFAULT_PAGE_SIZE,
      fields,
      ...filter
    } = given.value;
    const order = [kind, sort.by, sort.member, Number(sort.isDescending)].join();
    if (after !== undefined && after.order !== order) {
      const wanted = "a cursor that this list has returned with the same 'sort'";
      return requestErrors.PARAMETER_INVALID("cursor", { text: listCursorText(after), wanted });
    }
    const queried = await search(context, {
      filter,
      sinceMs,
      untilMs,
      sort,
      after,
      offset,
      limit,
      fields: fields && [...new Set(fields)],
    });
    if (!queried.ok) return queried.error;
    const { rows, next, ...counts } = queried.value.found;
    const rest = JSON.stringify({ ...counts, next: next && listCursorText({ ...next, order }) });
    return {
      status: 200,
      headers: { "Content-Type": "application/json", ...cursorHeaders(queried.value.cursor) },
      body: `{"${kind}":${rows},${rest.slice(1)}`,
    };
  });
}
