/** What the routes of every built-in framework need: parameters, a body, and a way to refuse. */

import { type Context, Hono } from "hono";
import { PLAIN_TEXT } from "../api/answer.ts";
import { type Parameter, type ParameterValues, readParameters, single } from "../api/parameters.ts";
import { type Checked, decoded, decodeText } from "../api/request.ts";
import { requestErrors } from "../api/request-errors.ts";
import { REQUEST_JSON } from "../protocol/limits.ts";
import { parseJson } from "../protocol/wire/json-text.ts";
import type { Result } from "../std/result.ts";
import { type Refusal, refusalText } from "./task/refusal.ts";

/** Returns a response, or the JSON of one. */
type Route<V extends object> = (asking: Context<{ Bindings: V }>) => object | Promise<object>;

export type RouteTable<V extends object> = Readonly<
  Record<string, { readonly GET?: Route<V>; readonly POST?: Route<V> }>
>;

/** `advice` is a sentence for unknown paths. */
export function serveRoutes<V extends object>(root: string, table: RouteTable<V>, advice: string) {
  let app: Hono<{ Bindings: V }> | undefined;
  return (request: Request, visit: V): Response | Promise<Response> => {
    app ??= createApp(root, table).notFound(() =>
      refuse(404, `There is nothing at this path. ${advice}`),
    );
    return app.fetch(request, visit);
  };
}

function createApp<V extends object>(root: string, table: RouteTable<V>) {
  const app = new Hono<{ Bindings: V }>({ strict: false });
  for (const [path, methods] of Object.entries(table)) {
    app.all(root + path, async (asking) => {
      const { method } = asking.req;
      const route = method === "GET" || method === "POST" ? methods[method] : undefined;
      if (route === undefined) {
        const refusal = requestErrors.METHOD_NOT_ALLOWED(method, Object.keys(methods).join(", "));
        return new Response(refusal.body, refusal);
      }
      const answer = await route(asking);
      return answer instanceof Response ? answer : Response.json(answer);
    });
  }
  return app.onError((error) => {
    if (error instanceof Refused) return error.response;
    throw error;
  });
}

/** Ends a route with a sentence. */
export class Refused extends Error {
  readonly response: Response;

  constructor(status: number, sentence: string) {
    super(sentence);
    this.response = new Response(sentence, { status, headers: { "Content-Type": PLAIN_TEXT } });
  }
}

export function refuse(status: number, sentence: string): never {
  throw new Refused(status, sentence);
}

export function valid<T>(result: Result<T, Refusal>, subject = "The definition"): T {
  return result.ok
    ? result.value
    : refuse(result.error.status, `${subject} is refused: ${refusalText(result.error)}`);
}

export function granted<T>(
  reply: Result<T, { readonly status: number; readonly message: string }>,
): T {
  return reply.ok ? reply.value : refuse(reply.error.status, reply.error.message);
}

export function required<T>(value: T | undefined, name: string): T {
  return value ?? refuse(400, `The parameter '${name}' is missing.`);
}

export const requestKey = single(
  "up to 128 visible ASCII characters",
  (text) => /^[!-~]{1,128}$/.exec(text)?.[0],
);

export function parametersOf<Table extends Record<string, Parameter<unknown>>>(
  asking: Pick<Context, "req">,
  table: Table,
): ParameterValues<Table> {
  // An empty value counts as absent, but `?plan` must not make the change.
  if (asking.req.queries("plan")?.includes(""))
    refuse(400, "The parameter 'plan' needs true or false.");
  return checked(readParameters(asking, table));
}

export async function bodyOf({ req }: Pick<Context, "req">): Promise<unknown> {
  const text = checked(decodeText(new Uint8Array(await req.arrayBuffer())));
  return checked(decoded(parseJson(text, REQUEST_JSON)));
}

function checked<T>(result: Checked<T>): T {
  return result.ok ? result.value : refuse(result.error.status, result.error.body);
}
