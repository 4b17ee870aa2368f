/** A handler that departs from the contract does not compile. `npm run types` checks this file. */
import { anyText, truth } from "../../worker/api/parameters.ts";
import { pathParameter } from "../../worker/api/router.ts";
import type { Asking, JobsVisit } from "../../worker/frameworks/jobs/api/asking.ts";
import { graph, oneJob, oneRun } from "../../worker/frameworks/jobs/api/reads.ts";
import { type Handlers as BuiltIn, parametersOf } from "../../worker/frameworks/route.ts";
import { EMPTY, type Handlers, readQuery, reply, withBody } from "../../worker/http/handler.ts";
import { queriedAnswer, queryMaster } from "../../worker/http/query.ts";

type Jobs = BuiltIn<JobsVisit, "GET /jobs/job" | "GET /jobs/run">;

export const right: Jobs = { "GET /jobs/job": oneJob, "GET /jobs/run": oneRun };
// @ts-expect-error The handler belongs to another route.
export const swapped: Jobs = { ...right, "GET /jobs/job": oneRun };
// @ts-expect-error The contract has no such path.
export const renamed: Jobs = { ...right, "GET /jobs/graphs": graph };
// @ts-expect-error A route has no handler.
export const missing: Jobs = { "GET /jobs/job": oneJob };
// @ts-expect-error The response has another type.
export const mistyped: Jobs = { ...right, "GET /jobs/job": () => ({ runs: [] }) };

export function parameters(asking: Asking<"GET /jobs/job">): void {
  parametersOf(asking, { name: anyText });
  // @ts-expect-error The contract's parameter is not read.
  parametersOf(asking, {});
  // @ts-expect-error The contract lacks this parameter.
  parametersOf(asking, { name: anyText, id: anyText });
  // @ts-expect-error The parameter has another type.
  parametersOf(asking, { name: truth });
  // @ts-expect-error The path has no parameter.
  pathParameter(asking, "name");
}

export const atEdge: Partial<Handlers> = {
  "GET /secrets": (context) => reply(context, { secrets: [] }),
  // @ts-expect-error The response has another type.
  "GET /tokens": (context) => reply(context, { secrets: [] }),
  // @ts-expect-error The response needs a body.
  "GET /policy": () => EMPTY,
  // @ts-expect-error Only `reply` and its like make a success.
  "GET /whoami": () => ({ status: 200, headers: {}, body: "{}" }),
  // @ts-expect-error The query finds another type.
  "GET /series/task": async (c) => queriedAnswer(await queryMaster(c, "GET_HOOKS", undefined)),
  // @ts-expect-error The body has no such field.
  "PUT /policy": withBody(async (_context, { priorities }) => priorities && EMPTY),
  "POST /hooks/:name/enable": (context) => {
    // @ts-expect-error The contract spells it `skip`.
    readQuery(context, { skipped: truth });
    return EMPTY;
  },
};
