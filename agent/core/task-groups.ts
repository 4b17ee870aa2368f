/** Which tasks of a group stop together, and in which order (semantics.md#commands). */

import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { taskInfo } from "./facts.ts";
import { groupOf } from "./restart-policy.ts";
import { isAbandoned, isLive, type KillCause, type RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";

/** For a sidecar whose group has used up the grace period, as in Kubernetes. */
const LAST_GRACE_MS = 2_000;

export interface Kill {
  readonly cause: KillCause;
  /** An explicit grace period, which also shortens a kill in progress. */
  readonly graceMs?: number;
  /** For a first kill without `graceMs`. Absent: the task's own. */
  readonly defaultGraceMs?: number;
  readonly isPreemption?: boolean;
}

/** A failure or a kill stops the rest of the group. The last success stops the sidecars. */
export function stoppedBy(state: AgentState, ended: RunRow, how: mesos.TaskState): RunRow[] {
  const rest = liveGroupOf(state, ended);
  if (how !== "TASK_FINISHED") return rest;
  return !isSidecar(state, ended) && rest.every((it) => isSidecar(state, it)) ? rest : [];
}

/** The tasks that get a sidecar's kill in its place. The end of the last one stops the sidecar. */
export function stoppedBefore(state: AgentState, run: RunRow, kill: Kill): RunRow[] {
  if (run.parentId === undefined || run.entrustedBy !== undefined) return [];
  // A restart concerns this task, and an abandoned task's end does not stop its group.
  const isAlone = kill.cause === "UNHEALTHY" || kill.cause === "FRAMEWORK_SHUTDOWN";
  if (isAlone || kill.graceMs === 0 || run.stage.state !== "RUNNING") return [];
  return isSidecar(state, run) ? liveGroupOf(state, run).filter((it) => !isSidecar(state, it)) : [];
}

/** An explicit grace period, such as a preemption's notice, is for the whole group. */
export function graceLeftMs(run: RunRow, { nowMs }: StepContext): number | undefined {
  return run.deferredGraceEndsMs && Math.max(run.deferredGraceEndsMs - nowMs, LAST_GRACE_MS);
}

function liveGroupOf(state: AgentState, run: RunRow): RunRow[] {
  return groupOf(state, run).filter((it) => isLive(it) && !isAbandoned(it));
}

function isSidecar(state: AgentState, run: RunRow): boolean {
  return taskInfo(state, run).rimrock_terms?.sidecar === true;
}
