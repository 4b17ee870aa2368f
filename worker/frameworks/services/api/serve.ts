/** `<cluster>/services`. Ids contain slashes, so they travel in the parameter `id`. */

import { type RouteTable, serveRoutes } from "../../route.ts";
import type { ServicesVisit } from "./asking.ts";
import { deploy, remove, restart, rollback, scale } from "./changes.ts";
import { cancel, deploymentEvents, history, oneDeployment, promote } from "./deployments.ts";
import { endpointEvents, endpoints } from "./endpoints.ts";
import { importMarathon } from "./import.ts";
import { kill, seenStrays } from "./kill.ts";
import { definition, instances, list, oneService, versions } from "./reads.ts";

const ROUTES: RouteTable<ServicesVisit> = {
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

export const serveServices = serveRoutes(
  "/services",
  ROUTES,
  "One service is at /services/service?id=ID.",
);
