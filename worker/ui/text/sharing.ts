/** Who made room for whom. */
import { jobOf } from "../../protocol/jobs/framework.ts";
import type { PreemptionRecord } from "../../protocol/records/claims.ts";
import type { ClusterEvent } from "../../protocol/records/events.ts";
import type { TaskRecord, Time } from "../../protocol/records/records.ts";
import { runOf } from "../../protocol/runs/run-tasks.ts";
import { serviceOf } from "../../protocol/services/framework.ts";

/** The tasks of one workload that made room for one claim. */
export interface Preemption extends PreemptionRecord {
  readonly key: string;
  /** Of the latest, like `task`. */
  readonly time: Time;
  readonly task: TaskRecord;
  readonly work: string;
  readonly count: number;
}

/** Takes and returns the newest first. */
export function groupPreemptions(events: readonly ClusterEvent[]): readonly Preemption[] {
  const groups = new Map<string, Preemption>();
  for (const event of events) {
    if (!("task" in event) || !event.preemption) continue;
    const { time, task, preemption } = event;
    const { claim, ground } = preemption;
    const work = workOf(task);
    const cause = claim ? [claim.framework.id, claim.id, claim.since] : time.slice(0, 16);
    const key = JSON.stringify([work, task.role, ground, cause]);
    const group = groups.get(key) ?? { ...preemption, key, time, task, work, count: 0 };
    groups.set(key, { ...group, count: group.count + 1 });
  }
  return [...groups.values()];
}

/** Named as claims are. */
function workOf(task: TaskRecord): string {
  const [service, job, run] = [serviceOf(task), jobOf(task)?.name, runOf(task)];
  if (service !== undefined) return `service ${service}`;
  if (job !== undefined) return `job ${job}`;
  return run === undefined ? `framework ${task.framework.name}` : `run ${run}`;
}
