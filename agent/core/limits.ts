/** Every bound and time of the agent's core, with its reason. */

/** The retry interval of an unacknowledged update doubles between these (semantics.md#updates). */
export const UPDATE_RETRY_MIN_MS = 10_000;
export const UPDATE_RETRY_MAX_MS = 600_000;

/**
 * From SIGTERM to SIGKILL, unless the KILL or the task sets it (semantics.md#commands).
 */
export const KILL_GRACE_MS = 3_000;

/**
 * SHUTDOWN_EXECUTOR: 5 s for the executor, of which it keeps 1 s, and 1 s for itself
 * (semantics.md#commands).
 */
export const EXECUTOR_SHUTDOWN_GRACE_MS = 3_000;

/**
 * How long an executor without containers waits for acknowledgements (core/executors.ts).
 */
export const EXECUTOR_ACKNOWLEDGEMENT_WAIT_MS = 60_000;

/** How long an idle executor waits for another group, like Mesos' default executor. */
export const EXECUTOR_LINGER_MS = 1_000;

/**
 * What an executor keeps of its shutdown's grace: 1 s for itself, 1 s for the agent
 * (semantics.md#commands).
 */
export const EXECUTOR_SHUTDOWN_KEPT_MS = 2_000;

/** Mesos' default timeouts for custom executors. */
export const defaultExecutorTimes: ExecutorTimes = {
  registrationMs: 60_000,
  reregistrationMs: 2_000,
  shutdownGraceMs: 5_000,
};

/** Bounded, because lost tasks go unnoticed while the agent waits for their executor. */
export const EXECUTOR_REREGISTRATION_MAX_MS = 15_000;

/** The shortest pause between two checks, since checks are not free. */
export const CHECK_PAUSE_MIN_MS = 100;

/** Uuids remembered per run. An executor resends only its few unacknowledged updates. */
export const RECEIVED_UUIDS_MAX = 100;

/** Characters of statuses in one report: half of what a request may have. */
export const REPORT_LENGTH = 4_000_000;

/**
 * Bytes of executors' messages that wait for a report; of more, the oldest are dropped. With the
 * statuses and what base64 adds they fit into one request.
 */
export const EXECUTOR_MESSAGES_BYTES = 2 * 1024 * 1024;

/** At four updates per run and about 1 KB each, this fills half of a request. */
export const RUNS_PER_REPORT = 1_000;

/** The pause after a failed report, doubling. It is short because attempts are cheap. */
export const REPORT_RETRY_MIN_MS = 100;
export const REPORT_RETRY_MAX_MS = 2_000;

/** How many completed runs the agent remembers, as in Mesos. */
export const COMPLETED_FRAMEWORKS_MAX = 50;
export const COMPLETED_EXECUTORS_PER_FRAMEWORK_MAX = 150;
export const COMPLETED_TASKS_PER_EXECUTOR_MAX = 200;

/**
 * Across all frameworks. Each run costs a row in memory and in every snapshot, and a small file.
 * Mesos would keep more if all its 50 frameworks had 150 executors, but that is rare.
 */
export const COMPLETED_RUNS_MAX = 1_000;

/** Frameworks without a run that are remembered for their capabilities. */
export const IDLE_FRAMEWORKS_MAX = 200;

/** The agent gives up on a launch after crashing during it this many times. */
export const LAUNCHES_MAX = 5;

/** Timeouts for custom executors. */
export interface ExecutorTimes {
  /** From its start to its first SUBSCRIBE. */
  readonly registrationMs: number;
  /** From the agent's recovery to a surviving executor's SUBSCRIBE. */
  readonly reregistrationMs: number;
  /** From SHUTDOWN to SIGKILL, unless the framework sets it. */
  readonly shutdownGraceMs: number;
}
