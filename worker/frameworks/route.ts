/** What the routes of every built-in framework need: a router, parameters, a body and errors. */

import { type Context, Hono } from "hono";
import { PLAIN_TEXT } from "../api/answer.ts";
import {
  type Parameter,
  type ParameterValues,
  readParameters,
  single,
  type TableOf,
} from "../api/parameters.ts";
import { type Checked, decoded, decodeText } from "../api/request.ts";
import { requestErrors } from "../api/request-errors.ts";
import { addPath, byPath, type Methods, type Routed } from "../api/router.ts";
import type { RawRoute, ResponseOf, RouteName } from "../protocol/http/contract.ts";
import { REQUEST_JSON } from "../protocol/limits.ts";
import { ERROR_CODE_HEADER } from "../protocol/trace.ts";
import { parseJson } from "../protocol/wire/json-text.ts";
import { SchedulerError } from "../sdk/error.ts";
import type { Result } from "../std/result.ts";
import { type Refusal, refusalText } from "./task/refusal.ts";
import { excessiveWork } from "./task/request-work.ts";

type FrameworkContext<V extends object> = Context<{ Bindings: V }>;
type Serve<V extends object> = (asking: FrameworkContext<V>) => Response | Promise<Response>;
export type Paths<V extends object> = Readonly<Record<string, Methods<Serve<V>>>>;

/** How an API reports what its routes do not handle. */
export interface Dialect {
  failure(status: number, message: string, headers?: Readonly<Record<string, string>>): Response;
  readonly notFound: string;
  /** Without it, a wrong method gets the 404. */
  notAllowed?(method: string, allowed: string): string;
  readonly servesHead: boolean;
  /** For a failed call to the master. Without it, the request fails. */
  masterFailed?(error: SchedulerError): Refused;
}

/** The router of every built-in framework's API but Marathon's, whose paths contain ids. */
export function routerOf<V extends object>(paths: Paths<V>, dialect: Dialect) {
  let app: Hono<{ Bindings: V }> | undefined;
  return (request: Request, visit: V): Response | Promise<Response> => {
    app ??= createApp(paths, dialect);
    return app.fetch(request, visit);
  };
}

function createApp<V extends object>(paths: Paths<V>, dialect: Dialect): Hono<{ Bindings: V }> {
  const { failure, notAllowed, servesHead } = dialect;
  const app = new Hono<{ Bindings: V }>({ strict: false });
  for (const [path, methods] of Object.entries(paths)) {
    const Allow = Object.keys(methods).join(", ");
    addPath(app, path, methods, {
      servesHead,
      refuse: notAllowed && (({ req }) => failure(405, notAllowed(req.method, Allow), { Allow })),
    });
  }
  return app
    .notFound(() => failure(404, dialect.notFound))
    .onError((thrown) => {
      const error = (SchedulerError.is(thrown) && dialect.masterFailed?.(thrown)) || thrown;
      if (error instanceof Refused)
        return failure(error.status, error.message, { [ERROR_CODE_HEADER]: error.code });
      throw error;
    });
}

export function textFailure(status: number, message: string, headers: object = {}): Response {
  return new Response(message, { status, headers: { "Content-Type": PLAIN_TEXT, ...headers } });
}

/** The dialect of services and jobs. `advice` is for unknown paths. */
export function ownDialect(advice: string): Dialect {
  return {
    failure: textFailure,
    notFound: `No route matches this path. ${advice}`,
    notAllowed: (method, allowed) => requestErrors.METHOD_NOT_ALLOWED(method, allowed).body,
    servesHead: false,
  };
}

type Reply<R extends RouteName> = R extends RawRoute ? Response : ResponseOf<R>;

/** A handler for each of the routes `R`. It returns the response's JSON, or a stream. */
export type Handlers<V extends object, R extends RouteName> = {
  readonly [K in R]: (asking: Routed<FrameworkContext<V>, K>) => Reply<K> | Promise<Reply<K>>;
};

export function pathsOf<V extends object>(
  handlers: Readonly<Record<string, (asking: Routed<FrameworkContext<V>, never>) => object>>,
): Paths<V> {
  return byPath(handlers, async (handled, asking) => {
    const reply = await handled;
    return reply instanceof Response ? reply : asking.json(reply);
  });
}

/** For a rejection without a code. `NOT_FOUND` is the edge's code for a missing route. */
const CODES: Readonly<Record<number, string>> = {
  403: "FORBIDDEN",
  404: "NO_SUCH_OBJECT",
  409: "CONFLICT",
  413: "TOO_LARGE",
  503: "UNAVAILABLE",
};

/** Ends a route with a sentence for people, and a code for programs. */
export class Refused extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, sentence: string, code = CODES[status] ?? "INVALID_REQUEST") {
    super(sentence);
    this.status = status;
    this.code = code;
  }
}

export function refuse(status: number, sentence: string, code?: string): never {
  throw new Refused(status, sentence, code);
}

export function valid<T>(result: Result<T, Refusal>, subject = "The definition"): T {
  return result.ok
    ? result.value
    : refuse(
        result.error.status,
        `${subject} is invalid: ${refusalText(result.error)}`,
        "INVALID_DEFINITION",
      );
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

export function parametersOf<R extends RouteName, Table extends Record<string, Parameter<unknown>>>(
  asking: Routed<Pick<Context, "req">, R>,
  table: TableOf<R, Table>,
): ParameterValues<Table> {
  // An empty value counts as absent, but `?plan` must not make the change.
  if (asking.req.queries("plan")?.includes(""))
    refuse(400, "The parameter 'plan' must be true or false.");
  return checked(readParameters<Table>(asking, table));
}

export async function bodyOf({ req }: Pick<Context, "req">): Promise<unknown> {
  const text = checked(decodeText(new Uint8Array(await req.arrayBuffer())));
  const document = checked(decoded(parseJson(text, REQUEST_JSON)));
  const excessive = excessiveWork(document);
  return excessive === undefined ? document : refuse(413, excessive);
}

function checked<T>(result: Checked<T>): T {
  return result.ok
    ? result.value
    : refuse(result.error.status, result.error.body, result.error.code);
}
