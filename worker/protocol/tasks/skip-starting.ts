/** Skipping TASK_STARTING for a task that is already running (semantics.md#updates). */
import type * as mesos from "../v1/mesos.ts";

/** A label, because older masters and Mesos accept and ignore it. */
const SKIP_STARTING_LABEL = { key: "rimrock.skip_starting", value: "true" } as const;

export function skipsStarting({ labels }: mesos.FrameworkInfo): boolean {
  const { key, value } = SKIP_STARTING_LABEL;
  return labels?.labels?.some((label) => label.key === key && label.value === value) ?? false;
}

export function skippingStarting(framework: mesos.FrameworkInfo): mesos.FrameworkInfo {
  if (skipsStarting(framework)) return framework;
  const labels = [...(framework.labels?.labels ?? []), SKIP_STARTING_LABEL];
  return { ...framework, labels: { labels } };
}
