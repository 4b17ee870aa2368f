/** Asks the authorizer once for each framework and user, and not for each task. */

import type { Sight } from "../../../api/rights/actions.ts";
import { seesTask } from "../../../api/rights/seen-records.ts";
import type { FrameworkRef, TaskRecord } from "../../../protocol/records/records.ts";

export function taskSight(
  sees: Sight,
): (task: Pick<TaskRecord, "framework" | "user" | "author">) => boolean {
  const known = new WeakMap<FrameworkRef, Map<string | undefined, boolean>>();
  return ({ framework, user, author }) => {
    if (author !== undefined) return seesTask(sees, { framework, user, author });
    const byUser = known.get(framework) ?? new Map<string | undefined, boolean>();
    if (!byUser.has(user))
      known.set(framework, byUser.set(user, seesTask(sees, { framework, user })));
    return byUser.get(user) === true;
  };
}
