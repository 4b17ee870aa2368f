/**
 * Finds shared volumes. Each is a persistent volume without an instance, so it has a stray row. Its
 * key names its group, so offers bring the row back after a restore from an older backup.
 */

import { type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { absoluteId, parentOf } from "../../model/ids.ts";
import type { InstanceRow, ServiceRow, StrayRow } from "../rows.ts";
import { definitionOf, rowsOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";

export const DEFAULT_SIZE_MB = 256;
/** No service has capitals in its id. */
const HOLDER = "SHARED";

/** What the rows of a group's volumes have as their `serviceId`. */
export function holderOf(groupId: string): string {
  return absoluteId(HOLDER, groupId);
}

export function isShared({ serviceId }: Pick<StrayRow, "serviceId">): boolean {
  return serviceId.endsWith(`/${HOLDER}`);
}

export function nameOf({ volumes }: StrayRow): string | undefined {
  return volumes?.[0]?.path;
}

/** Those of the service's group and role, oldest first. */
export function projectVolumes(state: State, { id, role }: RunSpec): readonly StrayRow[] {
  return straysOf(state, holderOf(parentOf(id))).filter((it) => it.role === role && !it.isReplaced);
}

export function findShared(state: State, spec: RunSpec, name: string): StrayRow | undefined {
  return projectVolumes(state, spec).find((it) => nameOf(it) === name);
}

/** The services of the same group and role. */
export function siblingsOf(state: State, { id, role }: Pick<RunSpec, "id" | "role">): ServiceRow[] {
  const all = rowsOf(state.services, state.index.servicesOfGroup.get(parentOf(id)));
  return all.filter(({ spec }) => spec.role === role);
}

export function mounts(state: State, spec: RunSpec, volume: StrayRow): boolean {
  return sharedVolumesOf(spec).some(({ name }) => findShared(state, spec, name)?.id === volume.id);
}

/** The services whose newest definitions name it. */
export function usersOf(state: State, volume: StrayRow): readonly ServiceRow[] {
  const siblings = siblingsOf(state, { id: volume.serviceId, role: volume.role });
  return siblings.filter(({ spec }) => mounts(state, spec, volume));
}

/** The instances that have it mounted, unless its agent is lost. */
export function mountedBy(state: State, volume: StrayRow): readonly InstanceRow[] {
  return rowsOf(state.instances, state.index.instancesOfAgent.get(volume.agentId)).filter(
    (it) => it.launch && !it.lostSinceMs && mounts(state, definitionOf(state, it).spec, volume),
  );
}

export function isOnLostAgent({ agents }: State, { agentId }: StrayRow): boolean {
  return !agents.has(agentId) || agents.get(agentId)?.isLost === true;
}

export function hasStoppingUsers(state: State, holder: string, agentId: string): boolean {
  return rowsOf(state.instances, state.index.instancesOfAgent.get(agentId)).some(
    (it) =>
      !state.services.has(it.serviceId) && it.launch && parentOf(it.serviceId) === parentOf(holder),
  );
}
