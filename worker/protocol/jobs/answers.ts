/** The parameters and answers of `<cluster>/jobs`. A run is named by its job and its due time. */

import type { Counts } from "../records/lists.ts";
import type { Time } from "../records/records.ts";
import type { UnreachableAttempt } from "../runs/batch.ts";
import type { FieldChange, Page, PageRequest } from "../services/answers.ts";
import type { Labels } from "../services/task-fields.ts";
import type { TaskState } from "../v1/mesos.ts";
import type { Job, RunInput, Schedule, SchedulePreview } from "./job.ts";

/** A job has the first of these states that applies. */
export const jobStates = [
  "running",
  /** A run is due, and has not started. */
  "waiting",
  "paused",
  /** A run has failed since the last success. */
  "failing",
  /** It has a due time to come. */
  "scheduled",
  /** Its schedule has no due time left. */
  "finished",
  /** It runs after its parents, or by hand. */
  "idle",
] as const;
export type JobState = (typeof jobStates)[number];

/** A troubled job is failing or has an alarm, and no person has paused it. */
export const jobStateFilters = [...jobStates, "troubled"] as const;

export const jobRunStates = [
  /** For its first attempt or a retry. */
  "waiting",
  "running",
  "succeeded",
  "failed",
  "killed",
  "skipped",
] as const;
export type JobRunState = (typeof jobRunStates)[number];

/** One line of a job's history. */
export interface JobRun {
  readonly job: string;
  readonly due: Time;
  /** The due times of a long outage or pause share a line. */
  readonly span?: { readonly first: Time; readonly last: Time; readonly count: number } | undefined;
  readonly state: JobRunState;
  readonly cause: "schedule" | "parents" | "hand";
  /** Who started it by hand. */
  readonly by?: string | undefined;
  /** It started later than `alarms.lateSeconds` allows. */
  readonly late: boolean;
  readonly started?: Time | undefined;
  /** Absent while it waits or runs. */
  readonly ended?: Time | undefined;
  /** Of the last attempt, or of the first instance that failed. */
  readonly exit_code?: number | undefined;
  /** Why it waits, has failed, or was killed or skipped. */
  readonly why?: string | undefined;
  readonly input?: RunInput | undefined;
  /** Set if the job has `instances` or `each`, once the run has its turn. */
  readonly instances?: InstanceCounts | undefined;
  /** Oldest first. */
  readonly attempts: readonly JobAttempt[];
}

export interface InstanceCounts {
  readonly total: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly killed: number;
}

export interface JobAttempt {
  /** From 0. */
  readonly number: number;
  /** From 1. Set if the run has `instances`. */
  readonly instance?: number | undefined;
  readonly task_id: string;
  readonly framework_id?: string | undefined;
  readonly state: TaskState;
  readonly agent_id: string;
  readonly hostname: string;
  /** Set if it ran on spare CPUs. */
  readonly spare?: true | undefined;
  readonly started: Time;
  readonly ended?: Time | undefined;
  readonly exit_code?: number | undefined;
  readonly message?: string | undefined;
}

export interface ListedJob {
  readonly name: string;
  readonly state: JobState;
  readonly paused: boolean;
  readonly role: string;
  readonly description?: string | undefined;
  readonly labels: Labels;
  readonly schedule?: Schedule | undefined;
  readonly parents?: readonly string[] | undefined;
  /** When it runs: its schedule in words, `After a and b`, or `By hand`. */
  readonly words: string;
  /** Absent while it is paused. */
  readonly next_due?: Time | undefined;
  /** The newest line of its history. */
  readonly last_run?: JobRun | undefined;
  readonly counts: RunCounts;
  /** With the filter `secret`: the names of all secrets that it refers to. */
  readonly secrets?: readonly string[] | undefined;
  /** Set while one of its runs waits for an unreachable agent. */
  readonly unreachable?: UnreachableAttempt | undefined;
  /** It has an alert, has missed its last run, or has a run or instance that waits or fails. */
  readonly impaired?: true | undefined;
  /** Why it waits, fails or cannot run. */
  readonly why?: string | undefined;
}

export interface RunCounts {
  readonly running: number;
  readonly waiting: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly failed_in_a_row: number;
}

export interface ShownJob extends ListedJob {
  readonly definition: Job;
  readonly saved: Time;
  readonly author?: string | undefined;
  readonly preview?: SchedulePreview | undefined;
  readonly children: readonly string[];
  readonly last_success?: Time | undefined;
  readonly last_failure?: Time | undefined;
  /** The first page of its history; `next_runs` is the cursor of the second. */
  readonly runs: readonly JobRun[];
  readonly next_runs?: string | undefined;
}

export interface JobFilter extends PageRequest {
  /** Any of these `jobStateFilters`. */
  readonly state?: readonly string[] | undefined;
  /** Every word must occur in the name. */
  readonly text?: string | undefined;
  readonly role?: string | undefined;
  /** Only those that refer to this secret, or to any with `*`. */
  readonly secret?: string | undefined;
}

/** Ordered by name. `count` is the matches on all pages; `states` ignores the filter `state`. */
export type JobPage = Page<"jobs", ListedJob> & {
  /** Absent if there are too many jobs to count; `states` also for `troubled` alone. */
  readonly count?: number | undefined;
  readonly states?: Counts<JobState> | undefined;
};

export interface HistoryFilter extends PageRequest {
  /** Any of these. */
  readonly state?: readonly string[] | undefined;
}

/** Newest due time first. */
export type HistoryPage = Page<"runs", JobRun>;

/** The jobs that are connected to one job, with their runs of one due time. */
export interface JobGraph {
  /** Absent if none of them has run. */
  readonly due?: Time | undefined;
  /** Parents come before their children. */
  readonly nodes: readonly GraphNode[];
  /** The graph has more jobs than an answer holds. */
  readonly truncated: boolean;
}

export interface GraphNode {
  readonly name: string;
  /** A parent that is missing, or hidden from the caller, has no node. */
  readonly parents: readonly string[];
  readonly when: Job["when"];
  readonly paused: boolean;
  /** The length of the longest chain of nodes above it. */
  readonly depth: number;
  readonly run?: JobRun | undefined;
}

export interface SaveParameters {
  /** Answers with what would happen, and changes nothing. */
  readonly plan?: boolean | undefined;
  /** Accepts a job that has a `misfit`, instead of answering 422. */
  readonly anyway?: boolean | undefined;
  /** New jobs begin paused. */
  readonly paused?: boolean | undefined;
}

export interface RetryParameters {
  /** Repeats only the instances that have not succeeded. */
  readonly failed?: boolean | undefined;
}

export interface SavedJob {
  readonly name: string;
  readonly action: "create" | "update" | "none";
  readonly fields: readonly Omit<FieldChange, "restarts">[];
  readonly paused: boolean;
  readonly words: string;
  /** Sentences about the fields and labels that have no effect. */
  readonly warnings?: readonly string[] | undefined;
  readonly preview?: SchedulePreview | undefined;
  /** Why it cannot run: a parent is missing, or the agents could not hold it even when empty. */
  readonly misfit?: string | undefined;
}

export interface SavedJobs {
  readonly jobs: readonly SavedJob[];
  /** A sentence, if the fit could not be checked. */
  readonly unchecked?: string | undefined;
}

/** The runs that a request has killed or restarted. */
export interface AffectedRuns {
  readonly runs: readonly JobRun[];
}
