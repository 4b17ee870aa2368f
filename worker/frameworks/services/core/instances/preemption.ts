/** The services' disruption budgets, and what an instance does when it is preempted. */

import { TOTALS } from "../../../../api/totals.ts";
import type * as sharing from "../../../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { parseTaskId } from "../../model/ids.ts";
import { ID_LENGTH } from "../../model/shared-schema.ts";
import { newStop, putInstance } from "../lifecycle/instances.ts";
import { keepOf } from "../rows/bounds.ts";
import { isServing } from "../rows/instance-facts.ts";
import { instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import { notifyOfAllTasks, type Turn } from "../turn.ts";

/** As the master counts them. */
const BUDGET_BYTES = 100;

/** Well within the share of one built-in framework. */
export function budgetBytesMax(): number {
  return TOTALS.claimBytes.total / 3;
}

/** A budget's key is its service's id. If not all fit, the owners that have the most lose some. */
export function budgetsOf(
  { index, services, targets }: State,
  bytesMax = budgetBytesMax(),
): readonly sharing.Budget[] {
  const bytesOfOwner = new Map<string | undefined, number>();
  const all = [...index.budgeted].sort().flatMap((key) => {
    const service = services.get(key);
    const keep = service && keepOf(service.spec, targets.get(key)?.count ?? 0);
    if (!service || !keep) return [];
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

/** The ids of the services whose budgets do not fit, so that the master does not know them. */
export function unprotectedServices(state: State): ReadonlySet<string> {
  if (state.index.budgeted.size * (BUDGET_BYTES + ID_LENGTH) <= budgetBytesMax()) return new Set();
  const ids = new Set(budgetsOf(state, Number.POSITIVE_INFINITY).map(({ key }) => key));
  for (const { key } of budgetsOf(state)) ids.delete(key);
  return ids;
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
