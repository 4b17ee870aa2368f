/** Runs that wait for the end of others. A run can only name older ones, so no cycle forms. */

import type { Identity } from "../../../api/identity.ts";
import type { Dependency, RunState } from "../../../protocol/runs.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import type { RunRefusal } from "./kinds.ts";
import type { RunRow } from "./rows.ts";
import { findRun, stateOf } from "./selectors.ts";
import type { State } from "./state.ts";

type Waiting = Pick<RunRow, "after" | "unmet">;

/** What a new or retried run has to wait for. */
export function dependenciesOf(
  state: State,
  caller: Identity,
  given: readonly Dependency[] = [],
): Result<Waiting, RunRefusal> {
  const after: Dependency[] = [];
  let unmet: string | undefined;
  for (const dependency of given) {
    const found = findRun(state, caller, dependency.run);
    if (!found.ok)
      return err({ status: 409, message: `Unknown dependency. ${found.error.message}` });
    const resolved = { ...dependency, run: found.value.id };
    const hasEnded = found.value.endedMs !== undefined;
    const problem = hasEnded ? problemOf(resolved, stateOf(state, found.value)) : undefined;
    if (!hasEnded || problem) after.push(resolved);
    unmet ??= problem;
  }
  return ok(after.length > 0 ? { after, unmet } : {});
}

/** Updates the runs that wait for one that has just ended. */
export function releaseDependents(state: State, { id }: RunRow, outcome: RunState): void {
  for (const dependentId of [...state.dependents.get(id)]) {
    const run = state.run(dependentId);
    const problems = (run.after ?? []).map((it) => it.run === id && problemOf(it, outcome));
    const after = (run.after ?? []).filter((it, at) => it.run !== id || problems[at]);
    const unmet = run.unmet ?? problems.find((it) => typeof it === "string");
    state.runs.put({ ...run, after: after.length > 0 ? after : undefined, unmet });
    if (after.length === 0) state.session.revive(run.role);
  }
}

function problemOf({ run, outcome = "success" }: Dependency, ended: RunState): string | undefined {
  const hasSucceeded = ended === "FINISHED";
  if (outcome === "any" || hasSucceeded === (outcome === "success")) return undefined;
  return hasSucceeded
    ? `Not started, because it waited for run ${run} to fail, but that succeeded`
    : `Not started, because run ${run} did not succeed`;
}
