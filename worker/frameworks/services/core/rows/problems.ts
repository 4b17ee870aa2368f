/** What a target stores while its service fails its users. The text is derived when it is read. */

import type { ProblemCode } from "../../../../protocol/services/problems.ts";

/** What several services can fail from: see `shared-causes.ts`. */
export interface Cause {
  readonly type: "LAUNCH" | "AGENT";
  readonly text: string;
}

export interface Problem {
  /** The latest symptom. */
  readonly code: ProblemCode;
  readonly sinceMs: number;
  /** The event that `service.up` has yet to end. */
  readonly announced?: "service.degraded" | "service.down";
  /** When the symptom is announced, if it lasts and differs from what was announced. */
  readonly alertMs?: number;
  readonly cause?: Cause;
  /** Its alert has named `cause`, and stands for the problems with it that begin until then. */
  readonly coversUntilMs?: number;
  /** The service whose alert stands for this problem too. */
  readonly coveredBy?: string;
  /** Since when an announced problem has had no symptom. */
  readonly clearedMs?: number;
}

/** A series of failures, each soon after the service had come back from the one before. */
export interface Relapses {
  readonly count: number;
  readonly lastMs: number;
  /** How long the service had been up before the last one. */
  readonly upMs: number;
}

/** The failures of an instance's ended launches, for its restart count. */
export interface InstanceFailures {
  /** A new revision starts the count again. */
  readonly revision: string;
  readonly count: number;
  /** The incarnation that failed last. That failure is not a restart until the next launch. */
  readonly incarnation?: number;
}
