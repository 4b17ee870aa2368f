/** `<cluster>/services`. Ids contain slashes, so they travel in the parameter `id`. */

import { Hono } from "hono";
import { requestErrors } from "../../../api/request-errors.ts";
import { Refused, refuse } from "../../route.ts";
import type { Asking, ServicesVisit } from "./asking.ts";
import { deploy, remove, restart, rollback, scale } from "./changes.ts";
import { cancel, deploymentEvents, history, oneDeployment, promote } from "./deployments.ts";
import { endpointEvents, endpoints } from "./endpoints.ts";
import { importMarathon } from "./import.ts";
import { kill, seenStrays } from "./kill.ts";
import { definition, instances, list, oneService, versions } from "./reads.ts";

/** Returns a response, or the JSON of one. */
type Route = (asking: Asking) => object | Promise<object>;

const ROUTES: Readonly<Record<string, { readonly GET?: Route; readonly POST?: Route }>> = {
  "": { GET: list, POST: deploy },
  "/service": { GET: oneService },
  "/instances": { GET: instances },
  "/versions": { GET: versions },
  "/definition": { GET: definition },
  "/strays": { GET: ({ env }) => ({ strays: seenStrays(env) }) },
  "/endpoints": { GET: endpoints },
  "/endpoints/events": { GET: endpointEvents },
  "/scale": { POST: scale },
  "/restart": { POST: restart },
  "/rollback": { POST: rollback },
  "/delete": { POST: remove },
  "/kill": { POST: kill },
  "/import": { POST: importMarathon },
  "/deployments": { GET: history },
  "/deployments/:deployment": { GET: oneDeployment },
  "/deployments/:deployment/events": { GET: deploymentEvents },
  "/deployments/:deployment/promote": { POST: promote },
  "/deployments/:deployment/cancel": { POST: cancel },
};

let app: ReturnType<typeof createApp> | undefined;

export function serveServices(
  request: Request,
  visit: ServicesVisit,
): Response | Promise<Response> {
  app ??= createApp();
  return app.fetch(request, visit);
}

function createApp() {
  const routes = new Hono<{ Bindings: ServicesVisit }>({ strict: false });
  for (const [path, methods] of Object.entries(ROUTES)) {
    routes.all(`/services${path}`, async (asking) => {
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
  return routes
    .notFound(() =>
      refuse(404, "There is nothing at this path. One service is at /services/service?id=ID."),
    )
    .onError((error) => {
      if (error instanceof Refused) return error.response;
      throw error;
    });
}
