/** The tables of texts that are kept on disk only, by number, and read back on demand. */

export type ColdTableName =
  /** TaskInfo as wire JSON, by the task row's seq. */
  | "taskBody"
  /** A number followed by a Task as wire JSON: see `task/complete.ts`. */
  | "completedTask"
  | RecordTableName;

/** The host writes these, and the core never reads them. An export leaves them out. */
export type RecordTableName =
  /** The segments of the event log. */
  | "event"
  /** How far history has reached the database. */
  | "outbox"
  /** The history that stays in the object. */
  | "archive"
  /** How far each webhook has got, and which alerts are open. */
  | "delivery"
  /** The cluster's resources over time. */
  | "series"
  /** Resource-seconds by hour. */
  | "usage"
  /** What agents have measured of their tasks. */
  | "sample";
