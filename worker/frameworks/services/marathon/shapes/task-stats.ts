/** How many tasks of an app run, and for how long. */

import { healthOf, isRunning, startedMsOf } from "../../core/rows/instance-facts.ts";
import type { InstanceRow } from "../../core/rows.ts";
import type { InstanceSnapshot, ServiceSnapshot } from "./snapshot.ts";
import { isStaged } from "./task.ts";

export function countsOf(instances: readonly InstanceSnapshot[]) {
  const counts = { staged: 0, running: 0, healthy: 0, unhealthy: 0 };
  for (const { instance } of instances) {
    if (isRunning(instance)) {
      counts.running++;
      const isHealthy = healthOf(instance);
      if (isHealthy !== undefined) counts[isHealthy ? "healthy" : "unhealthy"]++;
    } else if (isStaged(instance)) counts.staged++;
  }
  return counts;
}

export function taskStatsJson({ definition, instances }: ServiceSnapshot, nowMs: number) {
  const statsOf = (isCounted: (instance: InstanceRow) => boolean) => {
    const part = instances.filter(({ instance }) => instance.launch && isCounted(instance));
    if (part.length === 0) return undefined;
    return { stats: { counts: countsOf(part), lifeTime: lifeTimeOf(part, nowMs) } };
  };
  return {
    startedAfterLastScaling: statsOf(({ version }) => version >= definition.lastScalingAt),
    withLatestConfig: statsOf(({ revision }) => revision === definition.revision),
    withOutdatedConfig: statsOf(({ revision }) => revision !== definition.revision),
    totalSummary: statsOf(() => true),
  };
}

function lifeTimeOf(instances: readonly InstanceSnapshot[], nowMs: number) {
  const agesMs = instances
    .filter(({ instance }) => isRunning(instance))
    .map(({ instance }) => Math.max(0, nowMs - startedMsOf(instance)))
    .sort((a, b) => a - b);
  if (agesMs.length === 0) return undefined;
  const half = agesMs.length / 2;
  const middle = agesMs.slice(Math.ceil(half) - 1, Math.floor(half) + 1);
  return { averageSeconds: meanSeconds(agesMs), medianSeconds: meanSeconds(middle) };
}

function meanSeconds(agesMs: readonly number[]): number {
  return Math.round(agesMs.reduce((sum, ageMs) => sum + ageMs, 0) / agesMs.length) / 1000;
}
