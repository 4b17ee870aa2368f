/** Spare CPUs: those that tasks hold and do not use. They are offered as revocable resources. */

import type * as mesos from "../v1/mesos.ts";

/** In `RegisterRequest.features`, only if the agent can protect the owners of the CPUs. */
export const SPARE_FEATURE = "spare_cpus";

/** How long an agent reports its estimate after the master has asked for it. */
export const SPARE_LEASE_MS = 600_000;

/** How often the master asks again. One request may get lost before a lease ends. */
export const SPARE_RENEW_MS = 240_000;

/** In thousandths of a CPU. Estimates are rounded down to a multiple, so they change rarely. */
export const SPARE_STEP = 250;

/** The `rimrock_preempted_by` of a task that starved because the owners used their CPUs. */
export const PREEMPTED_BY_OWNER = "rimrock.spare_cpus";

export function usesSpareCpus(resources: readonly mesos.Resource[] = []): boolean {
  return resources.some(({ name, revocable }) => name === "cpus" && revocable !== undefined);
}
