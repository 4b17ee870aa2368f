/** Why an attempt of a run, gang or job ended, and whether another one follows. */

import { busyPortsOf } from "../../protocol/agents/busy-ports.ts";
import { GPU_FAILURE, isGpuFailure } from "../../protocol/agents/gpu-attributes.ts";
import { KNOWN } from "../../protocol/known-messages.ts";
import { type Backoff, DEFAULT_BACKOFF } from "../../protocol/runs/batch.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { formatCount } from "../../std/readable.ts";

/** An array is a run, and each instance of a run or job has its own attempts. */
export type Kind = "run" | "gang" | "job";

export type Cause =
  | "FINISHED"
  | "FAILED"
  | "TIME_LIMIT"
  | "KILLED"
  | "PREEMPTED"
  /** Its agent was drained, or taken down for maintenance. */
  | "DRAINED"
  /** Its machine belonged to a fleet, and the provider has taken it back. */
  | "TAKEN_BACK"
  /** The task or a person has asked for another attempt. */
  | "REQUEUED"
  /** Its machine could not start the command. */
  | "NOT_STARTED"
  /** It was lost before it reported a start. It has probably not run. */
  | "FALSE_START"
  | "GPU_FAILED"
  | "REBOOTED"
  /** Its machine is gone, or no longer has the task. */
  | "LOST"
  /** Its machine has been unreachable for `unreachableSeconds`. */
  | "UNREACHABLE";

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
  DRAINED: { run: "REQUEUE", gang: "REQUEUE", job: "REQUEUE", noRequeue: "RETRY" },
  TAKEN_BACK: { run: "REQUEUE", gang: "REQUEUE", job: "REQUEUE", noRequeue: "RETRY" },
  REQUEUED: { run: "REQUEUE", gang: "REQUEUE", job: "REQUEUE" },
  NOT_STARTED: { run: "RELOCATE", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
  FALSE_START: { run: "RELOCATE", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
  UNREACHABLE: { run: "RELOCATE", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
  GPU_FAILED: { run: "RELOCATE", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
  REBOOTED: { run: "RETRY", gang: "RELOCATE", job: "RETRY", noRequeue: "RETRY" },
  LOST: { run: "RETRY", gang: "RELOCATE", job: "RELOCATE", noRequeue: "RETRY" },
};

const CAUSE_OF_STATE: { readonly [S in mesos.TaskState]?: Cause } = {
  TASK_KILLED: "KILLED",
  TASK_DROPPED: "FALSE_START",
  TASK_GONE: "LOST",
  TASK_GONE_BY_OPERATOR: "LOST",
};

/** Agents say only in words why a launch failed. A bad image or user is not here. */
const MACHINE_FAULTS = [
  /\b(ENOSPC|EDQUOT|EROFS|EIO|EMFILE|ENFILE|ENOMEM|EAGAIN)\b/,
  /no space left on|disk quota exceeded|input\/output error/i,
];
const AGENT_FAULTS = [
  KNOWN.sandboxUnwritable,
  KNOWN.notStarted,
  KNOWN.notSent,
  KNOWN.apart,
  GPU_FAILURE,
];
/** Docker may have started the container before it stopped responding. */
const DOCKER_SILENT = new RegExp(`${KNOWN.dockerDaemon}.*${KNOWN.notResponding}`);

export type LastStatus = Pick<
  mesos.TaskStatus,
  "state" | "reason" | "message" | "rimrock_preempted_by"
>;

export function causeOf(status: LastStatus): Cause {
  const { state, reason } = status;
  if (state === "TASK_FINISHED") return "FINISHED";
  if (status.rimrock_preempted_by !== undefined) return "PREEMPTED";
  if (reason === "REASON_MAX_COMPLETION_TIME_REACHED") return "TIME_LIMIT";
  if (reason === "REASON_AGENT_DRAINING" || isMaintenance(status)) return "DRAINED";
  if (state === "TASK_GONE_BY_OPERATOR" && status.message?.includes(KNOWN.takenBack))
    return "TAKEN_BACK";
  if (state === "TASK_FAILED") return causeOfFailure(status);
  return CAUSE_OF_STATE[state] ?? "FAILED";
}

/** Built-in frameworks are partition-aware, so an agent that is lost gives other states. */
export function isMaintenance({ state, reason }: LastStatus): boolean {
  return state === "TASK_LOST" && reason === "REASON_AGENT_REMOVED";
}

function causeOfFailure({ message = "" }: LastStatus): Cause {
  if (message.startsWith(KNOWN.rebooted)) return "REBOOTED";
  if (isGpuFailure(message)) return "GPU_FAILED";
  if (!message.startsWith(KNOWN.launchFailed)) return "FAILED";
  if (DOCKER_SILENT.test(message)) return "FALSE_START";
  if (busyPortsOf({ message }) !== undefined) return "NOT_STARTED";
  if (AGENT_FAULTS.some((it) => message.includes(it))) return "NOT_STARTED";
  return MACHINE_FAULTS.some((it) => it.test(message)) ? "NOT_STARTED" : "FAILED";
}

interface Work {
  readonly retries?: number;
  readonly requeue?: boolean;
}

interface History {
  /** How many attempts were followed by RETRY, and how many by RELOCATE. */
  readonly retriesUsed?: number;
  readonly losses?: number;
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
  return ["FAILED", "TIME_LIMIT", "REBOOTED", "NOT_STARTED", "FALSE_START"].includes(cause);
}

/** `retry` counts from 1. */
export function retryDelayMs(
  { backoff }: { readonly backoff?: Partial<Backoff> },
  retry: number,
): number {
  const { seconds, factor, maxSeconds } = { ...DEFAULT_BACKOFF, ...backoff };
  return seconds === 0
    ? 0
    : Math.round(Math.min(seconds * factor ** (retry - 1), maxSeconds) * 1_000);
}

/** A message, if the remaining instances are to be canceled. */
export function tooManyFailures(failed: number, most = Infinity): string | undefined {
  if (failed <= most) return undefined;
  return `Stopped after ${formatCount(failed, "instance")} failed (maxFailedInstances is ${most})`;
}
