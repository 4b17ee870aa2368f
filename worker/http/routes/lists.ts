/** The searches of tasks, agents and frameworks, and the lists of claims and budgets. */

import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  readParameters,
  type TableOf,
  wholeNumber,
} from "../../api/parameters.ts";
import type { Checked } from "../../api/request.ts";
import { requestErrors } from "../../api/request-errors.ts";
import type { FoundList, ListQuery, ListSort } from "../../durable/records/lists/list.ts";
import type { Queried } from "../../ports/ports.ts";
import { cursorHeaders } from "../../protocol/records/events.ts";
import type { ListKind, ListPage } from "../../protocol/records/lists.ts";
import type { EdgeContext } from "../context.ts";
import { encodedAs, type Handlers, type Outcome } from "../handler.ts";
import { listCursorText, listParameters } from "../list-parameters.ts";
import { queriedAnswer, queryMaster } from "../query.ts";

const claimParameters = {
  framework: anyText,
  role: anyText,
  id: anyText,
  limit: wholeNumber({ min: 1, max: 10_000 }),
};

const budgetParameters = { agent: listOf(anyText) };

export const listRoutes = {
  "GET /tasks/search": listRoute(
    "tasks",
    { by: "launched", member: "", isDescending: true },
    (context, query) => queryMaster(context, "SEARCH_TASKS", query),
  ),
  "GET /agents/search": listRoute(
    "agents",
    { by: "name", member: "", isDescending: false },
    (context, query) => queryMaster(context, "SEARCH_AGENTS", query),
  ),
  "GET /frameworks/search": listRoute(
    "frameworks",
    { by: "registered", member: "", isDescending: true },
    (context, query) => queryMaster(context, "SEARCH_FRAMEWORKS", query),
  ),
  "GET /claims": async (context) => {
    const table: TableOf<"GET /claims", typeof claimParameters> = claimParameters;
    const filter = readParameters<typeof claimParameters>(context, table);
    if (!filter.ok) return filter.error;
    return queriedAnswer(await queryMaster(context, "GET_CLAIMS", filter.value));
  },
  "GET /budgets": async (context) => {
    const table: TableOf<"GET /budgets", typeof budgetParameters> = budgetParameters;
    const filter = readParameters<typeof budgetParameters>(context, table);
    if (!filter.ok) return filter.error;
    return queriedAnswer(await queryMaster(context, "GET_BUDGETS", filter.value));
  },
} satisfies Partial<Handlers>;

function listRoute<K extends ListKind>(
  kind: K,
  defaultSort: ListSort<K>,
  search: (context: EdgeContext, query: ListQuery<K>) => Promise<Checked<Queried<FoundList>>>,
): (context: EdgeContext) => Promise<Outcome<ListPage<K>>> {
  const table = listParameters(kind);
  // The search of tasks has every parameter; `listParameters` drops those that the others lack.
  const parameters: TableOf<"GET /tasks/search", typeof table> = table;
  return async (context) => {
    const given = readParameters<typeof table>(context, parameters, context.var.nowMs);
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
      const wanted = "a cursor from an earlier page of this list with the same 'sort'";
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
    return encodedAs({
      status: 200,
      headers: { "Content-Type": "application/json", ...cursorHeaders(queried.value.cursor) },
      body: `{"${kind}":${rows},${rest.slice(1)}`,
    });
  };
}
