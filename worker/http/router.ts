/** Registers the routes of one row of the endpoint table. */

import type { Hono } from "hono";
import { edgeErrors } from "../api/edge-errors.ts";
import { rimrockCalls } from "../api/master-calls.ts";
import { type Endpoint, masterEndpoints } from "../api/master-endpoints.ts";
import { requestErrors } from "../api/request-errors.ts";
import { addPath, byPath, type Methods } from "../api/router.ts";
import { defined } from "../std/assert.ts";
import type { EdgeContext, EdgeEnv, Route } from "./context.ts";
import type { Handlers } from "./handler.ts";

/** Routes by path and method. */
export type Paths = Readonly<Record<string, Methods<Route>>>;

/** Wraps a route in what its row requires: authentication, authorization, logging. */
export type Guard = (route: Route) => (context: EdgeContext) => Promise<Response>;

/** Sorts handlers into the rows of the endpoint table, which say who may call them. */
export function byEndpoint(handlers: Partial<Handlers>): Readonly<Record<string, Paths>> {
  const keys = Object.keys(masterEndpoints);
  const rows: Record<string, Paths> = {};
  const paths = byPath<EdgeContext, ReturnType<Route>, ReturnType<Route>>(
    handlers,
    (reply) => reply,
  );
  for (const [path, methods] of Object.entries(paths)) {
    const covers = (key: string): boolean =>
      key.endsWith("/*") ? `${path}/`.startsWith(key.slice(0, -1)) : key === path;
    const key = defined(keys.find(covers), `${path} has a row in the endpoint table`);
    rows[key] = { ...rows[key], [path]: methods };
  }
  return rows;
}

/**
 * As in Mesos, a row whose key ends in a star serves its methods below any suffix. Programs may
 * rely on that, for example with a secret whose name has unescaped slashes.
 */
export function addEndpoint(
  app: Hono<EdgeEnv>,
  {
    key,
    endpoint,
    paths,
  }: { readonly key: string; readonly endpoint: Endpoint; readonly paths: Paths },
  guard: Guard,
): void {
  const add = (
    path: string,
    methods: Methods<Route>,
    { refuses }: { readonly refuses: boolean },
  ): void => {
    const { servesHead, allowed } = methodRules(key, endpoint, Object.keys(methods));
    const refuse: Route = ({ req }) => requestErrors.METHOD_NOT_ALLOWED(req.method, allowed);
    const guarded = Object.entries(methods).map(([method, route]) => [method, guard(route)]);
    addPath(app, path, Object.fromEntries(guarded), {
      servesHead,
      refuse: refuses ? guard(refuse) : undefined,
    });
  };
  const takesSuffix = key.endsWith("/*") && !("isExact" in endpoint);
  for (const [path, methods] of Object.entries(paths))
    add(path, methods, { refuses: !takesSuffix });
  if (takesSuffix) add(key, Object.assign({}, ...Object.values(paths)), { refuses: true });
  else if (key.endsWith("/*"))
    app.all(
      key,
      guard(({ req }) => edgeErrors.NOT_FOUND(req.path)),
    );
}

/** Plain reads serve HEAD. Streams and sign-ins must not, and Mesos' endpoints for calls do not. */
function methodRules(key: string, endpoint: Endpoint, methods: readonly string[]) {
  const isRead =
    "kind" in endpoint &&
    (endpoint.kind === "READ" || endpoint.kind === "LONG_READ") &&
    !key.startsWith("/session");
  const isOwnCall =
    "methods" in endpoint && Object.hasOwn(rimrockCalls, endpoint.methods.GET ?? "");
  return {
    servesHead: isRead || isOwnCall,
    allowed: [...methods, ...(isRead ? ["HEAD"] : [])].join(", "),
  };
}
