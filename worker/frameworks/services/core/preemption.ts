/** The services' disruption budgets, and what an instance does when it is preempted. */

import { CLAIM_NAME_LENGTH_MAX } from "../../../protocol/claim-limits.ts";
import type * as sharing from "../../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { parseTaskId } from "../model/ids.ts";
import { keepOf } from "./bounds.ts";
import { isServing } from "./instance-facts.ts";
import { newStop, putInstance } from "./instances.ts";
import { instancesOfService } from "./selectors.ts";
import type { State } from "./state.ts";
import { notifyOfAllTasks, type Turn } from "./turn.ts";

/** As the master counts them. Well within the share of one built-in framework. */
const BUDGETS_BYTES_MAX = 2 * 1024 ** 2;
const BUDGET_BYTES = 100;

/** A budget's key is its service's id. If not all fit, the owners that have the most lose some. */
export function budgetsOf(
  { index, services, targets }: State,
  bytesMax = BUDGETS_BYTES_MAX,
): readonly sharing.Budget[] {
  const bytesOfOwner = new Map<string | undefined, number>();
  const all = [...index.budgeted].sort().flatMap((key) => {
    const service = services.get(key);
    const keep = service && keepOf(service.spec, targets.get(key)?.count ?? 0);
    if (!service || !keep || key.length > CLAIM_NAME_LENGTH_MAX) return [];
    const rank = (bytesOfOwner.get(service.owner) ?? 0) + BUDGET_BYTES + key.length;
    bytesOfOwner.set(service.owner, rank);
    return [{ key, keep, rank }];
  });
  let left = bytesMax;
  return all
    .sort((a, b) => a.rank - b.rank)
    .flatMap(({ key, keep }) => {
      left -= BUDGET_BYTES + key.length;
      return left >= 0 ? [{ key, keep }] : [];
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
