/** Registers routes in Hono by method and path, for the edge and the built-in frameworks alike. */

import type { Context, Env, Hono } from "hono";
import { type PathParameter, splitRoute } from "../protocol/http/contract.ts";

/** A request's context with its route's name, which types its parameters, body and response. */
export type Routed<C, R extends string> = C & { readonly route: R };

export type Methods<Handler> = Readonly<Record<string, Handler>>;
type Serve<E extends Env> = (context: Context<E>) => Response | Promise<Response>;

/** Groups handlers that are named "METHOD /path", and passes each its route's name. */
export function byPath<C extends object, Reply, Sent>(
  handlers: Readonly<Record<string, (context: Routed<C, never>) => Reply>>,
  send: (reply: Reply, context: C) => Sent,
): Readonly<Record<string, Methods<(context: C) => Sent>>> {
  const paths: Record<string, Methods<(context: C) => Sent>> = {};
  for (const [name, handle] of Object.entries(handlers)) {
    const { method, path } = splitRoute(name);
    // The table's own type pairs each name with its handler.
    const route = name as never;
    const serve = (context: C): Sent => send(handle(Object.assign(context, { route })), context);
    paths[path] = { ...paths[path], [method]: serve };
  }
  return paths;
}

export interface OtherMethods<E extends Env> {
  /** Hono passes a HEAD request to the handler of GET. */
  readonly servesHead: boolean;
  /** Without it, later routes get the request. */
  readonly refuse?: Serve<E>;
}

export function addPath<E extends Env>(
  app: Hono<E>,
  path: string,
  methods: Methods<Serve<E>>,
  { servesHead, refuse }: OtherMethods<E>,
): void {
  for (const [method, serve] of Object.entries(methods)) {
    app.on(method, path, (context, next) =>
      context.req.method === "HEAD" && !servesHead ? next() : serve(context),
    );
  }
  if (refuse) app.all(path, refuse);
}

export function pathParameter<R extends string>(
  { req }: Routed<Pick<Context, "req">, R>,
  name: PathParameter<R>,
): string {
  return req.param(name) ?? "";
}
