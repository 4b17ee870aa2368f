/** Marathon's API: finds the handler of a request below `/marathon`. */

import { decodePath } from "../../../api/request.ts";
import type { Visit } from "../../built-in.ts";
import { leaderOf } from "../../foreign-server.ts";
import { findService } from "../core/selectors.ts";
import type { ServicesKinds } from "../core/state.ts";
import { ROOT, segmentsOf } from "../model/ids.ts";
import { failure, json } from "./answers.ts";
import { appRoutes } from "./routes/apps.ts";
import { deploymentRoutes } from "./routes/deployments.ts";
import { eventRoutes } from "./routes/events.ts";
import { groupRoutes } from "./routes/groups.ts";
import { loggingRoutes } from "./routes/logging.ts";
import { metricRoutes } from "./routes/metrics.ts";
import { podRoutes } from "./routes/pods.ts";
import { serverRoutes } from "./routes/server.ts";
import { taskRoutes } from "./routes/tasks.ts";

/** Ids hold slashes and are followed by suffixes, which routers by segments cannot express. */
export const ROUTES = Object.entries({
  ...taskRoutes,
  ...appRoutes,
  ...groupRoutes,
  ...podRoutes,
  ...deploymentRoutes,
  ...eventRoutes,
  ...serverRoutes,
  ...metricRoutes,
  ...loggingRoutes,
}).map(([path, handlers]) => ({ path, pattern: patternOf(path), handlers }));

export async function serveMarathon(
  request: Request,
  visit: Visit<ServicesKinds>,
): Promise<Response> {
  const response = await route(request, new Uint8Array(await request.arrayBuffer()), visit);
  const { protocol, address } = leaderOf(visit);
  response.headers.set("X-Marathon-Leader", `${protocol}//${address}/`);
  if (request.method !== "HEAD") return response;
  await response.body?.cancel();
  return new Response(null, response);
}

function route(request: Request, body: Uint8Array, visit: Visit<ServicesKinds>) {
  const { pathname, searchParams: query } = new URL(request.url);
  const decoded = decodePath(pathname);
  if (decoded === undefined) return failure(400, "The path has a malformed percent escape.");
  const segments = segmentsOf(decoded).slice(1);
  if (segments.some((segment) => segment === "." || segment === ".."))
    return failure(400, "An ID in a path must not contain '.' or '..' as a segment.");
  const path = `/${segments.join("/")}`;
  const matches = ROUTES.flatMap(({ pattern, handlers }) => {
    const match = pattern.exec(path);
    const handle = handlers[request.method === "HEAD" ? "GET" : request.method] ?? handlers.ANY;
    const { id = ROOT, part = "" } = match?.groups ?? {};
    return match ? { id, part, handle, methods: Object.keys(handlers) } : [];
  });
  const { caller } = visit;
  const state = visit.state();
  const served = matches.filter(({ handle }) => handle !== undefined);
  // An app in a group named `tasks` or `versions` looks like a task or a version.
  const ofApp = served.find(({ id }) => path === `/v2/apps${id}` && findService(state, caller, id));
  const found = ofApp ?? served[0] ?? matches[0];
  if (found === undefined) return failure(404, "URI not found");
  const { id, part, handle, methods } = found;
  if (handle === undefined)
    return json({ message: "Method Not Allowed" }, 405, { Allow: methods.join(", ") });
  const accept = request.headers.get("Accept") ?? "";
  return handle({ visit, caller, state, path, id, part, query, accept, body, dropped: new Map() });
}

function patternOf(path: string): RegExp {
  const source = path
    .replace("*", "\\*")
    .replace("/{id}", "(?<id>/.+)")
    .replace("/{group}", "(?<id>/.+)?")
    .replace("{part}", "(?<part>[^/]+)");
  return new RegExp(`^${source}$`);
}
