/** A job's definition, as people write it and as it is stored. */

import type { Backoff } from "../runs/batch.ts";
import type { HostPort, TaskFields, Written } from "../services/task-fields.ts";

/** Due times have at least a second between them. */
export type Schedule = CronSchedule | IntervalSchedule;

export interface CronSchedule {
  /** Five fields, six with seconds first, or a name like `@daily`. In YAML, put it in quotes. */
  readonly cron: string;
  /** A time zone such as `Europe/Paris`. Default: UTC. */
  readonly zone?: string | undefined;
}

export interface IntervalSchedule {
  /** ISO 8601: `R[n]/START/PERIOD`. An empty start means the time at which the job is saved. */
  readonly interval: string;
  /** A time zone, which replaces the offset in the start. Default: that offset, or UTC. */
  readonly zone?: string | undefined;
}

/** Tells the two kinds apart, and checks neither. */
export function scheduleOf(text: string): Schedule {
  return /^\s*([RP]|\d{4}-)/i.test(text) ? { interval: text } : { cron: text };
}

/**
 * When a child runs. `all`, `any`: once per due time, when these parents have succeeded for it.
 * `each`: Chronos' rule, when each parent has succeeded since the child last started.
 */
export const parentRules = ["all", "any", "each"] as const;
/** Which of the due times that passed while nothing could run still get a run. */
export const missedPolicies = ["latest", "all", "none"] as const;
/** What becomes of a due time while an earlier run is going on. */
export const overlapPolicies = ["skip", "queue", "replace", "allow"] as const;

/** It reaches the task as a variable of its name. Without a default it is required. */
export interface Parameter {
  /** Without a default, the parameter is required. */
  readonly default?: string | undefined;
  /** The allowed values. */
  readonly choices?: readonly string[] | undefined;
  /** What the parameter is for. */
  readonly description?: string | undefined;
}

export type { Backoff };

/** Runs wait for these hours, unless a person starts them. */
export interface AllowedHours {
  /** `HH:MM`. */
  readonly from: string;
  /** `HH:MM`, exclusive. A time before `from` is on the next day. */
  readonly to: string;
  /** The days on which the window opens, as in cron: `MON-FRI`. Default: every day. */
  readonly days?: string | undefined;
  /** A time zone. Default: the schedule's, or UTC. */
  readonly zone?: string | undefined;
}

/** 0 turns an alarm off. */
export interface Alarms {
  /** Alerts if a run has not started this long after its scheduled time. Default: 300. */
  readonly lateSeconds: number;
  /** Alerts if an attempt has been running for this long. Default: 0. */
  readonly longSeconds: number;
  /** Alerts if this many runs in a row have failed. Default: 1. */
  readonly failures: number;
  /** Alerts if no run has succeeded for this long. Default: 0. */
  readonly silentSeconds: number;
}

/** What only jobs from Chronos' API have. */
export interface ChronosFields {
  readonly ownerName?: string | undefined;
  /** A task that exits with 0 leaves its run open until the job reports the result. */
  readonly reportsResult?: boolean | undefined;
  /** Allows reports of progress. */
  readonly dataProcessingJobType?: boolean | undefined;
  readonly executor?: { readonly command: string; readonly data: string } | undefined;
  /** Chronos' fields as they were sent, where the model would answer them differently. */
  readonly sent?: Readonly<Record<string, unknown>> | undefined;
}

/** With neither a schedule nor parents, a job runs only by hand. It never has both. */
export interface Job extends TaskFields {
  /** Up to 200 letters, digits, `_`, `.` and `-`. */
  readonly name: string;
  /** What the job is for. */
  readonly description?: string | undefined;
  /** Whom to contact about the job. It grants no permissions. */
  readonly owner?: string | undefined;
  /** The role whose share and quota the job uses. Default: `*`, or the token's first role. */
  readonly role: string;
  /** Only on the agent's network. Otherwise the container has port mappings. */
  readonly ports?: readonly HostPort[] | undefined;
  readonly schedule?: Schedule | undefined;
  /**
   * Jobs after which this one runs, instead of a schedule. A cycle is rejected. The stored list is
   * empty only after the last parent was deleted.
   */
  readonly parents?: readonly string[] | undefined;
  /**
   * `all`, the default, or `any`: run when these parents have succeeded for the same scheduled
   * time. `each`: run when every parent has succeeded since this job last started; use it for
   * parents with different schedules.
   */
  readonly when: (typeof parentRules)[number];
  /**
   * Environment variables that a manual run may set. A descendant that declares the same parameter
   * inherits the value (with `when: each`, from the parent that succeeds last), and fails if the
   * value is not among its own `choices`.
   */
  readonly parameters: Readonly<Record<string, Parameter>>;
  /**
   * Which missed runs to catch up after an outage: `latest` (the default), `all`, or `none`, which
   * skips every run that is over a minute late, unless its machine is starting.
   */
  readonly missed: (typeof missedPolicies)[number];
  /**
   * What happens to a new run while an earlier one is in progress: `skip` (the default), `queue`,
   * `replace` (the later scheduled time wins) or `allow`.
   */
  readonly overlap: (typeof overlapPolicies)[number];
  /** With `overlap: queue`, how many runs may be pending. Default: 100. */
  readonly queueLimit: number;
  /**
   * Further attempts after a failure or a reboot. Default: 0. A drain uses none, and neither do up
   * to ten attempts whose machine is lost or cannot start them. Retries and later runs try
   * other agents first, until the job has succeeded on that agent or ten times elsewhere.
   */
  readonly retries: number;
  /** The delay between attempts. */
  readonly backoff: Backoff;
  /**
   * The time limit for each attempt. With it, an unreachable machine cannot block the job, and a
   * run can use resources that are held for a larger one (backfill).
   */
  readonly timeLimitSeconds?: number | undefined;
  /**
   * How long to wait for an unreachable agent before the attempt starts again elsewhere. The old
   * task is killed only when its agent returns, so both may run at once. Default: wait for the
   * agent, or until the time limit.
   */
  readonly unreachableSeconds?: number | undefined;
  /** A run that has not started this long after its scheduled time is skipped. */
  readonly startDeadlineSeconds?: number | undefined;
  /** Runs start only within these hours, except manual ones. */
  readonly allowedHours?: AllowedHours | undefined;
  /** When to raise an alert about the job. 0 turns an alert off. */
  readonly alarms: Alarms;
  /** Pauses the job after this many failed runs in a row. */
  readonly pauseAfterFailures?: number | undefined;
  /** Its runs are placed before those of other jobs. Default: false. */
  readonly highPriority: boolean;
  /**
   * Within a role, runs with a higher priority start first, after those with `highPriority`. It
   * never stops a running task. -1,000,000 to 1,000,000. Default: 0.
   */
  readonly priority?: number | undefined;
  /**
   * Whether an attempt that is preempted, drained or lost with its machine starts again without
   * using a retry. With `false`, a preempted one fails for good, and the others use a retry.
   * Default: true.
   */
  readonly requeue?: boolean | undefined;
  /**
   * Lets an attempt start on spare CPUs, which other tasks hold but do not use, if no
   * ordinary CPU is free. It is preempted if those tasks keep using them. Default: false.
   */
  readonly spare?: boolean | undefined;
  /**
   * `spread` distributes tasks over zones and hosts. `pack` fills the busiest agents first, so that
   * whole agents stay free. By default, tasks pack on agents with GPUs, and spread on the others.
   */
  readonly placement?: "spread" | "pack" | undefined;
  /**
   * How many copies of the task each run starts, up to 100,000. Each gets its number, from 1, as
   * `RIMROCK_RUN_INSTANCE`, and has its own retries. The run succeeds when all of them have.
   * Default: 1, or the length of `each`.
   */
  readonly instances?: number | undefined;
  /** One parameter for each instance, which gets it as `RIMROCK_RUN_PARAMETER`. */
  readonly each?: readonly string[] | undefined;
  /**
   * If more instances than this fail, the run fails and the rest is canceled. Default: no limit.
   */
  readonly maxFailedInstances?: number | undefined;
  /**
   * The most instances of one run that run or wait for a retry at the same time. Default: as many
   * as fit, up to 1,000.
   */
  readonly parallel?: number | undefined;
  /** Its children treat a failed run as a success. Default: false. */
  readonly softError: boolean;
  /** Set by Chronos' API. */
  readonly chronos?: ChronosFields | undefined;
}

/** A schedule may be just its text. Pausing and counters are not part of a definition. */
export type JobDefinition = Written<Omit<Job, "name" | "schedule">> & {
  readonly name: string;
  readonly schedule?: Schedule | string | undefined;
};

/** What a person adds to one run. */
export interface RunInput {
  readonly parameters?: Readonly<Record<string, string>> | undefined;
  /** Appended to the command, each as one word. */
  readonly arguments?: readonly string[] | undefined;
}

export interface SchedulePreview {
  /** `At 02:30, every day (Europe/Paris)`. */
  readonly words: string;
  /** Up to five. */
  readonly next: readonly PreviewedTime[];
  /** The most due times in one hour. */
  readonly perHour: number;
  /** More than 60 an hour. */
  readonly frequent: boolean;
  readonly warnings: readonly string[];
}

export interface PreviewedTime {
  /** ISO 8601 in UTC. */
  readonly time: string;
  /** `Sun 2027-03-28 03:30:00 +02:00`. */
  readonly local: string;
  /** A sentence, if a clock change affects this time or lies between it and the one before. */
  readonly clockChange?: string | undefined;
}
