/** A new version may convert its data, which the old program then cannot read, or corrupts. */

import { type Mount, mountLabel, mountsOf } from "../../model/mounts.ts";
import { beforeIdOf } from "../../model/steps.ts";
import { runStateOf } from "../instances/steps.ts";
import { isDone } from "../rows/instance-facts.ts";
import type { Definition, Deployment, InstanceRow } from "../rows.ts";
import { affectedIds, definitionAt, instancesOfService, lockOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { isFailing } from "./failing.ts";
import { hasOutdated } from "./plan.ts";

/** By ID, why an automatic rollback must not return to some of the `old` definitions. */
export function rollbackExemptions(
  state: State,
  deployment: Deployment,
  { old, failedIds }: { old: readonly Definition[]; failedIds: readonly string[] },
): ReadonlyMap<string, string> {
  const revisions = new Map(old.map(({ id, revision }) => [id, revision]));
  const successors = affectedIds(deployment)
    .flatMap((id) => state.services.get(id) ?? [])
    .filter((it) => it.revision !== revisions.get(it.id) && !failedIds.includes(it.id))
    .filter(
      (it) => mountsOf(it.spec).length > 0 && hasStartedWell(state, it, revisions.get(it.id)),
    );
  const writers = new Map(
    successors.flatMap((it) => writableMounts(it).map(({ key }) => [key, it.id] as const)),
  );
  const reasons = new Map<string, string>();
  for (const { id, spec } of old) {
    const successor = successors.find((it) => it.id === id);
    // A rollback does not run a step. A deleted service may have a successor under another name.
    if (spec.rimrock.step || (state.services.has(id) && !successor)) continue;
    const mount = mountsOf(successor?.spec ?? spec).find(({ key }) => writers.has(key));
    if (mount === undefined) continue;
    const writer = successor && mount.isWritable ? id : writers.get(mount.key);
    const reason = `the new version of ${writer} may have written to the ${mountLabel(mount)}`;
    reasons.set(id, reason);
    if (successor?.spec.rimrock.before) reasons.set(beforeIdOf(id), `it belongs to ${id}`);
  }
  return reasons;
}

/** Whether the service writes data, and the deployment has finished updating it. */
export function isUpdatedWriter(state: State, id: string, { version }: Deployment): boolean {
  const target = state.targets.get(id);
  if (target?.version !== version || target.rollout || target.count === 0) return false;
  const definition = definitionAt(state, id, version);
  return !definition.spec.rimrock.step && writableMounts(definition).length > 0;
}

/** Whether a service with data runs an old version that no deployment is going to replace. */
export function isHalfUpdated(state: State, service: Definition): boolean {
  const { id, spec } = service;
  if (spec.rimrock.step || lockOf(state, id) || state.targets.get(id)?.awaits) return false;
  return mountsOf(spec).length > 0 && hasOutdated(state, service);
}

function writableMounts({ spec }: Definition): readonly Mount[] {
  return mountsOf(spec).filter(({ isWritable }) => isWritable);
}

/** An instance that is not ready yet counts, because it may be converting the data right now. */
function hasStartedWell(
  state: State,
  service: Definition,
  oldRevision = service.revision,
): boolean {
  const { id, revision, spec } = service;
  const target = state.targets.get(id);
  if (target === undefined) return false;
  if (spec.rimrock.step) return runStateOf(service, target) === "DONE";
  const hasRun = (it: InstanceRow): boolean =>
    it.revision === revision && (it.launch !== undefined || !target.rollout);
  const started = instancesOfService(state, id).filter(hasRun);
  // An earlier deployment may have left some instances on a version between the two.
  const isBetween = (it: InstanceRow): boolean =>
    oldRevision !== revision && it.revision !== oldRevision;
  if (instancesOfService(state, id).filter(isBetween).some(isDone)) return true;
  return started.some(isDone) || (started.length > 0 && !isFailing(state, target));
}
