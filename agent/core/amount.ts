/** Sums of scalar resources. */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";

/** Sum of the scalar resources of this name, in its unit. */
export function amountOf(resources: readonly mesos.Resource[] | undefined, kind: string): number {
  let sum = 0;
  for (const { name, scalar } of resources ?? []) {
    if (name === kind) sum += scalar?.value ?? 0;
  }
  return sum;
}

/** Leaves out volumes, which have their own sizes. */
export function amountWithoutVolumes({ resources }: mesos.TaskInfo, kind: string): number {
  const plain = resources?.filter(({ disk }) => disk === undefined);
  return amountOf(plain, kind);
}
