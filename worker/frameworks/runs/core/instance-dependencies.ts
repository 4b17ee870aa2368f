/**
 * Dependencies on single instances. The end of an instance makes the runs that watch it due, and a
 * check then reads everything from the stored rows, so a restart loses nothing.
 */

import { counterparts } from "./array-indexes.ts";
import { progressOf, release, unmetOf } from "./dependencies.ts";
import { endIfDone } from "./endings.ts";
import { saveInstance, takeRowless } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { countedInstances, type InstanceRow, type RunRow } from "./rows.ts";
import type { State } from "./state.ts";

/** In one step. Each run counts as one more. */
const INSTANCES_CHECKED = 1_000;

export function checkWatchers(turn: RunsTurn): void {
  const { state, nowMs } = turn;
  for (let left = INSTANCES_CHECKED; left > 0; left--) {
    const id = state.checks.takeDue(nowMs);
    if (id === undefined) return;
    const run = state.runs.get(id);
    if (run === undefined || run.stop || run.endedMs !== undefined) continue;
    release(state, run);
    if (run.afterEach) left -= checkInstances(state, run);
    endIfDone(turn, state.run(id));
  }
}

/** Returns how many it has checked. */
function checkInstances(state: State, run: RunRow): number {
  const dependencies = (run.afterEach ?? []).map((it) => {
    const other = state.runs.get(it.run);
    return { ...it, counterpartOf: other && counterparts(run, other) };
  });
  const check = (instance: InstanceRow): void => {
    const open = dependencies.filter((it) => instance.awaited?.includes(it.run));
    const progress = open.map((it) =>
      progressOf(state, { ...it, instance: it.counterpartOf?.(instance.number) ?? it.instance }),
    );
    const awaited = [
      ...new Set(open.filter((_, at) => progress[at]?.state !== "MET").map((it) => it.run)),
    ];
    const unmet = unmetOf(progress);
    if (unmet !== undefined) saveInstance(state, { ...instance, state: "KILLED", awaited, unmet });
    else if (awaited.length === 0) {
      state.instances.put({ ...instance, awaited: undefined });
      state.session.revive(run.role);
    } else if (awaited.length !== instance.awaited?.length)
      state.instances.put({ ...instance, awaited });
  };
  const blocked = state.indexed(state.blocked, run);
  for (const instance of blocked) check(instance);
  // A large array's instances can start out of order only if they have rows. Each one that ends
  // makes the run due again, so that the next gets a row.
  let added = 0;
  for (
    const room = countedInstances(run.instances) - state.rowCountOf(run);
    added < room;
    added++
  ) {
    const instance = takeRowless(state, run);
    if (instance === undefined) break;
    check(state.instances.put(instance));
  }
  return blocked.length + added;
}
