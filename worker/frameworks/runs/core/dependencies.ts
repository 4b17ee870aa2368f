/** Runs that wait for the end of others. A run can only name older ones, so no cycle forms. */

import type { Identity } from "../../../api/identity.ts";
import type { Dependency } from "../../../protocol/runs/runs.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { maySee } from "../../core/rights.ts";
import type { RunRefusal } from "./kinds.ts";
import { instanceStateOf } from "./listing.ts";
import type { RunRow } from "./rows.ts";
import { arrayWithNumber, findRun, stateOf } from "./selectors.ts";
import type { State } from "./state.ts";

type Waiting = Pick<RunRow, "after" | "afterEach" | "unmet">;

export type Progress =
  { readonly state: "PENDING" | "MET" } | { readonly state: "UNMET"; readonly message: string };

/** What a new or retried run has to wait for. Only an array's instances can wait separately. */
export function dependenciesOf(
  state: State,
  caller: Identity,
  { after: given = [], isArray }: { after?: readonly Dependency[]; isArray: boolean },
): Result<Waiting, RunRefusal> {
  const [whole, afterEach]: [Dependency[], Dependency[]] = [[], []];
  for (const dependency of given) {
    const found = resolved(state, caller, dependency);
    if (!found.ok) return err({ status: 409, message: `Unknown dependency. ${found.error}` });
    (isArray && dependency.corresponding ? afterEach : whole).push(found.value);
  }
  return ok({ ...remainingOf(state, whole), ...(afterEach.length > 0 && { afterEach }) });
}

/** Names the run by its ID. The number of a Slurm array's task stands for that instance. */
function resolved(state: State, caller: Identity, given: Dependency): Result<Dependency, string> {
  const found = findRun(state, caller, given.run);
  const { instance } = given;
  if (!found.ok) {
    const array = instance === undefined ? arrayWithNumber(state, given.run) : undefined;
    return array?.number && maySee(caller, array)
      ? ok({ ...given, run: array.id, instance: Number(given.run) - array.number })
      : err(found.error.message);
  }
  const { id, gang, instances } = found.value;
  if (instance !== undefined && gang)
    return err(`Run '${id}' is a gang, whose members end together; remove 'instance'.`);
  if (instance !== undefined && instance > instances)
    return err(`Run '${id}' has only the instances 1 to ${instances}.`);
  return ok({ ...given, run: id });
}

/** Updates the runs that wait for one that has just ended. */
export function releaseDependents(state: State, { id }: RunRow): void {
  for (const dependentId of [...state.dependents.get(id)]) release(state, state.run(dependentId));
}

/** Removes the run's dependencies that are met, and notes one that no longer can be. */
export function release(state: State, run: RunRow): void {
  if (run.after === undefined || run.unmet !== undefined) return;
  const { after, unmet } = remainingOf(state, run.after);
  if (after?.length === run.after.length && unmet === undefined) return;
  state.runs.put({ ...run, after, unmet });
  if (after === undefined) state.session.revive(run.role);
}

function remainingOf(state: State, dependencies: readonly Dependency[]): Waiting {
  const progress = dependencies.map((it) => progressOf(state, it));
  const after = dependencies.filter((_, at) => progress[at]?.state !== "MET");
  return after.length > 0 ? { after, unmet: unmetOf(progress) } : {};
}

export function unmetOf(progress: readonly Progress[]): string | undefined {
  return progress.find((it) => it.state === "UNMET")?.message;
}

export function progressOf(state: State, dependency: Dependency): Progress {
  const { run: id, instance, outcome = "success" } = dependency;
  const run = state.runs.get(id);
  if (run === undefined)
    return { state: "UNMET", message: `Not started, because run ${id} is no longer stored` };
  const now = instance === undefined ? stateOf(state, run) : instanceStateOf(state, run, instance);
  const isLive = instance ? now === "WAITING" || now === "RUNNING" : run.endedMs === undefined;
  if (isLive) return { state: "PENDING" };
  const hasSucceeded = now === "FINISHED";
  if (outcome === "any" || hasSucceeded === (outcome === "success")) return { state: "MET" };
  const name = dependencyName(dependency);
  const message = hasSucceeded
    ? `Not started, because it waited for ${name} to fail, but that succeeded`
    : `Not started, because ${name} did not succeed`;
  return { state: "UNMET", message };
}

export function dependencyName({ run, instance }: Dependency): string {
  return instance === undefined ? `run ${run}` : `instance ${instance} of run ${run}`;
}
