/** The master's public API, which a built-in framework uses in the name of its caller. */

import { Hono } from "hono";
import { type Endpoint, masterEndpoints } from "../api/master-endpoints.ts";
import type { Visitor } from "../ports/built-in.ts";
import type { Cluster } from "../ports/ports.ts";
import { defined } from "../std/assert.ts";
import { type EdgeEnv, toResponse, withReadAt } from "./context.ts";
import { beginTrace } from "./request-log.ts";
import { addEndpoint, byEndpoint, type Guard } from "./router.ts";
import { mesosCallRoutes } from "./routes/call-endpoints.ts";
import { callRoutes } from "./routes/calls.ts";
import { documentRoutes } from "./routes/documents.ts";
import { fleetRoutes } from "./routes/fleets.ts";
import { listRoutes } from "./routes/lists.ts";
import { operatorRoute } from "./routes/master-api.ts";
import { secretRoutes } from "./routes/secrets.ts";
import { targetOf } from "./target.ts";

export type MasterApi = (request: Request, caller: Visitor) => Response | Promise<Response>;

/** Serves the operator API, the endpoints for calls, and the lists, roles, fleets and secrets. */
export function masterApiOf(cluster: Cluster): MasterApi {
  const app = new Hono<EdgeEnv>({ getPath: ({ url }) => targetOf(url).path });
  const callers = new WeakMap<Request, Visitor>();
  const guard: Guard = (route) => async (context) => {
    beginTrace(context);
    context.set("principal", defined(callers.get(context.req.raw), "a request has its caller"));
    context.set("cluster", cluster.reachedAt?.(context.req.url) ?? cluster);
    return toResponse(withReadAt(context, await route(context)), context.var.trace.requestId);
  };
  app.all("/api/v1", guard(operatorRoute));
  app.all("/roles", guard(documentRoutes["/roles/*"]));
  const rows = {
    ...mesosCallRoutes,
    ...byEndpoint({
      ...callRoutes,
      ...listRoutes,
      "GET /fleets": fleetRoutes["GET /fleets"],
      "GET /secrets": secretRoutes["GET /secrets"],
    }),
  };
  for (const [key, endpoint] of Object.entries<Endpoint>(masterEndpoints)) {
    const paths = rows[key];
    if (paths) addEndpoint(app, { key, endpoint, paths }, guard);
  }
  app.onError((error) => Promise.reject(error));
  return (request, caller) => {
    callers.set(request, caller);
    return app.fetch(request);
  };
}
