/** What the core of jobs takes and gives. */

import type { Job, RunInput } from "../../../protocol/jobs/job.ts";
import type { Result } from "../../../std/result.ts";
import type { Turn } from "../../core/turn.ts";
import type { Counters, JobRow, Run } from "./rows.ts";
import type { State } from "./state.ts";

export interface Save {
  readonly type: "SAVE";
  /** Has passed `parseJob`. Its parents need not exist yet. */
  readonly job: Job;
  /** What is absent stays as it is. */
  readonly paused?: boolean;
  readonly counters?: Partial<Counters>;
}

/** All or none. The reply is about the first. */
interface SaveAll {
  readonly type: "SAVE_ALL";
  readonly saves: readonly Omit<Save, "type">[];
}

export type JobCommand = { readonly name: string } & (
  | { readonly type: "DELETE" }
  | { readonly type: "PAUSE"; readonly paused: boolean }
  /** `input` has passed `parseInput`. It runs also while paused, and waits for an earlier run. */
  | {
      readonly type: "RUN";
      readonly input?: RunInput;
      readonly key?: string;
    }
  /** Without `dueMs`: all that waits or runs. */
  | { readonly type: "KILL"; readonly dueMs?: number }
  /** Runs a failed, killed or skipped entry again, and then the descendants that it held up. */
  | { readonly type: "RESTART"; readonly dueMs: number; readonly onlyFailed?: boolean }
  /** Without `dueMs` it adds an entry. */
  | { readonly type: "MARK_SUCCESS"; readonly dueMs?: number }
);

export type TaskCommand = { readonly taskId: string } & (
  | { readonly type: "PROGRESS"; readonly count: number }
  | { readonly type: "REPORT"; readonly statusCode: number }
);

export interface JobRefusal {
  readonly status: 400 | 403 | 404 | 409;
  readonly message: string;
}

export interface Done {
  /** After the command; for DELETE, before it. */
  readonly job: JobRow;
  /** Those that it has started, killed or changed. */
  readonly runs: readonly Run[];
}

export interface JobsKinds {
  readonly state: State;
  readonly command: Save | SaveAll | JobCommand | TaskCommand;
  readonly reply: Result<Done, JobRefusal>;
  readonly notice: never;
}

export type JobsTurn = Turn<JobsKinds>;
