/** The plain JSON of `<cluster>/runs`: commands that run once, with nobody attached. */

import type { CommonFields } from "../common-fields.ts";
import type { Artifact, Constraint, HostPort, Network } from "../services/task-fields.ts";
import type { TaskSignal } from "../tasks/signals.ts";
import type * as mesos from "../v1/mesos.ts";
import type { Backoff, UnreachableAttempt } from "./batch.ts";

export const RUN_DEFAULTS = { cpus: 0.1, mem: 32, role: "*", instances: 1 } as const;
/** MB for a member with a launcher, which cannot start MPI in `RUN_DEFAULTS.mem`. */
export const LAUNCHER_DEFAULT_MEM = 256;
export const RUN_INSTANCES_MAX = 100_000;
export const GANG_MEMBERS_MAX = 590;
/** One call to the master launches all members of an agent. */
export const GANG_PER_AGENT_MAX = 256;
export const RUN_RETRIES_MAX = 100;
export const RUN_DEPENDENCIES_MAX = 100;
export const PRIORITY_MAX = 1_000_000;
/** For one entry of `each`, and for all of them. */
export const RUN_PARAMETER_BYTES = 4 * 1024;
export const RUN_PARAMETERS_BYTES = 6 * 1024 ** 2;
/** Total for all files. Base64 adds a third, and the rest of the task needs room too. */
export const RUN_FILES_BYTES = 1024 ** 2;
/** A run with this label takes one number for each instance, since Slurm's array tasks have IDs. */
export const SLURM_ARRAY_LABEL = "slurm.array";

export interface RunTask extends CommonFields {
  /** Default: the name of the program. */
  readonly name?: string;
  /** A line for `sh -c`, or a program and its arguments. An empty list runs the image's own. */
  readonly command: string | readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Environment variables from stored secrets: `VARIABLE: SECRET` or `VARIABLE: SECRET:KEY`. */
  readonly secrets?: Readonly<Record<string, string>>;
  /** Files from stored secrets: `PATH: SECRET` or `PATH: SECRET:KEY`. */
  readonly secretFiles?: Readonly<Record<string, string>>;
  readonly image?: string;
  /** The stored secret that holds the registry login for `image`. */
  readonly imageSecret?: string;
  readonly ports?: readonly RunPort[];
  readonly volumes?: readonly RunVolume[];
  /** Files to download into the sandbox, before `files`. */
  readonly fetch?: readonly (Pick<Artifact, "uri"> & Partial<Artifact>)[];
  /** Files to create in the sandbox. Their content is deleted when the run succeeds. */
  readonly files?: readonly RunFile[];
  /** The working directory. Default: the sandbox, or the image's own. */
  readonly workdir?: string;
  /**
   * In a group: the task only serves the others. It is stopped after they have exited, and the run
   * has their result. If it fails before that, the attempt fails. Default: false.
   */
  readonly sidecar?: boolean;
}

export interface RunPort extends HostPort {
  /** With `networks`: the agent's port that leads to `port`. 0 means any free port. */
  readonly hostPort?: number | undefined;
}

export interface RunVolume {
  /** An absolute path on the agent, or `./NAME` for a file or folder in `files`. */
  readonly hostPath: string;
  /** Where it appears in the task. */
  readonly containerPath: string;
  /** Read-only or read-write. Default: `RW`. */
  readonly mode?: "RO" | "RW";
}

export interface RunFile {
  /** The file's path, relative to the sandbox. */
  readonly name: string;
  /** The content. It is left out of responses about runs. */
  readonly base64?: string;
  /** Instead of `base64`: the digest of a blob that was uploaded for the task's role. */
  readonly digest?: string;
  /** Default: false. */
  readonly executable?: boolean;
  /** Unpacks the file, an archive such as `app.tgz`, into the sandbox. Default: false. */
  readonly extract?: boolean;
}

export interface RunSettings {
  /** Default: the name of the program. */
  readonly name?: string;
  /**
   * The role whose share and quota the run uses. Default: `*`, or the token's first role if it may
   * not use `*`.
   */
  readonly role?: string;
  /** The Unix user that runs the task. Default: the agent's user. */
  readonly user?: string;
  /**
   * 1 to 100,000. They run one after another if they do not all fit. Pending instances try other
   * agents before one on which an instance has failed. Default: 1, or the length of `each`.
   */
  readonly instances?: number;
  /**
   * One parameter for each instance, which gets it as `RIMROCK_RUN_PARAMETER`. Up to 4 KB each and
   * 6 MB in total. It is left out of responses.
   */
  readonly each?: readonly string[];
  /** The most instances that run at the same time. Default: as many as fit. */
  readonly parallel?: number;
  /**
   * Within a role, runs with a higher priority start first. At equal priority, people take turns.
   * It never stops a running task. -1,000,000 to 1,000,000. Default: 0.
   */
  readonly priority?: number;
  /** How often an instance that fails is started again, up to 100. Default: 0. */
  readonly retries?: number;
  /** The delay before each retry. An instance keeps its place in `parallel` meanwhile. */
  readonly backoff?: Partial<Backoff>;
  /**
   * If more instances than this fail, the run fails and the rest is canceled. Default: no limit.
   */
  readonly maxFailedInstances?: number;
  /**
   * How long to wait for an unreachable agent before an instance starts again elsewhere. The old
   * task is killed only when its agent returns, so both may run at once. Default: 120 with
   * `retries` or `gang`. Otherwise an instance waits for its agent.
   */
  readonly unreachableSeconds?: number;
  /** The time from SIGTERM to SIGKILL when a task is stopped. Default: 3. */
  readonly taskKillGracePeriodSeconds?: number;
  /**
   * The time limit of each attempt, from its start. An attempt that exceeds it fails. With a limit,
   * a run can use resources that are held for a larger one (backfill). Default: no limit.
   */
  readonly timeLimitSeconds?: number;
  /**
   * Whether an instance that is preempted, drained or unreachable starts again without using a
   * retry. With `false`, a preempted one fails, and the others use a retry. Default: true.
   */
  readonly requeue?: boolean;
  /**
   * Lets an instance start on spare CPUs, which other tasks hold but do not use, if no
   * ordinary CPU is free. It is preempted if those tasks keep using them. Default: false.
   */
  readonly spare?: boolean;
  /**
   * The networks of each instance, which the tasks of a group share. Default: the agent's own, or
   * the bridge if `ports` has `HOST:CONTAINER`.
   */
  readonly networks?: readonly Network[];
  /** Starts all instances together or none, up to 590. If one fails, all are stopped. */
  readonly gang?: Gang;
  /**
   * `spread` distributes instances over zones and hosts. `pack` fills the busiest agents first, so
   * that whole agents stay free. By default, instances pack on agents with GPUs and spread on the
   * others, and a gang stays in one region, and in one zone if it can.
   */
  readonly placement?: "spread" | "pack";
  /**
   * Uses only agents with these attributes, such as `{rack: r1}`. `hostname`, `@zone` and `@region`
   * work too. Without `@region`, a run stays in the master's region.
   */
  readonly attributes?: Readonly<Record<string, string>>;
  /**
   * Uses only agents that meet these constraints, such as `[hostname, UNLIKE, "a|b"]`. The
   * operators are IS, LIKE and UNLIKE. A task gets its agent's value of each field, in a variable
   * such as `RIMROCK_ATTRIBUTE_HOSTNAME`.
   */
  readonly constraints?: readonly Constraint[];
  /** No instance starts until the run is released. Default: false. */
  readonly hold?: boolean;
  /** No instance starts before this time, such as `2030-01-31T18:00:00Z`. */
  readonly startAt?: string;
  /**
   * The time limit of the whole run, from its creation, so it includes time spent pending. If the
   * agent is unreachable then, the run still times out, and the agent stops the task 10 s later.
   */
  readonly timeoutSeconds?: number;
  /**
   * Up to 100 runs that must end before this one starts. If one ends with another outcome than the
   * expected one, this run is killed.
   */
  readonly after?: readonly Dependency[];
  /** Warns each task before its time limit, and replaces SIGTERM at a preemption. */
  readonly signal?: Warning;
  /** An attempt that exits with this code before its time limit is requeued, and uses no retry. */
  readonly requeueExitCode?: number;
  /** Notes for other programs, up to 4 KB in total. Everyone who may see the run can read them. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** Changes a run that has not ended. An absent field stays as it is, and null removes a setting. */
export interface RunUpdate {
  readonly name?: string;
  /** `false` releases the run. A hold does not stop running instances. */
  readonly hold?: boolean;
  /** Only while an instance is pending. */
  readonly startAt?: string | null;
  readonly priority?: number;
  /** Instances that run beyond a lower limit continue. */
  readonly parallel?: number | null;
  /** Only while no instance is running, because an agent gets the limit with the task. */
  readonly timeLimitSeconds?: number | null;
  /** The labels to set. An empty value removes a label, and the others stay. */
  readonly labels?: Readonly<Record<string, string>>;
}

export const dependencyOutcomes = ["success", "failure", "any"] as const;

export interface Dependency {
  /** A run's ID or number. */
  readonly run: string;
  /** A run that is killed or times out counts as a failure. Default: `success`. */
  readonly outcome?: (typeof dependencyOutcomes)[number];
  /** Waits only for this instance of the run, from 1. Default: the whole run. */
  readonly instance?: number;
  /**
   * Each instance waits only for the instance with the same number, or the same index in a Slurm
   * array, and is killed alone if that has another outcome. An instance without such a counterpart
   * waits as it would without this field. Up to 10 dependencies can have it. Default: false.
   */
  readonly corresponding?: boolean;
}

export interface Warning {
  /** Sent to the task's main process. */
  readonly name: TaskSignal;
  /** How long before `timeLimitSeconds`. Default: 60. */
  readonly seconds?: number;
}

export interface InstanceChoice {
  /** The number of one instance, from 1. Default: all that are running. */
  readonly instance?: number;
}

export interface SignalChoice extends InstanceChoice {
  readonly name: TaskSignal;
}

export interface Gang {
  /** The most members on one agent. Default: as many as fit, up to 256. */
  readonly perAgent?: number;
  /**
   * Only the first member runs the command, which starts processes on the others, as `mpirun`
   * does. Default: false.
   */
  readonly launcher?: boolean;
}

/** The `tasks` of a group start together on one agent, and end when one of them fails. */
export type RunDefinition = RunSettings & (RunTask | { readonly tasks: readonly RunTask[] });

export type InstanceState = "WAITING" | "RUNNING" | "FINISHED" | "FAILED" | "KILLED";

/** A run is WAITING as long as one of its instances is. */
export const runStates = [
  "WAITING",
  "RUNNING",
  "KILLING",
  "FINISHED",
  "FAILED",
  "KILLED",
  "TIMED_OUT",
] as const;
export type RunState = (typeof runStates)[number];

export interface ListedRun {
  readonly id: string;
  /** Unique in the cluster, and accepted in place of the ID. Runs of earlier releases have none. */
  readonly number?: number;
  /** Set for a Slurm array, which has taken the numbers from `number` to this one. */
  readonly lastNumber?: number;
  readonly name: string;
  readonly state: RunState;
  readonly role: string;
  readonly owner?: string;
  /** The Unix user, if the definition names one. */
  readonly user?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly timeLimitSeconds?: number;
  /** The IDs of the runs that it still waits for. */
  readonly after?: readonly string[];
  /** The same in full. A `corresponding` one is listed while any instance waits for one. */
  readonly dependencies?: readonly Dependency[];
  /** Set while the run waits to be released, by an update with `hold: false`. */
  readonly hold?: boolean;
  /** Set while the run waits for this time. */
  readonly startAt?: string;
  readonly instances: number;
  readonly counts: Readonly<Record<InstanceState, number>>;
  /** ISO 8601, like the other times. */
  readonly created: string;
  /** When the first instance started. Of up to 100 instances, only the latest attempts count. */
  readonly started?: string;
  readonly deadline?: string;
  readonly ended?: string;
  /** Why it has failed or is killed. */
  readonly message?: string;
  /** Absent if it is 0. */
  readonly priority?: number;
  /** Set for a gang. Until the run has ended, members that have ended may start again. */
  readonly gang?: Gang;
  /** Why its pending instances wait for a retry after an import. */
  readonly held?: string;
  /** Set while one of its instances waits for an unreachable agent. */
  readonly unreachable?: UnreachableAttempt;
  /** Set while instances wait in a cluster with fleets, which may start machines for them. */
  readonly hasFleets?: boolean;
}

export interface Run extends ListedRun {
  readonly frameworkId?: string;
  /**
   * The latest attempt of each instance that has been launched. Of more than 1,000 instances, only
   * up to 100 are included: the unsuccessful ones first, then running ones, then finished ones.
   */
  readonly tasks: readonly LaunchedTask[];
  /** The tasks of earlier attempts, for up to 20 instances. */
  readonly earlierTasks?: readonly LaunchedTask[];
  /** Set if it has `each`, which `definition` leaves out. */
  readonly hasParameters?: boolean;
  /** Why it waits: for resources, a retry or an unreachable agent. */
  readonly why?: string;
  /** Only for callers who may kill the run: its variables may be confidential. */
  readonly definition?: RunDefinition;
}

export interface LaunchedTask {
  readonly id: string;
  readonly state: mesos.TaskState;
  readonly agent: { readonly id: string; readonly hostname: string };
  /** Where programs reach its machine. Set if that is not the agent's hostname. */
  readonly host?: string;
  readonly message?: string;
  readonly exitCode?: number;
  /** Where its output is kept. Set once its agent has reported it. */
  readonly containerId?: string;
  /** The container of its group. */
  readonly parentContainerId?: string;
  readonly sidecar?: true;
  /** Set if it was launched on spare CPUs. */
  readonly spare?: true;
  /** The number of its instance, from 1. Earlier releases leave it out. */
  readonly instance?: number;
  /**
   * Set if the task was stopped at `timeLimitSeconds`, was preempted, was requeued on request, or
   * ended after another member had ended its gang.
   */
  readonly reason?: "TIME_LIMIT" | "PREEMPTED" | "REQUEUED" | "GANG_ENDED";
  /** The ID of the claim that it was preempted for, such as `run:ID`. */
  readonly preemptedBy?: string;
  /** When the cluster learned of its start. */
  readonly started?: string;
  /** When the cluster learned of its end, or gave it up. */
  readonly ended?: string;
}

export interface RunInstance {
  /** From 1. */
  readonly number: number;
  readonly state: InstanceState;
  /** The IDs of the runs whose corresponding instances it still waits for. */
  readonly after?: readonly string[];
  /** Its entry of `each`. Only for callers who may kill the run. */
  readonly parameter?: string;
  /** The tasks of its latest attempt. Empty until that is launched. */
  readonly tasks: readonly LaunchedTask[];
  /** The tasks of up to 10 earlier attempts, oldest first. */
  readonly earlierTasks: readonly LaunchedTask[];
}

export const instanceFilters = ["RUNNING", "FINISHED", "unsuccessful"] as const;

export interface InstanceFilter {
  /** `unsuccessful`: those that failed, or were killed after a launch. */
  readonly state?: (typeof instanceFilters)[number];
  readonly limit?: number;
  /** The `next` of a page, which is the number of the instance to continue after. */
  readonly cursor?: string;
}

/** In the order of their numbers. */
export interface InstancePage {
  readonly instances: readonly RunInstance[];
  /** No instance with a higher number has been launched. */
  readonly started: number;
  readonly frameworkId?: string;
  readonly next?: string;
}

export interface RunFilter {
  /** `live`: all that have not ended. `stuck`: held, or waiting for an agent without a limit. */
  readonly state?: RunState | "live" | "stuck";
  /** An ID or a name. */
  readonly run?: string;
  /** A Slurm array is also found by the number of one of its tasks. */
  readonly number?: number;
  readonly limit?: number;
  readonly cursor?: string;
}

/** Newest first. */
export interface RunPage {
  readonly runs: readonly ListedRun[];
  /** How many match the filter. */
  readonly count: number;
  readonly next?: string;
  /** For `stuck`: the oldest run that waits for spare CPUs while none of its instances runs. */
  readonly awaitsSpare?: Pick<ListedRun, "id" | "created">;
}

export interface QueueFilter {
  readonly role?: string;
  /** The ID or number of one run. It keeps its place in the whole queue. */
  readonly run?: string;
  /** Default: 100. */
  readonly limit?: number;
}

export interface QueuedRun extends ListedRun {
  /** Among the pending runs of its role, from 1. */
  readonly place: number;
  /** Why its next instance has not started. */
  readonly reason: string;
  /** When that starts at the latest. Known if every task that it waits for has a time limit. */
  readonly expectedStart?: string;
}

/** The runs with pending instances: by role, and then in launch order. */
export interface RunQueue {
  readonly runs: readonly QueuedRun[];
  /** How many match the filter. */
  readonly count: number;
}

export interface PeopleFilter {
  readonly role?: string;
}

/**
 * A principal and Unix user with runs in a role. Use is measured in CPUs: an instance counts as
 * the largest of its CPUs, its memory at 4 GB per CPU, and its GPUs at 8 CPUs each.
 */
export interface RunPerson {
  readonly role: string;
  readonly owner?: string;
  readonly user?: string;
  /** Of the running instances. */
  readonly use: number;
  /**
   * An equal part of what the role's active people use. Absent if the caller may not see all of
   * them.
   */
  readonly due?: number;
  /** The decaying average of `use`. Absent without a half-life. */
  readonly pastUse?: number;
  /** What the running instances are allocated, by resource name. */
  readonly resources: Readonly<Record<string, number>>;
  /** The role's limit for each person, by resource name, if the caller may view the role. */
  readonly limit?: Readonly<Record<string, number>>;
  /** The number of instances that wait for resources. */
  readonly waiting: number;
}

/** The people with live runs or past use: by role, owner and user. */
export interface RunPeople {
  readonly people: readonly RunPerson[];
  /** Absent if past use does not count. */
  readonly halfLifeSeconds?: number;
}

/** Where a definition would run. */
export interface RunFit {
  /** LATER: once resources are free. NEVER: not on the present agents. */
  readonly starts: "NOW" | "LATER" | "NEVER";
  readonly sentence: string;
  /** Some of the agents that have room now. */
  readonly agents: readonly { readonly id: string; readonly hostname: string }[];
}
