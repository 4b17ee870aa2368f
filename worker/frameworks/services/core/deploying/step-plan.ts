/** Which steps a change adds, removes and runs, and which dependent services it restarts. */

import type { Identity } from "../../../../api/identity.ts";
import { instancesOf, isPod, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { mayChange } from "../../../core/rights.ts";
import { awaitedBy } from "../../model/dependencies.ts";
import { changeKind } from "../../model/difference.ts";
import { parentOf } from "../../model/ids.ts";
import { conditionsOf } from "../../model/lifecycle.ts";
import { beforeIdOf, beforeStepOf } from "../../model/steps.ts";
import { changedTree, type TreeChange } from "../../model/tree.ts";
import type { ChangeRequest } from "../commands.ts";
import { hasFailed } from "../instances/steps.ts";
import { ownedOf, rowsOf, treeOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** A step runs if and only if the returned request restarts it. */
export function withSteps(state: State, caller: Identity, request: ChangeRequest): ChangeRequest {
  if (request.isScaling) return request;
  const change = withBeforeSteps(state, request);
  if (request.isRollBack) return { ...request, change };
  const tree = changedTree(treeOf(state), change);
  const specs = new Map(change.specs.map((spec) => [spec.id, spec]));
  const restart = new Set(request.restart);
  for (const spec of change.specs) {
    const awaited = awaitedBy(spec.id, tree).filter((id) => parentOf(id) === parentOf(spec.id));
    for (const step of [spec, ...awaited.flatMap((id) => tree.spec(id) ?? [])]) {
      if (!step.rimrock.step || (step !== spec && instancesOf(step) === 0)) continue;
      const stored = state.services.get(step.id);
      if (stored && !mayChange(caller, ownedOf(stored))) continue;
      const isRetried = specs.has(step.id) && needsRetry(state, step.id);
      if (kindOf(state, spec) !== "RESTART" && !isRetried) continue;
      specs.set(step.id, step);
      restart.add(step.id);
    }
  }
  for (const spec of followersOf(state, caller, { ...request, change })) {
    specs.set(spec.id, spec);
    restart.add(spec.id);
  }
  return { ...request, change: { ...change, specs: [...specs.values()] }, restart: [...restart] };
}

/**
 * The services that `restart` in `rimrock.dependsOn` restarts. As in Compose, an update reaches the
 * direct dependents that the change names, and a restart reaches all, also through others.
 */
function followersOf(state: State, caller: Identity, request: ChangeRequest): readonly RunSpec[] {
  const named = new Map(request.change.specs.map((spec) => [spec.id, spec]));
  const followed = (spec: RunSpec): readonly string[] =>
    instancesOf(spec) > 0 && !spec.rimrock.step
      ? [...conditionsOf(spec)].flatMap(([id, it]) => (it.restart ? id : []))
      : [];
  const isUpdated = (id: string): boolean => {
    const spec = named.get(id);
    return spec !== undefined && state.services.has(id) && kindOf(state, spec) === "RESTART";
  };
  const followers = [...named.values()].filter(
    (spec) => kindOf(state, spec) !== "RESTART" && followed(spec).some(isUpdated),
  );
  const restarted = new Set(request.restart);
  for (const id of restarted) {
    for (const other of rowsOf(state.services, state.index.servicesOfGroup.get(parentOf(id)))) {
      const spec = named.get(other.id) ?? other.spec;
      if (!followed(spec).includes(id) || !mayChange(caller, ownedOf(other))) continue;
      restarted.add(spec.id);
      followers.push(spec);
    }
  }
  return followers;
}

function kindOf({ services }: State, spec: RunSpec): ReturnType<typeof changeKind> {
  const before = services.get(spec.id);
  return before ? changeKind(before.spec, spec) : "RESTART";
}

/** A rollback settles a failure, unless it has left new services that wait for the step. */
function needsRetry({ services, targets, index }: State, id: string): boolean {
  const step = services.get(id);
  if (step === undefined || !hasFailed(step, targets.get(id))) return false;
  return step.run !== undefined || index.waitersOfService.has(id);
}

/** The step of `rimrock.before` follows its service, except when that is scaled or restarted. */
function withBeforeSteps(state: State, { change, restart }: ChangeRequest): TreeChange {
  const specs = new Map(change.specs.map((spec) => [spec.id, spec]));
  const removed = new Set(change.removedSpecs);
  for (const ownerId of [...specs.keys(), ...removed]) {
    const [id, owner] = [beforeIdOf(ownerId), specs.get(ownerId)];
    if (owner?.rimrock.before === undefined || isPod(owner)) {
      const step = specs.has(id) ? undefined : state.services.get(id);
      // A rollback that has taken the field away leaves the failed step, with its logs.
      const hadField = state.services.get(ownerId)?.spec.rimrock.before;
      if (step?.spec.rimrock.step && (hadField || hasFailed(step, state.targets.get(id))))
        removed.add(id);
      continue;
    }
    removed.delete(id);
    if (kindOf(state, owner) !== "SCALE" && !restart?.includes(ownerId))
      specs.set(id, beforeStepOf(owner));
  }
  return { ...change, specs: [...specs.values()], removedSpecs: [...removed] };
}
