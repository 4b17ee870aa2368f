/** The master's public API, which a built-in framework uses in the name of its caller. */

import { Hono } from "hono";
import { masterEndpoints } from "../api/master-endpoints.ts";
import type { Visitor } from "../ports/built-in.ts";
import type { Cluster } from "../ports/ports.ts";
import { defined } from "../std/assert.ts";
import { type EdgeEnv, type Route, toResponse, withReadAt } from "./context.ts";
import { beginTrace } from "./request-log.ts";
import { callRoute } from "./routes/call-endpoints.ts";
import { documentRoutes } from "./routes/documents.ts";
import { listRoutes } from "./routes/lists.ts";
import { operatorRoute } from "./routes/master-api.ts";
import { targetOf } from "./target.ts";

export type MasterApi = (request: Request, caller: Visitor) => Response | Promise<Response>;

/** Serves the operator API, the endpoints that stand for calls, the lists and `/roles`. */
export function masterApiOf(cluster: Cluster): MasterApi {
  const app = new Hono<EdgeEnv>({ getPath: ({ url }) => targetOf(url).path });
  const callers = new WeakMap<Request, Visitor>();
  const routes: Record<string, Route> = {
    "/api/v1": operatorRoute,
    ...listRoutes,
    "/roles": documentRoutes["/roles/*"],
  };
  for (const [path, endpoint] of Object.entries(masterEndpoints))
    if ("methods" in endpoint) routes[path] = callRoute(endpoint.methods);
  for (const [path, route] of Object.entries(routes)) {
    app.all(path, async (context) => {
      beginTrace(context);
      context.set("principal", defined(callers.get(context.req.raw), "a request has its caller"));
      context.set("cluster", cluster.reachedAt?.(context.req.url) ?? cluster);
      return toResponse(withReadAt(context, await route(context)), context.var.trace.requestId);
    });
  }
  app.onError((error) => Promise.reject(error));
  return (request, caller) => {
    callers.set(request, caller);
    return app.fetch(request);
  };
}
