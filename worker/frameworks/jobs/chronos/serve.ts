/** Chronos' API below `/chronos`, with the paths of versions 2 and 3. */

import { leaderOf, loggersOf } from "../../foreign-server.ts";
import { type Paths, Refused, routerOf } from "../../route.ts";
import type { JobsVisit } from "../api/asking.ts";
import { change, jobInPath } from "./asking.ts";
import { graphAsCsv, graphAsDot, list, search, summary } from "./lists.ts";
import { markSuccess, reportProgress, reportResult, run } from "./runs.ts";
import { saveDependent, saveScheduled } from "./save.ts";
import { shownJob } from "./shapes.ts";
import { jobStatistics, metrics, ranking } from "./statistics.ts";

const SCHEDULER_ROUTES: Paths<JobsVisit> = {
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

function below(root: string): Paths<JobsVisit> {
  return Object.fromEntries(
    Object.entries(SCHEDULER_ROUTES).map(([path, methods]) => [root + path, methods]),
  );
}

export const serveChronos = routerOf<JobsVisit>(
  {
    ...below("/chronos/v1/scheduler"),
    ...below("/chronos/scheduler"),
    "/chronos/metrics": { GET: metrics },
    "/chronos/logging": { GET: async ({ env }) => Response.json(await loggersOf(env.operator)) },
  },
  {
    failure: (status, message, headers) =>
      Response.json({ status: String(status), message }, { status, headers }),
    notFound: "No route matches this path. Jobs are at /v1/scheduler/jobs.",
    notAllowed: (_method, allowed) => `This path only supports ${allowed}.`,
    servesHead: true,
    masterFailed: ({ status = 503, message }) => new Refused(status, message),
  },
);
