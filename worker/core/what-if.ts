/**
 * Runs inputs on the live state, lets the caller inspect the result, and undoes everything.
 *
 * Rows are restored from their Changes, and other state from marks taken beforehand. Effects and
 * cold texts never reach the shell, so the numbers taken from counters can be reused.
 */

import { allocationOf } from "./allocator/allocation.ts";
import { type Outcome, step } from "./master.ts";
import { copyOfStreaks } from "./state/decline-streaks.ts";
import type { Input, StampedInput } from "./state/input.ts";
import type { TableName } from "./state/rows.ts";
import type { MasterState } from "./state/state.ts";

/** `inspect` sees the state after the step; the state is as before when this returns. */
export function whatIf<T>(
  state: MasterState,
  stamped: StampedInput,
  inspect: (outcome: Outcome) => T,
): T {
  const { input, ...stamp } = stamped;
  return rehearse(state, stamp, (play) => inspect(play(input)));
}

/** Runs one more input, at the same time stamp. */
export type Play = (input: Input, principal?: StampedInput["principal"]) => Outcome;

/**
 * Undoes all steps that `work` plays. Its result must not refer to the state. Throws `Unfinished`
 * when a step throws: the state is then half changed, and must be dropped.
 */
export function rehearse<T>(
  state: MasterState,
  stamp: Omit<StampedInput, "input">,
  work: (play: Play) => T,
): T {
  const marks = marksOf(state);
  const outcomes: Outcome[] = [];
  const play: Play = (input, principal = stamp.principal) => {
    const seed = (stamp.seed + outcomes.length) | 0;
    const outcome = step(state, { ...stamp, seed, principal, input });
    outcomes.push(outcome);
    return outcome;
  };
  let seen: T;
  try {
    seen = work(play);
    for (const { changes } of outcomes.reverse()) {
      for (const change of changes.toReversed()) {
        state.tables[change.table as TableName].undo(change);
      }
    }
  } catch (cause) {
    throw new Unfinished("a what-if simulation step failed", { cause });
  }
  restore(state, marks);
  return seen;
}

/** The state is half changed: the host must load it again. */
export class Unfinished extends Error {
  override readonly name = "Unfinished";
}

/** What undoing Changes does not put back. */
type Marks = ReturnType<typeof marksOf>;

function marksOf(state: MasterState) {
  return {
    undoFilters: state.filters.record(),
    acknowledged: new Map(state.acknowledged),
    next: new Map(state.next),
    allocation: allocationOf(state).marks(),
    lastOffers: state.lastOffers.marks(),
    outflow: state.outflow.marks(),
    claims: state.claims.copy(),
    declineStreaks: copyOfStreaks(state.declineStreaks),
    startedMs: state.startedMs,
  };
}

function restore(state: MasterState, marks: Marks): void {
  state.changes = [];
  for (const [name, next] of marks.next) state.next.set(name, next);
  state.completedCounts.clear();
  state.acknowledged = marks.acknowledged;
  marks.undoFilters();
  allocationOf(state).restore(marks.allocation);
  state.lastOffers.restore(marks.lastOffers);
  state.outflow.restore(marks.outflow);
  state.claims = marks.claims;
  state.declineStreaks = marks.declineStreaks;
  state.startedMs = marks.startedMs;
}
