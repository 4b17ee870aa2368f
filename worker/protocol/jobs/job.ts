/** A job's definition, as people write it and as it is stored. */

import type { HostPort, TaskFields, Written } from "../services/task-fields.ts";

/** Due times have at least a second between them. */
export type Schedule = CronSchedule | IntervalSchedule;

export interface CronSchedule {
  /** Five fields, six with seconds first, or a name like `@daily`. */
  readonly cron: string;
  /** A name of the tz database. Default: UTC. */
  readonly zone?: string | undefined;
}

export interface IntervalSchedule {
  /** ISO 8601: `R[n]/start/period`. An empty start is stored as the time of saving. */
  readonly interval: string;
  /** Replaces the offset in the start. Default: that offset, or UTC. */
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
  readonly default?: string | undefined;
  readonly choices?: readonly string[] | undefined;
  readonly description?: string | undefined;
}

/** Retry n, from 1, waits `seconds * factor ** (n - 1)`, and at most `maxSeconds`. */
export interface Backoff {
  readonly seconds: number;
  readonly factor: number;
  readonly maxSeconds: number;
}

/** Runs wait for these hours, unless a person starts them. */
export interface AllowedHours {
  /** `HH:MM`. */
  readonly from: string;
  /** `HH:MM`, exclusive. Before `from`, it is on the next day. */
  readonly to: string;
  /** The days of `from`, as in cron: `MON-FRI`. Default: all. */
  readonly days?: string | undefined;
  /** Default: the schedule's, or UTC. */
  readonly zone?: string | undefined;
}

/** 0 turns an alarm off. */
export interface Alarms {
  /** A run has not started this long after it should have. */
  readonly lateSeconds: number;
  /** An attempt has been running this long. */
  readonly longSeconds: number;
  /** This many runs in a row have failed. */
  readonly failures: number;
  /** No run has succeeded for this long. */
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
  readonly name: string;
  readonly description?: string | undefined;
  /** Whom to contact. It grants no rights. */
  readonly owner?: string | undefined;
  readonly role: string;
  /** Only on the agent's network. Otherwise the container has port mappings. */
  readonly ports?: readonly HostPort[] | undefined;
  readonly schedule?: Schedule | undefined;
  /** Empty only after the last parent was deleted. */
  readonly parents?: readonly string[] | undefined;
  readonly when: (typeof parentRules)[number];
  readonly parameters: Readonly<Record<string, Parameter>>;
  readonly missed: (typeof missedPolicies)[number];
  readonly overlap: (typeof overlapPolicies)[number];
  /** With `queue`: how many runs may wait behind the running one. */
  readonly queueLimit: number;
  /** Further attempts after a failure. */
  readonly retries: number;
  readonly backoff: Backoff;
  /** For each attempt. */
  readonly timeLimitSeconds?: number | undefined;
  /** A run that has not started this long after it became due is skipped. */
  readonly startDeadlineSeconds?: number | undefined;
  readonly allowedHours?: AllowedHours | undefined;
  readonly alarms: Alarms;
  /** Failed runs in a row. */
  readonly pauseAfterFailures?: number | undefined;
  /** Its runs get offers first. */
  readonly highPriority: boolean;
  /** Children treat a failed run as a success. */
  readonly softError: boolean;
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
