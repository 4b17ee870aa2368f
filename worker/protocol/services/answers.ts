/** The parameters and answers of `<cluster>/services`. A version is the time it was accepted. */

import type { Counts } from "../records/lists.ts";
import type { Time } from "../records/records.ts";
import type { TaskState } from "../v1/mesos.ts";
import type { BackupSeries } from "./backups.ts";
import type { PublishedPort } from "./network-options.ts";
import type { OfflineMode } from "./policies.ts";
import type { ServiceProblem, SharedCause } from "./problems.ts";
import type { RunSpec } from "./run-spec.ts";
import type { Labels, Sizes } from "./task-fields.ts";
import type { LeftData } from "./volume-rename.ts";
import type { Volume } from "./volumes.ts";

/** A service has the first of these states that applies. */
export const serviceStates = [
  /** It crashed so often that launching has stopped. */
  "stopped",
  /** Its canaries wait for `promote`. */
  "paused",
  /** It waits out its backoff after a failure, or all its instances keep crashing. */
  "failing",
  /** Unless an instance has found no place for ten seconds. */
  "deploying",
  /** An instance has no place. */
  "waiting",
  /** A step that has ended, or a service whose instances have all exited. */
  "failed",
  "completed",
  /** Fewer instances are ready than it wants, or some keep crashing. */
  "degraded",
  /** It is scaled to 0. */
  "suspended",
  "running",
] as const;
export type ServiceState = (typeof serviceStates)[number];

export interface InstanceCounts {
  readonly wanted: number;
  readonly running: number;
  /** Running, and passing all their checks. */
  readonly ready: number;
  readonly unhealthy: number;
  readonly waiting: number;
  /** Launched from an older definition. */
  readonly outdated: number;
}

/** The state of autoscaling. */
export interface PoolStatus {
  readonly min: number;
  readonly max: number;
  /** The instance count that autoscaling has set. More run until they are idle. */
  readonly desired: number;
  /** Measured or pushed. Absent while it is unknown. */
  readonly demand?: number | undefined;
  /** The service in which the demand command runs. */
  readonly demand_from?: string | undefined;
  readonly per_instance: number;
  /** The average over the ready instances, as a percentage of their `cpus`. */
  readonly cpu_percent?: number | undefined;
  readonly cpu_target_percent?: number | undefined;
  /** With a `busy` command: the running instances that are not known to be idle. */
  readonly busy?: number | undefined;
  readonly idle_seconds: number;
  readonly last_scaling?:
    | { readonly at: Time; readonly from: number; readonly to: number; readonly reason: string }
    | undefined;
}

export interface ListedService {
  readonly id: string;
  readonly kind: "app" | "pod";
  readonly state: ServiceState;
  readonly role: string;
  /** Set if it belongs to a non-operator, so that strict isolation applies to it. */
  readonly is_tenant?: boolean | undefined;
  readonly version: Time;
  readonly counts: InstanceCounts;
  /** How often its present instances were started again after a failure. Absent for 0. */
  readonly restarts?: number | undefined;
  /** Present if the service is autoscaled. */
  readonly pool?: PoolStatus | undefined;
  /** Of one instance. */
  readonly resources: Sizes;
  readonly labels: Labels;
  /** Where routers and proxies serve it, if anywhere: its `.localhost` name, then its hosts. */
  readonly urls?: readonly string[] | undefined;
  /** With the filter `secret`: the names of all secrets that it refers to. */
  readonly secrets?: readonly string[] | undefined;
  /** The id of the deployment under way. */
  readonly deployment?: string | undefined;
  /** An instance waits for a decision about its machine or its data. `why` has the choices. */
  readonly needs_operator?: true | undefined;
  /** Its first sentence is the deciding cause. `GET /services/service` adds its problem. */
  readonly why?: string | undefined;
  /** What is wrong even if all its instances run, such as a secret that has changed. */
  readonly warnings?: readonly string[] | undefined;
}

export interface Service extends ListedService {
  readonly definition: RunSpec;
  /** The number of the current version. Releases before version numbers omit it. */
  readonly version_number?: number | undefined;
  /** Who saved the definition. */
  readonly author?: string | undefined;
  /** The framework of its tasks, once that has subscribed. */
  readonly framework_id?: string | undefined;
  /** The first page; `next_instances` is the cursor of the second. */
  readonly instances: readonly ServiceInstance[];
  readonly next_instances?: string | undefined;
  /** The first 100, if it has any. */
  readonly volumes?: readonly Volume[] | undefined;
  /** The one under way, or else the last. */
  readonly last_deployment?: Deployment | undefined;
  readonly last_failure?: Failure | undefined;
  /** For a step: the task of its last run that has ended. */
  readonly step_task_id?: string | undefined;
  /** While instances wait: what keeps them off the agents. */
  readonly obstacles: readonly Obstacle[];
  /** Earlier releases omit this and `launched_versions`. */
  readonly checks?: readonly CheckStatus[] | undefined;
  /** The versions of its launched instances, newest first. */
  readonly launched_versions?: readonly LaunchedVersion[] | undefined;
  /** Earlier releases omit it. */
  readonly offline?: OfflineStatus | undefined;
  /** If it has backups: one entry, or one for each member of a set. Earlier releases omit it. */
  readonly backup_series?: readonly BackupSeries[] | undefined;
}

/** What agents do for a service while the control plane is unreachable. */
export interface OfflineStatus {
  /** `rimrock.offline`, or its default for this service. */
  readonly mode: OfflineMode;
  /** Whether every instance would start again after a reboot of its machine. */
  readonly survives_reboot: boolean;
  /** The same in sentences, with the settings that would allow it. */
  readonly summary: string;
}

/** The results of one check in the running instances that are not outdated. */
export interface CheckStatus {
  /** `report` is the definition's `check`, whose result has no effect. */
  readonly kind: "health" | "readiness" | "report";
  /** A pod's container. */
  readonly container?: string | undefined;
  /** The command, or a text such as `HTTP GET /health on port http`. */
  readonly probe: string;
  readonly interval_seconds: number;
  readonly passing: number;
  readonly failing: number;
  /** The instances without a result yet. */
  readonly unknown: number;
  /** Why it does not pass in one of the instances. */
  readonly failure?: string | undefined;
}

/** Instances that are not outdated count for the current version, whichever launched them. */
export interface LaunchedVersion {
  readonly version: Time;
  readonly number?: number | undefined;
  readonly outdated: boolean;
  readonly instances: number;
  readonly ready: number;
}

export interface Failure {
  readonly at: Time;
  readonly task_id: string;
  readonly state: TaskState;
  readonly message: string;
  readonly hostname?: string | undefined;
}

/** Each agent is counted at its first obstacle. */
export interface Obstacle {
  /** Completes "3 agents are …". */
  readonly reason: string;
  readonly agents: number;
  /** A few of them. */
  readonly hostnames: readonly string[];
  /** The IDs of those agents, in the order of `hostnames`. */
  readonly agent_ids?: readonly string[];
}

export type InstanceState =
  | "waiting"
  | "starting"
  | "running"
  | "unhealthy"
  /** It has left the list of endpoints, and waits for its signal. */
  | "draining"
  | "stopping"
  | "unreachable"
  /** `rimrock.restart` does not start it again. Its last task is listed. */
  | "exited"
  /** It does not run, and keeps its volumes. */
  | "stopped";

export interface ServiceInstance {
  readonly id: string;
  /** Its number in a set. */
  readonly member?: number | undefined;
  readonly state: InstanceState;
  readonly since: Time;
  readonly version: Time;
  readonly outdated: boolean;
  /** The secrets that have got a new value since its launch. */
  readonly old_secrets?: readonly string[] | undefined;
  readonly agent_id?: string | undefined;
  readonly hostname?: string | undefined;
  /** Its own address, in bridge mode or on a named network. */
  readonly ip?: string | undefined;
  readonly ports: readonly number[];
  /** The ids of its persistent volumes. */
  readonly volumes: readonly string[];
  readonly tasks: readonly InstanceTask[];
  /** Of an exited instance, unless it is unknown. */
  readonly exit_code?: number | undefined;
  readonly why?: string | undefined;
}

export interface InstanceTask {
  readonly id: string;
  /** A pod's container. */
  readonly container?: string | undefined;
  readonly state: TaskState;
  readonly healthy?: boolean | undefined;
}

export interface ServiceVersion {
  readonly version: Time;
  /** Counts the service's versions from 1, and never changes. The entry of a deletion has none. */
  readonly number?: number | undefined;
  /** The principal that made the change, if it was authenticated. */
  readonly author?: string | undefined;
  /** The fields that differ from the version before. */
  readonly changed: readonly string[];
}

export type DeploymentState =
  | "running"
  | "paused"
  | "succeeded"
  | "failed"
  | "cancelled"
  /** A forced change, or a correction while it was failing, took its place. */
  | "superseded";

/** `update` changes the definition and restarts nothing. */
export type ServiceAction = "create" | "restart" | "scale" | "update" | "delete" | "none";

export interface Deployment {
  readonly id: string;
  readonly state: DeploymentState;
  readonly version: Time;
  readonly started: Time;
  readonly ended?: Time | undefined;
  readonly deadline?: Time | undefined;
  readonly author?: string | undefined;
  readonly services: readonly DeployedService[];
  /** In a history and in a Service, a large deployment does not name them all. */
  readonly services_left_out?: number | undefined;
  /** What it waits for, or why it did not succeed. */
  readonly why?: string | undefined;
  /** The latest failure of a task that it started, until its service has a later one. */
  readonly last_failure?: (Failure & { readonly service: string }) | undefined;
  /** The deployment that this one takes back, and the one that takes this one back. */
  readonly rolls_back?: string | undefined;
  readonly rolled_back_by?: string | undefined;
  /** What a cancellation would do to data. Only for a running deployment that is read by ID. */
  readonly cancel_warnings?: readonly string[] | undefined;
}

export interface DeployedService {
  readonly id: string;
  readonly action: ServiceAction;
  /** While the deployment is under way. `ready` counts only the new definition's instances. */
  readonly counts?: InstanceCounts | undefined;
}

export interface FieldChange {
  readonly field: string;
  readonly before?: unknown;
  readonly after?: unknown;
  /** For an edited text file, the first lines of a unified diff. */
  readonly diff?: readonly string[];
  readonly restarts: boolean;
}

export interface PlannedService {
  readonly id: string;
  /** The role that it will run in. Absent for `delete`, and in earlier releases. */
  readonly role?: string | undefined;
  readonly action: ServiceAction;
  /** The number of the version that the change saves. Absent for `delete` and `none`. */
  readonly version_number?: number | undefined;
  /** One sentence: what happens to its instances. */
  readonly summary: string;
  readonly instances: { readonly before: number; readonly after: number };
  readonly fields: readonly FieldChange[];
  /** Persistent volumes would be destroyed. */
  readonly destroys_data: boolean;
  /** Sentences about fields and labels that have no effect, and about the running instances. */
  readonly warnings?: readonly string[] | undefined;
  /** The warnings about mounts that start empty, with the renames that would fill them. */
  readonly left_data?: readonly LeftData[] | undefined;
  /** Where routers and proxies serve it, if anywhere: its `.localhost` name, then its hosts. */
  readonly urls?: readonly string[] | undefined;
  /** The fixed ports that it opens on machines. */
  readonly publish?: readonly PublishedPort[] | undefined;
  readonly misfit?: Misfit | undefined;
}

export interface Misfit {
  /** True if it could not start even on empty agents. Otherwise it waits for room. */
  readonly impossible: boolean;
  /** Set if it gets the room that it lacks by preempting other work. */
  readonly preempts?: boolean | undefined;
  readonly why: string;
}

export interface Plan {
  /** In the order of their dependencies. */
  readonly services: readonly PlannedService[];
  /** The deployments that `force` would supersede. */
  readonly locked_by: readonly string[];
  /** The failing deployments that it supersedes without `force`. */
  readonly replaces?: readonly string[] | undefined;
  /** A sentence, if the fit of some services could not be checked. */
  readonly unchecked?: string | undefined;
}

export interface ChangeParameters {
  /** Answers with the plan, and changes nothing. */
  readonly plan?: boolean | undefined;
  /** Supersedes deployments of the same services, instead of answering 409. */
  readonly force?: boolean | undefined;
  /** Accepts what the present agents can never hold, instead of answering 422. */
  readonly anyway?: boolean | undefined;
}

export interface DeployParameters extends ChangeParameters {
  /** The IDs of services in the file that are neither changed nor started again. */
  readonly leave?: readonly string[] | undefined;
  /** A version. Responds with 409 if a service in the file has a later one, or does not exist. */
  readonly unchanged_since?: Time | undefined;
}

export interface Changed {
  readonly plan: Plan;
  /** Absent with `plan`, and if nothing differs and nothing is under way. */
  readonly deployment?: Deployment | undefined;
}

/** Marathon's definitions with absolute ids. A group comes without its members. */
export interface MarathonExport {
  readonly services: readonly Readonly<Record<string, unknown>>[];
  readonly groups: readonly Readonly<Record<string, unknown>>[];
}

export interface ImportParameters extends ChangeParameters {
  readonly role?: string | undefined;
  /** Saves every service with 0 instances. */
  readonly suspended?: boolean | undefined;
  /** Overwrites services that exist and differ. */
  readonly replace?: boolean | undefined;
}

export interface ImportNote {
  readonly id: string;
  readonly why: string;
}

export interface Imported extends Changed {
  readonly skipped: readonly ImportNote[];
  /** What the imported services leave behind. */
  readonly notes: readonly ImportNote[];
}

/**
 * What follows the kill. `restart`: it starts again, on its volumes if it has any. `scale`: the
 * service shrinks. `wipe`: its volumes are destroyed, and a new instance starts. `replace`: a new
 * instance starts, and its volumes are detached; refused for volumes on a machine that is not lost.
 */
export const killModes = ["restart", "scale", "wipe", "replace"] as const;
export type KillMode = (typeof killModes)[number];

/** A task or a volume of the framework that no instance explains, as after a restore. */
export interface Stray {
  readonly id: string;
  readonly kind: "task" | "volume";
  /** It may not exist. */
  readonly service: string;
  readonly agent_id: string;
  readonly since: Time;
}

export interface Transferred {
  readonly services: readonly string[];
  /** What the new owner needs to deploy these services: their roles, and their secrets. */
  readonly roles: readonly string[];
  readonly secrets: readonly string[];
}

export interface Killed {
  /** Sentences about the backups of the volumes that are replaced or wiped. */
  readonly recovery?: readonly string[] | undefined;
  /** The names of the shared volumes on a lost machine that `replace` detaches. */
  readonly shared_volumes?: readonly string[] | undefined;
  readonly strays: readonly Stray[];
  readonly instances: readonly ServiceInstance[];
  readonly deployment?: Deployment | undefined;
}

export interface PageRequest {
  readonly limit?: number | undefined;
  /** The `next` of the page before. */
  readonly cursor?: string | undefined;
}

export interface ServiceFilter extends PageRequest {
  /** Any of these. `pending` is another name for `waiting`. */
  readonly state?: readonly string[] | undefined;
  /** `state` lists failures first and suspended services last, each by id. Default: `id`. */
  readonly order?: "id" | "state" | undefined;
  /** Only this id and those below it. */
  readonly group?: string | undefined;
  /** Every word must occur in the id. */
  readonly text?: string | undefined;
  readonly role?: string | undefined;
  /** All of them, as `key` or `key=value`. */
  readonly label?: readonly string[] | undefined;
  /** Only those whose definition refers to this secret, or to any with `*`. */
  readonly secret?: string | undefined;
}

/** `next` is absent on the last page. */
export type Page<Name extends string, Item> = { readonly [N in Name]: readonly Item[] } & {
  readonly next?: string | undefined;
};

/** `count` is the matches on all pages; `states` ignores the filter `state`. */
export type ServicePage = Page<"services", ListedService> & {
  readonly count: number;
  readonly states: Counts<ServiceState>;
  /** How many strays there are, if any. */
  readonly strays?: number | undefined;
  /**
   * The services whose disruption budgets exceed the cluster's limit, so that preemption ignores
   * them. `ids` has the first few. It ignores the filter `state`.
   */
  readonly unprotected?: { readonly count: number; readonly ids: readonly string[] } | undefined;
  /** The first 100 services that fail their users, in any state. Earlier releases omit it. */
  readonly problems?: readonly ServiceProblem[] | undefined;
  /** Problems that have one cause. Their services come last in `problems`. */
  readonly shared_causes?: readonly SharedCause[] | undefined;
  /** Up to 100 services with data that still have old instances after a deployment. */
  readonly half_updated?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** Up to 100 detached volumes with data that the attached copy lacks, by service or group. */
  readonly diverged_volumes?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** Up to 100 unfinished renames, and services whose data has another name now. */
  readonly rename_problems?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** How many volumes no service will use again unless they are attached. */
  readonly detached_volumes?: number | undefined;
  /** Up to 100 services in any state whose backup has failed or is overdue. */
  readonly backup_problems?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** Up to 100 services at which one client's requests for one path keep failing. */
  readonly broken_urls?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** Up to 100 services with a published port that an instance's machine cannot open. */
  readonly closed_ports?: readonly { readonly id: string; readonly why: string }[] | undefined;
  /** Up to 100 databases that write to the directory of another one. */
  readonly second_servers?: readonly { readonly id: string; readonly why: string }[] | undefined;
};

/** What a safe drain of some agents would do to services. */
export interface DrainPlan {
  readonly services: readonly DrainedService[];
}

export interface DrainedService {
  readonly id: string;
  /** How many of its instances run on the agents. */
  readonly instances: number;
  /**
   * `move`: within the bounds of its upgrade strategy. `restart`: its only instance stops, then
   * starts elsewhere. `stop`: the instances are tied to their agents.
   */
  readonly action: "move" | "restart" | "stop";
  /** The service will be down, or short of instances. */
  readonly disrupted: boolean;
  /** With `restart`: no other agent has room, so the service would stay down. */
  readonly is_stranded?: boolean | undefined;
  /** Until the tasks that it preempts have ended. A shorter deadline disrupts the service. */
  readonly notice_seconds?: number | undefined;
  readonly message: string;
}
