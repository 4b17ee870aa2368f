/** The jobs framework: one core, behind Rimrock's API and Chronos'. */

import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import type { BuiltIn } from "../built-in.ts";
import { serveJobs } from "./api/serve.ts";
import { serveChronos } from "./chronos/serve.ts";
import { jobsCore } from "./core/core.ts";
import type { JobsKinds } from "./core/kinds.ts";

export const jobs: BuiltIn<JobsKinds> = {
  frameworkName: JOBS_FRAMEWORK,
  core: jobsCore,
  serve(request, visit) {
    if (new URL(request.url).pathname.startsWith("/chronos")) return serveChronos(request, visit);
    return serveJobs(request, visit);
  },
};
