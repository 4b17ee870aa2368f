/**
 * The events of claims. A claim is `added`, is reported as `holding` at most once in a run of the
 * master, and ends as `served` or `withdrawn`. New counts and new plans are no events.
 */

import type { EventBody, TypeOf } from "../../protocol/records/events.ts";
import { isFinal } from "../claim/standing.ts";
import { couldGrowFor } from "../fleet/plan.ts";
import type { ClaimObstacle, ClaimRow, PlanRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import { claimKey, keyOf, type Tables } from "../state/tables.ts";
import { claimRecord } from "./claim.ts";
import { obstacleReason } from "./claim-reason.ts";
import type { TableChange, TurnView } from "./turn-view.ts";

/** The sequence numbers of claims. */
interface Reported {
  readonly holding: Set<number>;
  /** These are too large only between the times when they catch up, which is no news. */
  readonly oversize: Map<number, ClaimObstacle["type"]>;
}

const reported = new WeakMap<Tables, Reported>();

export function claimEvents(view: TurnView): readonly EventBody[] {
  const { tables } = view.state;
  if (tables.claim.size === 0 && !view.changes.some(({ table }) => table === "claim")) return [];
  const { holding, oversize } = reported.get(tables) ?? { holding: new Set(), oversize: new Map() };
  reported.set(tables, { holding, oversize });
  const events: EventBody[] = [];
  const add = (type: TypeOf<"claim">, row: ClaimRow, reason?: string): void => {
    events.push({ type, claim: claimRecord(row, view.framework(row.frameworkId)), reason });
  };
  /** The plans that the turn has changed, as they were before it. */
  const plans = new Map<string, PlanRow | undefined>();
  /** The obstacles of the claims that have begun to catch up despite them. */
  const waived = new Map<string, ClaimObstacle>();
  for (const { table, before, after } of view.changes) {
    if (table === "plan") {
      const row = before ?? after;
      if (row && !plans.has(keyOf.plan(row))) plans.set(keyOf.plan(row), before);
      if (after?.catchUp && before?.obstacle && isFinal(before.obstacle))
        waived.set(keyOf.plan(after), before.obstacle);
    } else if (table === "claim" && after && !before) add("claim.added", after);
    else if (table === "claim" && before && !after) {
      const { offered = 0, served = 0 } = plans.get(keyOf.claim(before)) ?? {};
      add(offered + served > 0 ? "claim.served" : "claim.withdrawn", before);
      holding.delete(before.seq);
      oversize.delete(before.seq);
    } else if (table === "hold" && after && tables.hold.has(keyOf.hold(after))) {
      const claim = tables.claim.get(claimKey(after.frameworkId, after.claimId));
      if (claim === undefined || holding.has(claim.seq)) continue;
      holding.add(claim.seq);
      add("claim.holding", claim);
    }
  }
  for (const [key, before] of plans) {
    const claim = tables.claim.get(key);
    const obstacle = waived.get(key) ?? tables.plan.get(key)?.obstacle;
    if (!claim || !obstacle || oversize.get(claim.seq) === obstacle.type) continue;
    if (waived.has(key)) oversize.set(claim.seq, obstacle.type);
    const isNews = isFinal(obstacle) && !(before?.obstacle && isFinal(before.obstacle));
    const mayGrow = (): boolean =>
      obstacle.type === "TOO_LARGE" &&
      couldGrowFor(view.state, claim, { fitting: obstacle.instances, nowMs: view.stamped.nowMs });
    if (isNews && !mayGrow())
      add(
        "claim.impossible",
        claim,
        obstacleReason(claim, obstacle, () => false),
      );
  }
  return events;
}

/** A notice may still be withdrawn, so a preemption is reported only once it is final. */
export function preemptionEvent(
  { before, after }: TableChange<"task">,
  view: TurnView,
): EventBody | undefined {
  if (!after?.preemption || !isPreempted(after) || (before && isPreempted(before)))
    return undefined;
  const { frameworkId, claimId, ground } = after.preemption;
  const row = view.state.tables.claim.get(claimKey(frameworkId, claimId));
  const task = { ...view.task(after), statuses: undefined };
  const claim = row && claimRecord(row, view.framework(frameworkId));
  return { type: "task.preempted", task, preemption: { claim, ground } };
}

/** The master has sent the kill, or the framework has killed the task during its notice. */
function isPreempted({ preemption, state }: TaskRow): boolean {
  return preemption !== undefined && (preemption.stage !== "NOTIFIED" || state === "TASK_KILLED");
}
