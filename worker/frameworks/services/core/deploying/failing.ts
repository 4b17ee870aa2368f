/** Which failing deployments a change may replace without being forced. */

import type { Identity } from "../../../../api/identity.ts";
import { mayChange } from "../../../core/rights.ts";
import type { TreeChange } from "../../model/tree.ts";
import { healthOf, isDone } from "../rows/instance-facts.ts";
import type { DeploymentRow, InstanceRow, TargetRow } from "../rows.ts";
import { definitionAt, instancesOfService, lockOf, pendingTargets } from "../selectors.ts";
import type { State } from "../state.ts";

/**
 * `corrected` are the services that the change restarts, stops or deletes. A deployment is replaced
 * if one of them fails in it, and the change names every service that it has yet to finish. Those
 * would otherwise stay half updated, with no deployment to show it.
 */
export function replacedDeployments(
  state: State,
  caller: Identity,
  change: TreeChange,
  corrected: readonly string[],
): readonly string[] {
  const named = new Set([...change.specs.map(({ id }) => id), ...change.removedSpecs]);
  const failing = corrected.flatMap((id) => {
    const target = state.targets.get(id);
    return (target && isFailing(state, target) && lockOf(state, id)) || [];
  });
  return [...new Set(failing)]
    .filter(({ scopes }) => scopes.every((owned) => mayChange(caller, owned)))
    .filter((deployment) => unfinishedIds(state, deployment).every((id) => named.has(id)))
    .map(({ id }) => id);
}

function unfinishedIds(state: State, { id, steps, step }: DeploymentRow): readonly string[] {
  return [...pendingTargets(state, id), ...steps.slice(step + 1).flat()].map((it) => it.id);
}

/** An instance of the new version is unhealthy, or has failed and has not recovered since. */
export function isFailing(state: State, { id, version, rollout, lastFailure }: TargetRow): boolean {
  if (rollout === undefined || rollout.action === "STOP") return false;
  const { revision } = definitionAt(state, id, version);
  const hasFailure = lastFailure !== undefined && lastFailure.atMs >= rollout.startedMs;
  const hasFailed = (it: InstanceRow): boolean =>
    hasFailure && it.id === lastFailure.instanceId && !isDone(it);
  return instancesOfService(state, id).some(
    (it) => it.revision === revision && (hasFailed(it) || healthOf(it) === false),
  );
}
