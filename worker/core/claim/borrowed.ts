/** How much of the roles' use is only a CPU loan (`cpu-loans.ts`). */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import type { MasterState } from "../state/state.ts";

/** What endless tasks of these roles have borrowed. It counts as their use, but takes no room. */
export function borrowedBy(
  { claims, index, tables }: MasterState,
  kind: string,
  isMeant: (role: string) => boolean,
): number {
  if (kind !== "cpus") return 0;
  const tasks = tables.framework
    .rows()
    .filter(({ principal }) => builtInOfPrincipal(principal) === "services")
    .flatMap(({ id }) => index.tasksOfFramework(id));
  claims.work -= tasks.length >> 2;
  const borrowed = tasks
    .filter((it) => it.loan && holdsResources(it) && isEndless(tables, it) && isMeant(it.role))
    .flatMap(({ loan }) => loan?.cpus ?? []);
  return quantityOf(meteredIn(borrowed), kind);
}
