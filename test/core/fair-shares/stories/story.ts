/**
 * A story is a scenario with a timeline: queues arrive and leave, and tasks can be preempted.
 * Playing it gives a list of attempts, which is all that its judges see of the control plane.
 */

export const RESOURCES = ["cpus", "mem", "gpus"] as const;
export const EPSILON = 1e-6;
export type Resource = (typeof RESOURCES)[number];
export type Amounts = Readonly<Record<Resource, number>>;

/** The work of one person, in tasks of one size. */
export interface Queue extends Amounts {
  readonly role: string;
  readonly user?: string;
  /** `runs` are submitted one by one, and are gangs if they have `members`. */
  readonly kind: "array" | "runs" | "service";
  readonly members?: number;
  /** The average length of a task, which varies by 30%. Absent: its tasks never exit. */
  readonly seconds?: number;
  /** The most tasks that it wants at a time. Default: more than the cluster has room for. */
  readonly demand?: number;
  readonly startSeconds: number;
  /** When its owner cancels it. Only for an array. */
  readonly stopSeconds?: number;
}

export type Check = "people" | "gpus" | "reclaim" | "gangs" | "newcomer" | "urgent";

export interface Story {
  readonly agents: readonly Amounts[];
  readonly queues: readonly Queue[];
  /** The judges that apply, besides those of every preemption and every quota. */
  readonly checks: readonly Check[];
  /** Averages are taken from here to the end. */
  readonly fromSeconds: number;
  readonly toSeconds: number;
  readonly weights?: Readonly<Record<string, number>>;
  readonly priorities?: Readonly<Record<string, number>>;
  /** In CPUs. Guarantees are lent. */
  readonly quotas?: Readonly<Record<string, { guarantee?: number; limit?: number }>>;
  /** In CPUs, by role. The cluster has room for all people at their limits. */
  readonly personLimits?: Readonly<Record<string, number>>;
  /** The top-level roles whose tasks can be preempted. */
  readonly preemptible?: readonly string[];
  readonly noticeSeconds?: number;
  readonly reclaimAfterSeconds?: number;
  readonly minRunTimeSeconds?: number;
  readonly halfLifeSeconds?: number;
  /** When the master restarts. Every second time, the framework of runs does too. */
  readonly restartSeconds?: readonly number[];
  readonly seed?: number;
}

/** One task on an agent. Times are seconds since the story began. */
export interface Attempt {
  readonly queue: Queue;
  readonly agent: number;
  /** The run, if it is a gang. */
  readonly gang?: string;
  readonly start: number;
  end: number;
  /** When the agent was told to stop it, unless its owner had canceled it. */
  preempted?: number;
}

export function amounts(amountOf: (resource: Resource) => number): Amounts {
  return { cpus: amountOf("cpus"), mem: amountOf("mem"), gpus: amountOf("gpus") };
}

export function sum<T>(items: readonly T[], numberOf: (item: T) => number): number {
  return items.reduce((all, item) => all + numberOf(item), 0);
}

export function totalOf(sizes: readonly Amounts[]): Amounts {
  return amounts((resource) => sum(sizes, (size) => size[resource]));
}

export function useOf(attempts: readonly Attempt[]): Amounts {
  return totalOf(attempts.map(({ queue }) => queue));
}

export function runningAt(attempts: readonly Attempt[], time: number): Attempt[] {
  return attempts.filter(({ start, end }) => start <= time && time < end);
}

export function averageUse(attempts: readonly Attempt[], from: number, to: number): Amounts {
  const part = ({ start, end }: Attempt) =>
    Math.max(0, Math.min(end, to) - Math.max(start, from)) / (to - from);
  return amounts((resource) => sum(attempts, (it) => part(it) * it.queue[resource]));
}

export function isActive({ startSeconds, stopSeconds = Infinity }: Queue, time: number): boolean {
  return startSeconds <= time && time < stopSeconds;
}

export function isWithin(role: string, ancestor: string): boolean {
  return `${role}/`.startsWith(`${ancestor}/`);
}

export function within(attempts: readonly Attempt[], role: string): Attempt[] {
  return attempts.filter(({ queue }) => isWithin(queue.role, role));
}

export function unique<T>(items: readonly T[]): T[] {
  return [...new Set(items)];
}
