/** Why an attempt of a run, gang or job ended, and whether another one follows. */

import { busyPortsOf } from "../../protocol/busy-ports.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";

/** An array is a run, and each instance of a run or job has its own attempts. */
export type Kind = "run" | "gang" | "job";

export type Cause =
  | "FINISHED"
  | "FAILED"
  | "TIME_LIMIT"
  | "KILLED"
  | "PREEMPTED"
  | "DRAINED"
  /** Its machine could not start the command. */
  | "NOT_STARTED"
  /** It was lost before it reported a start. It has probably not run. */
  | "FALSE_START"
  /** Its machine is gone, or no longer has the task. */
  | "LOST";

/**
 * RETRY uses a retry, or else ends the work. REQUEUE uses none. RELOCATE uses none up to
 * `LOSSES_MAX` times, because the work itself may be what breaks its machines.
 */
export type Action = "END" | "RETRY" | "REQUEUE" | "RELOCATE";

const LOSSES_MAX = 10;

/** `noRequeue` replaces the other columns for work with `requeue: false` that may have run. */
const POLICY: Readonly<Record<Cause, Record<Kind, Action> & { noRequeue?: Action }>> = {
  FINISHED: { run: "END", gang: "END", job: "END" },
  KILLED: { run: "END", gang: "END", job: "END" },
  FAILED: { run: "RETRY", gang: "RETRY", job: "RETRY" },
  TIME_LIMIT: { run: "RETRY", gang: "RETRY", job: "RETRY" },
  PREEMPTED: { run: "REQUEUE", gang: "REQUEUE", job: "REQUEUE", noRequeue: "END" },
  DRAINED: { run: "RETRY", gang: "RETRY", job: "RELOCATE" },
  NOT_STARTED: { run: "RETRY", gang: "RETRY", job: "RELOCATE" },
  FALSE_START: { run: "RETRY", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
  LOST: { run: "RETRY", gang: "RETRY", job: "RELOCATE" },
};

const CAUSE_OF_STATE: { readonly [S in mesos.TaskState]?: Cause } = {
  TASK_KILLED: "KILLED",
  TASK_DROPPED: "FALSE_START",
  TASK_GONE: "LOST",
  TASK_GONE_BY_OPERATOR: "LOST",
};

export type LastStatus = Pick<mesos.TaskStatus, "state" | "reason" | "message" | "rimrock_preempted_by">;

export function causeOf(status: LastStatus): Cause {
  const { state, reason } = status;
  if (state === "TASK_FINISHED") return "FINISHED";
  if (status.rimrock_preempted_by !== undefined) return "PREEMPTED";
  if (reason === "REASON_MAX_COMPLETION_TIME_REACHED") return "TIME_LIMIT";
  if (reason === "REASON_AGENT_DRAINING") return "DRAINED";
  if (state === "TASK_FAILED" && busyPortsOf(status)) return "NOT_STARTED";
  return CAUSE_OF_STATE[state] ?? "FAILED";
}

interface Work {
  readonly retries?: number | undefined;
  readonly requeue?: boolean | undefined;
}

interface History {
  /** How many attempts were followed by RETRY, and how many by RELOCATE. */
  readonly retriesUsed?: number | undefined;
  readonly losses?: number | undefined;
  /** False only if it is certain that no task of this attempt has started. */
  readonly mayHaveRun: boolean;
}

/** Returns RETRY only if a retry is left. */
export function actionAfter(
  kind: Kind,
  cause: Cause,
  { retries = 0, requeue = true }: Work,
  { retriesUsed = 0, losses = 0, mayHaveRun }: History,
): Action {
  const row = POLICY[cause];
  const action = requeue || !mayHaveRun ? row[kind] : (row.noRequeue ?? row[kind]);
  const needsRetry = action === "RETRY" || (action === "RELOCATE" && losses >= LOSSES_MAX);
  if (!needsRetry) return action;
  return retriesUsed < retries ? "RETRY" : "END";
}

/** Whether the next attempts try other agents first. */
export function avoidsAgent(cause: Cause): boolean {
  return ["FAILED", "TIME_LIMIT", "NOT_STARTED", "FALSE_START"].includes(cause);
}
