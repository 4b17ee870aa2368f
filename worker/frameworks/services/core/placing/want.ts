/** Whether a service needs offers. */

import { constraintsOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { textHash } from "../../../../std/text-hash.ts";
import { parentOf } from "../../model/ids.ts";
import { isInProject } from "../../model/project.ts";
import { projectVolumes } from "../facts/shared-volumes.ts";
import { placeableOf, type Replicas } from "../lifecycle/replicas.ts";
import { isWaiting } from "../rows/instance-facts.ts";
import type { Want } from "../rows.ts";
import { definitionOf } from "../selectors.ts";
import type { Turn } from "../turn.ts";

/** A little longer than the master withholds an agent after two declines. */
const GATHERING_MS = 1_500;

export function wantOf(
  { state, nowMs }: Turn,
  replicas: Replicas,
  { isGathering }: { readonly isGathering: boolean },
): Want | undefined {
  const { target, definition, all, active } = replicas;
  const placeable = placeableOf(replicas, nowMs);
  // An offer is the only sign that an agent has returned without our task.
  const lost = replicas.unsettled.filter(
    ({ lostSinceMs, goal }) => lostSinceMs !== undefined && goal !== "STOPPED",
  );
  const blocked = replicas.pending.filter((it) => isWaiting(it) && replicas.whyBlocked(it));
  const roles = new Set(
    [...placeable, ...lost, ...blocked].map((it) => definitionOf(state, it).spec.role),
  );
  if (definition.spec.rimrock.everyAgent && target.count > 0) roles.add(definition.spec.role);
  if (roles.size === 0) return undefined;
  const waiting = placeable.map(({ id, incarnation, version, site }) => [
    id,
    incarnation,
    version,
    site?.agentId,
  ]);
  // An instance that goes may free a value of a constraint.
  const counts = [all.length, active.length, replicas.displaced.size, target.count];
  // What a project needs of an agent changes with any service of its group.
  const project = isInProject(definition.spec)
    ? [
        replicas.home?.agentId,
        ...replicas.cutOff,
        state.groups.get(parentOf(target.id))?.version,
        projectVolumes(state, definition.spec).map((it) => (it.pending ? "" : it.id)),
      ]
    : [];
  const digest = textHash([target.version, isGathering, counts, waiting, ...project].join());
  return { roles: [...roles], digest };
}

/**
 * Until then, placement waits for agents whose offers may still come: GROUP_BY without a number
 * keeps a share for them, and UNIQUE and MAX_PER also count the instances that are being replaced.
 */
export function gatheringEndMs(replicas: Replicas, queuedMs: number | undefined): number {
  const { spec } = replicas.definition;
  const waits =
    constraintsOf(spec).some(([, operator, value]) => operator === "GROUP_BY" && !value) ||
    ((replicas.isUpdating || replicas.displaced.size > 0) && limitsNeighbors(spec));
  return waits && queuedMs !== undefined ? queuedMs + GATHERING_MS : 0;
}

export function limitsNeighbors(spec: RunSpec): boolean {
  return constraintsOf(spec).some(
    ([, operator]) => operator === "UNIQUE" || operator === "MAX_PER",
  );
}
