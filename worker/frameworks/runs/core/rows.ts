/** What is stored about runs. Their definitions stay on disk. */

import { isTenant } from "../../../api/identity.ts";
import type { Holder } from "../../../api/totals.ts";
import { UNREACHABLE_SECONDS } from "../../../protocol/runs/batch.ts";
import { decidingTasks } from "../../../protocol/runs/run-text.ts";
import {
  type Dependency,
  type InstanceState,
  type LaunchedTask,
  RUN_DEFAULTS,
  type RunSettings,
} from "../../../protocol/runs/runs.ts";
import { isFinal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { FailedLaunch } from "../../../sdk/placement/failures.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import type { Row } from "../../../std/table.ts";
import { type Cause, causeOf } from "../../core/attempts.ts";
import type { Author } from "../../core/contract.ts";
import type { Owned } from "../../core/rights.ts";
import type { Absence } from "../../core/unreachable.ts";

/** An array is admitted as if it had so many instances, since the others take no memory. */
const COUNTED_INSTANCES_MAX = 1_000;

/** What the queue needs of the definition. */
type QueueSettings = Pick<
  RunSettings,
  | "priority"
  | "parallel"
  | "retries"
  | "timeLimitSeconds"
  | "requeue"
  | "gang"
  | "placement"
  | "backoff"
  | "maxFailedInstances"
  | "unreachableSeconds"
  | "taskKillGracePeriodSeconds"
  | "requeueExitCode"
  | "labels"
  | "hold"
>;

export interface RunRow extends Row, Owned, QueueSettings {
  readonly id: string;
  readonly number?: number;
  /** The highest number that it has taken, if it has one for each instance. */
  readonly lastNumber?: number;
  /** No instance starts while this is set. A timer removes it when the time has come. */
  readonly startAtMs?: number;
  /** How many places beyond `parallel` were taken when that was last changed. */
  readonly surplus?: number;
  readonly name: string;
  /** The dependencies that are not met yet, by ID. Never empty. */
  readonly after?: readonly Dependency[];
  /** The dependencies that each instance meets on its own. They stay for a retry. */
  readonly afterEach?: readonly Dependency[];
  /** Why one of `after` can no longer be met. A timer then stops the run. */
  readonly unmet?: string;
  /** `run.stuck` was sent, and `run.resolved` has yet to follow. */
  readonly hasAlert?: true;
  /** The client's key, and a digest of the definition that came with it. */
  readonly request?: { readonly key: string; readonly digest: string };
  readonly author: Author;
  readonly needs: Needs;
  readonly instances: number;
  /** When it was last retried, if it has a timeout, which then counts anew. */
  readonly retriedMs?: number;
  /** Over the instances that count towards the totals. */
  readonly tasks: number;
  /** They stop after the other tasks, so an attempt may take a second grace period. */
  readonly hasSidecars?: true;
  /** Of the definition, which each launch carries. */
  readonly bytes: number;
  /** Set if the run has parameters. */
  readonly parameterBytes?: number;
  /** Set while an ended run keeps the content of its files, for a retry. */
  readonly keepsFiles?: true;
  readonly createdMs: number;
  readonly deadlineMs?: number;
  /** Why an agent was last declined, if the master's list of agents does not show the reason. */
  readonly obstacle?: string;
  /** Where its launches failed, and when the last one did. */
  readonly failedOn?: { readonly launches: readonly FailedLaunch[]; readonly sinceMs: number };
  /** Set from the moment that a gang's members are stopped until it is queued again. */
  readonly gangEnd?: GangEnd;
  /** It was in progress in an imported backup. While it is held, no instance starts. */
  readonly imported?: "RUNNING" | "HELD";
  readonly stop?: Stop;
  readonly endedMs?: number;
}

/** The member that has ended its gang's attempt. Only a launcher does so by finishing. */
export interface GangEnd {
  readonly cause: Cause;
  /** Of its instance, from 1. */
  readonly number: number;
  readonly message: string;
}

export interface Stop {
  readonly state: "KILLED" | "TIMED_OUT" | "FAILED";
  readonly message: string;
}

/** The progress of a run whose instances have rows only from their first launch to their end. */
export interface ArrayRow extends Row {
  readonly runId: string;
  /** The instances with higher numbers have never been launched. */
  readonly started: number;
  /** Those of the higher numbers that were killed singly. They count as results. */
  readonly skipped?: readonly number[];
  /** When the first instance started. */
  readonly startedMs?: number;
  /** The results in the archive. */
  readonly ended: Readonly<Record<"FINISHED" | "FAILED" | "KILLED", number>>;
  /** After a retry: how many of those results, all beyond the number `after`, are pending again. */
  readonly repeating?: Readonly<Record<"after" | "FAILED" | "KILLED", number>>;
}

export interface InstanceRow extends Row, Instance {}

export interface Instance {
  readonly runId: string;
  /** From 1. */
  readonly number: number;
  readonly state: InstanceState;
  readonly launches: number;
  /** How many of them belong to earlier attempts. */
  readonly earlierLaunches?: number;
  /** How many attempts came before this one. Earlier releases did not count them. */
  readonly earlierAttempts?: number;
  readonly retriesUsed?: number;
  /** Attempts that were repeated for free because of a machine. */
  readonly losses?: number;
  /** The runs of `afterEach` that it has yet to wait for. Never empty. It stays for a retry. */
  readonly awaited?: readonly string[];
  /** Why it was killed before a launch, if a dependency is the reason. */
  readonly unmet?: string;
  /** Set while it waits for its backoff to pass. */
  readonly retryAtMs?: number;
  /** Absent while it waits, and if it was killed before a launch. */
  readonly launch?: Launch;
}

export interface Launch {
  readonly frameworkId: string;
  readonly site: Site;
  readonly tasks: readonly TaskEntry[];
  /** Set by the first update. From then on, the instance is never launched again. */
  readonly mayHaveRun: boolean;
  /** The master has had it. TASK_UNREACHABLE does not show that: it describes the agent. */
  readonly hasArrived?: boolean;
  /** When to ask about unreachable tasks. */
  readonly askAtMs?: number;
  /** Set while it has such tasks. */
  readonly absence?: Absence;
  /** A person has killed this instance alone. */
  readonly isKilled?: true;
  /** A person has asked to stop this attempt and start another. */
  readonly isRequeued?: true;
}

export interface TaskEntry
  extends Pick<
    LaunchedTask,
    "containerId" | "parentContainerId" | "preemptedBy" | "sidecar" | "spare"
  > {
  readonly id: string;
  readonly state: mesos.TaskState;
  readonly message?: string;
  readonly reason?: LaunchedTask["reason"];
  readonly startedMs?: number;
  readonly endedMs?: number;
  /** Given up while its agent was unreachable. */
  readonly isAbandoned?: true;
  /** Killed by a drain of its agent. Unlike any other kill, that can start it again. */
  readonly isDrained?: true;
}

export function instanceKey({ runId, number }: Pick<InstanceRow, "runId" | "number">): string {
  return `${runId}/${number}`;
}

export function isOver({ state, isAbandoned }: TaskEntry): boolean {
  return isFinal(state) || isAbandoned === true;
}

export function hasFailed(task: TaskEntry): boolean {
  if (task.reason === "PREEMPTED") return true;
  return isFinal(task.state) && task.state !== "TASK_FINISHED" && task.state !== "TASK_KILLED";
}

export function causeOfTask({ state, message, reason, isDrained }: TaskEntry): Cause {
  if (reason !== undefined && reason !== "GANG_ENDED") return reason;
  return isDrained ? "DRAINED" : causeOf({ state, message });
}

/** The first task of a group that ends badly has the others killed. */
export function causeOfLaunch({ tasks }: Launch): Cause {
  const causes = decidingTasks(tasks).map(causeOfTask);
  return (
    causes.find((cause) => ["PREEMPTED", "REQUEUED", "GPU_FAILED"].includes(cause)) ??
    causes.find((cause) => cause !== "FINISHED" && cause !== "KILLED") ??
    (causes.includes("KILLED") ? "KILLED" : "FINISHED")
  );
}

/** Undefined if the run waits for an unreachable agent without a limit. */
export function waitSecondsOf({ unreachableSeconds, retries, gang }: RunRow): number | undefined {
  return unreachableSeconds ?? (retries || gang ? UNREACHABLE_SECONDS : undefined);
}

export function countedInstances(instances: number): number {
  return Math.min(instances, COUNTED_INSTANCES_MAX);
}

export function tasksPerInstance({ tasks, instances }: RunRow): number {
  return tasks / countedInstances(instances);
}

/**
 * Whose share of the totals a run uses. Without authentication, or under an operator's token, only
 * roles distinguish teams. A tenant has one share, however many roles it may use.
 */
export function holderOf({ owner, author, role }: RunRow): Holder {
  if (role === RUN_DEFAULTS.role || (owner !== undefined && isTenant(author))) return owner;
  return `${owner ?? "anonymous"} in the team ${role}`;
}

/** Undefined once the time has come. */
export function startAtMsOf({ startAt }: RunSettings, nowMs: number): number | undefined {
  return startAt !== undefined && Date.parse(startAt) > nowMs ? Date.parse(startAt) : undefined;
}

/** Whether no instance may start, whatever is free. */
export function isDeferred({ after, hold, startAtMs, imported }: RunRow): boolean {
  return after !== undefined || hold === true || startAtMs !== undefined || imported === "HELD";
}

/** The IDs of the runs whose single instances it depends on, while it is live. */
export function watchedBy({ after = [], afterEach = [], stop, endedMs }: RunRow): string[] {
  if (stop || endedMs !== undefined) return [];
  return [...after.filter((it) => it.instance), ...afterEach].map((it) => it.run);
}

/** The IDs of the runs that it still waits for. One that has ended keeps `after` for a retry. */
export function waitsFor({ after, stop, endedMs }: RunRow): readonly string[] | undefined {
  return stop || endedMs !== undefined ? undefined : after?.map((it) => it.run);
}
