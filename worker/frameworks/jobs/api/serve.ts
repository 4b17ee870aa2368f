/** `<cluster>/jobs`. The parameters `name` and `due` name a job and one of its runs. */

import { type RouteTable, serveRoutes } from "../../route.ts";
import type { JobsVisit } from "./asking.ts";
import { kill, remove, retry, run, setPaused } from "./commands.ts";
import { list } from "./list.ts";
import { graph, history, oneJob, oneRun } from "./reads.ts";
import { preview, save } from "./save.ts";

const ROUTES: RouteTable<JobsVisit> = {
  "": { GET: list, POST: save },
  "/preview": { POST: preview },
  "/job": { GET: oneJob },
  "/history": { GET: history },
  "/graph": { GET: graph },
  "/run": { GET: oneRun, POST: run },
  "/retry": { POST: retry },
  "/pause": { POST: (asking) => setPaused(asking, { paused: true }) },
  "/resume": { POST: (asking) => setPaused(asking, { paused: false }) },
  "/kill": { POST: kill },
  "/delete": { POST: remove },
};

export const serveJobs = serveRoutes("/jobs", ROUTES, "One job is at /jobs/job?name=NAME.");
