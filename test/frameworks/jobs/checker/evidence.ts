/** All that the checker knows: what users asked, what the history says, and what really ran. */
import type { JobRun, RunCounts } from "../../../../worker/protocol/jobs/answers.ts";
import type { Beat, Period, Plan } from "./plans.ts";

/** A process, as its machine saw it. */
export interface Execution {
  readonly job: string;
  readonly dueMs: number;
  readonly taskId: string;
  readonly startedMs: number;
  /** When it was last seen alive. */
  readonly endedMs: number;
  /** Absent unless it ended by itself. */
  readonly exitCode?: number | undefined;
  /** Its machine lost power at some time after its start. */
  readonly mayBeLost?: boolean;
  /** When an operator marked its machine gone. */
  readonly goneMs?: number | undefined;
}

/** A setting took effect at some time within `asked`: from the first request to the answer. */
export interface Setting<Value> {
  readonly value: Value;
  readonly asked: Period;
}

/** What was asked of a job since it was last created. */
export interface Diary {
  readonly beats: Setting<Beat | undefined>[];
  readonly pauses: Setting<boolean>[];
  readonly kills: Period[];
  readonly dueByHand: Set<number>;
  /** The history up to here was deleted with an earlier job of this name. */
  readonly deletedMs: number;
}

export interface Line extends JobRun {
  readonly dueMs: number;
  readonly endedMs: number;
  /** A user has asked to retry this due time, in any job. */
  readonly isRetried: boolean;
}

export interface JobEvidence extends Diary {
  /** A drain may have killed attempts on these agents. */
  readonly drainedAgents?: ReadonlySet<string>;
  readonly plan: Plan;
  readonly counts: RunCounts;
  /** Oldest first. All have ended. */
  readonly lines: readonly Line[];
  /** In the order of their starts. */
  readonly executions: readonly Execution[];
  readonly parents: readonly JobEvidence[];
}

export type Problems = Iterable<string>;

/** For each setting, when it has surely held and when it may have. */
export function periodsOf<Value>(settings: readonly Setting<Value>[]) {
  return settings.map(({ value, asked }, at) => {
    const next = settings[at + 1]?.asked ?? { fromMs: Infinity, toMs: Infinity };
    const surely = { fromMs: asked.toMs + 1, toMs: next.fromMs - 1 };
    return { value, surely, maybe: { fromMs: asked.fromMs, toMs: next.toMs } };
  });
}

export function isWithin(ms: number, { fromMs, toMs }: Period): boolean {
  return fromMs <= ms && ms <= toMs;
}

/** A run that no schedule names gets the next free millisecond, which may lie just ahead. */
export const NAMING_MS = 20;

export function wasOpenIn({ dueMs, endedMs }: Line, { fromMs, toMs }: Period): boolean {
  return dueMs - NAMING_MS <= toMs && fromMs <= endedMs;
}

/** The job's other lines that may have been waiting or running at that time. */
export function othersAt({ lines }: JobEvidence, line: Line, ms: number): readonly Line[] {
  const moment = { fromMs: ms, toMs: ms };
  return lines.filter((other) => other !== line && wasOpenIn(other, moment));
}

export function lineAt({ lines }: JobEvidence, dueMs: number): Line | undefined {
  return lines.find((line) => line.dueMs === dueMs);
}

export function msOf(time: string | undefined): number {
  return time === undefined ? Infinity : Date.parse(time);
}
