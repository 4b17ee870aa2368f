/** Chronos' API below `/chronos`, with the paths of versions 2 and 3. */

import { Hono } from "hono";
import { SchedulerError } from "../../../sdk/error.ts";
import { leaderOf, loggersOf } from "../../foreign-server.ts";
import { Refused } from "../../route.ts";
import type { Asking, JobsVisit } from "../api/asking.ts";
import { change, jobInPath } from "./asking.ts";
import { graphAsCsv, graphAsDot, list, search, summary } from "./lists.ts";
import { markSuccess, reportProgress, reportResult, run } from "./runs.ts";
import { saveDependent, saveScheduled } from "./save.ts";
import { shownJob } from "./shapes.ts";
import { jobStatistics, metrics, ranking } from "./statistics.ts";

type Route = (asking: Asking) => Response | Promise<Response>;
type Routes = Readonly<Record<string, Readonly<Record<string, Route>>>>;

const SCHEDULER_ROUTES: Routes = {
  "/iso8601": { POST: saveScheduled, PUT: saveScheduled },
  "/dependency": { POST: saveDependent, PUT: saveDependent },
  "/jobs": { GET: list },
  "/jobs/summary": { GET: summary },
  "/jobs/search": { GET: search },
  "/job/:name": {
    GET: (asking) => Response.json(shownJob(asking.env.state(), jobInPath(asking))),
    PUT: run,
    DELETE: (asking) => change(asking, { type: "DELETE", name: jobInPath(asking).name }),
  },
  "/job/success/:name": { PUT: markSuccess },
  "/job/stat/:name": { GET: jobStatistics },
  "/job/:name/task/:task/progress": { POST: reportProgress },
  "/task/kill/:name": {
    DELETE: (asking) => change(asking, { type: "KILL", name: jobInPath(asking).name }),
  },
  "/task/:task": { PUT: reportResult },
  "/stats/:measure": { GET: ranking },
  "/graph/csv": { GET: graphAsCsv },
  "/graph/dot": { GET: graphAsDot },
  "/leader": { GET: ({ env }) => Response.json({ leader: leaderOf(env).address }) },
};

const ROUTES_BELOW: Readonly<Record<string, Routes>> = {
  "/chronos/v1/scheduler": SCHEDULER_ROUTES,
  "/chronos/scheduler": SCHEDULER_ROUTES,
  "/chronos": {
    "/metrics": { GET: metrics },
    "/logging": { GET: async ({ env }) => Response.json(await loggersOf(env.operator)) },
  },
};

let app: ReturnType<typeof createApp> | undefined;

export function serveChronos(request: Request, visit: JobsVisit): Response | Promise<Response> {
  app ??= createApp();
  return app.fetch(request, visit);
}

function createApp() {
  const router = new Hono<{ Bindings: JobsVisit }>({ strict: false });
  for (const [root, routes] of Object.entries(ROUTES_BELOW)) {
    for (const [path, methods] of Object.entries(routes)) {
      const allowed = Object.keys(methods).join(", ");
      for (const [method, route] of Object.entries(methods)) router.on(method, root + path, route);
      router.all(root + path, () =>
        failure(405, `This path takes ${allowed}.`, { Allow: allowed }),
      );
    }
  }
  return router
    .notFound(() => failure(404, "There is nothing at this path. Jobs are at /v1/scheduler/jobs."))
    .onError((error) => {
      if (error instanceof Refused) return failure(error.response.status, error.message);
      if (SchedulerError.is(error)) return failure(error.status ?? 503, error.message);
      throw error;
    });
}

function failure(status: number, message: string, headers: Record<string, string> = {}): Response {
  return Response.json({ status: String(status), message }, { status, headers });
}
