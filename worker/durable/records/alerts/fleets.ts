/** The problems of fleets that send an alert. */

import { problemsOf } from "../../../core/fleet/problems.ts";
import type { MasterState } from "../../../core/state/state.ts";
import { PROBLEMS, sentenceOf } from "../../../protocol/records/problems.ts";
import type { Condition } from "./condition.ts";

export function* fleetConditions(
  state: MasterState,
  nowMs: number,
  open: readonly Condition[],
): Iterable<Condition> {
  for (const fleet of state.tables.fleet.values()) {
    const { name } = fleet;
    for (const { kind, message: why, dueMs } of problemsOf(state, fleet, nowMs)) {
      const key = `${kind} ${name}`;
      // A pending condition would keep its alert open, and a runner at work always has one.
      const hasEnded = dueMs > nowMs && open.some((it) => it.key === key);
      if ("none" in PROBLEMS[kind].alert || hasEnded) continue;
      const message = `${sentenceOf(kind, { name })}. ${why}`;
      const event = { type: "fleet.failing", fleet: { name }, problem: kind, message } as const;
      yield { key, kind, dueMs, event };
    }
  }
}
