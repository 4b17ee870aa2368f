/** The routes of the built-in frameworks. `contract.ts` explains the entries. */

import type * as jobs from "../jobs/answers.ts";
import type { JobDefinition, RunInput, Schedule, SchedulePreview } from "../jobs/job.ts";
import type * as runs from "../runs.ts";
import type * as services from "../services/answers.ts";
import type { EndpointFilter, EndpointPage } from "../services/endpoints.ts";
import type { RunSpec, ServiceFile } from "../services/run-spec.ts";
import type * as volumes from "../services/volumes.ts";
import type { ShortJob, ShortRun, ShortService } from "../short-form.ts";

export interface Keyed {
  /** Requests with the same key create one run. */
  readonly key?: string | undefined;
}

interface OfVersion {
  /** A version's number, such as `2`, or its timestamp. */
  readonly version?: string;
}

interface OfService {
  /** The service's id. It contains slashes, so it cannot be part of the path. */
  readonly id: string;
}

type ServiceChange = OfService & services.ChangeParameters;

export interface ServiceRoutes {
  /** List services */
  "GET /services": { query: services.ServiceFilter; response: services.ServicePage };
  /** Create or replace apps, pods and groups in one deployment */
  "POST /services": {
    query: services.ChangeParameters;
    body: ServiceFile | ShortService | readonly (ServiceFile | ShortService)[];
    response: services.Changed;
  };
  /** Get a service */
  "GET /services/service": { query: OfService; response: services.Service };
  /** List a service's instances */
  "GET /services/instances": {
    query: OfService & services.PageRequest;
    response: services.Page<"instances", services.ServiceInstance>;
  };
  /** List a service's versions, newest first */
  "GET /services/versions": {
    query: OfService & services.PageRequest;
    response: services.Page<"versions", services.ServiceVersion>;
  };
  /** Get a version of a service's definition, by default the current one */
  "GET /services/definition": {
    query: OfService & OfVersion;
    response: RunSpec;
  };
  /** List orphaned tasks and volumes */
  "GET /services/strays": { response: { readonly strays: readonly services.Stray[] } };
  /** Get the services' part of `/metrics` */
  "GET /services/metrics": { file: "text/plain" };
  /** Show what draining agents would do to services */
  "GET /services/drain-plan": {
    query: { readonly agent: readonly string[] };
    response: services.DrainPlan;
  };
  /** List the addresses of services, by id or by DNS label */
  "GET /services/endpoints": {
    query: EndpointFilter & { readonly name?: string; readonly cursor?: string };
    response: EndpointPage;
  };
  /** Follow which services' addresses change */
  "GET /services/endpoints/events": {
    query: EndpointFilter;
    events: { readonly changed: readonly string[] };
  };
  /** Set a service's number of instances */
  "POST /services/scale": {
    query: ServiceChange & { readonly instances: number };
    response: services.Changed;
  };
  /** Stop all instances of a service, and remember their number */
  "POST /services/stop": { query: ServiceChange; response: services.Changed };
  /** Start a service with as many instances as it had */
  "POST /services/start": { query: ServiceChange; response: services.Changed };
  /** Replace a service's instances */
  "POST /services/restart": { query: ServiceChange; response: services.Changed };
  /** Deploy an older version of a service */
  "POST /services/rollback": {
    query: ServiceChange & OfVersion;
    response: services.Changed;
  };
  /** Delete a service or a group, with its versions and volumes */
  "POST /services/delete": { query: ServiceChange; response: services.Changed };
  /** Kill instances, orphaned tasks or orphaned volumes */
  "POST /services/kill": {
    query: Omit<ServiceChange, "anyway"> & {
      readonly instance: readonly string[];
      readonly mode?: services.KillMode;
    };
    response: services.Killed;
  };
  /** Import the definitions of a Marathon */
  "POST /services/import": {
    query: services.ImportParameters;
    body: services.MarathonExport;
    response: services.Imported;
  };
  /** List the deployments of one service or of all, newest first */
  "GET /services/deployments": {
    query: Partial<OfService> & services.PageRequest;
    response: services.Page<"deployments", services.Deployment>;
  };
  /** Get a deployment */
  "GET /services/deployments/:deployment": { response: services.Deployment };
  /** Follow a deployment */
  "GET /services/deployments/:deployment/events": { events: services.Deployment };
  /** Promote a canary deployment */
  "POST /services/deployments/:deployment/promote": { response: services.Deployment };
  /** Cancel a deployment, and roll it back unless `keep` is set */
  "POST /services/deployments/:deployment/cancel": {
    query: { readonly keep?: boolean };
    response: services.Deployment;
  };
  /** List the persistent volumes of services */
  "GET /volumes": {
    query: volumes.VolumeFilter & services.PageRequest;
    response: services.Page<"volumes", volumes.Volume>;
  };
  /** Get a volume; with `use`, only if the caller may do that now */
  "GET /volumes/volume": {
    query: volumes.OfVolume & { readonly use?: volumes.VolumeUse };
    response: volumes.Volume;
  };
  /** Create one instance's volumes on an agent, empty and detached */
  "POST /volumes/create": {
    query: {
      readonly service: string;
      readonly agent: string;
      readonly member?: number | undefined;
    };
    response: volumes.Volumes;
  };
  /** Give detached volumes to their service, and detach those of a stopped instance */
  "POST /volumes/attach": {
    query: volumes.OfVolume & { readonly instance?: string | undefined };
    response: volumes.Volumes;
  };
  /** Destroy volumes that are not in use */
  "POST /volumes/delete": {
    query: { readonly id: readonly string[]; readonly plan?: boolean };
    response: volumes.Volumes;
  };
}

interface OfJob {
  /** The job's name. */
  readonly name: string;
}

interface OfJobRun extends OfJob {
  /** The `due` of a run: its scheduled time. */
  readonly due?: string | undefined;
}

export interface JobRoutes {
  /** List jobs */
  "GET /jobs": { query: jobs.JobFilter; response: jobs.JobPage };
  /** Create or replace jobs, all or none */
  "POST /jobs": {
    query: jobs.SaveParameters;
    body: JobDefinition | ShortJob | readonly (JobDefinition | ShortJob)[];
    response: jobs.SavedJobs;
  };
  /** Show the next times of a schedule */
  "POST /jobs/preview": { body: Schedule | string; response: SchedulePreview };
  /** Get a job */
  "GET /jobs/job": { query: OfJob; response: jobs.ShownJob };
  /** List a job's runs, newest first */
  "GET /jobs/history": { query: OfJob & jobs.HistoryFilter; response: jobs.HistoryPage };
  /** Get the jobs' part of `/metrics` */
  "GET /jobs/metrics": { file: "text/plain" };
  /** Get the jobs that are connected to a job, with their runs of one scheduled time */
  "GET /jobs/graph": { query: OfJobRun; response: jobs.JobGraph };
  /** Get a run of a job */
  "GET /jobs/run": { query: OfJob & { readonly due: string }; response: jobs.JobRun };
  /** Run a job now */
  "POST /jobs/run": {
    query: OfJob & Keyed;
    body?: RunInput;
    response: jobs.JobRun;
    status: 201;
  };
  /** Retry a run, by default the newest, from where its graph failed */
  "POST /jobs/retry": { query: OfJobRun; response: jobs.AffectedRuns };
  /** Pause a job */
  "POST /jobs/pause": { query: OfJob; response: jobs.ListedJob };
  /** Resume a job */
  "POST /jobs/resume": { query: OfJob; response: jobs.ListedJob };
  /** Kill a run of a job, by default all that have not ended */
  "POST /jobs/kill": { query: OfJobRun; response: jobs.AffectedRuns };
  /** Kill a job's runs, and delete it with its history */
  "POST /jobs/delete": { query: OfJob; response: jobs.AffectedRuns };
}

export interface RunRoutes {
  /** List runs, newest first */
  "GET /runs": { query: runs.RunFilter; response: runs.RunPage };
  /** Start a run */
  "POST /runs": {
    query: Keyed;
    body: runs.RunDefinition | ShortRun;
    response: runs.ListedRun;
    status: 201;
  };
  /** Check where a run would be placed, without starting it */
  "POST /runs/plan": { body: runs.RunDefinition | ShortRun; response: runs.RunFit };
  /** Get a run */
  "GET /runs/:id": { response: runs.Run };
  /** Kill a run */
  "POST /runs/:id/kill": { response: runs.ListedRun };
}
