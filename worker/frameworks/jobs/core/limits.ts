/** What keeps the object's memory, its disk and each of its steps bounded. */

import { shareOf } from "../../../api/totals.ts";

/** Jobs that are connected as parents and children. */
export const GRAPH_MAX = 1_000;
/** Ended entries of one job. */
export const HISTORY_MAX = 1_000;
/** Ended entries of all jobs. With many jobs each keeps fewer, down to `HISTORY_MIN`. */
export const HISTORY_TOTAL = 6_000_000;
export const HISTORY_MIN = 20;
/** Attempts that one entry shows. */
export const ATTEMPTS_MAX = 20;
/** Runs of one job that wait or run. */
export const JOB_LIVE_MAX = 1_000;
/** The instances of one run that have rows, and how many of those may be pending. */
export const INSTANCES_LIVE_MAX = 1_000;
export const INSTANCES_PENDING_MAX = 100;
/** Runs of all jobs. From here on, the due times of a principal without room wait for a while. */
export const LIVE_MAX = shareOf("scheduledRuns");
export const CROWDED_WAIT_MS = 15 * 60_000;
/** A job with this many live runs adds more only up to half of its principal's share. */
export const BACKLOG_RUNS = 10;
/** The due times of an outage or a pause that get entries of their own. `missed: all` has more. */
export const CATCH_UP_MAX = 100;
/** Each of those entries makes one for every child, in the same step. */
export const CHILD_ENTRIES_MAX = 2_000;
/** With `missed: none`, how late a run may start. */
export const MISSED_AFTER_MS = 60_000;
/** After an import, agents have 75 s to report their tasks. Nothing starts until that is known. */
export const IMPORT_ASK_MS = 80_000;
/** An alarm that stands is repeated at most this often. */
export const ALARM_PAUSE_MS = 3_600_000;
/** An alert about a missing secret covers other jobs this long after its job's last failure. */
export const COVER_MS = 25 * 3_600_000;
/** The troubled jobs that one failure reads to find such an alert. */
export const COVER_SEARCH_MAX = 100;
/** A step leaves the rest to the next one once it has handled this many entries. */
export const STEP_ENTRIES = 500;
