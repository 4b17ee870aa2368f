/** Finds shared volumes, and the services and instances that use them. */

import { type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { absoluteId, parentOf, parseTaskId } from "../../model/ids.ts";
import { isAtMostOne } from "../rows/bounds.ts";
import { type SharedVolumeRow, sharedKeyOf, stageOf } from "../rows/volumes.ts";
import type { InstanceRow, ServiceRow } from "../rows.ts";
import { definitionOf, instancesOfService, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";

export const DEFAULT_SIZE_MB = 256;
/** No service has capitals in its id. */
const KEY_MARK = "SHARED";

/** A volume's key names its group, so offers bring the row back after an import. */
export function keyPathOf(groupId: string): string {
  return absoluteId(KEY_MARK, groupId);
}

/** Undefined unless it is the key of a shared volume. */
export function groupInKey(key: string): string | undefined {
  const path = parseTaskId(key)?.specId;
  return path?.endsWith(`/${KEY_MARK}`) ? parentOf(path) : undefined;
}

/** In all roles, with the detached ones. */
export function sharedOfGroup(state: State, groupId: string): readonly SharedVolumeRow[] {
  return rowsOf(state.sharedVolumes, state.index.sharedOfGroup.get(groupId));
}

/** Those of the service's group and role, oldest first. */
export function projectVolumes(state: State, { id, role }: RunSpec): readonly SharedVolumeRow[] {
  return sharedOfGroup(state, parentOf(id)).filter(
    (it) => it.role === role && stageOf(it) === "CURRENT",
  );
}

export function findShared(state: State, spec: RunSpec, name: string): SharedVolumeRow | undefined {
  const ids = state.index.copiesOfName.get(`${parentOf(spec.id)} ${name}`);
  return rowsOf(state.sharedVolumes, ids).find(
    (it) => it.role === spec.role && stageOf(it) === "CURRENT",
  );
}

export function keyOfMount({ id, role }: RunSpec, name: string): string {
  return sharedKeyOf({ groupId: parentOf(id), role, name });
}

/** The services of the same group and role that mount the name, even if it has no copy. */
export function servicesMounting(state: State, spec: RunSpec, name: string): readonly ServiceRow[] {
  return rowsOf(state.services, state.index.servicesOfShared.get(keyOfMount(spec, name)));
}

/** Also those of deleted services. */
export function instancesOfGroup(state: State, groupId: string): readonly InstanceRow[] {
  const { targetsOfGroup, instancesOfService } = state.index;
  const ids = [...targetsOfGroup.get(groupId)].flatMap((id) => [...instancesOfService.get(id)]);
  return rowsOf(state.instances, ids);
}

/** The services of the same group and role. */
export function siblingsOf(state: State, { id, role }: Pick<RunSpec, "id" | "role">): ServiceRow[] {
  const all = rowsOf(state.services, state.index.servicesOfGroup.get(parentOf(id)));
  return all.filter(({ spec }) => spec.role === role);
}

export function mounts(state: State, spec: RunSpec, volume: SharedVolumeRow): boolean {
  return sharedVolumesOf(spec).some(({ name }) => findShared(state, spec, name)?.id === volume.id);
}

/** The shared volumes that the service mounts for writing. */
export function writtenNames(spec: RunSpec): readonly string[] {
  return [
    ...new Set(sharedVolumesOf(spec).flatMap(({ name, mode }) => (mode === "RO" ? [] : name))),
  ];
}

/** An at-most-one service, such as a database, expects to be alone on what it writes to. */
export function exclusiveNames(spec: RunSpec): readonly string[] {
  const names = writtenNames(spec);
  return names.length > 0 && isAtMostOne(spec) && !spec.rimrock.step ? names : [];
}

export function exclusivelyWritten(state: State, spec: RunSpec): readonly SharedVolumeRow[] {
  return exclusiveNames(spec).length > 0 ? writtenVolumes(state, spec) : [];
}

export function writtenVolumes(state: State, spec: RunSpec): readonly SharedVolumeRow[] {
  return writtenNames(spec).flatMap((name) => findShared(state, spec, name) ?? []);
}

/** The services whose newest definitions name it. */
export function usersOf(state: State, volume: SharedVolumeRow): readonly ServiceRow[] {
  const services = rowsOf(state.services, state.index.servicesOfShared.get(sharedKeyOf(volume)));
  return services.filter(({ spec }) => mounts(state, spec, volume));
}

/** The instances that have it mounted, unless its agent is lost. */
export function mountedBy(state: State, volume: SharedVolumeRow): readonly InstanceRow[] {
  return instancesOfGroup(state, volume.groupId).filter((it) => hasMounted(state, it, volume));
}

/** In a large group, this is faster than `mountedBy`. */
export function isMounted(state: State, volume: SharedVolumeRow): boolean {
  const isUsing = ({ id }: ServiceRow): boolean =>
    instancesOfService(state, id).some((it) => hasMounted(state, it, volume));
  return usersOf(state, volume).some(isUsing) || mountedBy(state, volume).length > 0;
}

export function hasMounted(state: State, it: InstanceRow, volume: SharedVolumeRow): boolean {
  const isThere = it.launch && !it.lostSinceMs && it.site?.agentId === volume.agentId;
  return isThere === true && mounts(state, definitionOf(state, it).spec, volume);
}

export function isOnLostAgent({ agents }: State, { agentId }: { agentId: string }): boolean {
  return !agents.has(agentId) || agents.get(agentId)?.isLost === true;
}

export function hasStoppingUsers(state: State, groupId: string, agentId: string): boolean {
  return rowsOf(state.instances, state.index.instancesOfAgent.get(agentId)).some(
    (it) => !state.services.has(it.serviceId) && it.launch && parentOf(it.serviceId) === groupId,
  );
}
