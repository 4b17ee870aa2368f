/** A run's instances in the order of their numbers, wherever they are stored. */

import type { InstanceFilter, InstanceState } from "../../../protocol/runs/runs.ts";
import { defined } from "../../../std/assert.ts";
import type { Outcome } from "./archive.ts";
import { unstarted } from "./instances.ts";
import { type ArrayRow, type Instance, instanceKey, type RunRow } from "./rows.ts";
import type { State } from "./state.ts";

interface Range {
  readonly state?: InstanceFilter["state"];
  readonly after?: number;
  readonly limit: number;
}

/** Leaves out an array's instances that have never been launched, unless `state` is absent. */
export function instancesIn(state: State, run: RunRow, range: Range): readonly Instance[] {
  const { state: wanted, after = 0, limit } = range;
  const found: Instance[] = state.instancesOf(run).filter((instance) => {
    const isUnsuccessful = instance.state === "FAILED" || instance.state === "KILLED";
    const matches =
      wanted === undefined ||
      (wanted === "unsuccessful" ? isUnsuccessful : instance.state === wanted);
    return matches && instance.number > after;
  });
  const array = state.arrays.get(run.id);
  if (array === undefined) return found.slice(0, limit);
  const read = (outcome: Outcome) =>
    state.archive.results({ runId: run.id, number: after }, outcome, limit);
  if (wanted === undefined || wanted === "FINISHED") found.push(...read("FINISHED"));
  if (wanted === undefined || wanted === "unsuccessful") {
    for (const instance of read("UNSUCCESSFUL")) {
      if (!isPendingAgain(run, array, instance.number)) found.push(instance);
      else if (wanted === undefined) found.push({ ...instance, state: "WAITING" });
    }
  }
  if (wanted === undefined) {
    const first = Math.max(after, array.started) + 1;
    const skipped = new Set(array.skipped);
    for (let number = first; number < first + limit && number <= run.instances; number++) {
      if (skipped.has(number)) continue;
      found.push({ ...unstarted(run, number), state: run.stop ? "KILLED" : "WAITING" });
    }
  }
  return found.sort((a, b) => a.number - b.number).slice(0, limit);
}

export function instanceStateOf(state: State, run: RunRow, number: number): InstanceState {
  const place = { runId: run.id, number };
  const row = state.instances.get(instanceKey(place));
  if (row) return row.state;
  const array = defined(state.arrays.get(run.id), "only an array has instances without rows");
  if (number > array.started && !array.skipped?.includes(number))
    return run.stop ? "KILLED" : "WAITING";
  const result = state.archive.result(place, "UNSUCCESSFUL");
  if (result === undefined) return "FINISHED";
  return isPendingAgain(run, array, number) ? "WAITING" : result.state;
}

/** Whether a retry has queued an instance whose unsuccessful result is in the archive. */
function isPendingAgain({ stop }: RunRow, { repeating }: ArrayRow, number: number): boolean {
  if (repeating === undefined || stop) return false;
  return repeating.FAILED + repeating.KILLED > 0 && number > repeating.after;
}
