/** Timed jobs, and jobs that follow jobs. Use it as `operator.jobs`. */

import type {
  AffectedRuns,
  HistoryFilter,
  HistoryPage,
  JobFilter,
  JobGraph,
  JobPage,
  JobRun,
  ListedJob,
  SavedJobs,
  SaveParameters,
  ShownJob,
} from "../protocol/jobs/answers.ts";
import type { JobDefinition, RunInput, Schedule, SchedulePreview } from "../protocol/jobs/job.ts";
import type { ShortJob } from "../protocol/short-form.ts";
import type { CallOptions } from "./master-client.ts";
import { type KeyedOptions, RouteGroup } from "./routes.ts";

interface DueOptions extends CallOptions {
  /** The `due` of a run. */
  readonly due?: string | undefined;
}

/** Every method rejects with a `SchedulerError` on failure. */
export class Jobs extends RouteGroup {
  list(options: JobFilter & CallOptions = {}): Promise<JobPage> {
    return this.routes.call("GET /jobs", options);
  }

  get(name: string, options: CallOptions = {}): Promise<ShownJob> {
    return this.routes.call("GET /jobs/job", { ...options, name });
  }

  /** In Prometheus' text format. `records.metrics` includes them. */
  async metrics(options: CallOptions = {}): Promise<string> {
    return new TextDecoder().decode((await this.routes.bytes("GET /jobs/metrics", options)).data);
  }

  async preview(schedule: Schedule | string, options: CallOptions = {}): Promise<SchedulePreview> {
    return this.routes.call("POST /jobs/preview", options, JSON.stringify(schedule));
  }

  /** Creates or replaces jobs: all of them, or none. A string is their JSON. */
  save(
    jobs: JobDefinition | ShortJob | readonly (JobDefinition | ShortJob)[] | string,
    options: SaveParameters & CallOptions = {},
  ): Promise<SavedJobs> {
    return this.routes.call("POST /jobs", options, jobs);
  }

  history(name: string, options: HistoryFilter & CallOptions = {}): Promise<HistoryPage> {
    return this.routes.call("GET /jobs/history", { ...options, name });
  }

  getRun(name: string, due: string, options: CallOptions = {}): Promise<JobRun> {
    return this.routes.call("GET /jobs/run", { ...options, name, due });
  }

  /** Default: the job's newest due time. */
  graph(name: string, options: DueOptions = {}): Promise<JobGraph> {
    return this.routes.call("GET /jobs/graph", { ...options, name });
  }

  /** Adds a run now, even to a paused job. Repeats the request if it gets no answer. */
  run(name: string, input: RunInput = {}, options: KeyedOptions = {}): Promise<JobRun> {
    return this.routes.callKeyed("POST /jobs/run", { ...options, name }, input);
  }

  /** Restarts a due time, by default the newest, from where its graph has failed. */
  retry(name: string, options: DueOptions = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/retry", { ...options, name });
  }

  pause(name: string, options: CallOptions = {}): Promise<ListedJob> {
    return this.routes.call("POST /jobs/pause", { ...options, name });
  }

  resume(name: string, options: CallOptions = {}): Promise<ListedJob> {
    return this.routes.call("POST /jobs/resume", { ...options, name });
  }

  /** Default: all of the job's runs that have not ended. */
  kill(name: string, options: DueOptions = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/kill", { ...options, name });
  }

  /** Kills the job's runs, and deletes it with its history. */
  delete(name: string, options: CallOptions = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/delete", { ...options, name });
  }
}
