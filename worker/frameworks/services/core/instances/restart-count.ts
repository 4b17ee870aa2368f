/** Counts how often an instance was started again after a failure, by us or by its agent. */

import type { InstanceFailures } from "../rows/problems.ts";
import type { InstanceRow } from "../rows.ts";

export function restartsOf(instance: InstanceRow): number {
  const { revision, incarnation, failures, launch } = instance;
  const relaunches =
    failures?.revision === revision
      ? failures.count - Number(failures.incarnation === incarnation)
      : 0;
  return relaunches + Math.max(0, ...(launch?.tasks ?? []).map((it) => it.restart?.count ?? 0));
}

/** The failures of an instance whose launch is ending. Undefined if it has had none. */
export function failuresAfter(
  instance: InstanceRow,
  { hasFailed }: { readonly hasFailed: boolean },
): InstanceFailures | undefined {
  const count = restartsOf(instance) + Number(hasFailed);
  const { revision, incarnation } = instance;
  return count > 0 ? { revision, count, ...(hasFailed && { incarnation }) } : undefined;
}
