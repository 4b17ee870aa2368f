/**
 * A service's instances in order, with the facts that sort them into kinds. A large service is
 * looked at after each change of an instance, and rows have too many shapes to be read that often.
 */

import { Recent } from "../../../../std/recent.ts";
import type { Follower } from "../../../core/tables.ts";
import type { InstanceRow, Task } from "../rows.ts";
import { hasGauges, isDone } from "./instance-facts.ts";

/** Only the lists of the services that are changing are worth their memory. */
const LISTS_KEPT = 8;

export interface Listed {
  readonly row: InstanceRow;
  readonly seq: number;
  readonly revision: InstanceRow["revision"];
  /** The offline mode of its tasks, if it serves and waits for no timer or message. */
  readonly settledAs: Task["offline"];
}

export class InstanceLists {
  readonly #lists = new Recent<string, Listed[]>(LISTS_KEPT);

  /** `read` returns the rows, oldest first. The list changes with the table, so do not keep it. */
  of(serviceId: string, read: () => readonly InstanceRow[]): readonly Listed[] {
    return this.#lists.of(serviceId, () => read().map(listed));
  }

  readonly follow: Follower<InstanceRow> = (_, before, after) => {
    const from = before && this.#lists.get(before.serviceId);
    from?.splice(
      from.findIndex(({ row }) => row === before),
      1,
    );
    const to = after && this.#lists.get(after.serviceId);
    if (after === undefined || to === undefined) return;
    const entry = listed(after);
    to.splice(to.findLastIndex(({ seq }) => seq <= entry.seq) + 1, 0, entry);
  };
}

function listed(row: InstanceRow): Listed {
  const { seq, revision, goal, lostSinceMs, launch } = row;
  const mode = launch?.tasks[0]?.offline;
  const isSettled =
    goal === "RUNNING" &&
    lostSinceMs === undefined &&
    isDone(row) &&
    !hasGauges(row) &&
    launch?.tasks.every((it) => it.offline === mode && it.policyRequest?.dueMs === undefined);
  return { row, seq, revision, settledAs: isSettled ? mode : undefined };
}
