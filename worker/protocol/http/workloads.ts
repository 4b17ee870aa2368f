/** The routes of the built-in frameworks. `contract.ts` explains the entries. */

import type * as jobs from "../jobs/answers.ts";
import type { JobDefinition, RunInput, Schedule, SchedulePreview } from "../jobs/job.ts";
import type * as runs from "../runs/runs.ts";
import type * as services from "../services/answers.ts";
import type { BackupRequest, BackupTask } from "../services/backups.ts";
import type { EndpointFilter, EndpointPage } from "../services/endpoints.ts";
import type { OneOff, OneOffRequest } from "../services/one-off.ts";
import type { RunSpec, ServiceFile } from "../services/run-spec.ts";
import type { ServiceTraffic } from "../services/traffic.ts";
import type { RenamePlan, VolumeRename } from "../services/volume-rename.ts";
import type * as volumes from "../services/volumes.ts";
import type { ShortJob, ShortRun, ShortService, WrittenFile } from "../short-form.ts";

export interface Keyed {
  /** An idempotency key: repeated requests with the same key create only one run. */
  readonly key?: string | undefined;
}

interface OfVersion {
  /** A version's number, such as `2`, or its timestamp. */
  readonly version?: string;
}

interface OfService {
  /** The service's ID, such as `/shop/web`. */
  readonly id: string;
}

type ServiceChange = OfService & services.ChangeParameters;
type ChangeOfSeveral = services.ChangeParameters & {
  /** The IDs of services, or of groups, which stand for all services below them. */
  readonly id: string | readonly string[];
};

export interface ServiceRoutes {
  /** List services */
  "GET /services": { query: services.ServiceFilter; response: services.ServicePage };
  /** Create or update services and groups in one deployment */
  "POST /services": {
    query: services.DeployParameters;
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
  /** Get a version of a service's definition as a file in the short form, without defaults */
  "GET /services/file": { query: OfService & OfVersion; response: WrittenFile };
  /** List orphaned tasks and volumes */
  "GET /services/strays": { response: { readonly strays: readonly services.Stray[] } };
  /** Get only the service metrics from `/metrics` */
  "GET /services/metrics": { file: "text/plain" };
  /** Get the number, errors and latency of a service's HTTP requests */
  "GET /services/traffic": {
    query: OfService & {
      /** `minute` (the default) covers the last hour, and `hour` the last two days. */
      readonly step?: "minute" | "hour";
    };
    response: ServiceTraffic;
  };
  /** Preview how draining the given agents would affect services */
  "GET /services/drain-plan": {
    query: { readonly agent: readonly string[] };
    response: services.DrainPlan;
  };
  /** List the addresses of services, by ID or by DNS label */
  "GET /services/endpoints": {
    query: EndpointFilter & { readonly name?: string; readonly cursor?: string };
    response: EndpointPage;
  };
  /** Stream the IDs of services whose addresses change */
  "GET /services/endpoints/events": {
    query: EndpointFilter;
    events: { readonly changed: readonly string[] };
  };
  /** Set a service's number of instances */
  "POST /services/scale": {
    query: ServiceChange & { readonly instances: number };
    response: services.Changed;
  };
  /** Report the current demand to an autoscaled service */
  "POST /services/demand": {
    query: { readonly id: string; readonly demand: number };
    response: services.PoolStatus;
  };
  /** Stop all instances of a service, and remember the instance count */
  "POST /services/stop": { query: ChangeOfSeveral; response: services.Changed };
  /** Start a stopped service with its previous instance count */
  "POST /services/start": { query: ChangeOfSeveral; response: services.Changed };
  /** Restart a service by replacing all of its instances */
  "POST /services/restart": { query: ChangeOfSeveral; response: services.Changed };
  /** Start a one-off task with a service's definition, which waits for a client to attach */
  "POST /services/run": { query: OfService; body: OneOffRequest; response: OneOff };
  /** Give a group or a service to another principal, without restarting it */
  "POST /services/transfer": {
    query: OfService & { readonly to: string };
    response: services.Transferred;
  };
  /** Roll a service back to an earlier version */
  "POST /services/rollback": {
    query: ServiceChange & OfVersion;
    response: services.Changed;
  };
  /** Delete a service or a group, with its instances' volumes unless `keep_volumes` is set */
  "POST /services/delete": {
    query: ServiceChange & {
      readonly volumes?: boolean | undefined;
      readonly keep_volumes?: boolean | undefined;
    };
    response: services.Changed;
  };
  /** Kill instances, orphaned tasks or orphaned volumes */
  "POST /services/kill": {
    query: Omit<ServiceChange, "anyway"> & {
      readonly instance: readonly string[];
      readonly mode?: services.KillMode;
    };
    response: services.Killed;
  };
  /** Import service definitions exported from Marathon */
  "POST /services/import": {
    query: services.ImportParameters;
    body: services.MarathonExport;
    response: services.Imported;
  };
  /** List the deployments of one service or of all services, newest first */
  "GET /services/deployments": {
    query: Partial<OfService> &
      services.PageRequest & {
        /** Instead of `id`: the deployments of the services that this group has now. */
        readonly group?: string | undefined;
      };
    response: services.Page<"deployments", services.Deployment>;
  };
  /** Get a deployment */
  "GET /services/deployments/:deployment": { response: services.Deployment };
  /** Stream a deployment's progress */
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
    response: volumes.VolumePage;
  };
  /** Get a volume; with `use`, fail unless the caller can perform that action on it now */
  "GET /volumes/volume": {
    query: volumes.OfVolume & { readonly use?: volumes.VolumeUse };
    response: volumes.Volume;
  };
  /** Create empty, detached volumes for one instance on an agent, including its shared ones */
  "POST /volumes/create": {
    query: {
      readonly service: string;
      /** An agent's ID, or `auto` for the current agent if it is active, and else one with room. */
      readonly agent: string;
      /** The ID of an agent that `auto` must not choose. */
      readonly avoid?: string | undefined;
      readonly member?: number | undefined;
      /** Unless they are attached by then, the next such request for the service deletes them. */
      readonly temporary?: boolean | undefined;
      /** Only checks `agent`, and creates nothing. */
      readonly plan?: boolean | undefined;
    };
    response: volumes.Volumes;
  };
  /** Attach detached volumes to their service, replacing those of a stopped instance */
  "POST /volumes/attach": {
    query: volumes.OfVolume & {
      readonly instance?: string | undefined;
      /** For the last step of a rename: what becomes of the volume with the old name. */
      readonly source?: "delete" | "keep" | undefined;
      /** For the last step of a move: they have all the data of the volumes that they replace. */
      readonly moved?: boolean | undefined;
    };
    response: volumes.Volumes;
  };
  /** Start to rename a volume: create a temporary one with the new name, to link and then attach */
  "POST /volumes/rename": {
    query: VolumeRename & { readonly plan?: boolean; readonly unlinked?: boolean };
    response: RenamePlan;
  };
  /** Stop the writers of the volumes that a detached one would replace for 60 s, and list those */
  "POST /volumes/pause": {
    query: volumes.OfVolume & { readonly instance?: string | undefined };
    response: volumes.Volumes;
  };
  /** Delete unused volumes and their data */
  "POST /volumes/delete": {
    query: {
      readonly id: readonly string[];
      readonly plan?: boolean;
      /** Refuse unless they are incomplete copies from a move, restore or rename. */
      readonly temporary?: boolean | undefined;
    };
    response: volumes.Volumes;
  };
  /** Start to back up a service's volumes, list its backups, or restore one into empty volumes */
  "POST /volumes/backup-tasks": { query: BackupRequest; response: BackupTask };
  /** Get a backup task, until two minutes after its end */
  "GET /volumes/backup-tasks": { query: { readonly id: string }; response: BackupTask };
}

interface OfJob {
  /** The job's name. */
  readonly name: string;
}

interface OfJobRun extends OfJob {
  /** The run's scheduled time, as in its `due` field. */
  readonly due?: string | undefined;
}

export interface JobRoutes {
  /** List jobs */
  "GET /jobs": { query: jobs.JobFilter; response: jobs.JobPage };
  /** Create or replace jobs; if one is invalid, none is saved */
  "POST /jobs": {
    query: jobs.SaveParameters;
    body: JobDefinition | ShortJob | readonly (JobDefinition | ShortJob)[];
    response: jobs.SavedJobs;
  };
  /** Preview a schedule's next run times */
  "POST /jobs/preview": { body: Schedule | string; response: SchedulePreview };
  /** Get a job */
  "GET /jobs/job": { query: OfJob; response: jobs.ShownJob };
  /** Get a job's definition as a file in the short form, without defaults */
  "GET /jobs/file": { query: OfJob; response: WrittenFile };
  /** List a job's runs, newest first */
  "GET /jobs/history": { query: OfJob & jobs.HistoryFilter; response: jobs.HistoryPage };
  /** Get only the job metrics from `/metrics` */
  "GET /jobs/metrics": { file: "text/plain" };
  /** Get a job's dependency graph, with the runs for one scheduled time */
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
  /** Rerun the failed jobs of a dependency graph, by default for the latest scheduled time */
  "POST /jobs/retry": { query: OfJobRun & jobs.RetryParameters; response: jobs.AffectedRuns };
  /** Pause a job */
  "POST /jobs/pause": { query: OfJob; response: jobs.ListedJob };
  /** Resume a job */
  "POST /jobs/resume": { query: OfJob; response: jobs.ListedJob };
  /** Kill a run of a job, or by default all of its unfinished runs */
  "POST /jobs/kill": { query: OfJobRun; response: jobs.AffectedRuns };
  /** Kill a job's runs, and delete it with its history */
  "POST /jobs/delete": { query: OfJob; response: jobs.AffectedRuns };
}

export interface RunRoutes {
  /** List runs (one-off commands), newest first */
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
  /** List the pending runs of each role in order, with the reason and expected start */
  "GET /runs/queue": { query: runs.QueueFilter; response: runs.RunQueue };
  /** List the people of each role, with their use, due, past use and limit */
  "GET /runs/people": { query: runs.PeopleFilter; response: runs.RunPeople };
  /** Get a run */
  "GET /runs/:id": { response: runs.Run };
  /** List a run's instances, with their attempts */
  "GET /runs/:id/instances": { query: runs.InstanceFilter; response: runs.InstancePage };
  /** Queue the failed and killed instances of a run that has ended again */
  "POST /runs/:id/retry": { response: runs.ListedRun };
  /** Send a signal, such as USR1, to the main process of a run's running tasks */
  "POST /runs/:id/signal": { query: runs.SignalChoice; response: runs.ListedRun };
  /** Stop a run's running instances, and queue them again without using a retry */
  "POST /runs/:id/requeue": { query: runs.InstanceChoice; response: runs.ListedRun };
  /** Hold or release a run, or change its start time, priority, limits, name or labels */
  "POST /runs/:id/update": { body: runs.RunUpdate; response: runs.ListedRun };
  /** Kill a run */
  "POST /runs/:id/kill": { response: runs.ListedRun };
  /** Kill one instance of a run */
  "POST /runs/:id/instances/:number/kill": { response: runs.ListedRun };
}
