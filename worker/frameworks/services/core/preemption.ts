/** The services' disruption budgets, and what an instance does when it is preempted. */

import type * as sharing from "../../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { parseTaskId } from "../model/ids.ts";
import { keepOf } from "./bounds.ts";
import { isServing } from "./instance-facts.ts";
import { newStop, putInstance } from "./instances.ts";
import { instancesOfService } from "./selectors.ts";
import type { State } from "./state.ts";
import { notifyOfAllTasks, type Turn } from "./turn.ts";

/** A budget's key is its service's id. */
export function budgetsOf({ index, services, targets }: State): readonly sharing.Budget[] {
  return [...index.budgeted].sort().flatMap((key) => {
    const spec = services.get(key)?.spec;
    const keep = spec && keepOf(spec, targets.get(key)?.count ?? 0);
    return keep ? [{ key, keep }] : [];
  });
}

/** Whether the service's `rimrock.keep` lets a drain stop a healthy instance now. */
export function canSpareOne(state: State, serviceId: string): boolean {
  const keep = state.services.get(serviceId)?.spec.rimrock.keep;
  return !keep || instancesOfService(state, serviceId).filter(isServing).length > keep;
}

/**
 * The instance leaves the endpoints at once, and is launched again when it has ended. At least half
 * of the notice is left for its tasks to exit.
 */
export function stopPreempted(turn: Turn, { rimrock, unavailability }: mesos.InverseOffer): void {
  const latestMs = Math.floor((turn.nowMs + Number(unavailability.start.nanoseconds) / 1e6) / 2);
  for (const taskId of rimrock?.task_ids ?? []) {
    const instance = turn.state.instances.get(parseTaskId(taskId)?.instanceId ?? "");
    const { launch } = instance ?? {};
    if (!instance || launch?.stop || !launch?.tasks.some(({ id }) => id === taskId)) continue;
    const usual = newStop(turn, instance);
    const stop = "dueMs" in usual ? { ...usual, dueMs: Math.min(usual.dueMs, latestMs) } : usual;
    notifyOfAllTasks(turn, putInstance(turn, { ...instance, launch: { ...launch, stop } }));
  }
}
