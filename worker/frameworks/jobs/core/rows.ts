/** What the core of jobs stores. A run is an entry of its job's history, named by its due time. */

import type { Job, RunInput } from "../../../protocol/jobs/job.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { FailedLaunch } from "../../../sdk/placement/failures.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import { defined } from "../../../std/assert.ts";
import type { Row } from "../../../std/table.ts";
import type { Author } from "../../core/contract.ts";
import type { Owned } from "../../core/rights.ts";
import type { Absence } from "../../core/unreachable.ts";
import type { Successes } from "./successes.ts";

/** The part of a definition that decides when it runs. The rest is read only for a launch. */
export type Rules = Pick<
  Job,
  | "schedule"
  | "parents"
  | "when"
  | "missed"
  | "overlap"
  | "queueLimit"
  | "startDeadlineSeconds"
  | "allowedHours"
  | "alarms"
  | "pauseAfterFailures"
  | "highPriority"
  | "priority"
  | "parallel"
  | "maxFailedInstances"
  | "unreachableSeconds"
  | "softError"
> & {
  /** Absent if a run has one task at a time. */
  readonly instances?: number;
  /** The time limit and its grace period, if the agent enforces it. Absent in old rows. */
  readonly limitSeconds?: number;
};

/** They count runs, not attempts. */
export interface Counters {
  readonly successCount: number;
  readonly errorCount: number;
  readonly errorsSinceLastSuccess: number;
  readonly lastSuccessMs?: number;
  readonly lastErrorMs?: number;
}

export type Alarm = "late" | "long" | "failing" | "missed" | "silent" | "stuck";

export interface Pause {
  readonly sinceMs: number;
  readonly message: string;
  readonly isAfterFailures?: boolean;
}

export interface JobRow extends Owned {
  readonly name: string;
  readonly author: Author;
  readonly rules: Rules;
  readonly needs: Needs;
  /** Of the definition, which each launch carries. */
  readonly bytes: number;
  readonly createdMs: number;
  readonly savedMs: number;
  readonly paused?: Pause;
  /** The first due time without an entry. Absent without a schedule, and after its end. */
  readonly nextDueMs?: number;
  /** The latest due time of a schedule with an entry. A new schedule begins after it. */
  readonly lastDueMs?: number;
  /** When the alarm for silence goes off. */
  readonly silentAtMs?: number;
  readonly counters: Counters;
  /** Ended entries in the history. */
  readonly lines: number;
  /** The latest due time whose entry the history has dropped. */
  readonly forgottenMs?: number;
  /** For `when: each`, the parents that have succeeded since the last start. */
  readonly passed?: readonly string[];
  /** Announced, and not yet ended. */
  readonly alarms: readonly Alarm[];
  readonly announcedMs: Readonly<Partial<Record<Alarm, number>>>;
  /** The secret that its last failed run lacked, if its alert has named that secret. */
  readonly missingSecret?: string;
  /** When a run was last late, long or missed. */
  readonly troubledMs?: number;
  /** Where its recent attempts failed, and how many have succeeded elsewhere since the last. */
  readonly failedOn?:
    | { readonly launches: readonly FailedLaunch[]; readonly successes: number }
    | undefined;
}

export type SkipReason =
  | "PAUSED"
  | "MISSED"
  | "OVERLAP"
  | "DEADLINE"
  | "OUTSIDE_HOURS"
  | "PARENT_FAILED"
  | "PARENT_SKIPPED"
  | "PARENT_NOT_DUE";

/** One task of a run. */
export interface Attempt {
  /** As in the task's id, from 0. A launch that reached no agent leaves a gap. */
  readonly number: number;
  readonly instance?: number;
  readonly taskId: string;
  readonly frameworkId: string;
  readonly site: Site;
  /** It runs on spare CPUs. */
  readonly isSpare?: true;
  readonly state: mesos.TaskState;
  /** All by the cluster's clock, not the agent's. */
  readonly launchedMs: number;
  readonly startedMs?: number;
  readonly endedMs?: number;
  readonly exitCode?: number;
  readonly message?: string;
  /** The sum of its reports of progress. */
  readonly elements?: number;
  /** The result that an async job has reported. */
  readonly statusCode?: number;
}

export interface RunName {
  readonly name: string;
  readonly dueMs: number;
  /**
   * From 1. Set in the row of one of a run's instances (`instances.ts`), which is never an entry.
   */
  readonly instance?: number;
}

/** Of a run with instances. */
export interface Progress {
  readonly instances: number;
  /** The instances with higher numbers have never had a row. */
  readonly opened: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly killed: number;
  /** The first failure, or else the first kill. */
  readonly failure?: { readonly message: string; readonly exitCode?: number };
  /** The first launch. */
  readonly startedMs?: number;
  readonly stop?: Stop;
}

export interface RunFacts extends RunName {
  /** MARK: marked as a success without running. */
  readonly trigger: "SCHEDULE" | "PARENTS" | "HAND" | "RESTART" | "MARK";
  /** The principal that started, restarted or marked it. */
  readonly by?: string;
  readonly input?: RunInput;
  /** Its key in `State.requests`. */
  readonly request?: string;
  /** When it should have started: its due time, its parents' end, or its restart. */
  readonly readyMs: number;
  /** It had not started within `alarms.lateSeconds`. */
  readonly isLate?: boolean;
  readonly launches: number;
  /** The latest ones, oldest first. */
  readonly attempts: readonly Attempt[];
  readonly progress?: Progress;
  /** Its instances that have succeeded. A retry of only the others begins with these. */
  readonly successes?: Successes;
}

export type Ending =
  | { readonly state: "SUCCEEDED" | "FAILED" | "KILLED"; readonly message?: string }
  | { readonly state: "SKIPPED"; readonly reason: SkipReason; readonly message: string };

export type EndedRun = RunFacts &
  Ending & {
    readonly endedMs: number;
    /** After a long outage, one entry stands for `count` due times from `dueMs` to `lastDueMs`. */
    readonly stretch?: { readonly count: number; readonly lastDueMs: number } | undefined;
  };

export type Wait =
  | { readonly for: "PARENTS"; readonly passed: readonly string[]; readonly isChecked: boolean }
  | { readonly for: "EARLIER_RUN" }
  | { readonly for: "INSTANCES" }
  | { readonly for: "HOURS" | "RETRY" | "IMPORT"; readonly untilMs: number }
  | {
      readonly for: "OFFER";
      readonly needs: Needs;
      readonly highPriority: boolean;
      readonly priority?: number;
      readonly sinceMs?: number;
      readonly limitSeconds?: number;
    };

export interface LiveFacts extends RunFacts, Row {
  readonly role: string;
  /** Attempts since the start or restart that count against `retries`, and those that do not. */
  readonly failures: number;
  readonly losses: number;
  /** Also set by a drain. */
  readonly wasPreempted?: boolean;
  /** Lateness counts from here: `readyMs`, or the start of the allowed hours. */
  readonly expectedMs: number;
  /** It has a place in the job's queue, and so is never missed. */
  readonly isQueued?: boolean;
  /** When a machine was last starting for it. It is missed only a minute after that. */
  readonly bootingMs?: number;
  /** The trace of the request that started or restarted it. */
  readonly traceparent?: string;
  /** When time alone next changes something about it. */
  readonly tendAtMs?: number;
}

export interface WaitingRun extends LiveFacts {
  readonly state: "WAITING";
  readonly wait: Wait;
  /** Why an agent was last declined, if the master's list of agents does not show the reason. */
  readonly obstacle?: string;
}

/** Its last attempt's task may exist, or has ended and owes a report or a reason. */
export interface RunningRun extends LiveFacts {
  readonly state: "RUNNING";
  /** Set by the first update. */
  readonly mayHaveRun: boolean;
  readonly reportsResult?: boolean;
  readonly timeLimitMs?: number;
  /** The job's own grace period after that limit. */
  readonly graceMs?: number;
  /** Set while its agent is unreachable. */
  readonly absence?: Absence;
  readonly isLong?: boolean;
  /** It comes from a backup, so its task may have ended unseen. */
  readonly isImported?: boolean;
  /** Set while it is being killed. */
  readonly stop?: Stop;
}

export interface Stop {
  readonly cause: "PERSON" | "REPLACED" | "TIME_LIMIT" | "FAILURES";
  readonly message: string;
}

export type LiveRun = WaitingRun | RunningRun;
export type Run = LiveRun | EndedRun;

/** A task without a run: its job was deleted, or a backup is older. It counts as an earlier run. */
export interface StrayRow extends Row, RunName {
  readonly taskId: string;
  readonly agentId: string | undefined;
  readonly isKilled: boolean;
  /** The job has gone on without it, because its agent is unreachable. It holds up no run. */
  readonly isAbandoned?: boolean;
  /** The master has forgotten its agent, so it takes no calls unless that returns. */
  readonly isForgotten?: true;
}

export interface RoleRow extends Row {
  readonly role: string;
  readonly jobs: number;
}

/** The sums of one principal's jobs in one role. */
export interface UsageRow extends Row, Pick<JobRow, "owner" | "role" | "bytes"> {
  readonly jobs: number;
}

/** When a backup last replaced the rows. */
export interface ImportRow extends Row {
  readonly atMs: number;
  /** When to ask the master for the tasks that the backup does not know. */
  readonly askAtMs?: number;
}

/** Sorts as text in the order of time. */
export function timeKey(ms: number): string {
  return String(ms).padStart(16, "0");
}

export function runKey({ name, dueMs, instance }: RunName): string {
  return `${name} ${timeKey(dueMs)}${instance === undefined ? "" : ` ${instance}`}`;
}

export function isLive(run: Run): run is LiveRun {
  return run.state === "WAITING" || run.state === "RUNNING";
}

export function isAutomatic({ trigger }: RunFacts): boolean {
  return trigger === "SCHEDULE" || trigger === "PARENTS";
}

/** Since its start or restart. */
export function hasBegun(run: LiveRun): boolean {
  return run.state === "RUNNING" || hasTried(run);
}

/** It is past its first attempt. An instance counts as such: policies apply to its whole run. */
export function hasTried({ failures, losses, wasPreempted, instance, progress }: LiveRun): boolean {
  return failures + losses > 0 || (wasPreempted ?? instance ?? progress?.startedMs) !== undefined;
}

/** Unlike `hasBegun`, this leaves out a first task that its agent is still preparing. */
export function hasStarted(run: LiveRun): boolean {
  const task = run.state === "RUNNING" ? lastAttemptOf(run) : undefined;
  return hasTried(run) || (task?.startedMs ?? task?.endedMs) !== undefined;
}

/** Unlike `state`, this also covers a run whose instances have begun. */
export function isRunning(run: Run): boolean {
  return run.state === "WAITING" ? run.progress?.startedMs !== undefined : run.state === "RUNNING";
}

export function awaitsParents(run: Run | undefined): boolean {
  return run?.state === "WAITING" && run.wait.for === "PARENTS";
}

/** It is ready, but a policy may still skip it. */
export function isSkippable(run: LiveRun): boolean {
  return isAutomatic(run) && !hasBegun(run) && !awaitsParents(run);
}

export function isTroubled({ paused, counters, alarms }: JobRow): boolean {
  if (paused && !paused.isAfterFailures) return false;
  return counters.errorsSinceLastSuccess > 0 || alarms.length > 0;
}

/** A reconciliation's answer does not say whether a drain killed the task, or a person. */
export function awaitsReason(run: RunningRun): boolean {
  return lastAttemptOf(run).state === "TASK_KILLED" && !run.stop;
}

export function lastAttemptOf({ attempts }: RunningRun): Attempt {
  return defined(attempts.at(-1), "a running run has an attempt");
}

/** Of the last attempt or of all instances, once the run has ended. */
export function durationMsOf({ attempts, progress }: RunFacts): number | undefined {
  const last = attempts.at(-1);
  if (progress?.startedMs !== undefined)
    return Math.max(...attempts.map(({ endedMs = 0 }) => endedMs)) - progress.startedMs;
  return last?.endedMs === undefined
    ? undefined
    : last.endedMs - (last.startedMs ?? last.launchedMs);
}
