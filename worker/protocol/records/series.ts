/**
 * Values over time, in columns of one length as charts take them. `time` is in seconds since 1970.
 * A value is the mean over the interval that ends at its time, in cores or megabytes.
 */
import type { AgentRef, Amounts, FrameworkRef, TaskUse, Time } from "./records.ts";

export const seriesSteps = ["minute", "hour"] as const;
export type SeriesStep = (typeof seriesSteps)[number];

export interface ResourceColumns {
  /** Of the agents that are reachable. */
  readonly total: readonly number[];
  /** Held by tasks and executors. Mesos calls it "used". */
  readonly allocated: readonly number[];
  readonly offered: readonly number[];
  /** Neither allocated nor offered, on active agents. */
  readonly free: readonly number[];
  /** The same on agents that are out of service, such as drained ones. Absent if always 0. */
  readonly unavailable?: readonly number[] | undefined;
  /** Overlaps the four above. */
  readonly reserved: readonly number[];
  /** What tasks really take; only for `cpus` and `mem`. */
  readonly measured?: readonly number[] | undefined;
  /** With `by=role`: what the largest roles had of `allocated`, without their children. */
  readonly roles?: Readonly<Record<string, readonly number[]>> | undefined;
}

export interface ResourceSeries {
  readonly step: SeriesStep;
  readonly reaches_back_to: Time;
  /** Unless the range ends earlier, the last point is the present moment and not a mean. */
  readonly time: readonly number[];
  readonly resources: Readonly<Record<string, ResourceColumns>>;
}

export interface TaskSeries {
  readonly id: string;
  readonly run: number;
  readonly framework: FrameworkRef;
  readonly agent: AgentRef;
  /** What the task asked for. */
  readonly resources: Amounts;
  /** Whether more points may come. */
  readonly live: boolean;
  /** So far; absent before the first sample. */
  readonly used?: TaskUse | undefined;
  readonly time: readonly number[];
  readonly cpus: readonly number[];
  readonly mem: readonly number[];
  /** 1 is one GPU that computes all the time. Absent if none was measured. */
  readonly gpus?: readonly number[] | undefined;
}

/** Which tasks to add up. `framework` and `agent` take an ID or a name. */
export interface SummedTasks {
  readonly framework?: string | undefined;
  readonly agent?: string | undefined;
  /** The beginning of the tasks' IDs. */
  readonly id_prefix?: string | undefined;
}

export interface SummedColumns {
  /** What the tasks requested. */
  readonly allocated: readonly number[];
  /** What agents measured. Null while tasks ran and none of them has a sample. */
  readonly used: readonly (number | null)[];
}

/** The sums of several tasks. It begins with the launch of the first. */
export interface SummedSeries {
  /** The matching tasks that ran in the period, and how many of them the sums include. */
  readonly count: number;
  readonly summed: number;
  readonly time: readonly number[];
  readonly cpus: SummedColumns;
  readonly mem: SummedColumns;
}

/** The latest sample of a task, or the sum of those of an agent's tasks. */
export interface Measured {
  readonly time: Time;
  readonly cpus: number;
  readonly mem: number;
  /** 1 is one GPU that computes all the time. Absent if none was measured. */
  readonly gpus?: number | undefined;
  /** Only for a task: its totals and peaks up to this sample. */
  readonly used?: TaskUse | undefined;
  /** Only for an agent: how many allocated GPUs have computed nothing for an hour. */
  readonly idle_gpus?: number | undefined;
}
