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
  RetryParameters,
  SavedJobs,
  SaveParameters,
  ShownJob,
} from "../protocol/jobs/answers.ts";
import type { JobDefinition, RunInput, Schedule, SchedulePreview } from "../protocol/jobs/job.ts";
import type { ShortJob, WrittenFile } from "../protocol/short-form.ts";
import type { CallOptions } from "./master-client.ts";
import { type KeyedOptions, RouteGroup } from "./routes.ts";

interface DueOptions extends CallOptions {
  /** The run's scheduled time, as in its `due` field. */
  readonly due?: string | undefined;
}

/** `operator.jobs`: manages jobs, which run on a schedule or after other jobs. */
export class Jobs extends RouteGroup {
  /** Returns one page of jobs. */
  list(options: JobFilter & CallOptions = {}): Promise<JobPage> {
    return this.routes.call("GET /jobs", options);
  }

  /** Returns a job's definition and status. */
  get(name: string, options: CallOptions = {}): Promise<ShownJob> {
    return this.routes.call("GET /jobs/job", { ...options, name });
  }

  /** Returns a job's definition as people write it: in the short form, and without defaults. */
  file(name: string, options: CallOptions = {}): Promise<WrittenFile> {
    return this.routes.call("GET /jobs/file", { ...options, name });
  }

  /** Returns the job metrics in the Prometheus text format. `records.metrics` includes them. */
  async metrics(options: CallOptions = {}): Promise<string> {
    return new TextDecoder().decode((await this.routes.bytes("GET /jobs/metrics", options)).data);
  }

  /** Validates a schedule and returns its next scheduled times. */
  async preview(schedule: Schedule | string, options: CallOptions = {}): Promise<SchedulePreview> {
    return this.routes.call("POST /jobs/preview", options, JSON.stringify(schedule));
  }

  /** Creates or replaces jobs; if one is invalid, none is saved. Also accepts a JSON string. */
  save(
    jobs: JobDefinition | ShortJob | readonly (JobDefinition | ShortJob)[] | string,
    options: SaveParameters & CallOptions = {},
  ): Promise<SavedJobs> {
    return this.routes.call("POST /jobs", options, jobs);
  }

  /** Returns one page of a job's runs, newest first. */
  history(name: string, options: HistoryFilter & CallOptions = {}): Promise<HistoryPage> {
    return this.routes.call("GET /jobs/history", { ...options, name });
  }

  /** Returns the job's run for the scheduled time `due`. */
  getRun(name: string, due: string, options: CallOptions = {}): Promise<JobRun> {
    return this.routes.call("GET /jobs/run", { ...options, name, due });
  }

  /**
   * Returns the jobs linked to this job by dependencies, with their runs for one scheduled time
   * (default: the latest).
   */
  graph(name: string, options: DueOptions = {}): Promise<JobGraph> {
    return this.routes.call("GET /jobs/graph", { ...options, name });
  }

  /** Starts a run now, even if the job is paused. Retries safely if no response arrives. */
  run(name: string, input: RunInput = {}, options: KeyedOptions = {}): Promise<JobRun> {
    return this.routes.callKeyed("POST /jobs/run", { ...options, name }, input);
  }

  /** Reruns the failed jobs of a dependency graph for one scheduled time (default: the latest). */
  retry(name: string, options: DueOptions & RetryParameters = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/retry", { ...options, name });
  }

  /** Pauses a job, so that it starts no scheduled runs. */
  pause(name: string, options: CallOptions = {}): Promise<ListedJob> {
    return this.routes.call("POST /jobs/pause", { ...options, name });
  }

  /** Resumes a paused job. */
  resume(name: string, options: CallOptions = {}): Promise<ListedJob> {
    return this.routes.call("POST /jobs/resume", { ...options, name });
  }

  /** Kills the run for the scheduled time `due`, or by default all of the job's unfinished runs. */
  kill(name: string, options: DueOptions = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/kill", { ...options, name });
  }

  /** Kills the job's runs, and deletes it with its history. */
  delete(name: string, options: CallOptions = {}): Promise<AffectedRuns> {
    return this.routes.call("POST /jobs/delete", { ...options, name });
  }
}
