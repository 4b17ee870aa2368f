/** `<cluster>/jobs`. The parameters `name` and `due` name a job and one of its runs. */

import type { JobRoutes } from "../../../protocol/http/workloads.ts";
import { type Handlers, ownDialect, pathsOf, routerOf } from "../../route.ts";
import type { JobsVisit } from "./asking.ts";
import { kill, remove, retry, run, setPaused } from "./commands.ts";
import { list } from "./list.ts";
import { metrics } from "./metrics.ts";
import { file, graph, history, oneJob, oneRun } from "./reads.ts";
import { preview, save } from "./save.ts";

const ROUTES: Handlers<JobsVisit, keyof JobRoutes> = {
  "GET /jobs": list,
  "POST /jobs": save,
  "POST /jobs/preview": preview,
  "GET /jobs/job": oneJob,
  "GET /jobs/file": file,
  "GET /jobs/history": history,
  "GET /jobs/metrics": metrics,
  "GET /jobs/graph": graph,
  "GET /jobs/run": oneRun,
  "POST /jobs/run": run,
  "POST /jobs/retry": retry,
  "POST /jobs/pause": (asking) => setPaused(asking, { paused: true }),
  "POST /jobs/resume": (asking) => setPaused(asking, { paused: false }),
  "POST /jobs/kill": kill,
  "POST /jobs/delete": remove,
};

export const serveJobs = routerOf(
  pathsOf<JobsVisit>(ROUTES),
  ownDialect("To read one job, use /jobs/job?name=NAME."),
);
