/**
 * Optional features of sharing, for the benchmarks `allocator` and `sharing`. `RIMROCK_SHARING=all`
 * adds GPU agents, reclaiming and a half-life. `gpus` adds only the agents, which any commit runs.
 */

// The allocator's workloads also run in workerd, which has no `process`.
const chosen = globalThis.process?.env.RIMROCK_SHARING;
if (chosen && chosen !== "all" && chosen !== "gpus")
  throw new Error(`RIMROCK_SHARING must be 'all' or 'gpus', not '${chosen}'`);

export const hasGpus = Boolean(chosen);
export const hasPolicyOptions = chosen === "all";

export const POLICY_WITH_OPTIONS = {
  policy: "drf",
  reclaim_after_seconds: 120,
  min_run_time_seconds: 600,
  half_life_seconds: 86_400,
};

/** Every fifth agent has GPUs. */
export function gpusOfAgent(index: number): number {
  return hasGpus && index % 5 === 0 ? 4 : 0;
}

/** Reclaiming has nothing to do unless some roles are preemptible. */
export function preemptibleRoles(roles: readonly string[]) {
  return { roles: [...new Set(roles)].map((role) => ({ role, notice_seconds: 30 })) };
}
