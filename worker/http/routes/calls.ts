/** The routes that stand for one of Rimrock's calls to the master, and need nothing else. */

import type { ErrorAnswer } from "../../api/answer.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import type { Checked } from "../../api/request.ts";
import { requestErrors } from "../../api/request-errors.ts";
import type { QueryOf } from "../../protocol/http/contract.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { nearest } from "../../std/nearest.ts";
import { err, ok } from "../../std/result.ts";
import { type ContextOf, type EdgeRoute, type Handlers, type Reply, withBody } from "../handler.ts";
import { whatIfInWords, whyInWords } from "../why-sentences.ts";
import { changeRimrock, replyToRead } from "./master-api.ts";

export const callRoutes = {
  "GET /why": withQuery(
    { framework: "text", role: "text", agent: "text", resources: "text", named: "number" },
    (context, { named, ...question }) =>
      why(context, { ...question, ...(named && { named: Number(named) }) }),
  ),
  "POST /why": withBody<"POST /why">(why),
  "POST /what-if": withBody((context, what_if) =>
    replyToRead(
      context,
      { type: "WHAT_IF", what_if },
      (read) => read.what_if && whatIfInWords(read.what_if),
    ),
  ),
  "GET /policy": withQuery({}, (context) =>
    replyToRead(context, { type: "GET_POLICY" }, ({ policy }) => policy),
  ),
  "PUT /policy": withBody((context, set_policy) =>
    changeRimrock(context, { type: "SET_POLICY", set_policy }),
  ),
  "GET /isolation": withQuery({}, (context) =>
    replyToRead(context, { type: "GET_ISOLATION" }, ({ isolation }) => isolation),
  ),
  "PUT /isolation": withBody((context, set_isolation) =>
    changeRimrock(context, { type: "SET_ISOLATION", set_isolation }),
  ),
  "GET /priorities": withQuery({}, (context) =>
    replyToRead(context, { type: "GET_PRIORITIES" }, ({ priorities }) => priorities),
  ),
  "PUT /priorities": withBody((context, set_priorities) =>
    changeRimrock(context, { type: "SET_PRIORITIES", set_priorities }),
  ),
  "GET /preemptible": withQuery({}, (context) =>
    replyToRead(context, { type: "GET_PREEMPTIBLE" }, ({ preemptible }) => preemptible),
  ),
  "PUT /preemptible": withBody((context, set_preemptible) =>
    changeRimrock(context, { type: "SET_PREEMPTIBLE", set_preemptible }),
  ),
  "PUT /person-limit": withBody((context, set_person_limit) =>
    changeRimrock(context, { type: "SET_PERSON_LIMIT", set_person_limit }),
  ),
  "GET /unavailable-agents": withQuery({}, (context) =>
    replyToRead(context, { type: "GET_UNAVAILABLE_AGENTS" }, (read) => read.unavailable_agents),
  ),
  "GET /task-command": withQuery(
    { framework: "text", task: "text" },
    (context, { framework = "", task = "" }) => {
      const get_task_command = { framework_id: framework, task_id: task };
      return replyToRead(
        context,
        { type: "GET_TASK_COMMAND", get_task_command },
        (read) => read.task_command,
      );
    },
  ),
  "POST /kill-task": withBody((context, kill_task) =>
    changeRimrock(context, { type: "KILL_TASK", kill_task }),
  ),
  "POST /drain-agent": withBody((context, safe_drain) =>
    changeRimrock(context, { type: "SAFE_DRAIN", safe_drain }),
  ),
  "GET /audit": withQuery({ limit: "number", before: "number" }, (context, { limit, before }) => {
    const get_audit = {
      ...(limit && { limit: Number(limit) }),
      ...(before && { before: BigInt(before) }),
    };
    return replyToRead(context, { type: "GET_AUDIT", get_audit }, ({ audit }) => audit);
  }),
} satisfies Partial<Handlers>;

function why(
  context: ContextOf<"GET /why" | "POST /why">,
  question: rimrock.Why,
): Promise<Reply<"GET /why">> {
  return replyToRead(
    context,
    { type: "WHY", why: question },
    (read) => read.why && whyInWords(read.why),
  );
}

type Forms<R extends EdgeRoute> = {
  readonly [N in keyof QueryOf<R>]-?: QueryOf<R>[N] extends string | undefined ? "text" : "number";
};
type Texts<R extends EdgeRoute> = { readonly [N in keyof QueryOf<R>]?: string };

/** Unlike `readQuery`, these routes take the first value of a repeated parameter. */
function withQuery<R extends EdgeRoute>(
  forms: NoInfer<Forms<R>>,
  handle: (context: ContextOf<R>, query: Texts<R>) => Promise<Reply<R>>,
): (context: ContextOf<R>) => Promise<Reply<R> | ErrorAnswer> {
  return async (context) => {
    const query = readTexts(context.req.query(), forms);
    return query.ok ? handle(context, query.value) : query.error;
  };
}

/** An empty value counts as absent. */
function readTexts(query: Readonly<Record<string, string>>, forms: object): Checked<object> {
  const known = Object.keys(forms);
  const unknown = Object.keys(query).find((name) => !known.includes(name));
  if (unknown !== undefined)
    return err(edgeErrors.PARAMETER_UNKNOWN(unknown, known, nearest(unknown, known)));
  const given = Object.entries(query).filter(([, text]) => text !== "");
  for (const [name, text] of given) {
    if (Reflect.get(forms, name) === "number" && !/^\d{1,9}$/.test(text))
      return err(requestErrors.PARAMETER_INVALID(name, { text, wanted: "a number" }));
  }
  return ok(Object.fromEntries(given));
}
