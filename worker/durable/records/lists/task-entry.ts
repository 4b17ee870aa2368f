/** What a search knows of a task, live or completed. */

import type { TaskRow } from "../../../core/state/rows.ts";
import type { StatusRecord, TaskRecord } from "../../../protocol/records/records.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { ListEntry } from "./list.ts";

export interface LatestStatus {
  readonly sinceMs: number;
  readonly verdict: Pick<StatusRecord, "reason" | "message" | "healthy">;
}

export interface TaskEntry
  extends ListEntry,
    LatestStatus,
    Pick<
      TaskRecord,
      "run" | "role" | "user" | "author" | "framework" | "agent" | "labels" | "resources"
    > {
  readonly state: mesos.TaskState;
  readonly launchedMs: number;
  /** Its row, or its position on the shelf. */
  readonly source: TaskRow | number;
}
